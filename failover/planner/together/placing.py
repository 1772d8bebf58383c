"""Places replicas so that every cluster that gets any runs the whole group of workloads.

The engine treats each workload separately. To "open" a cluster, a group gives each of its workloads a minimum there, and drops
the cluster if not all minimums fit. The engine runs again until no group opens or drops a cluster. A `case` is one workload's
placement request.
"""

from collections.abc import Collection, Mapping, Sequence

from failover.model.ids import ApplicationName, ClusterName
from failover.model.plan import RunKind
from failover.model.policy import OnShortage, WorkloadRef
from failover.model.values import replace
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import (
    Eligibility,
    Loss,
    PlacementRequest,
    candidates,
    may_move_writers,
    measure_loss,
    replica_requests,
)
from failover.planner.moves.stuck import replicas_in
from failover.planner.placement.adapter import JointPlacement, place_jointly
from failover.planner.placement.eligibility import last_resorts
from failover.planner.placement.free_capacity import FreeCapacity
from failover.planner.steps.release_stuck import added_by_runs
from failover.planner.target.baseline import baseline_of
from failover.planner.together.groups import Group, groups_of, published_in, wanted

Cases = Mapping[ApplicationName, Sequence[PlacementRequest]]

OPENING_ROUNDS = 12
"""After this many engine runs, groups may drop clusters but open no more."""


def place_together(
    fleet: FleetView, cases: Cases, free: FreeCapacity, targets: Eligibility
) -> tuple[dict[ApplicationName, tuple[PlacementRequest, ...]], JointPlacement]:
    """Places the cases, and returns them as last passed to the engine, with their placement. A deploy passes only workloads that
    are to run.
    """
    deploys = fleet.request.run_kind is RunKind.DEPLOY
    plans = [
        _GroupPlan(fleet, group, some, free, targets)
        for some in cases.values()
        if some
        for group in groups_of(
            fleet, some[0].application, [one.workload.ref for one in some] if deploys else None
        )
    ]
    rounds = 0
    while True:
        asked = {case.key: case for one in plans for case in one.requests()}
        found = {name: tuple(asked.get(case.key, case) for case in some) for name, some in cases.items()}
        placed = place_jointly(fleet, [case for some in found.values() for case in some], free, targets)
        rounds += 1
        revised = [one.revise(placed, may_open=rounds < OPENING_ROUNDS) for one in plans]
        if not any(revised):
            return found, placed


