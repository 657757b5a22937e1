"""CloudFormation names a log group ``STACK-LOGICAL_ID-SUFFIX``, which ``grant_status`` relies on. MiniStack differs."""

# ruff: noqa: SLF001  # MiniStack has no public API for this; names.py checks these names at start

from typing import Any

from ministack.services.cloudformation import provisioners


def install() -> None:
    """Name log groups as MiniStack names other resources. Call this before ``taken_names`` wraps the handler."""
    handlers = provisioners._RESOURCE_HANDLERS["AWS::Logs::LogGroup"]
    create = handlers["create"]
    update = handlers["update"]

    def create_with_name(logical_id: str, props: dict[str, Any], stack_name: str) -> object:
        return create(logical_id, _with_name(props, stack_name, logical_id), stack_name)

    def update_with_name(
        physical_id: str, old_props: dict[str, Any], new_props: dict[str, Any], stack_name: str, logical_id: str
    ) -> object:
        old_props = _with_name(old_props, stack_name, logical_id)
        return update(physical_id, old_props, _with_name(new_props, stack_name, logical_id), stack_name, logical_id)

    handlers["create"] = create_with_name
    handlers["update"] = update_with_name


def _with_name(props: dict[str, Any], stack_name: str, logical_id: str) -> dict[str, Any]:
    return {"LogGroupName": provisioners._physical_name(stack_name, logical_id, max_len=512, seeded=False), **props}
