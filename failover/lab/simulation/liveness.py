"""Liveness: some time after the faults have ended, every lost replica runs elsewhere, DNS leads only to clusters that serve,
and every run has ended.

Where that is impossible, `status` must give the reason.
"""

from collections.abc import Collection, Iterator, Sequence
from math import ceil

from failover.controller.state.context import Context
from failover.execution.runs.external_changes import find_overwritten_scales
from failover.model.ids import ClusterName, RegionName
from failover.model.plan import RunKind
from failover.model.policy import WorkloadRef
from failover.status.condition import Condition, Severity
from failover.status.conditions import conditions_of

from .findings import Violation
from .fleet import MAIN_WORKLOADS, REPLICAS, ZONE
from .lost_requests import CARRIES, answered_shares
from .world import SimulatedWorld

APPLICATION_OF = {"shop.example.test.": "shop", "ledger.example.test.": "ledger"}


def check_liveness(world: SimulatedWorld) -> list[Violation]:
    """Return the violations, judged by the true state of the fleet and by the DNS answers that clients get. What the
    controller says in `status` can only excuse one.
    """
    process = world.acting
    controller = process.controller if process is not None else None
    if controller is None or not controller.acting:
        return [_violation(world, "no controller is active")]
    context = controller.context
    lost = [name for name in world.clusters if not world.serves(name)]
    sentences = [*_stuck(world, context, lost)]
    if world.database is not None:  # clients wait for its writer: its own oracles judge that
        return [_violation(world, sentence) for sentence in sentences]
    held = context.judgement.freeze or context.doubt or context.operator_state.pause
    lost_regions = {world.region_of(cluster) for cluster in lost}
    automation_blocked = bool(held) or _pages_for_want_of_votes(world, lost_regions)
    for name, application in APPLICATION_OF.items():
        if not automation_blocked and not _has_reason(context, application, lost_regions):
            sentences += _wrong_addresses(world, name, application, lost)
            sentences += _missing_replicas(world, context, application, lost)
    return [_violation(world, sentence) for sentence in sentences]


def _violation(world: SimulatedWorld, sentence: str) -> Violation:
    return Violation(invariant="liveness", at=world.mono, sentence=sentence)


def _stuck(world: SimulatedWorld, context: Context, lost: Sequence[ClusterName]) -> Iterator[str]:
    """Defects that the controller reported, runs that hang, and a freeze that outlasts its reason."""
    for defect in [line for line in world.lines if " defect " in line][:3]:
        yield f"the controller reported a defect: {defect}"
    for run in context.open_runs():
        if run.halted is None and run.state.value != "awaiting-approval":
            yield f"{run.id} hangs in {run.state}"
    if context.judgement.freeze and not lost:
        yield f"every cluster serves, but automation is still frozen: {context.judgement.freeze.sentence}"


def _pages_for_want_of_votes(world: SimulatedWorld, lost_regions: Collection[RegionName]) -> bool:
    """Whether a frozen controller takes its votes from an installed fleet, and a page says that a lost region cannot be judged."""
    if not world.homes or not any(process.alive and not process.responsive for process in world.processes):
        return False
    return any(
        one.code == "not-judged" and one.severity is Severity.PAGE and one.subject in ("", *lost_regions)
        for one in _conditions(world)
    )


def _conditions(world: SimulatedWorld) -> Sequence[Condition]:
    controller = world.acting.controller if world.acting is not None else None
    assert controller is not None
    return conditions_of(controller.status(), world.clock.now().wall.timestamp())


def _wrong_addresses(
    world: SimulatedWorld, name: str, application: str, lost: Sequence[ClusterName]
) -> Iterator[str]:
    """A DNS name contains lost clusters, or none that serves, although some cluster could serve its clients."""
    answers = _visible_answers(world, name, application)
    dead = sorted({value for values in answers for value in values if world.cluster_at(value) in lost})
    if dead and len(lost) < len(world.clusters):
        yield f"{name} still contains {dead}, which are down, and status gives no reason"
    serving = {cluster for cluster in world.clusters if _serves(world, cluster, application)}
    for values in answers if serving else ():
        if not serving.intersection(map(world.cluster_at, values)):
            yield f"{name} leads to {', '.join(values)}, none of which serves, and status gives no reason"


def _missing_replicas(
    world: SimulatedWorld, context: Context, application: str, lost: Sequence[ClusterName]
) -> Iterator[str]:
    """The clusters that are left run fewer replicas than the whole fleet should."""
    workload = MAIN_WORKLOADS[application]
    ready = sum(world.ready(cluster, workload) for cluster in world.clusters if cluster not in lost)
    ready += max(_overwritten_replicas(context, workload), _given_up_by_people(world, workload))
    # A cluster that was lost outside the placement was never read there (I1).
    demand = world.demand(workload) - REPLICAS * sum(
        (application, name) in world.ever_edited for name in lost
    )
    if world.is_autoscaled(workload):  # its autoscalers decide how many replicas carry the load
        demand = ceil(demand * (1 - answered_shares(world, application).get(None, 0.0)) / CARRIES)
        if _says_name_lacks(world, application):  # they follow the clients, and `status` names the cause
            return
    if ready < demand and not world.lost_runs and not _run_gives_reason(world, application, lost):
        yield f"{application} has only {ready} of {demand} replicas ready, and status gives no reason"