class _GroupPlan:
    """Chooses the clusters that one group serves from after the plan.

    `_whole` clusters already run the group. `_opened` clusters get their missing workloads. `_unopened` clusters could be
    opened, best first. `_lead` is the one workload that may use unopened clusters; the group follows wherever the engine puts
    it. `_incomplete` clusters run only part of the group, and do not count unless opened.
    """

    def __init__(
        self,
        fleet: FleetView,
        group: Group,
        cases: Sequence[PlacementRequest],
        free: FreeCapacity,
        targets: Eligibility,
    ) -> None:
        self._fleet, self._group = fleet, group
        self._deploys = fleet.request.run_kind is RunKind.DEPLOY
        members = [case for case in cases if case.workload.ref in group.least]
        self._failed = _failed_to_start(fleet, group, members)
        self._cases = members if self._deploys else [self._with_candidates(case, targets) for case in members]
        away = {name for name, of in fleet.snapshot.away if of == group.application.name}
        self._ran = (group.running_in(fleet) & fleet.sources) - away
        gone = self._failed | (away if self._deploys else set())
        self._whole = frozenset(name for name in group.whole_in(fleet) - gone if fleet.carries(name))
        partly = group.running_in(fleet) - group.whole_in(fleet) if group.application.together else ()
        self._incomplete = frozenset(filter(fleet.carries, partly))
        self._refused: dict[ClusterName, WorkloadRef] = {}
        self._opened: list[ClusterName] = []
        self._lead: PlacementRequest | None = None
        self._have_led: set[str] = set()
        self._stays = self._writer_stays()
        self._unopened = self._openable(free, away)
        self._open_initial_clusters(away, free)

    def _with_candidates(self, case: PlacementRequest, targets: Eligibility) -> PlacementRequest:
        """Returns the case with candidate clusters even if it lost nothing, discounting clusters where part of the group cannot
        start.
        """
        fleet = self._fleet
        if not case.loss.replicas:
            found = candidates(fleet, case.application, case.workload, targets, {})
            case = replace(
                case, candidates={name: one for name, one in found.items() if name not in case.stuck}
            )
        if self._failed:
            useless = case.without_traffic | self._failed
            case = replace(
                case,
                without_traffic=useless,
                loss=_loss_without(fleet, case, useless),
            )
        return case

    def _writer_stays(self) -> bool:
        """Whether a writer binds the group to a cluster that this plan may not take it from."""
        places = self._group.writers_in(self._fleet)
        if self._deploys:
            return bool(places)
        return bool(self._group.writers) and (
            bool(places - self._fleet.sources) or not may_move_writers(self._fleet)
        )

    def _openable(self, free: FreeCapacity, away: Collection[ClusterName]) -> list[ClusterName]:
        """Returns the clusters that may take, and have capacity for, every workload they lack."""
        fleet, group = self._fleet, self._group
        running = group.running_in(fleet)
        rules = {name: rule for case in self._cases for name, (rule, _) in case.candidates.items()}
        names = {name for name, rule in rules.items() if rule.weight or rule.min_replicas or name in running}
        names -= self._failed | (frozenset() if self._deploys else self._whole)
        if self._stays:
            names &= group.writers_in(fleet)
        for case in self._cases:
            names = {name for name in names if name in case.candidates or not self._lacks(case, name)}
        sheds = fleet.may_shed and group.application.on_shortage is OnShortage.SHED
        if not sheds:
            self._refused = {
                name: ref for name in names if (ref := self._first_not_fitting(name, free)) is not None
            }
        return sorted(
            names - self._refused.keys(),
            key=lambda name: (
                # Writers bind the group to one cluster, so that one should have capacity for all that it lost.
                bool(group.writers) and self._first_not_fitting(name, free, with_losses=True) is not None,
                rules[name].group,
                name not in running or name in away,
                -rules[name].weight,
                name,
            ),
        )

    def _lacks(self, case: PlacementRequest, cluster: ClusterName) -> int:
        """Replicas of the case that the cluster needs before it serves."""
        has = wanted(self._fleet, cluster, case.workload.ref)
        if case.workload in self._group.writers:
            return 0 if has else case.loss.replicas
        return max(0, self._group.least[case.workload.ref] - has)

    def _first_not_fitting(
        self, cluster: ClusterName, free: FreeCapacity, *, with_losses: bool = False
    ) -> WorkloadRef | None:
        """The workload whose lacking replicas do not fit beside those of the larger ones; None if all do."""
        lacking = [
            (replica_requests(case.workload, state := case.candidates[cluster][1]), state, number)
            for case in self._cases
            if cluster in case.candidates
            and (number := max(self._lacks(case, cluster), case.loss.replicas if with_losses else 0))
        ]
        savepoint, found = free.savepoint(), None
        for requests, state, number in sorted(lacking, key=lambda row: (-row[0].cpu_m, -row[0].memory)):
            if free.places(cluster, requests, state.scheduling) < number:
                found = state.ref
                break
            free.take(cluster, requests, number, state.scheduling)
        free.rollback(savepoint)
        return found

    def _open_initial_clusters(self, away: Collection[ClusterName], free: FreeCapacity) -> None:
        """Opens the first clusters: for a deploy those that the placement prefers, for a move those that run only part of the
        group.
        """
        group, running = self._group, self._group.running_in(self._fleet)
        if self._deploys and (self._stays or not group.writers):
            wished = group.preferred(group.clusters) | running
            self._open([name for name in self._unopened if name in wished])
        else:
            if running & self._fleet.sources and (self._stays or not group.writers):
                self._open([name for name in self._unopened if name in self._incomplete and name not in away])
            self._lead = self._next_lead(
                [
                    case
                    for case in self._cases
                    if case.loss.replicas and self._may_prefer_new_cluster(case, free)
                ]
            )
        if self._lead is None:
            self._open_a_first_cluster()

    def _may_prefer_new_cluster(self, case: PlacementRequest, free: FreeCapacity) -> bool:
        """Whether opening another cluster may be better although the clusters that run the group can take all replicas.

        The reason may be an earlier placement group, a spread or standby rule, or the need for new nodes.
        """
        groups = {name: rule.group for name, (rule, _) in case.candidates.items()}
        running = [name for name in (*self._whole, *self._opened) if name in groups]
        if not running or case.workload.spread or case.workload.standby or any(map(free.grows, running)):
            return True
        last = max(groups[name] for name in running)
        return any(groups.get(name, last) < last for name in self._unopened)

    def _open(self, clusters: Sequence[ClusterName]) -> None:
        self._opened += clusters
        self._unopened = [name for name in self._unopened if name not in clusters]

    def _open_a_first_cluster(self) -> bool:
        """Opens the best cluster if the group, or one of the application's DNS names, would otherwise have no cluster."""
        fleet, application = self._fleet, self._group.application
        if not (self._deploys or self._ran or self._failed or self._has_unread_source()):
            return False
        unpublished = frozenset[ClusterName]().union(*(case.without_traffic for case in self._cases))
        left = {name for name in self._whole - unpublished if not fleet.application_broken(application, name)}
        failing = last_resorts(fleet, application).keys()
        if not self._deploys and set(self._unopened) - failing:
            left -= failing
        left.update(self._opened)
        names = [
            one.clusters
            for one in application.dns
            if self._ran & set(one.clusters) and not self._group.writers
        ]
        for clusters in (*names, self._group.clusters):
            if left.isdisjoint(clusters) and (
                best := [name for name in self._unopened if name in clusters][:1]
            ):
                self._open(best)
                return True
        return False

    def _has_unread_source(self) -> bool:
        """Whether a source was never read, so that it may have run the group."""
        return any(case.loss.unknown for case in self._cases)

    def _next_lead(self, short: Sequence[PlacementRequest]) -> PlacementRequest | None:
        """Picks the next workload that may try unopened clusters: the one that misses most replicas and has not tried yet.

        Workloads with `replicas: each` are never picked.
        """
        able = [
            case
            for case in short
            if case.workload.ref not in self._group.each
            and not case.closed
            and case.key not in self._have_led
        ]
        if not able or not self._unopened or self._group.writers:
            return None
        lead = max(able, key=lambda case: (not case.single, case.loss.replicas))
        self._have_led.add(lead.key)
        return lead

    def revise(self, placed: JointPlacement, *, may_open: bool) -> bool:
        """Drops and opens clusters according to the engine's result. Returns True if the engine must run again."""
        unmet = {
            name: case.workload.ref
            for name in self._opened
            for case in self._cases
            if _added(case, name, placed) < self._lacks(case, name)
        }
        lead, self._lead = self._lead, None
        found = [name for name in self._unopened if lead is not None and _added(lead, name, placed)]
        # One at a time: the replicas that the last cluster gives up may make the others whole.
        if last := [name for name in self._opened if name in unmet][-1 if may_open else 0 :]:
            self._refused |= {name: unmet[name] for name in last}
            self._opened = [name for name in self._opened if name not in last]
        if not may_open:
            return bool(unmet or found)
        if unmet or found:
            self._open(found)
            self._have_led.clear()
            self._open_a_first_cluster()
            return True
        short = [
            case
            for case in self._cases
            if sum(_added(case, name, placed) for name in case.candidates) < case.loss.replicas
        ]
        self._lead = self._next_lead(short)
        return self._lead is not None or self._open_a_first_cluster()

    def requests(self) -> list[PlacementRequest]:
        """Returns the placement requests for the next engine run."""
        notes = tuple(
            f"cluster {name} cannot run all workloads of application {self._group.application.name}: it "
            f"has no free capacity for {ref} in addition to the other workloads"
            for name, ref in sorted(self._refused.items())
        )
        incomplete = frozenset[ClusterName]() if self._deploys else self._incomplete.difference(self._opened)
        notes += tuple(
            f"cluster {name} runs only some workloads of application "
            f"{self._group.application.name}, so the replicas in that cluster do not count as "
            "serving"
            for name in sorted(incomplete)
        )
        cases = [
            replace(case, without_traffic=case.without_traffic | incomplete, notes=(*case.notes, *notes))
            for case in self._cases
        ]
        return [
            self._per_cluster_request(case)
            if case.workload.ref in self._group.each
            else self._divided_request(case)
            for case in cases
        ]

    def _divided_request(self, case: PlacementRequest) -> PlacementRequest:
        """Returns the request for a workload whose total is divided among the clusters, with a minimum in each opened cluster."""
        further = self._unopened if self._lead is not None and self._lead.key == case.key else ()
        case = self._group.restrict(case, {*self._whole, *self._opened, *further})
        lacking = {name: number for name in self._opened if (number := self._lacks(case, name))}
        if not lacking:
            return case
        replicas = max(case.loss.replicas, sum(lacking.values()))
        unmet = sum(
            max(lacking.get(name, 0), rule.min_replicas - state.wanted)
            for name, (rule, state) in case.candidates.items()
        )
        found, spare = {}, replicas - sum(lacking.values())
        for name, (rule, state) in case.candidates.items():
            least = state.wanted + lacking[name] if name in lacking else 0
            if name in case.for_clients:  # it gets as much of what its clients need as is left
                least = max(least, state.wanted)
                more = max(0, min(spare, rule.min_replicas - least))
                least, spare = least + more, spare - more
            # The policy's own minimums must not use up the replicas that make a cluster whole.
            found[name] = (
                replace(rule, min_replicas=least if unmet > replicas else max(least, rule.min_replicas)),
                state,
            )
        return replace(case, candidates=found, loss=replace(case.loss, replicas=replicas))

    def _per_cluster_request(self, case: PlacementRequest) -> PlacementRequest:
        """Returns the request for a `replicas: each` workload. Its demand is the total in the clusters that will serve or, without
        any, one cluster's count.
        """
        fleet, ref = self._fleet, case.workload.ref
        case = self._group.restrict(case, [name for name in self._opened if self._lacks(case, name)])
        found = {
            name: (replace(rule, min_replicas=case.least, max_replicas=case.least), state)
            for name, (rule, state) in case.candidates.items()
        }
        added = sum(self._lacks(case, name) for name in found)
        kept = sum(
            wanted(fleet, name, ref)
            for name in {*self._whole, *self._opened} - case.without_traffic
            if fleet.credited(name) and not fleet.application_broken(case.application, name)
        )
        ran = sum(wanted(fleet, name, ref) - fleet.spare(name, ref) for name in self._ran)
        missing = added if kept or added or not (ran or self._deploys) else case.least
        return replace(
            case,
            candidates=found,
            loss=Loss(replicas=missing, demand=kept + missing, kept=kept, unknown=False),
            each=True,
            capacity_lost=max(0, ran - missing),
        )


