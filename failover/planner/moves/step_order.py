"""Orders the steps of one application's move: add replicas, move traffic and, in a drain, stop ("release") the old replicas.

The sources are the clusters being left. In a drain, DNS changes once all replicas are ready. After an outage, it waits only for
a sufficient share, at most the policy's `floor`. A single writer, a workload that must never run twice, is stopped before it is
started elsewhere. A step's `needs` are the steps that must finish first.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from fractions import Fraction
from math import ceil

from failover.model.dns_names import canonical_value
from failover.model.ids import ClusterName, StepId, ZoneName
from failover.model.plan import RunKind, Shed
from failover.model.policy import Application, TrafficOrder, WorkloadRef
from failover.model.records import RecordChange, RecordSet
from failover.model.steps import Phase, ScaleStep, Step
from failover.model.values import replace, value_type
from failover.planner.clients.floor import keeps_floor
from failover.planner.clients.move_rules import MoveRules
from failover.planner.clients.needs import need_of
from failover.planner.clients.sizing import replicas_needed
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import PlacementRequest
from failover.planner.moves.volumes import can_back_up
from failover.planner.placement.result import Move
from failover.planner.records.moved_records import Traffic
from failover.planner.records.weight_edits import with_weights, without
from failover.planner.steps.builder import Builder, ReadyTarget, Resize, ids

ZonedChanges = tuple[tuple[ZoneName, RecordChange], ...]


@value_type
class StepOrder:
    """Builds the steps of one application from its workloads' `moves` and its DNS changes (`traffic`).

    `sheds`: scale-downs of lower-priority applications that free capacity. `placed_elsewhere`: where their replicas restart.
    """

    fleet: FleetView
    application: Application
    rules: MoveRules
    moves: tuple[Move, ...]
    traffic: Traffic
    sheds: tuple[Shed, ...] = ()
    placed_elsewhere: tuple[tuple[PlacementRequest, ClusterName, int], ...] = ()

    @property
    def build(self) -> Builder:
        return Builder(application=self.application.name)

    @property
    def is_drain(self) -> bool:
        return self.fleet.request.run_kind is RunKind.DRAIN

    @property
    def traffic_first(self) -> bool:
        return self.application.traffic is TrafficOrder.FIRST and not self.is_drain

    def steps(self) -> tuple[Step, ...]:
        """Return the steps: free capacity, add replicas, wait until enough are ready, change DNS, and wait for the rest.

        A drain then waits for the old TTL and stops the sources' replicas.
        """
        if self._is_idle():
            return self._verify_remaining_ready()
        shed = self._shed()
        grow = self.build.grow(row for move in self.moves if not move.single for row in self._additions(move))
        waits = self._waits(tuple(ids(grow)), single=False)
        bound = any(move.bound and move.single and move.additions for move in self.moves)
        # Workloads that need their writer get ready only once it runs beside them.
        singles = self._single_writer_steps(ids(grow) if bound else ids(waits[:1]) or ids(grow))
        waits_single = self._waits(ids(singles), single=True) if singles else []
        writers = () if self.fleet.unplanned and waits and not bound else ids(waits_single[:1])
        before_traffic = () if self.traffic_first else (*ids(waits[:1]), *writers)
        records = self._records(before_traffic, (*grow, *singles))
        release = self._release(records, (*ids(waits), *ids(waits_single))) if self.is_drain else []
        if not self.fleet.request.keep_running:
            stuck = (
                Resize.of(row.cluster, row.state, row.after, row.reason)
                for move in self.moves
                for row in move.stuck_released
            )
            release += self.build.release(stuck, (*ids(waits), *ids(records)))
        first = self.traffic_first and not self._required_first_replicas()
        ordered: list[Step] = [*records] if first else []
        ordered += [*shed, *grow, *waits[:1], *singles, *waits_single[:1]]
        ordered += [] if first else records
        ordered += [*waits[1:], *waits_single[1:], *release]
        return tuple(ordered)

    def notes(self) -> list[str]:
        """Sentences about replicas that a drain leaves running."""
        for_ipv6 = [
            f"the replicas in {source} keep running, because an AAAA record still sends clients there"
            for source in sorted(self.fleet.sources)
            if self.is_drain and self._stays_for_ipv6(source)
        ]
        return for_ipv6 + [
            f"workload {move.workload.ref} keeps running in {source}, because it answers that "
            "cluster's health probe: otherwise the cluster would look down"
            for move in self.moves
            for source in running_sources(self.fleet, move)
            if self.is_drain
            and not self.fleet.request.keep_running
            and (source, move.workload.ref) in self.fleet.behind_probe
            and not (move.single and move.additions)
        ]

    def _stays_for_ipv6(self, source: ClusterName) -> bool:
        return any(source in clusters for _, clusters in self.traffic.ipv6_stays)

    def _stays_for_probe(self, move: Move, source: ClusterName) -> bool:
        """Whether the workload, or one that it stays together with, answers the source's own probe."""
        return any(
            (source, other.workload.ref) in self.fleet.behind_probe
            for other in self.moves
            if other is move or (move.least and other.least and self.application.together)
        )

    def _verify_remaining_ready(self) -> tuple[Step, ...]:
        """Returns a step that only verifies that the remaining clusters are ready, so that a run without changes still records its
        move.
        """
        if (
            self.traffic.refusal
            or self.traffic.held_back
            or not any(move.capacity_lost for move in self.moves)
        ):
            return ()
        rows = [(name, move.workload.ref, ready) for move in self.moves for name, ready in move.credited]
        reason = "the remaining clusters serve the application with their existing replicas"
        return (
            (
                self.build.wait_ready(
                    "many-floor", rows, enough=_min_ready_count(self.application, rows), reason=reason
                ),
            )
            if rows
            else ()
        )

    def _is_idle(self) -> bool:
        """True if, after a loss, no replica count or DNS record has to change. This is usual once an outage is handled."""
        changes = self.traffic.changes or self.sheds or self.placed_elsewhere
        scales = any(move.additions or move.stuck_released for move in self.moves)
        return self.fleet.unplanned and not changes and not scales

    def _shed(self) -> list[Step]:
        """Returns the steps that scale lower-priority applications down to free capacity, and restart some of those replicas
        elsewhere.
        """
        steps: list[Step] = [
            self.build.shed(
                row,
                reason=f"scales application {row.owner} down by {row.before - row.after} to free capacity for {row.made_room_for}",
            )
            for row in _merge_sheds(self.sheds)
        ]
        for case, cluster, total in self.placed_elsewhere:
            state = case.candidates[cluster][1]
            reason = (
                f"replaces {total - state.wanted} replicas of application {case.application.name} "
                "that were removed from another cluster to free capacity"
            )
            step = self.build.scale(Resize.of(cluster, state, total, reason), Phase.CAPACITY)
            steps.append(replace(step, owner=case.application.name))
        return steps

    def _shed_step_ids(self, cluster: ClusterName) -> tuple[StepId, ...]:
        return tuple(self.build.shed(row, reason="").id for row in self.sheds if row.cluster == cluster)

    def _additions(self, move: Move) -> list[Resize]:
        return [
            Resize.of(
                addition.cluster,
                addition.state,
                addition.after,
                f"replaces {addition.added} of {move.loss.replicas} lost replicas",
                needs=dict.fromkeys(self._shed_step_ids(addition.cluster)),
            )
            for addition in move.additions
        ]

    def _stops(self, move: Move, reason: str) -> list[Resize]:
        """Return the resizes that scale the workload to 0 replicas in each source."""
        return [
            Resize.of(source, self.fleet.states[source, move.workload.ref], 0, reason)
            for source in running_sources(self.fleet, move)
        ]

    def _waits(self, needs: tuple[StepId, ...], *, single: bool) -> list[Step]:
        """Wait for the floor before traffic moves, then for all added replicas if those are more.

        Below 100 % the floor needs no earlier step: the remaining clusters may carry it before the first new replica
        is ready.
        """
        moves = [move for move in self.moves if move.single is single]
        rest = [(cluster, move.workload.ref, ready) for move in moves for cluster, ready in move.credited]
        added = [
            (addition.cluster, move.workload.ref, addition.ready + addition.added)
            for move in moves
            for addition in move.additions
        ]
        if not rest:
            return []
        build = self.build
        name = "single" if single else "many"
        if self.is_drain or self.traffic_first:
            every = rest if self.is_drain else added
            return (
                [build.wait_ready(f"{name}-all", every, needs=needs, reason="all replicas must be ready")]
                if every
                else []
            )
        return self._waits_after_loss(name, moves, rest, added, needs)

    def _waits_after_loss(
        self,
        name: str,
        moves: Sequence[Move],
        rest: list[ReadyTarget],
        added: list[ReadyTarget],
        needs: tuple[StepId, ...],
    ) -> list[Step]:
        """Return a wait for enough of the remaining replicas (`rest`) to move traffic, then a wait for all `added` replicas.

        Clients leave a dead address as soon as that does less harm than staying.
        """
        build, steps = self.build, list[Step]()
        if added:
            steps = [
                build.wait_ready(f"{name}-all", added, needs=needs, reason="all replacements must be ready")
            ]
        if not self.traffic.changes:
            return steps
        demand, carrying = sum(move.demand for move in moves), Fraction()
        for move in moves:
            carrying += (
                move.demand * need_of(self.fleet, self.application, move.workload).load.cautious_utilisation
            )
        needed = self.rules.ready_before_clients_move(demand, carrying)
        carried = name == "many" and self.rules.holds and self._floor_is_ready()
        if carried:
            rest = self._ready_now()
        total, patience = sum(row[2] for row in rest), self.rules.patience_s
        count = max(1, ceil(needed))
        all_of_them = count >= total and not patience and not carried
        enough = build.wait_ready(
            f"{name}-floor",
            rest,
            enough=count,
            patience_s=patience,
            needs=needs if all_of_them else (),
            reason=f"clients move once {min(ceil(needed), total)} of {demand} replicas are ready elsewhere",
        )
        return [enough] if all_of_them else [enough, *steps]

    def _single_writer_steps(self, needs: tuple[StepId, ...]) -> list[Step]:
        """Stop the writer if its cluster can be reached, prove it gone, then start it elsewhere (I10)."""
        steps: list[Step] = []
        for move in self.moves:
            if not move.single or not move.additions:
                continue
            stops = self._stops(
                move, "the workload must never run twice, so it stops before it starts elsewhere"
            )
            reachable = (row for row in stops if self.fleet.control_is_up(row.cluster))
            if move.workload.recovery:  # without a ready node, its pods would never be seen to end
                reachable = (row for row in stops if can_back_up(self.fleet, row.cluster))
            steps += self.build.move_writer(reachable, self._additions(move), needs)
        return steps

    def _records(self, needs: tuple[StepId, ...], grow: Sequence[Step]) -> list[Step]:
        """Returns the DNS steps. After a loss, a new address is added only once the workloads behind it are ready.

        If `hold` needs new clusters to reach the floor, all DNS names wait for the floor and change once.
        """
        if not self.traffic.changes:
            return []
        names = ", ".join(sorted(self.fleet.sources))
        moves = f"moves clients from {names} to the remaining clusters"
        holds = self.rules.holds and not self._floor_is_ready()
        apart = self.fleet.unplanned and (
            bool(self._required_first_replicas()) if self.traffic_first else not holds
        )
        unready = self._unready() if apart else []
        now, later = split_by_readiness(
            self.traffic.changes,
            {
                value
                for cluster, _, _ in unready
                for (_, owner), values in self.fleet.published.items()
                if owner == cluster
                for value in values
            },
            self.traffic.served,
        )
        whole = self._wait_for_each_cluster(needs) if self.fleet.unplanned and not self.traffic_first else []
        if not apart:
            return [*whole, *self.build.change_zones(self.fleet, now, (*needs, *ids(whole)), moves)]
        steps = self.build.change_zones(self.fleet, now, needs, moves)
        if not later:
            return steps
        if self.traffic_first:  # clients wait for no replica, but each workload is started before they come
            opened = {cluster for cluster, _, _ in self._required_first_replicas()}
            started = [step for step in grow if isinstance(step, ScaleStep) and step.cluster in opened]
            return [*steps, *self.build.change_zones(self.fleet, later, (*ids(steps), *ids(started)), moves)]
        wait = self.build.wait_ready(
            "published",
            unready,
            enough=_min_ready_count(self.application, unready),
            needs=needs,
            reason="a cluster gets clients once its replicas are ready",
        )
        steps = [*steps, *whole, wait]
        return [*steps, *self.build.change_zones(self.fleet, later, (*needs, *ids(steps)), moves)]

    def _wait_for_each_cluster(self, needs: tuple[StepId, ...]) -> list[Step]:
        """Waits for a ready replica in each cluster added to a DNS name, because one cluster alone could satisfy the wait for the
        total.
        """
        rows, reason = (
            self._required_first_replicas(),
            "a cluster gets clients once each workload has a ready replica",
        )
        if not rows:
            first = self._first_replicas()
            rows = first if len({name for name, _, _ in first}) > 1 else []
        return [self.build.wait_ready("whole", rows, needs=needs, reason=reason)] if rows else []

    def _required_first_replicas(self) -> list[ReadyTarget]:
        """Return the entries of `_first_replicas` for workloads without which a cluster cannot serve the application."""
        needed = {move.workload.ref for move in self.moves if move.least or (move.single and move.bound)}
        return [row for row in self._first_replicas() if row[1] in needed] if needed else []

    def _first_replicas(self) -> list[ReadyTarget]:
        """Return a wait target of one replica for each workload in the clusters that are added to DNS but are not ready yet."""
        gaining = {
            owner
            for _, change in self.traffic.changes
            for value in set(change.after.answered).difference(
                change.before.answered if change.before else ()
            )
            for owner in self.fleet.owners.get((change.after.record_type, value), ())
        }
        return [(name, ref, 1) for name, ref, _ in self._unready() if name in gaining]

    def _floor_is_ready(self) -> bool:
        """Whether some clusters are not ready yet, but the ready clusters alone reach the floor of every workload."""
        if not self._unready():
            return False
        ready: Counter[WorkloadRef] = Counter()
        for _, workload, replicas in self._ready_now():
            ready[workload] += replicas
        return any(ready.values()) and all(
            keeps_floor(ready=ready[move.workload.ref], demand=move.demand, floor=self.rules.floor)
            for move in self.moves
            if not move.single
        )

    def _ready_now(self) -> list[ReadyTarget]:
        """What is ready in the remaining clusters, without added replicas and new clusters."""
        new = {cluster for cluster, _, _ in self._unready()}
        return [
            (cluster, move.workload.ref, ready)
            for move in self.moves
            if not move.single
            for cluster, ready in move.ready.items()
            if ready and cluster not in new
        ]

    def _unready(self) -> list[ReadyTarget]:
        """Return the planned replica counts of each remaining cluster in which some workload has no ready replica yet."""
        rows = [
            (row.cluster, row.workload, row.after, row.ready)
            for move in self.moves
            # A part that fails in every cluster keeps none of them from its clients.
            if (not move.single or move.bound)
            and (not move.least or self.fleet.has_run(self.application.name, move.workload))
            for row in move.placements
            if row.after and self.fleet.credited(row.cluster)
        ]
        waiting = {cluster for cluster, _, _, ready in rows if not ready}
        return [(cluster, workload, after) for cluster, workload, after, _ in rows if cluster in waiting]

    def _release(self, records: list[Step], ready: tuple[StepId, ...]) -> list[Step]:
        """Stops the sources' replicas once no resolver can hold the old answer any more (I15).

        With `--keep-running` the run ends after that wait, so that a later drain may stop them at once.
        """
        waits: list[Step] = (
            [self.build.wait_for_old_ttl(records, needs=ready, names=self.application.dns)] if records else []
        )
        if self.fleet.request.keep_running:
            return waits
        drained = (
            row
            for move in self.moves
            if not (move.single and move.additions)
            for row in self._stops(move, "the cluster is drained: its replicas run elsewhere")
            if not (self._stays_for_probe(move, row.cluster) or self._stays_for_ipv6(row.cluster))
        )
        return [*waits, *self.build.release(drained, ids(waits) or ready)]


