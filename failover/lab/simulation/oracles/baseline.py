"""Simulation checks ("oracles") that every workload ends with its normal replica counts, in total and per cluster (invariant I44).

The normal counts are the baseline, `Resting` in class names. For example, if `west` grew from 4 to 6 replicas during an outage,
it must have 4 again after the failback. The baseline is derived from the fleet's initial counts and the counts that people set,
without the controller's records.
"""

from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Sequence
from itertools import product

from failover.lab.simulation import trace
from failover.lab.simulation.autoscalers import MANAGER
from failover.lab.simulation.fleet import API, AUTOSCALER, BATCH, BOOKS, REPLICAS, STANDBY, WEB, WEIGHTED
from failover.lab.simulation.judge.truth import takeover_of
from failover.lab.simulation.manifest_folder import WEB_DEPLOYMENT
from failover.lab.simulation.simulated_targets import RESTORED
from failover.lab.simulation.world import SimulatedWorld
from failover.model.changes import ScaleChange
from failover.model.ids import ClusterName
from failover.model.journal import IntentRecorded
from failover.model.plan import RunKind
from failover.model.policy import WorkloadRef

from .base import Oracle, Runs
from .desired_state import after_commands

AUTOMATED_MANAGERS = ("failover", MANAGER, RESTORED)
"""Field managers that are not a person: failover, an autoscaler, and a restore from a backup."""
AllowedCounts = dict[ClusterName, set[int]]
"""The acceptable baseline counts of each cluster. There are several if no evidence shows that a person chose a count."""


