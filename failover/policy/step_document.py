"""An entry of an Application's `steps`."""

import re
from collections.abc import Sequence
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema, model_validator

from failover.model.team_steps import (
    CLIENT_MOVES,
    JOB_TIMEOUT_S,
    JobTemplate,
    MoveKind,
    StepDefinition,
    StepPlace,
    StepSite,
)
from failover.model.values import replace
from failover.policy.fields import Document, Duration, Name, OneLine, quote_value

TEMPLATE_PATTERN = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?/[a-z0-9]([-a-z0-9.]{0,50}[a-z0-9])?")

_MOVE_KIND = {"enum": [kind.value for kind in MoveKind], "type": "string"}


def _step_name(value: str) -> str:
    if "." in value:
        raise ValueError("begins the name of the step's Job: use only lower-case letters, digits and -")
    return value


def _template(value: str) -> str:
    if not TEMPLATE_PATTERN.fullmatch(value):
        example = f"NAMESPACE/{value}" if TEMPLATE_PATTERN.fullmatch(f"a/{value}") else "shop/promote-search"
        raise ValueError(
            f"{quote_value(value)} is not the namespace and name of a CronJob, such as {example}"
        )
    return value


TemplateName = Annotated[str, AfterValidator(_template)]


def template_of(written: str) -> JobTemplate:
    namespace, _, name = written.partition("/")
    return JobTemplate(namespace=namespace, name=name)


def _question(value: Any) -> Any:
    if not isinstance(value, str) or not value.strip():
        raise ValueError('must be the question for the person on call, such as "Is the old site stopped?"')
    return value


def _move_kinds(value: Any) -> Any:
    """Accepts one kind without brackets."""
    kinds = [value] if isinstance(value, str) else value
    if not isinstance(kinds, list) or not kinds or any(kind not in tuple(MoveKind) for kind in kinds):
        raise ValueError(
            "must be failover, drain or failback, a list such as [failover, drain], or standby-lost, "
            f"not {quote_value(value)}"
        )
    return kinds


MoveKinds = Annotated[
    list[Literal["failover", "drain", "failback", "standby-lost"]],
    BeforeValidator(_move_kinds),
    WithJsonSchema({"anyOf": [{"type": "array", "items": _MOVE_KIND, "minItems": 1}, _MOVE_KIND]}),
]