def _merge_sheds(sheds: tuple[Shed, ...]) -> list[Shed]:
    """Merges the sheds into one per cluster and workload, even if several workloads need the freed capacity."""
    found: dict[tuple[ClusterName, WorkloadRef], Shed] = {}
    for row in sheds:
        key = (row.cluster, row.workload)
        found[key] = replace(found[key], after=row.after) if key in found else row
    return list(found.values())


def running_sources(fleet: FleetView, move: Move) -> list[ClusterName]:
    """Sources that want replicas of this workload, by the last inventory."""
    return sorted(
        rule.cluster
        for rule in move.workload.placement
        if rule.cluster in fleet.sources
        and (state := fleet.state(rule.cluster, move.workload.ref)) is not None
        and state.wanted > 0
    )


def _min_ready_count(application: Application, rows: Sequence[ReadyTarget]) -> int:
    """Returns how many of these replicas must be ready for the clusters to serve their clients."""
    return replicas_needed(application, sum(row[2] for row in rows))


def split_by_readiness(
    changes: ZonedChanges, unready: Collection[str], served: Collection[str]
) -> tuple[ZonedChanges, ZonedChanges]:
    """Split DNS changes after a loss, so that dead addresses leave first and new ones are added once their clusters can serve.

    Return the changes that may be made at once, and those that wait for the clusters behind the `unready` values. A change
    waits as a whole if none of its other values is `served`, because clients would have no serving cluster meanwhile.
    """
    now: list[tuple[ZoneName, RecordChange]] = []
    later: list[tuple[ZoneName, RecordChange]] = []
    for zone, change in changes:
        held = _values(change.before)
        waiting = {
            value for value in change.after.answered if _canonical(change.after, value) in set(unready) - held
        }
        first = _without_values(change, waiting)
        if not waiting:
            now.append((zone, change))
        elif (
            _values(first) == held
            or not waiting.isdisjoint(first.answered)
            or _values(first).isdisjoint(served)
        ):
            later.append((zone, change))
        else:
            now.append((zone, RecordChange(before=change.before, after=first)))
            later.append((zone, RecordChange(before=first, after=change.after)))
    return tuple(now), tuple(later)


def _canonical(item: RecordSet, value: str) -> str:
    return canonical_value(item.record_type, value)


def _values(item: RecordSet | None) -> frozenset[str]:
    return frozenset(_canonical(item, value) for value in item.answered) if item else frozenset()


def _without_values(change: RecordChange, values: Collection[str]) -> RecordSet:
    """Return the new record set without activating `values`: new ones are left out, and existing ones keep their old weight."""
    old = change.before.values if change.before is not None else ()
    first = without(change.after, [value for value in values if value not in old])
    stay = {value: change.before.weight_of(value) for value in values if change.before and value in old}
    return with_weights(first, stay) if stay else first
