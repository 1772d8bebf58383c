"""Rates how full a controller's volume or etcd's quota is, to decide when to warn, page or refuse deploys."""

from enum import IntEnum

from failover.model.values import value_type

MIB = 1 << 20


class Fullness(IntEnum):
    """The values are percentages. From `RESERVE` on, deploys, pushes and drills are refused."""

    ROOMY = 0
    WARN = 70
    PAGE = 90
    RESERVE = 95


AMPLE_BYTES = {Fullness.RESERVE: 256 * MIB, Fullness.PAGE: 4096 * MIB, Fullness.WARN: 4096 * MIB}
"""A level does not apply while so much is free, as on a large disk that the store shares with other programs."""


@value_type
class Space:
    """A volume or a quota. Pages that the store has freed and will reuse do not count as used."""

    used_bytes: int
    size_bytes: int

    @property
    def share(self) -> float:
        return self.used_bytes / self.size_bytes if self.size_bytes else 0.0

    @property
    def fullness(self) -> Fullness:
        free = self.size_bytes - self.used_bytes
        reached = (
            level for level, ample in AMPLE_BYTES.items() if self.share * 100 >= level and free < ample
        )
        return next(reached, Fullness.ROOMY)


def quota_space(file_bytes: int, in_use_bytes: int, quota_bytes: int) -> Space:
    """Return how much of etcd's quota is used.

    etcd reuses the free pages of its file, but refuses every write once the file itself has reached the quota.
    """
    counts_file = not in_use_bytes or file_bytes >= quota_bytes
    return Space(used_bytes=file_bytes if counts_file else in_use_bytes, size_bytes=quota_bytes)