class StepDocument(Document):
    """A step of your own in a move (docs/guides/steps.md). It has exactly one of `job` and `confirm`."""

    name: Annotated[Name, AfterValidator(_step_name)] = Field(
        description="Name of the step, unique within the application."
    )
    at: Literal["before", "promote", "after"] = Field(
        description="`before`: before the move's first change. `promote`: when the primary cluster changes, after the "
        "database and before DNS. `after`: once DNS has changed, before old replicas stop."
    )
    job: TemplateName | None = Field(
        None, description="`NAMESPACE/NAME` of a suspended CronJob. The step creates a Job from it."
    )
    confirm: Annotated[OneLine, BeforeValidator(_question)] | None = Field(
        None, description="A question. The step pages, and waits for `failover step confirm`."
    )
    site: Literal["target", "each-target", "source", "survivor"] = Field(
        "target",
        alias="in",
        description="`target`: in one cluster that takes over. `each-target`: in all of them. `source`: in the clusters "
        "that the application leaves. `survivor`: in the cluster that serves while the other is away. In a failback, the "
        "target is the returning cluster.",
    )
    during: MoveKinds = Field(
        ["failover", "drain", "failback"],
        description="The kinds of move that run the step. `standby-lost` stands alone: the step runs in the primary when "
        "a cluster without clients is lost.",
    )
    timeout: Duration | None = Field(
        None,
        description="When the step fails, scheduling included. Default: 5 minutes for a Job, and never for a confirmation.",
    )
    if_lost: Literal["skip", "later"] = Field(
        "later",
        description="For a source that does not answer. `later`: the step is pending. It runs by itself when the cluster "
        "returns, in every mode, and no client returns there before it. A cleanup is skipped by default, unless a step "
        "that it may have to undo is pending.",
    )
    approvers: list[OneLine] = Field(
        [],
        description="Who may confirm, retry, skip or run the step: names of Users, or `ISSUER/NAME` after a sign-in. "
        "A User with `breakGlass` always may. Default: every responder of the application.",
    )
    on_failure: Literal["stop", "continue"] = Field(
        "stop",
        description="`stop` halts the move and pages. `continue` goes on, and the run ends as `partial`.",
    )
    always: bool = Field(
        False,
        description="A cleanup, with `at: after`. It also runs after a failure or an abort, once any step has begun.",
    )
    rehearse: bool = Field(
        False,
        description="A standby drill runs this Job in the standby cluster, with `FAILOVER_REHEARSAL=true`.",
    )
    discards_data: bool = Field(
        False,
        description="The Job always waits for a person's confirmation, and never runs in a cluster that serves the application's clients.",
    )
    accept_two_primaries: bool = Field(
        False,
        description="With `at: promote`: run without a person, although the old primary is silent and may still take writes.",
    )

    @property
    def precedes_clients(self) -> bool:
        """Whether clients must wait for the step when a cluster fails or returns. Only a run moves them in a drain."""
        holds_move = self.at == "promote" or (self.at == "before" and self.on_failure == "stop")
        return holds_move and ("failover" in self.during or "failback" in self.during)

    @property
    def template(self) -> JobTemplate | None:
        return template_of(self.job) if self.job else None

    @property
    def states_if_lost(self) -> bool:
        return "if_lost" in self.model_fields_set

    @model_validator(mode="after")
    def _fits_together(self) -> StepDocument:
        is_job, promotes = self.job is not None, self.at == "promote" and self.site != "source"
        is_for_standby = MoveKind.STANDBY_LOST in self.during
        mistakes = (
            (is_job == (self.confirm is not None), "give exactly one of `job` and `confirm`"),
            (self.timeout is not None and self.timeout < 1, "`timeout` must be at least 1s"),
            (
                self.states_if_lost and self.if_lost == "later" and self.site != "source",
                "`ifLost: later` needs `in: source`",
            ),
            (
                is_for_standby and any(kind in self.during for kind in CLIENT_MOVES),
                "`during: standby-lost` stands alone, because no client moves then: write a second step for the moves",
            ),
            (
                is_for_standby and (self.at != "before" or self.site not in ("target", "survivor")),
                "a step with `during: standby-lost` runs in the primary: write `at: before`, and leave `in` out",
            ),
            (
                is_for_standby and (self.discards_data or self.rehearse),
                "a step with `during: standby-lost` runs where the clients are, so it can neither discard data nor be rehearsed",
            ),
            (self.always and self.at != "after", "`always` marks a cleanup, which needs `at: after`"),
            (
                self.on_failure == "continue" and promotes,
                "a promotion cannot have `onFailure: continue`: clients would move to a cluster that is not the primary",
            ),
            (
                self.accept_two_primaries and not (promotes and is_job),
                "`acceptTwoPrimaries` belongs to a `job` with `at: promote` in a target",
            ),
            (self.discards_data and not is_job, "`discardsData` needs a `job`"),
            (self.discards_data and self.always, "a cleanup (`always`) cannot discard data"),
            (
                self.rehearse and (not is_job or self.site == "source" or self.discards_data),
                "`rehearse` needs a `job` in a target that discards no data",
            ),
        )
        for is_wrong, sentence in mistakes:
            if is_wrong:
                raise ValueError(sentence)
        return self


def compile_step(step: StepDocument) -> StepDefinition:
    return StepDefinition(
        name=step.name,
        at=StepPlace(step.at),
        job=step.template,
        question=step.confirm or "",
        site=StepSite(step.site),
        during=tuple(kind for kind in MoveKind if kind in step.during),
        timeout_s=step.timeout or (JOB_TIMEOUT_S if step.job else 0.0),
        owed_if_lost=step.site == "source" and step.if_lost == "later" and not _is_plain_cleanup(step),
        stops_on_failure=step.on_failure == "stop",
        always=step.always,
        rehearse=step.rehearse,
        discards_data=step.discards_data,
        accepts_two_primaries=step.accept_two_primaries,
        approvers=tuple(step.approvers),
    )


def compile_steps(steps: Sequence[StepDocument]) -> tuple[StepDefinition, ...]:
    """An application's steps. A lost source's cleanup is pending by default only if a Job that it may undo is.

    Without the cleanup, a pending `pause` would leave the returning cluster paused. Without the `pause`, a pending `resume`
    would only let an old primary take writes.
    """
    definitions = [compile_step(step) for step in steps]
    prepares_later = any(
        definition.owed_if_lost and definition.job and definition.at is not StepPlace.AFTER
        for definition in definitions
        if MoveKind.FAILOVER in definition.during
    )
    for number, step in enumerate(steps):
        if prepares_later and step.site == "source" and _is_plain_cleanup(step):
            definitions[number] = replace(definitions[number], owed_if_lost=True)
    return tuple(definitions)


def _is_plain_cleanup(step: StepDocument) -> bool:
    return step.always and not step.states_if_lost
