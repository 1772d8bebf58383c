"""The timed entries of the policy: schedules, which start jobs, and time windows, which change where replicas are placed."""

from enum import StrEnum

from failover.model.ids import ClusterName, ScheduleName
from failover.model.values import value_type


class JobKind(StrEnum):
    """The job that a schedule starts."""

    DEEP_PROBE = "deep-probe"
    VALIDATE = "validate"
    REPORT = "report"
    DRAIN = "drain"
    FAILBACK = "failback"
    REBALANCE = "rebalance"
    SURVIVABILITY = "survivability"
    DEPLOY = "deploy"


CHECKS = frozenset({JobKind.DEEP_PROBE, JobKind.VALIDATE, JobKind.REPORT, JobKind.SURVIVABILITY})
"""The jobs that change nothing, so they may be repeated at any time."""


@value_type
class Schedule:
    """One calendar entry: five-field cron expression in a time zone, with jitter in seconds."""

    name: ScheduleName
    cron: str
    timezone: str = "UTC"
    jitter_s: float = 0.0
    job: JobKind
    domain: str = ""
    reason: str = ""
    suspended: bool = False


@value_type
class Window:
    """A recurring period with a different placement, for example more replicas in `east` during its business hours.

    The window opens whenever `cron` is due, and lasts `duration_s` seconds. Meanwhile, `weights` and `groups` replace those of
    the named clusters. Clusters of a later group get only the replicas that earlier groups cannot take.
    """

    name: str
    cron: str
    timezone: str
    duration_s: float
    weights: tuple[tuple[ClusterName, int], ...] = ()
    groups: tuple[tuple[ClusterName, int], ...] = ()
