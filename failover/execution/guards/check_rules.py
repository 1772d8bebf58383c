"""Decides when, and in which clusters, a planned move must first see the application pass its health check (invariant I55).

For example, before a drain sends the clients of `shop` from `east` to `west`, `shop` must pass in `west`. Normally the run
checks just before it changes DNS. If the clients must follow a "writer" (a database primary, or a workload that may run in only
one place), or a primary that the application's own steps promote, the run also checks before that writer stops: afterwards the
old cluster may serve them worse than any target.
"""

from collections.abc import Collection, Iterator, Mapping
from enum import Enum

from failover.execution.guards.admission import is_drill
from failover.execution.guards.guard_context import GuardContext
from failover.execution.guards.rules import refuse
from failover.execution.runs.fold import may_have_applied
from failover.execution.runs.next_command import command_line, connection_options, override_options
from failover.execution.runs.outcome import ONE_TIME_OVERRIDES
from failover.execution.runs.step_gate import stops_a_writer
from failover.model.checks import CheckFinding
from failover.model.database_steps import DatabaseStep
from failover.model.ids import ApplicationName, ClusterName
from failover.model.ipv6_steps import shared_needs
from failover.model.journal import Run
from failover.model.plan import ApplicationPlan, RunKind
from failover.model.policy import TrafficOrder
from failover.model.reasons import FAILING_CHECK, Refusal
from failover.model.service import FailureCause, ServiceReader, ServiceState
from failover.model.steps import ChangeRecordsStep, ObjectStep, ScaleStep, Step, WaitReadyStep
from failover.model.team_steps import StepPlace, TeamStep
from failover.model.values import value_type
from failover.planner.clients.failing_checks import CHECKED_RUNS
from failover.planner.records.clients import Values
from failover.planner.records.moved_clients import MovedClients, moved_clients
from failover.planner.steps.builder import with_dependencies


class WriterMoveStage(Enum):
    """Where the application's writer is at the time of the check."""

    STAYS = "the run moves none"
    TO_MOVE = "it is still in the old cluster, so a server error at the target proves nothing"
    MOVED = "it has left, so the clients stay only where the check still passes"


@value_type
class DueCheck:
    """A health check that the application must pass in `targets`, the clusters that gain its clients. `awaited` says that the run
    has already waited for their replicas to be ready. `unchanged`: before a promotion by steps, the targets in which the run
    has started nothing.
    """

    application: ApplicationName
    targets: tuple[ClusterName, ...]
    moved: MovedClients
    writer: WriterMoveStage
    awaited: bool = True
    unchanged: frozenset[ClusterName] = frozenset()


def checks_before(run: Run, step: Step, values: Values) -> list[DueCheck]:
    """The checks that must pass before `step`: a DNS change, the stop of a single writer, or the start of a switchover or promotion."""
    if run.plan.run_kind not in CHECKED_RUNS or FAILING_CHECK in run.plan.overrides:
        return []
    # A Job that an earlier run has created may have stopped the old primary already. Volume Jobs follow their writer's stop.
    if isinstance(step, TeamStep) and (step.job_was_sent or step.definition.volume_job):
        return []
    found = (
        _checks_before_dns(run, step, values)
        if isinstance(step, ChangeRecordsStep)
        else _checks_before_writer(run, step, values)
    )
    return [one for one in found if one.targets]


def _checks_before_dns(run: Run, step: ChangeRecordsStep, values: Values) -> Iterator[DueCheck]:
    """Once one zone has changed, the application's other zones follow without a check, so that they give the same answers."""
    name, plan = step.application, run.plan
    moves = (part.database for part in plan.applications if part.database and part.database.way)
    begun = [one for one in plan.steps if one.application == name and may_have_applied(run.steps[one.id])]
    stops = [one for one in begun if stops_a_writer(one)]
    if (
        any(name in move.beside for move in moves)
        or any(
            isinstance(one, ChangeRecordsStep) and shared_needs(one) == shared_needs(step) for one in begun
        )
        or not all(
            _follows_ready_replicas(run, one, name) for one in stops
        )  # it serves only beside its writer
    ):
        return
    moved = moved_clients(step.changes, values)
    for part in (one for one in plan.applications if one.application == name and one.database is None):
        # The last stage of a failback may only give a cluster back the share that an earlier stage took.
        targets = moved.gaining & moved_clients(part.records, values).gaining
        writer = WriterMoveStage.MOVED if stops else WriterMoveStage.STAYS
        yield DueCheck(application=name, targets=tuple(sorted(targets)), moved=moved, writer=writer)


def _checks_before_writer(run: Run, step: Step, values: Values) -> Iterator[DueCheck]:
    own = (one for one in run.plan.steps if one.application == step.application)
    if any(
        may_have_applied(run.steps[one.id])
        for one in own
        if stops_a_writer(one) or isinstance(one, DatabaseStep) or _changes_primary(one)
    ):
        return
    for part in _parts_following_writer(run, step):
        moved = moved_clients(part.records, values)
        yield DueCheck(
            application=part.application,
            targets=tuple(sorted(moved.gaining)),
            moved=moved,
            writer=WriterMoveStage.TO_MOVE,
            awaited=_follows_ready_replicas(run, step, part.application),
            unchanged=_left_unchanged(run, step, moved.gaining)
            if isinstance(step, TeamStep)
            else frozenset(),
        )


