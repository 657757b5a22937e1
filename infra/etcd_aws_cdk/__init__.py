"""The CDK library. ``EtcdCluster`` is its only public name."""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .stack import EtcdCluster

__all__ = ["EtcdCluster"]

if not TYPE_CHECKING:  # a type checker would otherwise accept the import of any name

    def __getattr__(name: str) -> Any:  # noqa: ANN401 - PEP 562
        """Import the construct on first use: importing aws_cdk takes seconds, and the settings do not need it."""
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from .stack import EtcdCluster  # noqa: PLC0415

        return EtcdCluster
