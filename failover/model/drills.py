"""The policy's drills (failover exercises), their measurements, and their journal entries.

A drill moves traffic out of a failure domain and back, while vantages send requests to the applications' DNS names. The results
are compared with the objectives for recovery time (`rto`) and lost writes (`rpo`).

The property `kept` tells whether an objective was met; the field `kept` counts requests on keep-alive connections. `later(x)`
declares a field with the default x, which is left out of the journal while it has that value.
"""

from datetime import datetime
from enum import StrEnum
from typing import ClassVar, TypeAlias

from failover.model.codec import later
from failover.model.ids import ApplicationName, ClusterName, DatabaseName, RunId
from failover.model.kept_connections import KeptRequests
from failover.model.values import value_type

DRILL_PREFIX = "drill/"
"""This prefix plus a drill's id is the actor of the drill's runs."""
DRILLS = "drills"
"""The `run` value of all journal entries defined below, so that readers can select them. No real run has this id."""
STOP_AT = 0.5


class DrillMethod(StrEnum):
    PLAN = "plan"
    APPLICATION = "application"
    REGION = "region"
    TRAFFIC = "traffic"
    STANDBY = "standby"

    @property
    def moves_clients(self) -> bool:
        return self not in (DrillMethod.PLAN, DrillMethod.STANDBY)


class DrillOutcome(StrEnum):
    """How a drill ended. `played` is false if it never ran."""

    PASSED = "passed"
    FAILED = "failed"
    STOPPED = "stopped"
    REFUSED = "refused"
    MISSED = "missed"

    @property
    def played(self) -> bool:
        return self not in (DrillOutcome.REFUSED, DrillOutcome.MISSED)


@value_type
class Drill:
    """A drill as defined in the policy.

    `cron` is "" if only people start the drill. The `domains`, such as `region/north`, are drilled in turn. `hold_s` is how
    long traffic stays away, or a standby may take to work. `stop_at` is the limit on failed requests, in percent.
    """

    name: str
    cron: str = ""
    timezone: str = "UTC"
    suspended: bool = False
    domains: tuple[str, ...]
    how: DrillMethod
    applications: tuple[ApplicationName, ...] = ()
    databases: tuple[DatabaseName, ...] = ()
    hold_s: float = 600.0
    stop_at: float = STOP_AT


@value_type
class Recovery:
    """How long it took until requests to the application's DNS name succeeded in another cluster.

    `seconds`: None if unknown, and `note` says why. `at_most`: the time is an upper bound, because the cluster that answers is
    unknown. `predicted_s`: the predicted detection time, since a drill skips detection.
    """

    application: ApplicationName
    rto_s: float | None = None
    seconds: float | None = None
    at_most: bool = False
    predicted_s: float = 0.0
    note: str = ""

    @property
    def total_s(self) -> float | None:
        return None if self.seconds is None else self.seconds + self.predicted_s

    @property
    def kept(self) -> bool | None:
        """Whether the `rto` objective was met; None without an objective or a measurement."""
        return None if self.rto_s is None or self.total_s is None else self.total_s <= self.rto_s


@value_type
class Lag:
    """The replication lag of a standby database before it became the writer. `seconds`: None if unknown.

    For restored volumes, `database` is the workload, such as `deployment/wiki/wiki`, and `seconds` is the age of the
    backup at the loss.
    """

    database: DatabaseName
    rpo_s: float | None = None
    seconds: float | None = None

    @property
    def kept(self) -> bool | None:
        return None if self.rpo_s is None or self.seconds is None else self.seconds <= self.rpo_s

    @property
    def subject(self) -> str:
        """The measurement's name in a sentence. Only a workload's name has a slash."""
        kind = "age of the backup of" if "/" in self.database else "replication lag of database"
        return f"the {kind} {self.database}"


@value_type
class Requests:
    """Counts of requests to DNS names. `excused`: failed during an announced database switchover. `unknown`: a vantage could not
    send them.
    """

    succeeded: int = 0
    failed: int = 0
    excused: int = 0
    unknown: int = 0
    vantages: tuple[str, ...] = ()

    @property
    def asked(self) -> int:
        return self.succeeded + self.failed + self.excused


@value_type
class Span:
    """One phase, in seconds from the drill's beginning."""

    phase: str
    begin_s: float
    end_s: float


