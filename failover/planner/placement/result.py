"""Turns the placement engine's answer for one workload into a `Move`: which clusters get more replicas, why, and how many will be
ready.

A `case` is the workload's placement request, and the sources are the clusters that the plan moves it out of. Spare replicas
already run elsewhere and can replace lost ones, for example after pre-scaling. Stuck replicas cannot start where they are. The
floor is the percentage of the needed replicas that must be ready.
"""

import re

from failover.model.ids import ClusterName
from failover.model.inventory import WorkloadState
from failover.model.plan import Placement, RunKind
from failover.model.policy import Application, PlacementRule, Workload
from failover.model.replicas import ReplicaMode
from failover.model.values import replace, value_type
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.service import Service
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import Eligibility, Loss, PlacementRequest
from failover.planner.moves.stuck import replicas_in
from failover.planner.placement.adapter import JointPlacement
from failover.planner.placement.eligibility import application_down_refusal, closed_to_drain
from failover.planner.steps.release_stuck import StuckRelease, stuck_to_release


@value_type
class Addition:
    """One cluster that gets more replicas. `before` and `after` are totals."""

    cluster: ClusterName
    state: WorkloadState
    before: int
    after: int

    @property
    def ready(self) -> int:
        return min(self.state.ready, self.before)

    @property
    def added(self) -> int:
        return self.after - self.before


@value_type
class Move:
    """Describes the placement of one workload: its lost replicas, the clusters that replace them, and every cluster's count
    afterwards.

    `single` marks a single writer. `credited` gives the ready replicas in each remaining cluster, including added ones; the
    floor is checked against these (I9). `stuck_released` lists replicas that earlier runs added and this plan removes, because
    they cannot start. `least` is the workload's minimum in every serving cluster. `bound` means that it must share a cluster
    with a single writer of its application.
    """

    workload: Workload
    single: bool
    loss: Loss
    additions: tuple[Addition, ...]
    credited: tuple[tuple[ClusterName, int], ...]
    placements: tuple[Placement, ...]
    notes: tuple[str, ...]
    stuck_released: tuple[StuckRelease, ...] = ()
    least: int = 0
    bound: bool = False
    stood_in: int = 0
    """Lost replicas beyond `loss` that spare replicas already replace, in clusters that are not scaled up."""
    spares_shed: int = 0
    """Lost replicas beyond `loss` whose spare replacements this plan stops for another application."""
    capacity_lost: int = 0
    """Copied from `PlacementRequest.capacity_lost`."""
    for_peaks: int = 0
    """The added replicas that replace none: see `PlacementRequest.for_peaks`."""
    served: Service | None = None
    """How well the replicas serve clients after the DNS changes; None if no DNS record changes."""

    @property
    def replaced(self) -> int:
        return sum(addition.added for addition in self.additions) - self.for_peaks

    @property
    def unplaced(self) -> int:
        return max(0, self.loss.replicas - self.replaced)

    @property
    def capacity(self) -> int:
        return sum(ready for _, ready in self.credited)

    @property
    def ready(self) -> dict[ClusterName, int]:
        """Replicas that are ready now in each remaining cluster."""
        added = {addition.cluster: addition.added for addition in self.additions}
        return {cluster: ready - added.get(cluster, 0) for cluster, ready in self.credited}

    @property
    def demand(self) -> int:
        """The replicas that the floor is a share of."""
        return self.served.demand if self.served is not None else self.loss.demand

    def serving(self, served: Service) -> Move:
        """Returns a copy that counts only the replicas that clients reach."""
        return replace(self, credited=tuple(sorted(served.ready.items())), served=served)

    def without(self, clusters: frozenset[ClusterName]) -> Move:
        """Returns a copy that counts no ready replicas in these clusters."""
        return replace(self, credited=tuple(row for row in self.credited if row[0] not in clusters))

    def below_floor(self, floor: int) -> bool:
        """The remaining clusters would carry less than `floor` percent of the demand."""
        return not keeps_floor(ready=self.capacity, demand=self.demand, floor=floor)


