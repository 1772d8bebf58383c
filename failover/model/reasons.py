"""The explanations that failover gives when it says no.

A `Refusal` tells why a safety rule blocks a change, and a `Problem` points to a mistake in a policy file. Most constants are
values of `Refusal.code`.
"""

from failover.model.codec import later
from failover.model.values import value_type

RUNS_TWICE = "runs-twice"
"""The rule that keeps a `once` CronJob in a cluster where it cannot be suspended."""
KEEPS_WRITER = "keep-running"
"""Refusal code: `drain --keep-running` cannot move an application that must be served beside a writer which stays."""
IN_VAIN = "in-vain"
"""The rule that refuses a planned move because of an obstacle (`model/obstacles.py`)."""
OPEN_CONNECTIONS = "open-connections"
"""Refusal code: a cluster's last replicas keep running, because its ingress was not seen to close a connection."""
STARTS_EMPTY = "starts-empty"
"""Refusal code: a workload is not moved, because it would start without the data on its volumes."""
DELETES_CLAIMS = "deletes-claims"
"""Refusal code: a StatefulSet is not scaled down, because Kubernetes would delete its volume claims."""
NEVER_OFFERED = (STARTS_EMPTY, DELETES_CLAIMS)
"""Overrides that give up data. The refusal names them, but no command to copy holds them."""
ACCEPT_LOSS, DISCARD = "accept-loss", "discard"
"""Refusal codes: the flag of this name is missing."""
NO_BACKUP, BACKUP_UNPROVEN, RESTORE_RUNS, OLD_DATA = (
    "no-backup",
    "backup-unproven",
    "restore-runs",
    "old-data",
)
"""Refusal codes for a workload with `volumes: restored`."""
RESTORE_FIRST = "restore-first"
"""The rule that a person overrides to start such a workload on the volumes as they are. No hint offers that."""
VOLUME_JOB_FAILED = "volume-job-failed"
"""A backup, restore or check was not seen to succeed."""
SUGGEST_COMMAND = "failover policy suggest"
"""The command that messages suggest when the policy no longer matches the workloads in the clusters."""
FAILING_CHECK = "failing-check"
"""The code of the refusal that keeps clients away from a cluster where the application fails its check."""

SHORTAGES = ("no-target", "capacity-floor")
"""The codes of the refusals for too little capacity."""
SOURCE_UNREACHABLE = "source-unreachable"
WORKLOAD_MISSING = "workload-missing"
"""Refusal code: a workload in the policy exists in no cluster. This does not block other workloads."""
SHELL_PROMPT = "$ "
"""Begins a line of a refusal's evidence that is a command to copy. It is never wrapped."""


@value_type
class Refusal:
    """The reason why a rule refuses something: shown to people, sent as an event, and asserted by tests.

    `code`: stable, kebab-case name of the rule (for `--override`), such as `capacity-floor`. `sentence`: one sentence
    for people. `evidence`: the facts, each a short `name=value` or sentence. `application`: the one concerned, "" for
    all. `overridable`: a person may override it by name. `causes`: rules whose override removes the reason; empty where it
    is `code` itself.
    """

    code: str
    sentence: str
    evidence: tuple[str, ...] = ()
    application: str = ""
    overridable: bool = False
    causes: tuple[str, ...] = later(())
    to_replace: str = later("")
    """The `KIND/NAME` with which `--replace` would end it."""

    def __str__(self) -> str:
        return f"{self.code}: {self.sentence}" if self.code else self.sentence

    @property
    def to_override(self) -> tuple[str, ...]:
        """The overrides to offer for going ahead all the same; empty if there are none, or they would give up data."""
        return (self.causes or (self.code,)) if self.overridable and self.code not in NEVER_OFFERED else ()


@value_type
class Problem:
    """A mistake in a policy file: `file:line:column: path: sentence`. Line and column count from 1; 0 means the whole file."""

    file: str
    line: int = 0
    column: int = 0
    path: str = ""
    sentence: str
    warning: bool = False

    def __str__(self) -> str:
        place = f"{self.file}:{self.line}:{self.column}" if self.line else self.file
        path = f" {self.path}:" if self.path else ""
        return f"{place}:{path} {'warning: ' if self.warning else ''}{self.sentence}"


def rebuilt_command(cluster: str) -> str:
    """The command that takes back a cluster which was rebuilt under its old name."""
    return f"failover join {cluster} --rebuilt"


def if_rebuilt(cluster: str) -> str:
    return f"if {cluster} was rebuilt, run `{rebuilt_command(cluster)}`"


STEPS_FIRST = "steps-first"
"""The rule that keeps clients from overtaking an application's own steps."""
STEP_WAITS, STEP_FAILED, STEP_UNKNOWN = "step-waits", "team-step-failed", "team-step-unknown"
"""One of an application's own steps waits for a person, has failed, or has a result that cannot be read."""
