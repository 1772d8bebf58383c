"""Checks in a simulated fleet that DNS sends clients only to clusters that run every workload of an application.

This applies to `shop` with `together: true`, whose workloads are `world.parts`. A cluster is "whole" if it runs them all, and
"published" if its address is in DNS. The class is an oracle, which watches the simulation's events for violations of I40 in
docs/development/invariants.md.
"""

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import APEX, ZONE
from failover.lab.simulation.world import SimulatedWorld
from failover.model.ids import ClusterName

from .base import DECISION_DELAY_S, Oracle, Runs, TrackedRun

NAME = f"shop.{APEX}"


class PublishedClustersAreWhole(Oracle):
    """Checks that a run neither stops a workload in a cluster that is in DNS, nor adds to DNS a cluster that lacks a workload."""

    invariant, about = (
        "I40",
        (
            "a run may leave a cluster in the DNS name of an application with `together: true` "
            "only if that cluster runs all of the application's workloads"
        ),
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        zone = world.zones[ZONE]
        self.published = self._clusters(zone.answers(zone.current)[NAME, "A"].values)
        self.by_hand: set[ClusterName] = set()
        """Clusters whose address was added to the DNS name by someone other than failover."""

    def _clusters(self, values: tuple[str, ...]) -> set[ClusterName]:
        return {name for name in map(self.world.cluster_at, values) if name is not None}

    def see(self, event: trace.Event) -> None:
        """Track which clusters are in DNS, and check each change that a run makes to replicas or records."""
        if not self.world.parts:
            return
        if isinstance(event, trace.Published):
            after = self._clusters(next((item.values for item in event.record_sets if item.name == NAME), ()))
            self.by_hand = (self.by_hand | (set() if event.by else after - self.published)) & after
            self.published = after
        if not isinstance(event, trace.Applied) or (run := self.runs.of_intent(event.intent)) is None:
            return
        if event.kind == "scale" and event.workload in map(str, self.world.parts):
            self.must(
                event.after != 0 or event.target not in self.published - self.by_hand,
                event.at,
                f"run {run.id} stops {event.workload} in cluster {event.target}, although DNS still sends clients there",
            )
        for item in event.answers:
            before = self._clusters(item.before.values if item.before else ())
            for name in sorted(self._clusters(item.after.values) - before) if item.after.name == NAME else ():
                self._check_added(run, name, event.at)

    def _check_added(self, run: TrackedRun, name: ClusterName, at: float) -> None:
        """Check that a cluster which was just added to DNS has, or very recently had, a ready replica of every workload."""
        cluster = self.world.clusters[name]
        if at - cluster.stale_read_at < DECISION_DELAY_S:
            return  # its API server answers from a stale cache: the controller cannot know better
        lacking = [
            str(ref) for ref in self.world.parts if not cluster.ready_since(ref, at - DECISION_DELAY_S)
        ]
        self.must(
            not lacking,
            at,
            f"run {run.id} sends clients to cluster {name}, where no replica of {', '.join(lacking)} is ready",
        )


TOGETHER = (PublishedClustersAreWhole,)