def _loss_without(fleet: FleetView, case: PlacementRequest, useless: frozenset[ClusterName]) -> Loss:
    """Returns the loss, assuming that the `useless` clusters serve no clients.

    The demand counts both their ready replicas and the replacement replicas, so it is capped at the baseline total.
    """
    found = measure_loss(fleet, case.application, case.workload, useless)
    ran = baseline_of(fleet, case.application)[case.workload.ref].total
    replicas = max(case.loss.replicas, min(found.replicas, ran - found.kept))
    return replace(found, replicas=replicas, demand=min(found.demand, max(ran, found.kept + replicas)))


def _added(case: PlacementRequest, cluster: ClusterName, placed: JointPlacement) -> int:
    if cluster not in case.candidates:
        return 0
    return max(0, placed.totals.get(case.key, {}).get(cluster, 0) - case.candidates[cluster][1].wanted)


def _failed_to_start(
    fleet: FleetView, group: Group, cases: Sequence[PlacementRequest]
) -> frozenset[ClusterName]:
    """Returns the clusters to give up on, because none of a workload's replicas start there although it has run elsewhere.

    A cluster counts only if a run added those replicas, or if it has no clients. Any other cluster may still serve some of its
    clients.
    """
    return frozenset(
        name
        for case in cases
        for name, rows in case.stuck.items()
        if group.least[case.workload.ref]
        and replicas_in(rows) >= (replicas := wanted(fleet, name, case.workload.ref))
        and (
            added_by_runs(fleet, case, name) >= replicas
            or (case.application.dns and name not in published_in(fleet, case.application))
        )
        and fleet.has_run(case.application.name, case.workload)
    )
