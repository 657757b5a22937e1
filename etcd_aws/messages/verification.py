"""The refusal of a backup that has failed its verification."""

from ..client.backups import RestorePoint


def failed_verification_refusal(point: RestorePoint, command: str) -> str:
    """Return why a restore point is not used. ``command`` names the restore point, and so uses it anyway."""
    lacks_changes = point.has_changes_to_apply and point.is_revision_reused
    data = "its snapshot without the later changes" if lacks_changes else "this data"
    return (
        f"nothing was written, because these backups failed verification: {', '.join(point.failed_verification)}\n"
        f"Choose an earlier time. To use {data} anyway, name it:\n{command}"
    )
