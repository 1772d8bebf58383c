"""What a controller knows of its scheduled backups."""

from datetime import datetime

from failover.model.values import value_type


@value_type
class BackupState:
    """`due_at`: the schedule's first time after the last success, or after the controller first saw this `schedule`.

    `error`: why the latest backup failed, at `failed_at`. `restore`: who has begun a restore that is not finished.
    `fetched_at`: when the backup token last finished a download of the whole store from this controller.
    """

    schedule: str = ""
    due_at: datetime | None = None
    succeeded_at: datetime | None = None
    failed_at: datetime | None = None
    error: str = ""
    restore: str = ""
    fetched_at: datetime | None = None
