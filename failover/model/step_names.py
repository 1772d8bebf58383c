"""Names the steps of a plan for people. Step ids, such as `records:shop:main:8e81bafe3e`, belong in logs and JSON only."""

from collections.abc import Sequence

from failover.model.cron_jobs import CronJobStep, WaitCronJobStep
from failover.model.database_steps import (
    DatabaseAction,
    DatabaseStep,
    RestartStep,
    WaitDatabaseStep,
    WaitServedStep,
)
from failover.model.ids import StepId
from failover.model.objects import ObjectAction
from failover.model.plan import Plan
from failover.model.records import RecordType
from failover.model.steps import (
    ChangeRecordsStep,
    DryRunStep,
    ObjectStep,
    ProveGoneStep,
    ScaleField,
    ScaleStep,
    Step,
    WaitObjectStep,
    WaitReadyStep,
    WaitStep,
)
from failover.model.team_steps import TeamStep
from failover.model.text import counted, join_abbreviated
from failover.model.values import replace

NAMES_SHOWN = 2
DATABASE_ACTION_NAMES = {
    DatabaseAction.FENCE: "the fencing",
    DatabaseAction.DEMOTE: "the demotion",
    DatabaseAction.PROMOTE: "the promotion",
    DatabaseAction.FOLLOW: "the change of the replication source",
    DatabaseAction.DISCARD: "the rejoin",
}


def step_name(step: Step) -> str:
    """A noun phrase for use in a sentence: `the change of shop.example.test in zone main`."""
    match step:
        case ScaleStep():
            what = "replicas" if step.field is ScaleField.REPLICAS else "minimum replicas"
            return f"the change of {step.workload} in {step.cluster} to {step.after} {what}"
        case ChangeRecordsStep():
            names = dict.fromkeys(change.after.name.rstrip(".") for change in step.changes)
            only_ipv6 = {change.after.record_type for change in step.changes} == {RecordType.AAAA}
            listed = join_abbreviated(names, NAMES_SHOWN) + (" (AAAA)" if only_ipv6 else "")
            return f"the change of {listed} in zone {step.zone}"
        case ObjectStep():
            what = "change" if step.action is ObjectAction.APPLY else "removal"
            what = "handover" if step.action is ObjectAction.RELEASE else what
            return f"the {what} of {step.object} in {step.cluster}"
        case DatabaseStep():
            return f"{DATABASE_ACTION_NAMES[step.action]} of database {step.database} in {step.cluster}"
        case RestartStep():
            return f"the restart of {step.workload} in {step.cluster}"
        case CronJobStep():
            return f"the {'suspension' if step.suspend else 'resumption'} of {step.object} in {step.cluster}"
        case TeamStep():
            return f"step {step.name} of {step.move.application} in {step.cluster}"
        case DryRunStep():
            return f"the dry run of the objects of {step.application} in {step.cluster}"
    return f"the wait for {_describe_awaited(step)}"


def steps_name(steps: Sequence[Step]) -> str:
    """One noun phrase for steps that have failed for the same reason."""
    records = [one for one in steps if isinstance(one, ChangeRecordsStep)]
    if len(records) == len(steps) and len({one.zone for one in records}) == 1:
        return step_name(replace(records[0], changes=tuple(each for one in records for each in one.changes)))
    if len(steps) <= NAMES_SHOWN:
        return " and ".join(dict.fromkeys(map(step_name, steps)))
    return f"{step_name(steps[0])} and {counted(len(steps) - 1, 'more step')}"


def _describe_awaited(step: Step) -> str:
    match step:
        case WaitReadyStep():
            where = f" in {join_abbreviated(step.clusters, NAMES_SHOWN)}" if step.clusters else ""
            return f"the {'rollout' if step.rollout else 'replicas'} of {step.application}{where}"
        case ProveGoneStep():
            return f"{step.workload} to stop in {step.cluster}"
        case WaitObjectStep() | WaitCronJobStep():
            return f"{step.object} in {step.cluster}"
        case WaitDatabaseStep():
            return f"database {step.database} in {step.cluster}"
        case WaitServedStep():
            return f"{step.served} to serve in {step.cluster}"
        case WaitStep() if step.watched_cluster:
            return f"connections to {step.application} in {step.watched_cluster}"
    return f"the clients of {step.application}"


def step_name_by_id(plan: Plan, step_id: StepId) -> str:
    """The name of a plan's step. A journal entry may also be about a fence, which no plan lists."""
    step = plan.by_id.get(step_id)
    if step is not None:
        return step_name(step)
    return (
        f"the fence update in {step_id.removeprefix('fence/')}"
        if step_id.startswith("fence/")
        else "a change"
    )