class RestingOracle(Oracle, ABC):
    """Tracks the baseline replicas of each workload."""

    invariant = "I44"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.refs = [
            ref for ref in dict.fromkeys((WEB, API, BOOKS, *world.parts)) if not world.is_autoscaled(ref)
        ]
        self.began = {
            ref: {name: world.initial_replicas(name, ref) for name in world.clusters} for ref in self.refs
        }
        self.sent: defaultdict[tuple[str, WorkloadRef], list[tuple[float, int]]] = defaultdict(list)
        self.left_at: dict[ClusterName, float] = {}
        """When a run first moved applications away from each cluster."""
        self.deployed_at = float("-inf")
        self.risen_at: dict[tuple[ClusterName, WorkloadRef], float] = {}
        self.moved: set[WorkloadRef] = set()
        """Workloads whose replicas were redistributed among clusters, by a rebalance or by a `sync` of stuck replicas."""

    def see(self, event: trace.Event) -> None:
        """Record the runs and scaling requests that affect which baseline to expect."""
        if not isinstance(event, trace.Journaled):
            return
        entry, run = event.entry.entry, self.runs.by_id.get(event.entry.run)
        if run is None:
            return
        for name in run.plan.sources if run.plan.run_kind is not RunKind.PREPARATION else ():
            self.left_at.setdefault(name, event.at)
        for step in run.plan.scales:
            if (step.application, step.cluster) in run.plan.risen_places:
                self.risen_at[step.cluster, step.workload] = event.at
        if run.plan.run_kind is RunKind.DEPLOY and not run.automatic:
            self.deployed_at = event.at
        if self.runs.decision(event) and run.plan.run_kind in (RunKind.REBALANCE, RunKind.SYNC):
            rows = (
                row for part in run.plan.applications for row in part.placements if row.after < row.before
            )
            stuck = {
                part.application
                for part in run.plan.applications
                for row in part.placements
                if row.ready < row.before
            }
            parts = self.world.parts
            for row in rows if run.plan.run_kind is RunKind.REBALANCE or stuck else ():
                self.moved |= {row.workload, *parts}
        if isinstance(entry, IntentRecorded) and isinstance(change := entry.intent.change, ScaleChange):
            self.sent[change.cluster, change.workload].append((event.at, change.after))

    def by_people(self, ref: WorkloadRef) -> list[tuple[float, ClusterName, int, str]]:
        """List (time, cluster, replica count, field manager) for each scaling of this workload by people or their tools, oldest
        first.
        """
        found = (
            (at, name, number, manager)
            for name, cluster in self.world.clusters.items()
            for at, one, number, manager in cluster.scaled_by
            if one == ref and not manager.startswith(AUTOMATED_MANAGERS)
        )
        return sorted(found)

    def allowed_counts(self, ref: WorkloadRef) -> AllowedCounts:
        """The acceptable baseline counts by cluster.

        A count that a person set replaces the baseline. The former count may stay in the cases listed in
        docs/development/placement-details.md.
        """
        found = {name: {number} for name, number in self.began[ref].items()}
        ever = {name: set(numbers) for name, numbers in found.items()}
        for at, name, number, manager in self.by_people(ref):
            left = self.left_at.get(name, at) < at
            lowered_by_tool = manager == "argocd" and left and number < max(found[name])
            sent = [one for when, one in self.sent[name, ref] if when <= at]
            on_the_way = (
                manager == "somebody" and bool(sent) and number <= sent[-1]
            )  # it collided with that write
            ever[name].add(number)
            repeated_by_tool = manager == "argocd" and sent[-1:] == [number]
            if repeated_by_tool or self._looks_set_by_failover(name, ref, at, number):
                found[name] = set(ever[name])
            else:
                found[name] = {
                    number,
                    *(found[name] if not number or lowered_by_tool or on_the_way or ref == BOOKS else ()),
                }
            if number < self.began[ref][name] and self.risen_at.get((name, ref), at) > at:
                # The count has failed its clients, which is remembered for days. I4 checks that requests did fail.
                found[name] |= set(range(number, self.began[ref][name] + 1))
        takeover = takeover_of(self.world, ref)
        return {
            name: {number + more for number in numbers for more in range(takeover.get(name, 0) + 1)}
            for name, numbers in found.items()
        }

    def _looks_set_by_failover(self, name: ClusterName, ref: WorkloadRef, at: float, number: int) -> bool:
        """Whether a person set the number that failover had sent last, and the API server recorded no field manager for it."""
        sent = [one for when, one in self.sent[name, ref] if when <= at]
        return (at, ref) in self.world.clusters[name].scaled_without_owner and sent[-1:] == [number]

    def _may_not_fit(self) -> bool:
        """Whether a person has asked for more replicas than a cluster began with."""
        return any(
            number > self.began[ref][name] for ref in self.refs for _, name, number, _ in self.by_people(ref)
        )

    def is_known(self, ref: WorkloadRef, *, divided: bool) -> bool:
        """True if the baseline can be derived: per cluster if `divided`, otherwise in total.

        For example, manual scaling combined with a redistribution gives a result that depends on when the controller read each
        cluster.
        """
        world = self.world
        if world.folder is not None and ref == WEB and WEB_DEPLOYMENT in world.folder.ever_missing:
            return False
        edited = bool(world.ever_left_out) or any(
            name == "shop" for name, _ in world.ever_edited if ref != API
        )
        deployed = world.folder is not None and ref == WEB
        by_people = self.by_people(ref)
        restored = [
            at
            for one in world.clusters.values()
            for at, of, _, by in one.scaled_by
            if (of, by) == (ref, RESTORED)
        ]
        times = [*(at for at, *_ in by_people), *restored]
        if times and (edited or ref in self.moved or (deployed and min(times) < self.deployed_at)):
            return False
        wiped = {name for name, one in world.deleted if one == ref}
        if any(name in wiped for _, name, _, _ in by_people) or (divided and wiped and edited):
            return False  # nothing records the number of a workload that is deleted while it rests
        crowded = any(BATCH in cluster.workloads for cluster in world.clusters.values())
        opened = any(name == STANDBY for one in world.parts for _, name, _, _ in self.by_people(one))
        if (crowded and self._may_not_fit()) or (ref in world.parts[1:] and (opened or ref in self.moved)):
            return False  # a number may not fit, and a cluster that gets one part needs the others too
        if ref == BOOKS and (by_people or edited):
            return False
        uneven = (
            any(number not in (0, REPLICAS) for number in self.began[ref].values())
            or world.steered is not None
            or world.trait == WEIGHTED
        )
        return not divided or not (ref in self.moved or (edited and uneven))

    def settled(self, typed: Sequence[str]) -> None:
        self.checked += len(self.compared())
        for sentence in self.unsettled():
            self.violated(self.world.mono, f"{sentence}, {after_commands(typed)}")

    @abstractmethod
    def compared(self) -> list[WorkloadRef]:
        """The workloads whose baseline replicas this oracle can derive."""

    def running(self, ref: WorkloadRef) -> dict[str, int]:
        return {str(name): self.world.wanted(name, ref) for name in self.world.clusters}


