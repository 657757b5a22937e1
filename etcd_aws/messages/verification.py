"""The refusal of a backup that has failed its verification."""

from ..client.backups import RestorePoint


def failed_verification_refusal(point: RestorePoint, command: str) -> str:
    """Return why a restore point is not used. ``command`` names the restore point, and so uses it anyway."""
    return (
        f"nothing was written, because these backups failed verification: {', '.join(point.failed_verification)}\n"
        f"Choose an earlier time. To use this data anyway, name it:\n{command}"
    )