def move_of(fleet: FleetView, case: PlacementRequest, placed: JointPlacement, targets: Eligibility) -> Move:
    """The part of the joint placement that concerns one workload."""
    totals = placed.totals.get(case.key, {})
    additions = tuple(
        Addition(cluster=cluster, state=state, before=state.wanted, after=totals[cluster])
        for cluster, (_, state) in case.candidates.items()
        if totals.get(cluster, 0) > state.wanted
    )
    given_up = _shed_by_cluster(case, placed)
    notes = dict.fromkeys(case.notes)
    notes.update(dict.fromkeys(placed.findings.get(case.key, ())))
    if case.loss.replicas and (note := case.request()[1]):
        notes[note] = None
    credited = _ready_after_move(fleet, case.application, case.workload, additions, given_up)
    released = stuck_to_release(fleet, case, sum(ready for _, ready in credited))
    move = Move(
        workload=case.workload,
        single=case.single,
        loss=case.loss,
        additions=additions,
        credited=credited,
        placements=_without_stuck(_placements(fleet, case, placed, targets, given_up), released),
        notes=tuple(notes),
        stuck_released=released,
        least=case.least,
        bound=case.bound,
        capacity_lost=case.capacity_lost,
        for_peaks=sum(case.for_peaks.values()),
    )
    uses_spares = fleet.spares and not case.single and fleet.request.run_kind is not RunKind.PREPARATION
    return _with_spares(fleet, case, move, placed) if uses_spares else move


def _without_stuck(rows: tuple[Placement, ...], released: tuple[StuckRelease, ...]) -> tuple[Placement, ...]:
    """Returns the placement rows, less the replicas that are removed because they cannot start."""
    if not released:
        return rows
    found = {item.cluster: item for item in released}
    return tuple(
        replace(row, after=item.after, reason=item.reason, rule="stuck", would_change="")
        if (item := found.get(row.cluster)) is not None
        else row
        for row in rows
    )


def _restarted_elsewhere(case: PlacementRequest, placed: JointPlacement) -> int:
    """The workload's shed replicas that fit in another cluster."""
    return sum(
        total - victim.candidates[cluster][1].wanted
        for found in placed.placed_elsewhere.values()
        for victim, cluster, total in found
        if victim.key == case.key
    )


def _with_spares(fleet: FleetView, case: PlacementRequest, move: Move, placed: JointPlacement) -> Move:
    """Returns the move with existing spare replicas counted among its additions, because they replace those of the source
    clusters.

    The spare replicas may not be ready yet. Those that the plan sheds replace nothing, unless it starts them elsewhere.
    """
    ref, lost = case.workload.ref, _replicas_in_sources(fleet, case)
    more, credited = {one.cluster: one for one in move.additions}, dict(move.credited)
    rest, taken, stood_in = lost - case.loss.replicas, dict[ClusterName, int](), 0
    given_up, shed = _shed_by_cluster(case, placed), 0
    for cluster in sorted(rule.cluster for rule in case.workload.placement):
        spare, state = fleet.spares.get((cluster, ref)), fleet.state(cluster, ref)
        if spare is None or state is None or not fleet.carries(cluster):
            continue
        if cluster in case.stuck or cluster in given_up:
            running = max(0, spare.replicas - replicas_in(case.stuck.get(cluster, ())))
            stopped = min(running, given_up.get(cluster, 0))
            stood_in, shed = stood_in + running - stopped, shed + stopped
        elif (number := min(spare.replicas, max(rest, case.least - spare.before if lost else 0))) > 0:
            rest, taken[cluster], before = rest - number, number, state.wanted - number
            after = more[cluster].after if cluster in more else state.wanted
            without = replace(state, wanted=before, ready=min(state.ready, before))
            more[cluster] = Addition(cluster=cluster, state=without, before=before, after=after)
            if fleet.credited(cluster) and not fleet.application_broken(case.application, cluster):
                credited[cluster] = more[cluster].ready + more[cluster].added
    total, restarted = sum(taken.values()), min(shed, _restarted_elsewhere(case, placed))
    stood_in, shed = stood_in + restarted, shed - restarted
    return replace(
        move,
        loss=replace(move.loss, replicas=move.loss.replicas + total, kept=max(0, move.loss.kept - total)),
        stood_in=max(0, min(stood_in, rest)),
        spares_shed=max(0, min(shed, rest - stood_in)),
        capacity_lost=max(0, move.capacity_lost - total),
        additions=tuple(more[cluster] for cluster in sorted(more)),
        credited=tuple(sorted(credited.items())),
        placements=tuple(
            replace(
                row,
                before=more[row.cluster].before,
                ready=more[row.cluster].ready,
                reason=f"{row.reason}; {taken[row.cluster]} {_describe_spares(fleet, case)}",
            )
            if row.cluster in taken
            else row
            for row in move.placements
        ),
    )


