"""A condition: one thing that is wrong or worth knowing, with its severity, its next commands and its runbook."""

from dataclasses import dataclass
from enum import IntEnum, StrEnum
from typing import Any


class Severity(StrEnum):
    """`page`: wake somebody. `warn`: look at it today. `info`: nothing has to be done."""

    PAGE = "page"
    WARN = "warn"
    INFO = "info"


class Shown(StrEnum):
    """The place of a condition's sentence in `failover status`."""

    TASK = "task"
    NOTE = "note"
    ALERT = "alert"
    """A note that stands for all alerts of its kind."""
    NOWHERE = "nowhere"
    """The headline or a table tells it."""


class Rank(IntEnum):
    """The claim of a condition on the headline: the lowest wins."""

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


@dataclass(frozen=True, slots=True, kw_only=True)
class Condition:
    """`summary`: a few words for the headline. `since`: None where the status does not tell. `doing`: of an outage, what is done about it."""

    code: str
    subject: str = ""
    severity: Severity
    sentence: str
    since: str | None = None
    commands: tuple[str, ...] = ()
    shown: Shown = Shown.TASK
    rank: Rank = Rank.NONE
    summary: str = ""
    doing: str = ""

    @property
    def key(self) -> tuple[str, str]:
        return (self.code, self.subject)

    @property
    def kind(self) -> "Kind":
        return KINDS.get(self.code, UNSEEN)

    def row(self) -> dict[str, Any]:
        """Its JSON form."""
        return {
            "code": self.code,
            "subject": self.subject,
            "severity": self.severity.value,
            "since": self.since,
            "sentence": self.sentence,
            "commands": list(self.commands),
            "runbook": f"runbooks/{self.kind.runbook}.md",
        }


@dataclass(frozen=True, slots=True)
class Kind:
    """`counts_as`: its name in `failover_pages_total`. `present`: it is about the fleet as it is now, and so counts for `--exit-code`."""

    runbook: str
    counts_as: str = "condition"
    present: bool = True


UNSEEN = Kind("something-unseen", "blind")
"""Every alert that the table below does not name is about something that cannot be seen."""
NOTICES = {
    "defect": "controller-dead",
    "leader.lost": "controller-dead",
    "change.fenced": "controller-dead",
    "journal.trouble": "controller-dead",
    "clock.jump": "automation-waits",
    "dns.silent": "dns-refuses",
    "dns.stranded": "dns-refuses",
    "run.gives-way": "two-things-broken",
    "run.widened": "planned-drain",
    "schedule.refused": "planned-drain",
    "window.failed": "planned-drain",
}
"""The codes of notices, with their runbooks."""
DIFFERENCES = (
    *(
        "name-missing",
        "name-deleted",
        "name-dropped",
        "left-behind",
        "not-deployed",
        "name-lacks",
        "name-holds",
        "name-unwritable",
        "member-on",
        "old-version",
        "unproven-version",
        "rollout-stopped",
    ),
    *("too-few-replicas", "surplus-replicas", "misplaced-replicas", "stuck-replicas"),
    *("torn", "owed", "unprobed-address", "cron-job"),
)
KINDS = {
    "no-controller": Kind("controller-dead", "leader.lost"),
    "journal": Kind("controller-dead", "journal.trouble"),
    "no-quorum": Kind("store-without-quorum", "journal.trouble"),
    **dict.fromkeys(("store-member", "standby", "detached", "left-by-detach"), Kind("store-without-quorum")),
    "disk-full": Kind("controller-dead", "journal.reserve", present=False),
    "doubt": Kind("controller-dead", "doubt"),
    "frozen": Kind("automation-waits", "frozen"),
    **dict.fromkeys(("paused", "warm-up"), Kind("automation-waits")),
    "policy-refused": Kind("something-unseen", "policy.refused"),
    "controller-unfit": Kind("something-unseen"),
    "cluster-replaced": Kind("something-unseen", "cluster.stranger"),
    "loss": Kind("region-lost", "loss"),
    "recommended": Kind("region-lost"),
    "moving": Kind("region-lost", "run.opened", present=False),
    "approval": Kind("region-lost", "run.opened"),
    "run-halted": Kind("automation-waits", "run.halted"),
    "run-stopped": Kind("controller-dead"),
    "run-partial": Kind("not-enough-room", "run.closed", present=False),
    "running": Kind("planned-drain"),
    **dict.fromkeys(("not-moved", "refused"), Kind("two-things-broken", "guard.refused")),
    **dict.fromkeys(("path-problem", "lone-dissenter", "intermittent"), Kind("two-things-broken", "failing")),
    **dict.fromkeys(("control-plane-down", "control-plane-unknown"), Kind("control-plane-lost")),
    **dict.fromkeys(("degraded", "badly-served"), Kind("planned-drain")),
    **dict.fromkeys(
        ("no-writer", "copy-behind", "member-not-ready", "database-unseen", "writer-name"),
        Kind("database-waits", "database"),
    ),
    **dict.fromkeys(("two-writers", "unfenced", "copy-diverged"), Kind("old-writer-is-back", "database")),
    "dead-address": Kind("differences", "dead-address"),
    **dict.fromkeys(DIFFERENCES, Kind("differences")),
    **dict.fromkeys(("not-ready", "cannot-start", "uneven"), Kind("not-enough-room", present=False)),
    "set-back": Kind("not-enough-room", "workload.taken-back", present=False),
    **dict.fromkeys(("drained", "moved", "returned", "held-down"), Kind("failback")),
    **dict.fromkeys(("notifier", "notifier-file"), Kind("notifier-fails")),
    **dict.fromkeys(("zone", "still-answered", "no-names"), Kind("dns-refuses")),
    "name-server": Kind("dns-refuses", "dns.server", present=False),
    "promise": Kind("not-enough-room", "survivability", present=False),
    **dict.fromkeys(("drill", "drill-away"), Kind("drill")),
    **dict.fromkeys(
        ("drill-failed", "drill-unplayed", "promise-missed", "promise-too-short"),
        Kind("drill", present=False),
    ),
    "schedule": Kind("planned-drain", "schedule.finished", present=False),
    **{code: Kind(runbook, code, present=False) for code, runbook in NOTICES.items()},
}
PAGE_NAMES = tuple(sorted({UNSEEN.counts_as, *(kind.counts_as for kind in KINDS.values())}))
"""The values of `name` in `failover_pages_total`."""
