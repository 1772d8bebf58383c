"""Refusals with their reasons, and problems in policy files."""

from dataclasses import dataclass

from failover.model.codec import later

KEEPS_WRITER = "keep-running"
"""The code of an application that `drain --keep-running` cannot move, because it is served only beside a writer that stays."""
STARTS_EMPTY = "starts-empty"
"""The code of the refusal that keeps a workload with its volumes."""
SUGGEST_COMMAND = "failover policy suggest"
"""Offered wherever the policy has fallen behind the clusters."""
FAILING_CHECK = "failing-check"
"""The code of the refusal that keeps clients away from a cluster where the application fails its check."""

WORKLOAD_MISSING = "workload-missing"
"""The code of a workload that the policy lists and that exists in no cluster. It holds back nothing else."""
SHELL_PROMPT = "$ "
"""Begins a line of a refusal's evidence that is a command to copy. It is never wrapped."""


@dataclass(frozen=True, slots=True, kw_only=True)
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

    def __str__(self) -> str:
        return f"{self.code}: {self.sentence}"

    @property
    def to_override(self) -> tuple[str, ...]:
        """The rules that a person names to go ahead all the same; empty if the refusal cannot be overridden."""
        return (self.causes or (self.code,)) if self.overridable else ()


@dataclass(frozen=True, slots=True, kw_only=True)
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