def _describe_spares(fleet: FleetView, case: PlacementRequest) -> str:
    return (
        "were added by pre-scaling before the loss was confirmed"
        if case.application.name in fleet.snapshot.suspected
        else "run there already"
    )


def _replicas_in_sources(fleet: FleetView, case: PlacementRequest) -> int:
    """Returns the workload's replicas in the source clusters not yet evacuated or drained, or its demand if a source was never
    read.
    """
    ref, name = case.workload.ref, case.application.name
    places = [
        rule.cluster
        for rule in case.workload.placement
        if rule.cluster in fleet.sources and (rule.cluster, name) not in fleet.snapshot.away
    ]
    if places and case.loss.unknown:
        return case.loss.demand
    return sum(state.wanted - fleet.spare(one, ref) for one in places if (state := fleet.state(one, ref)))


def _shed_by_cluster(case: PlacementRequest, placed: JointPlacement) -> dict[ClusterName, int]:
    """Returns the replicas, by cluster, that this workload sheds for higher-priority applications."""
    found: dict[ClusterName, int] = {}
    for rows in placed.sheds.values():
        for row in rows:
            if (row.owner, row.workload) == (case.application.name, case.workload.ref):
                found[row.cluster] = found.get(row.cluster, 0) + row.before - row.after
    return found


def _ready_after_move(
    fleet: FleetView,
    application: Application,
    workload: Workload,
    additions: tuple[Addition, ...],
    given_up: dict[ClusterName, int],
) -> tuple[tuple[ClusterName, int], ...]:
    added = {addition.cluster: addition.added for addition in additions}
    result = []
    for cluster in sorted(rule.cluster for rule in workload.placement):
        state = fleet.state(cluster, workload.ref)
        if state is None or not fleet.credited(cluster) or fleet.application_broken(application, cluster):
            continue
        kept = min(state.ready, max(0, state.wanted - given_up.get(cluster, 0)))
        ready = kept + added.get(cluster, 0)
        if ready:
            result.append((cluster, ready))
    return tuple(result)


def _placements(
    fleet: FleetView,
    case: PlacementRequest,
    placed: JointPlacement,
    targets: Eligibility,
    given_up: dict[ClusterName, int],
) -> tuple[Placement, ...]:
    """One row for each cluster that has the object, sources included.

    A drain has none for a cluster that awaits its failback: a row with replicas would put that cluster back into use.
    """
    unused = (closed_to_drain(fleet, case.application) & case.without_traffic) - given_up.keys()
    workload, totals = case.workload, placed.totals.get(case.key, {})
    placed_elsewhere = {
        cluster: total
        for found in placed.placed_elsewhere.values()
        for victim, cluster, total in found
        if victim.key == case.key
    }
    rows = []
    for rule in sorted(workload.placement, key=lambda rule: rule.cluster):
        state = fleet.state(rule.cluster, workload.ref)
        if state is None or rule.cluster in unused:
            continue
        after = state.wanted - given_up.get(rule.cluster, 0)
        if rule.cluster in case.candidates and rule.cluster not in given_up:
            after = max(
                state.wanted, totals.get(rule.cluster, placed_elsewhere.get(rule.cluster, state.wanted))
            )
        reason, bound, change = _explain_count(fleet, case, rule, state, after, placed, targets)
        if rule.cluster in case.candidates and case.loss.replicas and after < rule.min_replicas:
            reason = f"{reason}; the replica count is {rule.min_replicas - after} below this cluster's minimum of {rule.min_replicas}"
        rows.append(
            Placement(
                workload=workload.ref,
                cluster=rule.cluster,
                before=state.wanted,
                after=after,
                ready=min(state.ready, state.wanted),
                reason=reason,
                rule=bound,
                would_change=change,
            )
        )
    return tuple(rows)