def _says_name_lacks(world: SimulatedWorld, application: str) -> bool:
    """Whether `status` says that the application's name lacks clusters that could serve."""
    return any(one.code == "name-lacks" and f"/{application}." in one.subject for one in _conditions(world))


def _given_up_by_people(world: SimulatedWorld, ref: WorkloadRef) -> int:
    """A number that a person sets, by hand or through a repository, replaces the resting one."""
    numbers = {
        name: number
        for name, cluster in world.clusters.items()
        for _, one, number, manager in cluster.scaled_by
        if one == ref and manager in ("kubectl", "argocd") and number
    }
    return sum(max(0, world.first_replicas(name, ref) - number) for name, number in numbers.items())


def _overwritten_replicas(context: Context, ref: WorkloadRef) -> int:
    """Replicas that another program (a GitOps tool, say) scaled down again. The controller reports them in `status`, and does
    not scale up again.
    """
    overwritten = find_overwritten_scales(
        context.history.scale_changes, context.observed.inventories.values(), context.now()
    )
    return sum(max(0, item.set_to - item.wanted) for item in overwritten if item.workload == ref)


def _visible_answers(world: SimulatedWorld, name: str, application: str) -> list[tuple[str, ...]]:
    """The addresses of each version of a name that a client may see now: at any server that answers, or in a resolver's cache for the TTL."""
    zone = world.zones[ZONE]
    versions = [zone.seen_by(server) for server in zone.servers if not server.stopped]
    versions += zone.versions_since(world.mono - world.ttl_s(application))
    return [zone.answers(version)[name, "A"].values for version in versions]


def _serves(world: SimulatedWorld, cluster: str, application: str) -> bool:
    """True if the cluster serves the clients of this application."""
    return world.serves(cluster, application) and world.ready(cluster, MAIN_WORKLOADS[application]) > 0


def _has_reason(context: Context, application: str, lost_regions: Collection[RegionName]) -> bool:
    """True if `status` explains the application's state: by an open run, or by a refusal for a lost region or a zone."""
    refused = any(
        item.application in ("", None, application)
        for case, refusals in context.refusals.items()
        if case.split("/")[0] in ("zone", *lost_regions)
        for item in refusals
    )
    return refused or any(application in run.applications for run in context.open_runs())


def _died_while_starting(context: Context, application: str, lost: Sequence[ClusterName]) -> bool:
    """Replicas that no reading has shown ready are no demand. Automation does not replace them, and `status` offers a `sync`."""
    readings = (context.observed.inventories.get(name) for name in lost)
    states = (seen.workload(MAIN_WORKLOADS[application]) for seen in readings if seen is not None)
    return any(state is not None and state.wanted and not state.ready for state in states)


def _run_gives_reason(world: SimulatedWorld, application: str, lost: Sequence[ClusterName]) -> bool:
    """True if a finished run explains missing replicas.

    It does if it was incomplete, if its plan names unplaced replicas, or if an operator overrode the capacity floor. While
    clusters are lost, only runs for those count. Shed replicas are a reason until a failback returns them: `status` names
    them with the application's placement, or as a difference if they found no room then or the placement was edited.
    """
    process = world.acting
    if process is None or process.controller is None:
        return False
    runs = process.controller.context.runs.values()
    undone = {undone for run in runs if run.state.value == "done" for undone in run.plan.undoes}
    shed = any(
        item.owner == application
        for run in runs
        if run.id not in undone
        for part in run.plan.applications
        for item in part.sheds
    )
    was_shed = any(
        item.owner == application for run in runs for part in run.plan.applications for item in part.sheds
    )
    offered = (
        was_shed or world.ever_edited or _died_while_starting(process.controller.context, application, lost)
    )
    offered = offered or any(part.unplaced for run in runs for part in run.plan.applications)
    differences = process.controller.status()["differences"] if offered else ()
    shed = shed or any(
        (one["code"], one["application"]) == ("too-few-replicas", application) for one in differences
    )
    return shed or any(
        (
            (run.state.value in ("partial", "aborted", "failed") or "capacity-floor" in run.plan.overrides)
            and any(part.application == application for part in run.plan.applications)
        )
        or any(
            part.application == application and part.unplaced and run.plan.run_kind is RunKind.DRAIN
            for part in run.plan.applications
        )
        for run in runs
        if not lost or set(lost) & set(run.plan.sources)
    )
