"""Markers that annotate a setting with how it is parsed and where it applies. ``model.marked`` looks them up."""

from dataclasses import dataclass


@dataclass(frozen=True)
class LowerCase:
    """The value is converted to lower case."""


@dataclass(frozen=True)
class OnlyForNewVpc:
    """The setting is refused together with an existing VPC."""


@dataclass(frozen=True)
class NotForAttached:
    """The setting is refused for an attached group. The error message includes ``reason``."""

    reason: str = "you manage the group's instances yourself"


@dataclass(frozen=True)
class NeedsBackups:
    """The setting is refused without backups."""


@dataclass(frozen=True)
class NeedsMonitoring:
    """The setting is refused without monitoring. The error message includes ``reason``."""

    reason: str = "there are no alarms to send"


@dataclass(frozen=True)
class MayBeConstruct:
    """The argument of ``EtcdCluster`` may be a construct with this interface. The value is then its ``attribute``."""

    interface: str
    attribute: str = ""


@dataclass(frozen=True)
class Guarded:
    """The guard gets the value before and after a deployment, as a field of ``GuardedSettings``."""


@dataclass(frozen=True)
class ForFunctions:
    """The functions that call etcd get the value, as a field of ``FunctionSettings`` or of the rules' ``Policy``."""


@dataclass(frozen=True)
class Role:
    """The value names IAM roles of the cluster's account. An ARN is converted to the role's name."""


@dataclass(frozen=True)
class Spelled:
    """The value has an alternative spelling: each match of ``pattern`` is replaced with ``replacement``."""

    pattern: str
    replacement: str = ""
