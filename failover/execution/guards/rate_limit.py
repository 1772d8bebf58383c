"""Limits how fast changes go to one cluster or DNS zone (invariant I12). Both the safety rule `velocity` and the code that batches
changes use it.
"""


def changes_allowed_now(rate: float, *, sent_last_second: int, since_last_s: float | None) -> int:
    """How many further changes may be sent now, at `rate` changes a second. `since_last_s`: None if none was sent yet.

    A rate below 1 is a distance in time: 0.5 allows one change every two seconds.
    """
    if rate >= 1:
        return max(0, int(rate) - sent_last_second)
    return int(since_last_s is None or since_last_s >= 1 / rate)
