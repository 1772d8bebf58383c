"""Computes the requests that clients would lose under an all-knowing operator who acts at once, as a benchmark for the controller.

Physical limits still apply: a failure shows at the next probe and must be confirmed, pods take time to start, resolvers cache
answers, and changes need a working API server or name server. The calculation changes nothing in the fleet.
"""

from dataclasses import dataclass
from math import ceil

from failover.model.ids import ClusterName

from .fleet import MAIN_WORKLOADS, ZONE
from .lost_requests import RequestShares, Resolvers, lost_share
from .true_state import TrueState

ERROR_RATE_MARGIN = 0.1
"""The operator leaves a cluster whose error rate exceeds the best cluster's by at least this much."""
RECOVERED_AFTER_S = 60.0
"""A cluster counts as recovered after serving without errors for this many seconds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterFailure:
    """A cluster's failure so far. `share` is its peak error rate, and `began_at` is the start of that peak."""

    began_at: float
    ended_at: float
    share: float


NO_FAILURE = ClusterFailure(began_at=0.0, ended_at=0.0, share=0.0)


class IdealOperator:
    """Works out what one application's clients would lose under this operator."""

    def __init__(self, world: TrueState, application: str) -> None:
        self._world, self._application = world, application
        self._workload = MAIN_WORKLOADS[application]
        self._usual = {
            name: cluster.workloads[self._workload].wanted for name, cluster in world.clusters.items()
        }
        self._demand = sum(self._usual.values())
        self._added: dict[ClusterName, list[tuple[float, int]]] = {name: [] for name in world.clusters}
        """Replicas that the operator added: (time from which they are ready, number)."""
        self._failures: dict[ClusterName, ClusterFailure] = {}
        self._names = tuple(world.clusters)
        self._resolvers = Resolvers[ClusterName | None]()

    def measure(self) -> float:
        """The share of requests that would fail now. Call once per second."""
        self._track_failures()
        timing = self._world.policy.fleet.timing
        reaction_s = timing.interval_s + timing.confirm_s
        now = self._world.mono
        worst = {name: self._failures.get(name, NO_FAILURE) for name in self._world.clusters}
        bearable = min(item.share for item in worst.values()) + ERROR_RATE_MARGIN
        kept = tuple(
            name for name, item in worst.items() if item.share < bearable or now - item.began_at < reaction_s
        )
        if not self._world.paths.has("own-network"):
            self._add_replicas(kept)
            if zone_takes_changes(self._world):
                self._names = kept
        answer: RequestShares = {name: 1 / len(self._names) for name in self._names}
        if not zone_answers(self._world):
            answer = {None: 1.0}
        ready = {name: self._ready(name) for name in self._world.clusters}
        return lost_share(self._world, self._application, self._resolvers.ask(answer), ready, self._demand)

    def _track_failures(self) -> None:
        world, now = self._world, self._world.mono
        for name in world.clusters:
            share = (
                world.failing_share(name, self._application) if world.serves(name, self._application) else 1.0
            )
            known = self._failures.get(name)
            if share > 0:
                before = known or ClusterFailure(began_at=now, ended_at=now, share=share)
                self._failures[name] = ClusterFailure(
                    began_at=before.began_at if share < before.share + ERROR_RATE_MARGIN else now,
                    ended_at=now,
                    share=max(share, before.share),
                )
            elif known is not None and now - known.ended_at > RECOVERED_AFTER_S:
                del self._failures[name]

    def _add_replicas(self, kept: tuple[ClusterName, ...]) -> None:
        """Scale up the remaining clusters that can start pods, so that they share the demand evenly."""
        able = [name for name in kept if can_start_pods(self._world, name)]
        for name in able:
            missing = ceil(self._demand / len(able)) - self._usual[name]
            missing -= sum(count for _, count in self._added[name])
            if missing > 0:
                ready_at = self._world.mono + self._world.clusters[name].ready_s
                self._added[name].append((ready_at, missing))

    def _ready(self, name: ClusterName) -> int:
        """Replicas that would be ready: the usual ones, less those that failed by themselves, and the added ones."""
        workload = self._world.clusters[name].workloads.get(self._workload)
        usual = self._usual[name]
        if workload is not None and workload.wanted >= usual:
            usual = min(usual, self._world.ready(name, self._workload))
        return usual + sum(count for at, count in self._added[name] if at <= self._world.mono)


def api_takes_changes(world: TrueState, name: ClusterName) -> bool:
    """True if the cluster's API server accepts writes."""
    cluster = world.clusters[name]
    if world.is_dead(name) or cluster.faults.down or cluster.faults.throttle:
        return False
    return not any(cluster.api.has(fault) for fault in ("silent", "isolated", "refuses", "fails", "local"))


def can_start_pods(world: TrueState, name: ClusterName) -> bool:
    """True if replicas that are added to the cluster now will run."""
    cluster = world.clusters[name]
    if not api_takes_changes(world, name) or cluster.faults.never_ready or cluster.faults.no_node:
        return False
    placed = sum(item.placed for item in cluster.workloads.values())
    return all(limit > placed for limit in cluster.limits)


def zone_takes_changes(world: TrueState) -> bool:
    """True if the zone's primary server accepts signed updates."""
    primary = world.zones[ZONE].primary
    faults = primary.faults
    refused = faults.servfail or faults.refuse_updates or faults.ignore_updates or faults.rejects_key
    return not (primary.stopped or faults.silent or refused or faults.clock_offset_s)


def zone_answers(world: TrueState) -> bool:
    """True if any name server of the zone answers clients."""
    return any(
        not (server.stopped or server.faults.silent or server.faults.servfail)
        for server in world.zones[ZONE].servers
    )