@value_type
class UnprovenApplication:
    """An application that takes part in a drill, although no request can show that it serves its clients."""

    application: ApplicationName
    reason: str


@value_type
class UntestedApplication:
    """An application that runs in the drilled domain, but that the drill did not move."""

    application: ApplicationName
    rto_s: float | None = None
    reason: str


@value_type
class DrilledStandby:
    """One application in one standby cluster. `faults` fail the drill. `gaps` say what the drill cannot show. `ran`: the started
    workloads were ready, and the application's check did not fail.
    """

    application: ApplicationName
    cluster: ClusterName
    faults: tuple[str, ...] = ()
    gaps: tuple[str, ...] = ()
    ran: bool = False

    @property
    def title(self) -> str:
        return f"{self.application} in {self.cluster}"


@value_type
class DrilledStep:
    """One of an application's own steps in a drill.

    `during`: `drain`, `failback` or `rehearsal`. `result`: a `StepResult`, or one of the words below. `note` gives the cause of
    a failure, or why the step did not run. `seconds`: None unless its Job was seen to end.
    """

    FAILED: ClassVar[str] = "failed"
    UNKNOWN: ClassVar[str] = "unknown"
    NOT_RUN: ClassVar[str] = "not run"
    NOT_REHEARSED: ClassVar[str] = "not rehearsed"
    application: ApplicationName
    name: str
    cluster: ClusterName
    during: str
    result: str
    seconds: float | None = None
    note: str = ""
    stands_for: str = later("")
    """For the check of a backup: the restore step whose duration it measures."""


@value_type
class DrillBegan:
    """A drill has begun. A refused or missed drill ends in the same batch of journal entries.

    `drill`: the policy's definition at that time. `moves`: the applications and databases in the drill's runs. `stays`:
    sentences about those that do not move. `actor`: a person, or `schedule/drill/NAME`.
    """

    kind: ClassVar[str] = "drill-began"
    id: str
    drill: Drill
    fleet: str
    domain: str
    actor: str
    reason: str = ""
    generation: str = ""
    moves: tuple[ApplicationName, ...] = ()
    stays: tuple[str, ...] = ()
    lags: tuple[Lag, ...] = ()
    not_proven: tuple[UnprovenApplication, ...] = later(())
    standbys: tuple[DrilledStandby, ...] = later(())

    def can_prove(self, application: str) -> bool:
        return all(one.application != application for one in self.not_proven)


@value_type
class DrillMeasured:
    """Clients have left the drilled domain. `requests`: the counts so far. `kept`: the counts on keep-alive connections, if any
    request failed there.
    """

    kind: ClassVar[str] = "drill-measured"
    id: str
    recoveries: tuple[Recovery, ...]
    requests: Requests
    kept: KeptRequests | None = later(None)
    standbys: tuple[DrilledStandby, ...] = later(())
    """The only result of a drill with `how: standby`, which moves no clients."""
    not_tested: tuple[UntestedApplication, ...] = later(())


@value_type
class DrillTurned:
    """The drill can no longer pass, and fails back immediately."""

    kind: ClassVar[str] = "drill-turned"
    id: str
    outcome: DrillOutcome
    reason: str


@value_type
class DrillEnded:
    """A drill has ended. `sentence`: the reason for the outcome, without the outcome itself. `home`: everything has failed back."""

    kind: ClassVar[str] = "drill-ended"
    id: str
    outcome: DrillOutcome
    sentence: str
    home: bool = True
    runs: tuple[RunId, ...] = ()
    changes: int = 0
    spans: tuple[Span, ...] = ()
    requests: Requests = Requests()
    kept: KeptRequests | None = later(None)
    """None if no vantage reported a keep-alive connection."""
    steps: tuple[DrilledStep, ...] = later(())


@value_type
class IncidentMeasured:
    """What clients saw of a real loss, counted from its first failure at `began_at`."""

    kind: ClassVar[str] = "incident-measured"
    run: RunId
    domain: str
    began_at: datetime
    recoveries: tuple[Recovery, ...]
    lags: tuple[Lag, ...] = ()


DrillEntry: TypeAlias = DrillBegan | DrillMeasured | DrillTurned | DrillEnded | IncidentMeasured
