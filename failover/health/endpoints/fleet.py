"""Holds the logs of all endpoints, and admits only the results that may count: current probes of trusted outside vantages."""

from collections.abc import Callable, Collection, Mapping
from math import inf

from failover.health.endpoints.flapping import RELAPSES_MIN, FlappingRule
from failover.health.endpoints.log import DeadEndpoint, EndpointLog, VantageLog
from failover.model.ids import ApplicationName, ClusterName, VantageName
from failover.model.observation import Observation, Signal
from failover.model.policy import Fleet
from failover.model.verdict import Evidence, IntermittentFailure

EndpointKey = tuple[str, str]
"""The cluster, and the application or ""."""
CLUSTERS_PART = 2 / 3
"""If a cluster's own probe fails this often for each failure of an application's, the fault is the cluster's."""


class EndpointLogs:
    """An endpoint has one log for its probe, or else one for each DNS name with an inferred check."""

    def __init__(self) -> None:
        self._logs: dict[EndpointKey, dict[str, EndpointLog]] = {}
        self._fleet: Fleet | None = None
        self._hashes: Mapping[tuple[str, str, str], str] = {}
        self._regions: dict[VantageName, str] = {}
        self._distrusted: frozenset[VantageName] = frozenset()
        self._dead: set[EndpointKey] = set()
        self._relapsing: set[str] = set()
        self.flapping: Mapping[str, Mapping[ClusterName, IntermittentFailure]] = {}
        """By application, or "" for whole clusters, as of the last `find_flapping`."""
        self.answered: dict[ClusterName, float] = {}
        """When any request from outside last passed in each cluster."""

    def follow(self, fleet: Fleet, hashes: Mapping[tuple[str, str, str], str]) -> None:
        """Forgets the results of probes and vantages that have changed. `hashes`: of the probes' definitions, by key."""
        if fleet is self._fleet and hashes is self._hashes:
            return
        regions: dict[VantageName, str] = {one.name: one.region for one in fleet.vantages}
        self._logs = {
            key: logs
            for key, logs in self._logs.items()
            if key[0] in fleet.region_of and _hash_of(key, hashes) == _hash_of(key, self._hashes)
        }
        self._forget([name for name, region in self._regions.items() if regions.get(name) != region])
        self._fleet, self._hashes, self._regions = fleet, hashes, regions

    def distrust(self, vantages: frozenset[VantageName]) -> None:
        """Discards the failures of the vantages that are cordoned, or fail their own network check (I5)."""
        self._forget(vantages - self._distrusted)
        self._distrusted = vantages

    def _forget(self, vantages: Collection[VantageName]) -> None:
        for name in vantages:
            for logs in self._logs.values():
                for log in logs.values():
                    log.forget(name)

    def take(self, observation: Observation, at_mono: float, *, passed: bool) -> None:
        fleet, key = self._fleet, observation.subject.key
        region = fleet.region_of.get(observation.subject.cluster) if fleet else None
        if fleet is None or region is None or self._regions.get(observation.vantage, region) == region:
            return
        probe = _hash_of(key, self._hashes)
        if observation.name:
            is_current = probe is None
        else:
            is_current = probe is not None and (bool(observation.burst) or observation.definition == probe)
        if not is_current or (not passed and observation.vantage in self._distrusted):
            return
        logs = self._logs.setdefault(key, {})
        log = logs.get(observation.name) or logs.setdefault(observation.name, EndpointLog())
        log.add(observation, at_mono, passed=passed, quorum=fleet.quorum, timing=fleet.timing)
        if log.dead:
            self._dead.add(key)
        if passed:
            cluster = observation.subject.cluster
            self.answered[cluster] = max(log.passed_mono, self.answered.get(cluster, -inf))
        elif len(log.vantages[observation.vantage].relapsed_at) >= RELAPSES_MIN:
            self._relapsing.add(key[1])

    def note_emptied(self, key: EndpointKey, at_mono: float) -> None:
        """Notes that the last ready replica of one of the application's workloads has failed there."""
        for log in self._of(key):
            log.emptied_mono = at_mono

    def find_flapping(
        self, since_mono: float, now_mono: float, is_expected: Callable[[ApplicationName, ClusterName], bool]
    ) -> None:
        """`since_mono`: the start of the last warm-up. An application's probe counts only where it `is_expected` to pass."""
        if (fleet := self._fleet) is None:
            return
        before, found, oldest = self.flapping, {}, now_mono - fleet.timing.evidence_max_age_s
        for whose in sorted(self._relapsing.union(before)):
            application = ApplicationName(whose) if whose else None
            logs = {
                cluster: self._probing((cluster, whose), oldest)
                for cluster in fleet.region_of
                if application is None or is_expected(application, cluster)
            }
            rule = FlappingRule(
                logs=logs, application=application, fleet=fleet, since_mono=since_mono, now_mono=now_mono
            )
            found[whose] = {
                one.cluster: one
                for one in rule.findings(before.get(whose, ()))
                if application is None
                or sum(map(rule.failed_s, self._probing((one.cluster, ""), oldest).values()))
                < CLUSTERS_PART * sum(map(rule.failed_s, logs[one.cluster].values()))
            }
        self.flapping, self._relapsing = {whose: one for whose, one in found.items() if one}, set()

    def _probing(self, key: EndpointKey, oldest: float) -> dict[VantageName, VantageLog]:
        return {
            name: one
            for log in self._of(key)
            for name, one in log.vantages.items()
            if one.probed_mono >= oldest and name not in self._distrusted
        }

    def _of(self, key: EndpointKey) -> Collection[EndpointLog]:
        return self._logs.get(key, {}).values()

    def dead(self, key: EndpointKey, now_mono: float) -> DeadEndpoint | None:
        if key not in self._dead:
            return None
        return next((one.dead for one in self._of(key) if one.dead and now_mono <= one.dead.until_mono), None)

    def all_dead(self, now_mono: float) -> Collection[EndpointKey]:
        self._dead = {key for key in self._dead if self.dead(key, now_mono)}
        return self._dead

    def lossy_clusters(self, now_mono: float) -> list[ClusterName]:
        if (fleet := self._fleet) is None:
            return []
        since = now_mono - fleet.timing.evidence_max_age_s
        return [
            at
            for at in fleet.region_of
            if any(one.is_lossy(since, fleet.quorum) for one in self._of((at, "")))
        ]

    def passed_mono(self, key: EndpointKey) -> float:
        return max([one.passed_mono for one in self._of(key)] or [-inf])

    def revived_mono(self, key: EndpointKey) -> float:
        return max([one.revived_mono for one in self._of(key)] or [-inf])

    def latest_failures(self, key: EndpointKey, since_mono: float) -> tuple[Evidence, ...]:
        found = (one.failure for log in self._of(key) for one in log.vantages.values())
        return tuple(one for one in found if one and one.measured_mono >= since_mono)


def _hash_of(key: EndpointKey, hashes: Mapping[tuple[str, str, str], str]) -> str | None:
    return hashes.get((*key, Signal.DATA_PLANE))
