"""Decides for each database whether a plan moves its writer (the primary), and to which member (its instance in a cluster).

A drain or failback uses a switchover, which stops the old writer first and loses no data. After an outage, a standby database
may be promoted without that. Applications with `beside: true` must be served in the writer's region, so they move with it.

`found` is everything known about one database. `request.sources` are the clusters being left, or returned to in a failback.
`homes` are the members that the writer has left and may fail back to.
"""

from failover.model.database_steps import PromotionMethod
from failover.model.databases import part_name
from failover.model.ids import ClusterName, DatabaseName
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Mode, Policy
from failover.model.reasons import KEEPS_WRITER
from failover.model.replication import MemberRole
from failover.model.snapshot import Snapshot
from failover.model.values import replace
from failover.planner.databases.promoting import decide_after_loss, decide_manual_promotion
from failover.planner.databases.situation import (
    NO_WRITER,
    DatabaseSituation,
    WriterDecision,
    keep_writer,
    refused_role_changes,
)
from failover.planner.databases.switching import decide_switchover, is_aurora_in_a_lost_region

LEAVING_RUNS = (RunKind.DRAIN, RunKind.EVACUATION, RunKind.STEERING, RunKind.PREPARATION)


def situations_of(
    snapshot: Snapshot, policy: Policy, assumed_down: tuple[ClusterName, ...] = ()
) -> list[DatabaseSituation]:
    return [
        DatabaseSituation(
            database=one,
            state=snapshot.databases[one.name],
            policy=policy,
            judgement=snapshot.judgement,
            now=snapshot.now,
            assumed_down=assumed_down,
            refused_changes=refused_role_changes(snapshot.checked_problems, one.name),
        )
        for one in policy.databases
        if one.name in snapshot.databases
    ]


def decide(snapshot: Snapshot, policy: Policy, request: PlanRequest) -> dict[DatabaseName, WriterDecision]:
    """One decision for each database of the policy."""
    cordoned = {
        entry.name
        for entry in policy.fleet.clusters
        for cordon in snapshot.cordons
        if any(cordon.target in (domain.name, str(domain)) for domain in entry.domains())
    }
    barred = set() if "cordoned" in request.overrides else cordoned
    return {
        found.database.name: _decide(
            found,
            request,
            barred
            | {
                name
                for name, application in snapshot.away
                if any(one.name == application for one in found.applications)
            },
            barred,
        )
        for found in situations_of(snapshot, policy, request.assume_down)
    }


def _decide(
    found: DatabaseSituation, request: PlanRequest, last: set[ClusterName], barred: set[ClusterName]
) -> WriterDecision:
    """Decide for one database. `last`: members that a switchover chooses only as a last resort. `barred`: members that it never
    chooses.
    """
    kind, state = request.run_kind, found.state
    if request.database == found.database.name and request.member is not None:
        return (
            _decide_on_command(found, request, request.member)
            if kind is not RunKind.REJOIN
            else keep_writer(found)
        )
    homes = [
        name for name in state.record.homes if name in request.sources and name in found.database.clusters
    ]
    returns = kind is RunKind.FAILBACK and bool(homes) and not request.keeps_databases
    leaves = kind in LEAVING_RUNS and state.writer in request.sources
    if unpromoted := _handle_pending_promotion(found, request):
        return unpromoted
    if state.writer is None and kind is not RunKind.DEPLOY:
        sentence = f"no member of database {found.name} is known to be its writer: see `failover database status {found.name}`"
        asked = (
            kind in LEAVING_RUNS
            and _is_requested(found, request)
            and not set(request.sources).isdisjoint(found.database.clusters)
        )
        return replace(keep_writer(found, found.refuse(NO_WRITER, sentence)), asked=asked)
    if not (returns or leaves):
        return replace(keep_writer(found), asked=False)
    if request.keep_running:
        return _refuse_keep_running(found)
    if kind not in (RunKind.DRAIN, RunKind.FAILBACK) and not found.writes(state.writer):
        decision = decide_after_loss(found, request.sources) if _concerns(found, request) else None
    elif not _is_requested(found, request):
        return _refuse_partial_move(found)
    elif returns:
        decision = _decide_planned_move(found, request, homes[:1])
    elif kind is RunKind.DRAIN or found.beside:
        others = [
            one
            for one in found.database.clusters
            if one not in {*request.sources, *barred} and not found.is_lost(one)
        ]
        decision = _decide_planned_move(found, request, sorted(others, key=last.__contains__))
    else:
        decision = None
    return replace(keep_writer(found), asked=False) if decision is None else _limit_to_mode(decision, request)