def _explain_count(
    fleet: FleetView,
    case: PlacementRequest,
    rule: PlacementRule,
    state: WorkloadState,
    after: int,
    placed: JointPlacement,
    targets: Eligibility,
) -> tuple[str, str, str]:
    """Explains one cluster's replica count. Returns (message, deciding rule, what would change the count)."""
    if rule.cluster in fleet.sources:
        return "source: unchanged", ReplicaMode.EACH.value if case.each else "source", ""
    refusal = targets.get(rule.cluster)
    if refusal is not None:
        return f"keeps {state.wanted}: {refusal.sentence}", refusal.code, ""
    refusal = application_down_refusal(fleet, case.application, rule.cluster)
    if refusal is not None and after == state.wanted:
        return f"keeps {state.wanted}: {refusal.sentence}", refusal.code, ""
    if case.closed:
        return (
            f"keeps {state.wanted}: the workload must never run twice (single writer), so no second instance is started",
            "single-writer",
            "",
        )
    if rule.cluster in case.for_peaks:
        cause = "DNS sends clients to the nearest cluster, so this cluster may get all clients that move"
        return f"keeps {state.wanted}, takes {after - state.wanted}: {cause}", "clients", ""
    if placed.solution is None or (after == state.wanted and case.key not in placed.totals):
        # It lost nothing, or no cluster may take it, so the engine did not place it.
        return f"keeps {state.wanted}", "", ""
    why = placed.solution.why(case.key, rule.cluster)
    if after < state.wanted:
        takers = ", ".join(_shed_beneficiaries(case, rule.cluster, placed))
        return (
            f"gives up {state.wanted - after} of its replicas to free capacity for {takers}",
            "shed",
            why.would_change,
        )
    added = after - state.wanted
    what = f"keeps {state.wanted}, takes {added}" if added else f"keeps {state.wanted}"
    if added and after <= case.least:
        return (
            f"{what}: every cluster that serves the application must run at least {case.least} of this workload's replicas",
            "together",
            "",
        )
    if new := placed.on_new_nodes.get(case.key, {}).get(rule.cluster):
        return (
            f"{what}, with {new} of these replicas on new nodes",
            "new-nodes",
            "free capacity on existing nodes",
        )
    if (
        placed.spares_new_nodes
        and not added
        and fleet.entries[rule.cluster].assumed_free
        and why.rule not in ("weight", "group")
    ):
        return (
            f"{what}: free capacity on existing nodes is used before new nodes",
            "existing-room",
            "less free capacity in the other clusters",
        )
    if why.rule == "minimum" and rule.cluster in case.for_clients:
        return (
            f"{what}: the cluster needs these replicas for its share of the traffic",
            "clients",
            "different weights in the application's DNS names",
        )
    if why.rule == "minimum" and after > rule.min_replicas:  # the planner's minimum, not the policy's
        return f"{what}: free capacity on existing nodes is used first", "existing-room", ""
    if case.least and rule.cluster not in case.candidates:
        return what, "", ""
    limit = None if rule.max_replicas is None else max(rule.max_replicas, state.wanted)
    if why.rule == "maximum" and after != limit:  # the adapter's limit: replicas that fit node by node
        return _explain_full_cluster(what, state, added)
    return placement_reason(what, why.sentence), why.rule, why.would_change


def _explain_full_cluster(what: str, state: WorkloadState, added: int) -> tuple[str, str, str]:
    """Explains a replica count that is limited by the cluster's nodes or quotas."""
    rules = state.scheduling
    quota = min(rules.quotas, key=lambda one: one.replicas, default=None)
    if quota is not None and quota.replicas <= added:
        return f"{what}: quota {quota.name} allows no more replicas", "quota", f"a higher quota {quota.name}"
    if quota is not None:
        where = f"the cluster's nodes or in quota {quota.name}, which other workloads share"
        return (
            f"{what}: another replica does not fit on {where}",
            "full",
            f"free capacity on a node and in quota {quota.name}",
        )
    if rules.because:
        node = f"node allowed by the workload's {rules.because}"
        return (
            f"{what}: no {node} has free capacity for another replica",
            "full",
            f"free capacity on a {node}",
        )
    return (
        f"{what}: no node in this cluster has free capacity for another replica",
        "full",
        "a node in this cluster with free capacity for another replica",
    )


def _shed_beneficiaries(case: PlacementRequest, cluster: ClusterName, placed: JointPlacement) -> list[str]:
    """Returns the applications for which this workload sheds replicas in the cluster."""
    return sorted(
        application
        for application, rows in placed.sheds.items()
        if any(
            (row.owner, row.workload, row.cluster) == (case.application.name, case.workload.ref, cluster)
            for row in rows
        )
    )


def placement_reason(what: str, sentence: str) -> str:
    """Joins the change in a cluster (`what`) with the engine's reason, without repeating the replica count."""
    if sentence.startswith(("keeps", "takes", "gives")):
        return sentence
    return f"{what}: {re.sub(r'^holds [0-9]+[:,] ', '', sentence)}"
