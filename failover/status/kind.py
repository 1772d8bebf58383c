"""Defines how a kind of condition is reported: its severity, its place in `failover status`, and its priority for the headline.

A condition is one finding, such as a silent vantage, and its code (`vantage-silent`) names its kind. `table.TABLE` has one
`ConditionKind` for each code.
"""

from dataclasses import KW_ONLY, dataclass
from enum import Enum, IntEnum, StrEnum, auto


class Severity(StrEnum):
    """`page`: wake somebody. `warn`: look at it today. `info`: nothing has to be done."""

    PAGE = "page"
    WARN = "warn"
    INFO = "info"


class Shown(StrEnum):
    """Says where `failover status` shows a condition. A TASK is listed as waiting for an operator, and a NOTE only informs."""

    TASK = "task"
    NOTE = "note"
    ALERT = "alert"
    """One note that represents all alerts with the same code."""
    NOWHERE = "nowhere"
    """Not listed, because the headline or a table already shows the condition."""


class Rank(IntEnum):
    """A condition's priority for the first line of `failover status`. The lowest value wins.

    HELD means that automation has stopped, and WAITS that a run or drill needs a person. BLIND is a monitoring gap, DIFFERENCE
    is drift, and MOVED is a domain that awaits failback.
    """

    OUTAGE = 0
    HELD = 1
    WAITS = 2
    JOURNAL = 3
    FAILING = 4
    VERDICT = 5
    BLIND = 6
    DIFFERENCE = 7
    REPLICAS = 8
    PAUSED = 9
    RUNNING = 10
    STARTING = 11
    MOVED = 12
    NONE = 13


class CausePart(IntEnum):
    """The part that a condition plays in a cause, which says what it can be a symptom of. The lowest part leads the cause."""

    LOSS = auto()
    """A cluster is lost, or an application in a cluster."""
    VERDICT = auto()
    """The same places, when only some of their probes fail."""
    DATABASE = auto()
    """A symptom of the fault in the member's region."""
    ZONE = auto()
    CLIENTS = auto()
    """Requests fail: because of the region in which they fail, an overload or a database, or else the application."""
    API_SERVER = auto()
    """Explains missing replicas, but no failed request."""
    STORE = auto()
    """No controller can act."""
    MEMBER = auto()
    """A vantage, a controller or an etcd member. The three fail together, and with their region."""
    ACCESS = auto()
    """A controller cannot use a zone, cluster or database, which may have a fault of its own."""
    UNSEEN = auto()
    """A verdict is missing, usually because a vantage is."""
    DRIFT = auto()
    """A symptom of any fault of the application, or of a region in which it runs."""
    REPLICAS = auto()
    """Like drift, which says more about the reason."""
    RESPONSE = auto()
    """A run or a refusal. It belongs to the zone that blocks it, or else to the fault that it answers."""
    AFTERMATH = auto()
    """Follows from any fault, although it names no place."""
    ALONE = auto()
    """Never a symptom."""


class PersonNeeded(Enum):
    """When a condition that pages asks a person for a decision."""

    NEVER = auto()
    AS_LEAD = auto()
    """Unless it is a symptom."""
    ALWAYS = auto()
    """Automation leaves the cause to a person. All such conditions of one cause are one decision."""
    SEPARATELY = auto()
    """It is a decision of its own, such as an approval."""


@dataclass(frozen=True, slots=True)
class ConditionKind:
    """Holds what all conditions with one code share. A single condition may override `severity`, `rank`, `shown` and `summary`."""

    severity: Severity
    rank: Rank
    shown: Shown
    runbook: str
    """The file in `runbooks/`, without `.md`."""
    summary: str = ""
    """A few words for the headline and for the title of a page, as a template: "vantage {subject} is silent".

    Empty if the code needs none, or if its summary is written for each case.
    """
    _: KW_ONLY
    part: CausePart = CausePart.ALONE
    person: PersonNeeded = PersonNeeded.AS_LEAD
    counts_as: str = "condition"
    """The label `name` in the metric `failover_pages_total`."""
    present: bool = True
    """Whether it describes the fleet as it is now, and therefore counts for `status --exit-code`."""
    forecast: bool = False
    """Whether it tells what a loss would do. Nothing has happened, so it is no incident and no cause of one."""
    notice: bool = False
    """Whether it reports a recent event in one controller, such as a jump of its clock. Standby controllers report these too."""
    as_alert: Shown | None = Shown.ALERT
    """Where an alert with this code is shown if it has no remedy. None: another condition covers such alerts."""
