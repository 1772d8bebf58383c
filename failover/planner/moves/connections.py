"""Spares open connections in a planned move.

A client that keeps its connection to a cluster's ingress does not look up the DNS name again, so it misses the DNS change. Its
requests fail once the last replica there has stopped. `connectionDrain` delays that stop until the ingress has closed the connection.
"""

from collections.abc import Iterable, Sequence

from failover.model.ids import ApplicationName, StepId
from failover.model.plan import Plan, RunKind, releases_stuck
from failover.model.steps import Phase, ScaleField, ScaleStep, WaitStep
from failover.model.text import exact_duration, join_abbreviated
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import is_single_writer
from failover.planner.steps.builder import ApplicationSteps, ids

PLANNED_MOVES = (RunKind.DRAIN, RunKind.FAILBACK, RunKind.REBALANCE, RunKind.SYNC, RunKind.SWITCH)
"""The runs that wait for open connections. A run that answers a loss never does."""


def with_connection_drain(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """Adds one wait before the application's replicas are removed from the clusters in which a workload loses its last one.

    The wait begins when the removal could begin without it, usually at the end of the old TTL. It does not delay the stop of a
    single writer, which has to be gone before it starts elsewhere.
    """
    if fleet.request.run_kind not in PLANNED_MOVES or part.plan.database is not None or not part.steps:
        return part
    application = fleet.policy.application(part.plan.application)
    asked_s = fleet.request.connection_drain_s
    seconds = application.connection_drain_s if asked_s is None else asked_s
    if not seconds:
        return part
    writers = {one.ref for one in application.workloads if is_single_writer(fleet, one)}
    removals = [
        step
        for step in part.steps
        if isinstance(step, ScaleStep) and step.phase is Phase.RELEASE and step.after < step.before
        if step.workload not in writers
    ]
    clusters = sorted({step.cluster for step in last_stops(removals)})
    delayed = ids(step for step in removals if step.cluster in clusters)
    if not delayed:
        return part
    first = ids(part.steps).index(delayed[0])
    wait = WaitStep(
        id=StepId(f"connections:{application.name}:{seconds:g}"),
        application=application.name,
        phase=Phase.RELEASE,
        seconds=seconds,
        needs=part.steps[first].needs,
        reason=f"open connections to {join_abbreviated(clusters)} get {exact_duration(seconds)} to close before the replicas there stop",
        for_connections=True,
    )
    steps = [replace(one, needs=(*one.needs, wait.id)) if one.id in delayed else one for one in part.steps]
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
                f"{join_abbreviated(standbys)}. Connections to those replicas then break, unless the ingress "
                "closes the connections within `connectionDrain` (docs/guides/connections.md)"
            )
        return [sentence] if plan.steps else []
    waits, groups = connection_waits(plan), dict[float | None, list[ScaleStep]]()
    for step in last_stops(plan.scales):
        if releases_stuck(step, plan):
            continue  # these replicas never started
        wait_s = None if step.phase is Phase.CAPACITY else waits.get(step.application, 0.0)
        groups.setdefault(wait_s, []).append(step)
    return [_describe_stops(plan, steps, wait_s) for wait_s, steps in groups.items()]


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
    stop = (
        "open connections: the last replicas of application "
        f"{join_abbreviated(dict.fromkeys(one.application for one in stops))} in cluster "
        f"{clusters} stop"
    )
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
    """The seconds for which the plan waits for open connections, for each application that waits."""
    return {
        one.application: one.seconds
        for one in plan.steps
        if isinstance(one, WaitStep) and one.for_connections
    }


def last_stops(steps: Iterable[ScaleStep]) -> list[ScaleStep]:
    """The steps that stop the last replica of a workload in a cluster. Replicas that are shed for another application do not count."""
    return [
        step
        for step in steps
        if step.owner is None and step.field is ScaleField.REPLICAS and step.before and not step.after
    ]
