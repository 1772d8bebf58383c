"""People and pipelines that give commands over the network, and their roles."""

from datetime import datetime
from enum import StrEnum

from failover.model.codec import later
from failover.model.values import value_type

EMERGENCY_MARK = " (emergency)"
"""Follows the name of a user with `break_glass` in the journal and in reports."""


class Role(StrEnum):
    """Each role may do all that the earlier ones may."""

    VIEWER = "viewer"
    RESPONDER = "responder"
    ADMIN = "admin"

    def includes(self, other: Role) -> bool:
        return list(Role).index(self) >= list(Role).index(other)


@value_type
class User:
    """An API user. `token_sha256`: one digest, or two during a rotation. `applications`: the only ones that the user may change;
    () for all. `break_glass`: each use is announced.
    """

    name: str
    role: Role
    token_sha256: tuple[str, ...]
    expires: datetime | None = None
    applications: tuple[str, ...] = ()
    issued: datetime | None = later(None)
    break_glass: bool = later(False)

    def has_expired(self, now: datetime) -> bool:
        return self.expires is not None and now >= self.expires

    @property
    def owns_policy(self) -> bool:
        """Whether it may push policies."""
        return self.role is Role.ADMIN and not self.applications


BACKUP_JOB = User(name="scheduled backup", role=Role.VIEWER, token_sha256=())
"""The holder of a controller's backup token. It is in no policy, and may use only `api.BACKUP_ROUTES`."""