def _left_unchanged(run: Run, step: TeamStep, targets: Collection[ClusterName]) -> frozenset[ClusterName]:
    own = [other for other in run.plan.steps if other.application == step.application]
    started = {other.cluster for other in own if isinstance(other, ScaleStep) and other.after > other.before}
    created = {other.cluster for other in own if isinstance(other, ObjectStep)}
    return frozenset(targets) - started - created


def _changes_primary(step: Step) -> bool:
    return isinstance(step, TeamStep) and step.definition.at is StepPlace.PROMOTE and not step.move.workload


def _parts_following_writer(run: Run, step: Step) -> list[ApplicationPlan]:
    """Returns the plans of the applications whose clients follow the writer that this step moves."""
    parts = {part.application: part for part in run.plan.applications if part.left_out is None}
    move = parts[step.application].database
    return [parts[name] for name in (move.beside if move else (step.application,)) if name in parts]


def _follows_ready_replicas(run: Run, step: Step, application: ApplicationName) -> bool:
    earlier = (run.plan.by_id[name] for name in with_dependencies(step.needs, run.plan.steps))
    return any(isinstance(one, WaitReadyStep) and one.application == application for one in earlier)


def failing_targets(
    due: DueCheck, asked: Mapping[ClusterName, CheckFinding], situation: GuardContext
) -> dict[ClusterName, str]:
    """The clusters that must get no clients, each with the reason. `asked`: the controller's own request to each target."""
    failing = {}
    for name, own in asked.items():
        # A cluster that has run the application all along must pass before the old primary stops taking writes, unless
        # the policy says that it serves only after the promotion.
        must_serve = name in due.unchanged and (
            situation.policy.application(due.application).traffic is not TrafficOrder.FIRST
        )
        awaits_writer = due.writer is WriterMoveStage.TO_MOVE and not must_serve
        reader = ServiceReader.WRITER_MOVE if awaits_writer else ServiceReader.MOVE
        if failure := situation.service_of(due.application, name, own).failure_for(reader):
            failing[name] = own.sentence if own.cause is failure.cause else failure.sentence
    return failing


def refusal_of_move(
    due: DueCheck,
    failing: Mapping[ClusterName, str],
    sources: Mapping[ClusterName, CheckFinding],
    empty: Collection[ClusterName],
    situation: GuardContext,
) -> Refusal | None:
    """Refuses a move to `failing` clusters, unless its clients already fail in their `sources`. `empty`: without ready replicas."""
    unserved = []
    for name, own in sources.items():
        value = situation.service_of(due.application, name, own)
        lost = any(one.cause is FailureCause.CLUSTER_DOWN for one in value.failures)
        gone = lost or name in empty or due.writer is WriterMoveStage.MOVED
        if value.failure_for(ServiceReader.MOVE) or (gone and own.state is not ServiceState.SERVING):
            unserved.append(name)
    harmed = due.moved.sent_to(failing, unserved)
    return failing_check(due.application, {name: failing[name] for name in harmed}) if harmed else None


def failing_check(application: ApplicationName, causes: Mapping[ClusterName, str]) -> Refusal:
    """The refusal of a step while these clusters fail the application's check."""
    where = "; ".join(f"in {name}: {cause}" for name, cause in causes.items())
    evidence = (f"cluster={name}" for name in causes)
    return refuse(
        FAILING_CHECK, f"{application} fails its health check {where}", *evidence, application=application
    )


def advice_after_failed_check(run: Run, step: Step) -> str:
    """The advice after a run gives up on a check: whether traffic moved, and the commands to continue or roll back."""
    plan, name = run.plan, step.application
    changed = any(
        isinstance(one, ChangeRecordsStep) and one.application == name and may_have_applied(run.steps[one.id])
        for one in plan.steps
    )
    stopped = "No further clients were moved" if changed else "No clients were moved"
    if is_drill(run.actor):
        return stopped
    rules = (*(rule for rule in plan.overrides if rule not in ONE_TIME_OVERRIDES), FAILING_CHECK)
    options = [*override_options(plan.run_kind, rules), *connection_options(plan)]
    if plan.run_kind is RunKind.SWITCH:
        moves = (part.database for part in plan.applications if part.database is not None)
        options = ["--to", str(next(moves).target), *options]
    onwards = command_line(plan.run_kind, str(plan.domain), [name], options)
    back = _rollback_command(run, name)
    return f"{stopped}. To continue anyway: `{onwards}`" + (f". To roll back: `{back}`" if back else "")


def _rollback_command(run: Run, application: ApplicationName) -> str:
    """The command that undoes what the run has changed of this application; "" if there is none, or nothing to undo."""
    plan = run.plan
    move = next(part.database for part in plan.applications if part.application == application)
    names = move.beside if move is not None else (application,)
    if not any(one.application in names and may_have_applied(run.steps[one.id]) for one in plan.steps):
        return ""
    if plan.run_kind is RunKind.SWITCH:
        return command_line(RunKind.SYNC, "", names)
    opposite = {RunKind.DRAIN: RunKind.FAILBACK, RunKind.FAILBACK: RunKind.DRAIN}.get(plan.run_kind)
    return command_line(opposite, str(plan.domain), names) if opposite is not None else ""
