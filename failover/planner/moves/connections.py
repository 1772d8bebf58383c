"""Spares open connections in a planned move.

A client that keeps its connection to a cluster's ingress does not look up the DNS name again, so it misses the DNS change. Its
requests fail once the last replica there has stopped. So that stop waits: for the stated `connectionDrain`, or else until the
ingress has closed a connection that the controller keeps open (`controller/runs/connection_waits.py`).
"""

from collections.abc import Sequence

from failover.model.ids import ApplicationName, StepId
from failover.model.plan import Plan, RunKind, releases_stuck
from failover.model.policy import Application, WorkloadRef
from failover.model.steps import CLOSED_IN, Phase, ScaleField, ScaleStep, WaitStep, last_stops, watched_waits
from failover.model.text import exact_duration, join_abbreviated
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.steps.builder import ApplicationSteps, ids
from failover.planner.together.groups import is_selected, published_in

PLANNED_MOVES = (RunKind.DRAIN, RunKind.FAILBACK, RunKind.REBALANCE, RunKind.SYNC, RunKind.SWITCH)
"""The runs that wait for open connections. A run that answers a loss never does."""
WATCH_MAX_S = 90.0
"""Longer than the lowest age limit of an Application Load Balancer, 60 s. At one request a second, it is also too short for
the common limit of 100 requests, which would close our connection long before that of a slower client.
"""