def _is_requested(found: DatabaseSituation, request: PlanRequest) -> bool:
    """Whether the request is about everything, the database itself, or all of its applications."""
    asked, own = set(request.applications), {one.name for one in found.applications}
    if request.of_drill:
        return part_name(found.database.name) in asked
    return not asked or part_name(found.database.name) in asked or (bool(own) and own <= asked)


def _concerns(found: DatabaseSituation, request: PlanRequest) -> bool:
    return _is_requested(found, request) or any(
        one.name in request.applications for one in found.applications
    )


def _refuse_partial_move(found: DatabaseSituation) -> WriterDecision:
    """Keep the writer in place, because the request moves only some of the database's applications."""
    names = ", ".join(one.name for one in found.applications)
    sentence = (
        "the application cannot move alone, because it must be served in the same region as "
        f"the writer of database {found.name}. Move all of the database's applications "
        f"together ({names}), or use `failover database switch`"
    )
    return replace(keep_writer(found, found.refuse("beside", sentence)), asked=False)


def _refuse_keep_running(found: DatabaseSituation) -> WriterDecision:
    """A switchover stops the old writer, so `--keep-running` makes none. The applications beside the writer stay with it."""
    sentence = (
        f"the application must be served in the same region as the writer of database {found.name}, which stays in "
        f"{found.state.writer}; to move the application and the writer, drain without --keep-running"
    )
    return replace(
        keep_writer(found, replace(found.refuse(KEEPS_WRITER, sentence), overridable=False)), asked=False
    )


def _decide_on_command(found: DatabaseSituation, request: PlanRequest, target: ClusterName) -> WriterDecision:
    """Decide on a command that names the new writer: a switchover, or a promotion if the person accepts data loss."""
    state = found.state
    settled = target == state.writer and state.writing(found.now) in ((), (target,))
    settled = settled and not found.silent_writers()
    if request.accepts_loss and not (settled and (found.writes(target) or state.record.pending)):
        decision = decide_manual_promotion(found, target, request.overrides)
        return replace(decision, command=found.promote_command(target) if decision.refusal is None else "")
    decision = decide_switchover(found, [target], request.overrides)
    command = found.switch_command(target) if decision.refusal is None else ""
    return replace(decision, command=command, pins=not request.accepts_loss)


def _decide_planned_move(
    found: DatabaseSituation, request: PlanRequest, candidates: list[ClusterName]
) -> WriterDecision:
    """Decide on a switchover to one of `candidates`. Refuse if a person must make it, or if a `beside` application would stay
    behind.
    """
    loss = request.run_kind not in (RunKind.DRAIN, RunKind.FAILBACK)
    decision = decide_switchover(found, candidates, request.overrides, outage=loss)
    target, writer = decision.target, found.state.writer
    if decision.refusal is not None:
        return replace(decision, target=candidates[0], prepares=True) if loss and candidates else decision
    assert target is not None
    command = found.switch_command(target)
    if found.manual and target != writer:
        sentence = f"make {target} the writer of {found.name} with your own tools, then record the change with `{command}`"
        refusal = found.refuse("manual", sentence)
        return WriterDecision(situation=found, target=target, refusal=refusal, prepares=True, command=command)
    if loss and is_aurora_in_a_lost_region(found):
        sentence = (
            "AWS supports switchovers only between healthy regions, so you must move database "
            f"{found.name} manually: see `failover database status {found.name}`"
        )
        return WriterDecision(
            situation=found,
            target=target,
            refusal=found.refuse(NO_WRITER, sentence),
            prepares=True,
            command=command,
        )
    if request.run_kind is RunKind.DRAIN and (stranded := _stranded_cluster(found, request, target)):
        sentence = (
            f"cluster {stranded} would keep receiving traffic after the writer of database {found.name} has left its "
            f"region: drain the whole region, or move the database first with `{command}`"
        )
        return keep_writer(found, found.refuse("beside", sentence), command)
    return replace(decision, command=command)