class RestingTotal(RestingOracle):
    about = (
        "once the fleet has settled, each workload has its initial total number of "
        "replicas, or the total that operators have set"
    )

    def compared(self) -> list[WorkloadRef]:
        """List the workloads whose total can be derived. A workload with a fixed count in each cluster has no total."""
        return [
            ref for ref in self.refs if self.is_known(ref, divided=False) and ref not in self.world.parts[1:2]
        ]

    def unsettled(self) -> list[str]:
        totals = {
            ref: sorted(set(map(sum, product(*self.allowed_counts(ref).values())))) for ref in self.compared()
        }
        return [
            f"the replicas of workload {ref} should add up to "
            f"{' or '.join(map(str, some))}, but the counts per cluster are "
            f"{self.running(ref)}"
            for ref, some in totals.items()
            if sum(self.running(ref).values()) not in some
        ]


class RestingDivision(RestingOracle):
    about = "once the fleet has settled, each cluster runs its baseline replicas"

    def compared(self) -> list[WorkloadRef]:
        return [ref for ref in self.refs if self.is_known(ref, divided=True)]

    def unsettled(self) -> list[str]:
        return [
            f"workload {ref} should have {' or '.join(map(str, sorted(numbers)))} replicas in "
            f"cluster {name}, but the counts per cluster are {self.running(ref)}"
            for ref in self.compared()
            for name, numbers in list(self._clusters_off_baseline(ref).items())[:1]
        ]

    def _clusters_off_baseline(self, ref: WorkloadRef) -> AllowedCounts:
        return {
            name: some
            for name, some in self.allowed_counts(ref).items()
            if self.world.wanted(name, ref) not in some
        }


class AutoscalersAreAsBefore(Oracle):
    invariant, about = (
        "I44",
        (
            "once the fleet has settled, every autoscaler must have its original limits "
            "again, and every autoscaled workload must be running"
        ),
    )

    def unsettled(self) -> list[str]:
        world, found = self.world, list[str]()
        for name, cluster in world.clusters.items() if world.is_autoscaled(API) else ():
            workload = cluster.workloads[API]
            assert workload.autoscaler is not None
            limits = (workload.autoscaler.min_replicas, workload.autoscaler.max_replicas)
            if limits != (AUTOSCALER.min_replicas, AUTOSCALER.max_replicas):
                found.append(
                    f"the autoscaler of {API} in {name} has the limits {limits} instead of its original minimum and maximum"
                )
            by_people = any(
                ref == API and not who.startswith(AUTOMATED_MANAGERS) for _, ref, _, who in cluster.scaled_by
            )
            if (
                not by_people
                and not world.ever_left_out
                and bool(workload.wanted) != bool(world.initial_replicas(name, API))
            ):
                found.append(
                    f"workload {API} was not restored in cluster {name}: it has {workload.wanted} "
                    f"replicas, but initially had {world.initial_replicas(name, API)}"
                )
        return found

    def settled(self, typed: Sequence[str]) -> None:
        self.checked += self.world.is_autoscaled(API)
        for sentence in self.unsettled():
            self.violated(self.world.mono, f"{sentence}, {after_commands(typed)}")


BASELINE_ORACLES = (RestingTotal, RestingDivision, AutoscalersAreAsBefore)
