"""A simulation check ("oracle") that a planned move sends no additional clients to a cluster where the application fails
(invariant I55).

For example, while `shop` answers only errors in `west`, a drain of a healthy `east` must not raise the share of `west` in DNS.
"""

from collections import defaultdict
from fractions import Fraction

from failover.lab.simulation import trace
from failover.lab.simulation.fleet import MAIN_WORKLOADS
from failover.lab.simulation.world import SimulatedWorld
from failover.model.plan import RunKind
from failover.model.records import RecordSet

from .base import DECISION_DELAY_S, Oracle, Runs, TrackedRun

PLANNED_MOVES = (RunKind.DRAIN, RunKind.FAILBACK, RunKind.REBALANCE, RunKind.SYNC, RunKind.SWITCH)
SummedShares = defaultdict[str, Fraction]
"""By cluster: its share of the clients of one DNS name."""


class NoClientsToFailingClusters(Oracle):
    """Compares each cluster's share of a DNS name before and after a change. Traffic that already fails may be sent anywhere."""

    invariant, about = (
        "I55",
        "a planned move must not increase the traffic to a cluster where the application fails",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.first: dict[tuple[str, str], SummedShares] = {}
        """By run and DNS name: the shares before its first change. A later stage may give back what an earlier one took."""

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Applied) or event.kind != "records" or event.change is None:
            return
        run, application = self.runs.of_intent(event.intent), event.change.application
        if run is None or application not in MAIN_WORKLOADS or not self._rule_applies(run, application):
            return
        for item in event.answers:
            if item.before is None or not item.before.answered:
                continue
            before, after = self._shares(item.before), self._shares(item.after)
            first = self.first.setdefault((run.id, item.after.name), before)
            harmed = {
                name: after[name] - before[name]
                for name in self.world.clusters
                if after[name] > max(before[name], first[name]) and self._fails(name, application, event)
            }
            spared = sum(
                max(Fraction(), before[name] - after[name])
                for name in self.world.clusters
                if self._failed_lately(name, application)
            )
            self.must(
                sum(harmed.values()) <= spared,
                event.at,
                f"run {run.id} sends more clients of {item.after.name} to {', '.join(harmed)}, where their requests fail",
            )

    def _rule_applies(self, run: TrackedRun, application: str) -> bool:
        """False if a person overrode the rule, or if the clients follow their database's writer."""
        moves = (one.database for one in run.plan.applications if one.database and one.database.way)
        follows = any(application in move.beside for move in moves)
        planned = run.plan.run_kind in PLANNED_MOVES
        return planned and "failing-check" not in run.plan.overrides and not follows

    def _shares(self, held: RecordSet) -> SummedShares:
        found: SummedShares = defaultdict(Fraction)
        for value, share in held.shares().items():
            found[self.world.cluster_at(value) or ""] += share
        return found

    def _fails(self, cluster: str, application: str, event: trace.Event) -> bool:
        """Whether every request has failed for longer than detection takes, and the controller's own check could show that."""
        world = self.world
        vantage = next(one.vantage for one in world.processes if one.holder == event.holder)
        faults = next(state.faults for name, state in world.vantages.items() if name == vantage)
        unverified = (
            faults.has("always-up") or faults.has("local") or world.paths.has(("local", vantage, cluster))
        )
        lasting = world.outage_s(cluster, application) > self.evidence_limit_s + DECISION_DELAY_S
        return lasting and not world.serves(cluster, application) and not unverified

    def _failed_lately(self, cluster: str, application: str) -> bool:
        world = self.world
        empty = not world.ready(cluster, MAIN_WORKLOADS[application])
        return empty or world.was_failing_within(cluster, application, DECISION_DELAY_S)