def _stranded_cluster(found: DatabaseSituation, request: PlanRequest, target: ClusterName) -> str:
    """Return an undrained cluster that would keep serving a `beside` application in the region that the writer leaves, or ""."""
    region_of, writer = found.policy.fleet.region_of, found.state.writer
    left = region_of[writer] if writer is not None and region_of[writer] != region_of[target] else None
    clusters = (name for one in found.beside for name in one.clusters)
    return next((name for name in clusters if region_of[name] == left and name not in request.sources), "")


def _handle_pending_promotion(found: DatabaseSituation, request: PlanRequest) -> WriterDecision | None:
    """Handle a member that still answers as a standby database although its promotion was sent; None in other cases.

    After a loss, the promotion is sent again, and never to another member.
    """
    record, chosen = found.state.record, found.state.writer
    if not record.pending or chosen is None or not found.answers_as(chosen, MemberRole.COPY):
        return None
    command = found.switch_command(chosen)
    lost = request.run_kind.answers_loss and any(one.cluster in request.sources for one in record.deposed)
    if record.lossy and lost and _concerns(found, request) and not found.state.writing(found.now):
        return _limit_to_mode(
            WriterDecision(situation=found, target=chosen, way=PromotionMethod.UNFENCED, command=command),
            request,
        )
    refusal = found.refuse(
        NO_WRITER, f"the promotion of {found.name} at {chosen} is not complete: finish it with `{command}`"
    )
    prepares = request.run_kind in LEAVING_RUNS and request.run_kind is not RunKind.DRAIN
    return WriterDecision(
        situation=found, target=chosen, refusal=refusal, prepares=prepares, asked=False, command=command
    )


def _limit_to_mode(decision: WriterDecision, request: PlanRequest) -> WriterDecision:
    """Limit automation to the strictest mode of the database's applications. The other applications still get their replicas
    meanwhile.
    """
    found = decision.situation
    if decision.way is None or decision.target is None:
        return decision
    lossy = decision.way.lossy
    command = decision.command or (found.promote_command if lossy else found.switch_command)(decision.target)
    if request.by_person or request.of_drill or found.mode.rank >= Mode.APPROVE.rank:
        return replace(decision, command=command)
    why = (
        f"an application that uses the database has the mode {found.mode}, which allows no automatic changes"
    )
    refusal = found.refuse(
        NO_WRITER if lossy else "mode", f"automation does not move database {found.name}: {why}", f"why={why}"
    )
    prepares = request.run_kind not in (RunKind.DRAIN, RunKind.FAILBACK)
    target = decision.target if prepares else found.state.writer
    return WriterDecision(situation=found, target=target, refusal=refusal, prepares=prepares, command=command)


def baseline_writer(decision: WriterDecision, request: PlanRequest) -> ClusterName | None:
    """Return the baseline writer: the member that writes after this plan and all remaining failbacks."""
    state = decision.situation.state
    homes = [name for name in state.record.homes if name in decision.situation.database.clusters]
    if request.run_kind in LEAVING_RUNS or decision.way is None:
        return homes[0] if homes else state.writer
    return homes[0] if homes and request.run_kind is RunKind.FAILBACK else decision.target