def with_connection_drain(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Makes the application's replicas wait before they are removed from a cluster in which a workload loses its last one.

    The wait begins when the removal could begin without it, usually at the end of the old TTL. It does not delay the stop of a
    single writer, which has to be gone before it starts elsewhere.
    """
    if fleet.request.run_kind not in PLANNED_MOVES or part.plan.database is not None or not part.steps:
        return part
    application = fleet.policy.application(part.plan.application)
    writers = {workload.ref for workload in application.workloads if is_single_writer(fleet, workload)}
    removals = [
        step
        for step in part.steps
        if isinstance(step, ScaleStep) and step.phase is Phase.RELEASE and step.after < step.before
        if step.workload not in writers
    ]
    if not last_stops(removals):
        return part
    stated_s = _stated_wait_s(fleet, application)
    if stated_s is None:
        return _with_watched_waits(fleet, application, part, removals)
    if stated_s == 0:
        return part
    clusters = sorted({step.cluster for step in last_stops(removals)})
    return _with_wait(
        part,
        [step for step in removals if step.cluster in clusters],
        name=f"connections:{application.name}:{stated_s:g}",
        seconds=stated_s,
        reason=f"open connections to {join_abbreviated(clusters)} get {exact_duration(stated_s)} to close before the replicas there stop",
    )


def _stated_wait_s(fleet: FleetView, application: Application) -> float | None:
    """`--connection-drain`, or else the application's `connectionDrain`. None if neither is stated."""
    if fleet.request.connection_drain_s is not None:
        return fleet.request.connection_drain_s
    if application.connection_drain_s or application.ignores_connections:
        return application.connection_drain_s
    return None


def _with_watched_waits(
    fleet: FleetView, application: Application, part: ApplicationSteps, removals: Sequence[ScaleStep]
) -> ApplicationSteps:
    """Adds one wait for each emptied cluster that may have connected clients. Each cluster has its own ingress."""
    if any(step.is_promotion for step in application.steps):
        # It has one primary, like a single writer. Replicas that stayed would keep writing to the old one.
        return part
    serving = _workloads_with_clients(fleet, application)
    removals = [step for step in removals if step.workload in serving]
    published = published_in(fleet, application)
    for cluster in sorted({step.cluster for step in last_stops(removals)}):
        if cluster in published or (cluster, application.name) in fleet.snapshot.maybe_connected:
            part = _with_wait(
                part,
                [step for step in removals if step.cluster == cluster],
                name=f"connections:{application.name}{CLOSED_IN}{cluster}",
                seconds=WATCH_MAX_S,
                reason=f"the replicas in {cluster} stop once its ingress has closed a test connection",
            )
    return part


def _workloads_with_clients(fleet: FleetView, application: Application) -> set[WorkloadRef]:
    """Those that a Service selects, which includes a backend behind the one that clients reach."""
    serving = set[WorkloadRef]()
    for workload in application.workloads:
        read = (fleet.state(cluster, workload.ref) for cluster in application.clusters)
        states = [state for state in read if state is not None]
        # The Service need not be among the application's manifests.
        if is_selected(workload, states) or any(state.selected for state in states):
            serving.add(workload.ref)
    # If no Service selects any of them, clients come another way, such as by a host port.
    return serving or {workload.ref for workload in application.workloads}


def _with_wait(
    part: ApplicationSteps, removals: Sequence[ScaleStep], *, name: str, seconds: float, reason: str
) -> ApplicationSteps:
    """Puts a wait for connections before these removals."""
    delayed = ids(removals)
    first = ids(part.steps).index(delayed[0])
    wait = WaitStep(
        id=StepId(name),
        application=part.plan.application,
        phase=Phase.RELEASE,
        seconds=seconds,
        needs=part.steps[first].needs,
        reason=reason,
        for_connections=True,
    )
    steps = [
        replace(step, needs=(*step.needs, wait.id)) if step.id in delayed else step for step in part.steps
    ]
    return replace(part, steps=(*steps[:first], wait, *steps[first:]))


def connection_sentences(plan: Plan) -> list[str]:
    """Says what happens to open connections wherever the plan stops the last replica of a workload."""
    if plan.keep_running:
        sentence = (
            f"open connections: nothing stops in {join_abbreviated(plan.sources)}, so existing "
            "connections keep working. Clients move when they reconnect. Replicas, single-writer "
            "workloads and database primaries stay where they are"
        )
        starts = (
            one for one in plan.scales if one.field is ScaleField.REPLICAS and one.after and not one.before
        )
        if standbys := sorted({one.cluster for one in starts}):
            sentence += (
                ". The later failback stops the replicas that this plan starts in "
                f"{join_abbreviated(standbys)}, after its own wait for connections (docs/guides/connections.md)"
            )
        return [sentence] if plan.steps else []
    waits, groups = connection_waits(plan), dict[float | None, list[ScaleStep]]()
    watched = {(wait.watched_cluster, wait.application) for wait in watched_waits(plan.steps)}
    after_watch = []
    for step in last_stops(plan.scales):
        if releases_stuck(step, plan):
            continue  # these replicas never started
        if step.phase is Phase.CAPACITY:
            groups.setdefault(None, []).append(step)
        elif (step.cluster, step.application) in watched:
            after_watch.append(step)
        elif _may_have_clients(plan, step):
            groups.setdefault(waits.get(step.application, 0.0), []).append(step)
    sentences = [_describe_stops(plan, steps, wait_s) for wait_s, steps in groups.items()]
    if after_watch:
        sentences.append(
            f"open connections: {_last_replicas(after_watch)} stop once the ingress has closed a test connection. "
            f"If it is still open after {WATCH_MAX_S:g} s, they keep running, so that no request fails (docs/guides/connections.md)"
        )
    return sentences


def _may_have_clients(plan: Plan, stop: ScaleStep) -> bool:
    """False if the plan stops the replicas of a cluster that it does not take out of DNS, such as a standby's."""
    is_stated = plan.connection_drain_s is not None or stop.application in connection_waits(plan)
    if is_stated or plan.run_kind not in PLANNED_MOVES:
        return True
    return any(part.records for part in plan.applications if part.application == stop.application)


def _last_replicas(stops: Sequence[ScaleStep]) -> str:
    applications = join_abbreviated(dict.fromkeys(stop.application for stop in stops))
    clusters = join_abbreviated(sorted({stop.cluster for stop in stops}))
    return f"the last replicas of application {applications} in cluster {clusters}"


def _describe_stops(plan: Plan, stops: Sequence[ScaleStep], wait_s: float | None) -> str:
    """Describe what these stops do to open connections. `wait_s`: None for single writers."""
    clusters = join_abbreviated(sorted({one.cluster for one in stops}))
    if wait_s is None:
        return (
            "open connections: workload "
            f"{join_abbreviated(dict.fromkeys(str(one.workload) for one in stops))} must never run twice, "
            f"so it stops in {clusters} before it starts elsewhere. Its connections break when it stops, "
            "without a wait for `connectionDrain`"
        )
    stop = f"open connections: {_last_replicas(stops)} stop"
    if wait_s:
        return (
            f"{stop} after a wait of {exact_duration(wait_s)} for connections to close. If a connection "
            "is still open after the wait, its requests fail until the client reconnects. To avoid "
            "that, limit the age of connections at the ingress to a few seconds less than "
            f"{exact_duration(wait_s)} (docs/guides/connections.md)"
        )
    remedy = (
        "limit the age of connections at the ingress, and set `connectionDrain` or --connection-drain above that age"
        if plan.run_kind in PLANNED_MOVES
        else "limit the age of connections at the ingress; this kind of run does not wait for `connectionDrain`"
    )
    return (
        f"{stop} without a wait for connections to close. A client that keeps its connection does not see a DNS change, and its "
        f"requests fail until it reconnects. To avoid that, {remedy} (docs/guides/connections.md)"
    )


def connection_waits(plan: Plan) -> dict[ApplicationName, float]:
    """The stated time for which the plan waits for open connections, for each application that has one."""
    return {
        one.application: one.seconds
        for one in plan.steps
        if isinstance(one, WaitStep) and one.for_connections and not one.watched_cluster
    }
