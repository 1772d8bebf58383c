"""Gathers the evidence for each application's `ServiceHealth`, and keeps its onsets and its clock. `health/service/` makes the decisions."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from math import inf
from typing import Protocol

from failover.controller.state.checks import Checks
from failover.controller.state.observed import ObservedFleet
from failover.controller.state.traffic import TrafficWatch
from failover.execution.journal.run_history import RunHistory
from failover.health.service.clock import FailureClock, advanced, resumed, timed
from failover.health.service.evidence import PlaceEvidence, outage_of
from failover.health.service.merge import Onsets, assess_application, assess_place
from failover.health.service.onset import GAP_S, HIDDEN_S, Onset, after_stall
from failover.health.service.suspension import SuspensionRule
from failover.model.checks import CheckFinding
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.policy import Application, OnShortage, Policy, TrafficOrder
from failover.model.service import ApplicationHealth, ApplicationPlace, ServiceHealth, ServiceState
from failover.model.time import Now
from failover.model.values import value_type
from failover.model.verdict import Judgement, Verdict


@value_type
class PlaceState:
    """The DNS and replicas of one application in one cluster, as far as they bear on its health.

    * `cached`: it has left DNS, but caches may still lead there.
    * `empty`: it is in DNS without a ready replica.
    * `shortage`: the ready and the needed replicas, if too few are ready.
    """

    cached: bool = False
    empty: bool = False
    shortage: tuple[int, int] | None = None


IN_ORDER = PlaceState()


class Collectors(Protocol):
    """The parts of `Context` that hold evidence."""

    policy: Policy
    judgement: Judgement
    observed: ObservedFleet
    checks: Checks
    traffic: TrafficWatch

    @property
    def history(self) -> RunHistory: ...

    def now(self) -> Now: ...


class Services:
    """Computes a value when it is read. Verdicts and requests are then current; DNS and replicas are those of the last `advance`."""

    def __init__(self, collectors: Collectors) -> None:
        self._from = collectors
        self._onsets: dict[ApplicationName, Onsets] = {}
        self.clocks: dict[ApplicationName, FailureClock] = {}
        self._published: Mapping[ApplicationName, Collection[ClusterName]] = {}
        self._alike_mono: dict[ApplicationName, float] = {}
        self._adaptive_in: tuple[Policy | None, frozenset[ApplicationName]] = (None, frozenset())
        self._advanced_at = -inf
        self._places: Mapping[ApplicationPlace, PlaceState] = {}

    def of(
        self, application: ApplicationName, cluster: ClusterName, own: CheckFinding | None = None
    ) -> ServiceHealth:
        """The value of one place. `own`: the result of a request that the controller has just sent there."""
        seen = self._evidence(application, [cluster], own)[cluster]
        return assess_place(cluster, seen, self._onsets.get(application, {}), self._from.now().mono)[0]

    def published(self, application: ApplicationName) -> Collection[ClusterName]:
        return self._published.get(application, ())

    def of_application(self, application: Application) -> ApplicationHealth:
        return self._assess(application, self._from.now().mono)[0]

    def failing(self, *, only_adaptive: bool = False) -> dict[ApplicationPlace, ServiceHealth]:
        """The values that are `failing`. Only places with some sign of failure are computed."""
        among = self.adaptive() if only_adaptive else None
        if only_adaptive and not among:
            return {}
        now, findings = self._from.now().mono, self._from.checks.failing(among)
        values = (
            ((name, cluster), assess_place(cluster, seen, self._onsets.get(name, {}), now)[0])
            for name, clusters in sorted(self._suspects(findings, now).items())
            if among is None or name in among
            for cluster, seen in self._evidence(
                name, self._expected(name, clusters), findings=findings
            ).items()
            if seen.expected or seen.empty
        )
        return {place: one for place, one in values if one.state is ServiceState.FAILING}

    def served_borrowers(self) -> dict[ApplicationPlace, float]:
        """When a check last passed, in the places where an application with `onShortage: shed` is seen to serve.

        Empty unless clients were moved, since only then does a plan ask.
        """
        history, passed = self._from.history, {}
        moved = {name for _, name in history.away} | {name for name, _ in history.suspensions}
        for application in self._from.policy.applications:
            if application.on_shortage is OnShortage.SHED and application.name in moved:
                for cluster in self.published(application.name):
                    value = self.of(application.name, cluster)
                    if value.is_seen_to_serve and value.passed_mono is not None:
                        passed[application.name, cluster] = value.passed_mono
        return passed

    def _suspects(
        self, failed_checks: Iterable[ApplicationPlace], now: float
    ) -> dict[ApplicationName, set[ClusterName]]:
        policy, suspects = self._from.policy, defaultdict[ApplicationName, set[ClusterName]](set)
        down = [one.subject for one in self._from.judgement.verdicts if one.kind.no_longer_serves]
        lost = {one.cluster for one in down if one.application is None}
        for name, cluster in (
            *failed_checks,
            *self._from.traffic.failing_places(),
            *((name, cluster) for name, onsets in self._onsets.items() for cluster in onsets if cluster),
            *((one.application, one.cluster) for one in down if one.application),
            *((one.name, cluster) for cluster in lost for one in policy.applications),
        ):
            suspects[name].add(cluster)
        adaptive, checks = self.adaptive(), self._from.checks
        for where, whose in (*checks.logs.all_dead(now), *((one, "") for one in checks.lossy)):
            for name in adaptive & {whose} if whose else adaptive:
                suspects[name].add(ClusterName(where))
        return suspects

    def _expected(self, name: ApplicationName, clusters: Iterable[ClusterName]) -> list[ClusterName]:
        serving = self._from.checks.duty(name).serving
        return sorted(
            [one for one in clusters if one in serving or self._places.get((name, one), IN_ORDER).empty]
        )

    def advance(
        self,
        published: Mapping[ApplicationName, Collection[ClusterName]],
        places: Mapping[ApplicationPlace, PlaceState],
    ) -> dict[ApplicationName, ApplicationHealth]:
        """Takes the latest comparison of DNS and replicas, updates onsets and clocks, and returns the values for the status.

        Only these values count the places that are `cached`, since no run can move those clients. It replaces every attribute
        that it changes, so it may be called on a shallow copy.
        """
        applications, now = self._from.policy.applications, self._from.now().mono
        self._published = {one.name: published[one.name] for one in applications if one.dns}
        self._places = places
        cached = {place for place, facts in places.items() if facts.cached}
        self._bridge_stall(now)
        found = {one.name: self._assess(one, now, cached) for one in applications}
        self._onsets = {name: onsets for name, (_, onsets) in found.items() if onsets}
        self._alike_mono = self._alike_mono | {
            name: now for name, (health, _) in found.items() if health.everywhere
        }
        self.clocks = {
            name: clock
            for name, (health, onsets) in found.items()
            if (clock := advanced(self.clocks.get(name), health, onsets, now))
        }
        return {name: timed(health, self.clocks.get(name), now) for name, (health, _) in found.items()}

    def _bridge_stall(self, now: float) -> None:
        """Time in which this process did not run ends no failure. As for a new leader, the checks must report first."""
        last, self._advanced_at = self._advanced_at, now
        if GAP_S < now - last <= HIDDEN_S:
            self._onsets = {
                name: {cluster: after_stall(one, last, now) for cluster, one in onsets.items()}
                for name, onsets in self._onsets.items()
            }

    def due(self) -> list[ApplicationName]:
        """The applications whose clock has reached the time for a page."""
        return [name for name, one in self.clocks.items() if one.due_at <= self._from.now().mono]

    def resume(self, application: ApplicationName, since: float, due_at: float, *, rang: bool) -> None:
        """Takes over a clock from the last leader."""
        own, now = self.clocks.get(application), self._from.now().mono
        self.clocks = self.clocks | {application: resumed(own, since, due_at, now, rang=rang)}

    def inherit(self, application: ApplicationName, cluster: ClusterName, onset: Onset) -> None:
        """Takes over an onset from the last leader."""
        self._onsets[application] = {**self._onsets.get(application, {}), cluster: onset}

    def _assess(
        self, application: Application, now: float, cached: Collection[ApplicationPlace] = ()
    ) -> tuple[ApplicationHealth, Onsets]:
        onsets = self._onsets.get(application.name, {})
        return assess_application(
            self._evidence(application.name, application.clusters, cached=cached),
            onsets,
            now,
            unchecked=self._from.checks.duty(application.name).unchecked,
            replicas_hidden=bool(onsets) and self._are_replicas_hidden(application, now),
        )

    def _are_replicas_hidden(self, application: Application, now: float) -> bool:
        """Whether a shortage could go unseen, because a zone or a cluster was not read lately, or since a run changed it."""
        observed, oldest = self._from.observed, now - self._from.policy.fleet.timing.inventory_max_age_s
        if (changed := self._from.history.changed_at.get(application.name)) is not None:
            oldest = max(oldest, now - abs((self._from.now().wall - changed).total_seconds()))
        zones = observed.zones_since_changes()
        return any(one.zone not in zones for one in application.dns) or any(
            (seen := observed.inventories.get(name)) is None or seen.taken_mono < oldest
            for name in application.clusters
            if not outage_of(self._from.judgement.of_cluster(name))
        )

    def _evidence(
        self,
        name: ApplicationName,
        clusters: Iterable[ClusterName],
        own: CheckFinding | None = None,
        cached: Collection[ApplicationPlace] = (),
        findings: Mapping[ApplicationPlace, CheckFinding] = {},
    ) -> dict[ClusterName, PlaceEvidence]:
        """The evidence for these clusters, and for any other at which requests through DNS fail. `findings`: those known already."""
        checks, judgement = self._from.checks, self._from.judgement
        serving, published = checks.duty(name).serving, self._published.get(name)
        is_down_as_planned = checks.duty(name).is_down_as_planned
        through_dns = dict(checks.failures_by_name(name))
        if lost := [one for one in through_dns if self._is_down(name, one)]:
            through_dns = dict(checks.failures_by_name(name, lost))
        if not (clusters := dict.fromkeys((*clusters, *through_dns))):
            return {}
        adaptive, flapping = name in self.adaptive(), checks.logs.flapping.get(name, {})
        now = self._from.now().mono
        alike_mono = max(self._alike_mono.get(name, -inf), self._relieved_mono(name)) if adaptive else -inf
        return {
            cluster: PlaceEvidence(
                check=findings.get((name, cluster)) or checks.finding(name, cluster),
                expected=cluster in serving,
                has_clients=cluster in published
                if published is not None
                else cluster in serving and not self._is_down(name, cluster),
                cluster_verdict=self._believed(name, judgement.of_cluster(cluster)),
                verdict=self._verdict(name, cluster),
                through_dns=through_dns.get(cluster),
                traffic=None if is_down_as_planned else self._from.traffic.finding(name, cluster),
                cached=(name, cluster) in cached,
                own=own,
                empty=self._places.get((name, cluster), IN_ORDER).empty,
                shortage=self._places.get((name, cluster), IN_ORDER).shortage,
                flapping=judgement.intermittent_at(cluster) or flapping.get(cluster),
                rule=self._rule(name, cluster, alike_mono, now) if adaptive else None,
                passing_since_mono=self._passing_since(name, cluster, now) if adaptive else None,
            )
            for cluster in clusters
        }

    def _verdict(self, name: ApplicationName, cluster: ClusterName) -> Verdict | None:
        """Probes from before a standby's start say nothing about the clients that it has got since."""
        verdict = self._from.judgement.of(Subject(cluster=cluster, application=name))
        outdated = verdict and self._from.checks.predates_start(verdict) and cluster in self.published(name)
        return None if outdated else self._believed(name, verdict)

    def _believed(self, name: ApplicationName, verdict: Verdict | None) -> Verdict | None:
        return None if self._from.checks.is_misled(name, verdict) else verdict

    def adaptive(self) -> frozenset[ApplicationName]:
        """The applications with `traffic: adaptive`."""
        if self._adaptive_in[0] is not (policy := self._from.policy):
            names = (one.name for one in policy.applications if one.traffic is TrafficOrder.ADAPTIVE)
            self._adaptive_in = (policy, frozenset(names))
        return self._adaptive_in[1]

    def _rule(
        self, name: ApplicationName, cluster: ClusterName, alike_mono: float, now: float
    ) -> SuspensionRule:
        return SuspensionRule(
            logs=self._from.checks.logs,
            application=name,
            cluster=cluster,
            peers=self._from.checks.duty(name).serving - {cluster},
            alike_mono=alike_mono,
            lossy=self._from.checks.lossy.get(cluster),
            timing=self._from.policy.fleet.timing,
            now=now,
        )

    def _relieved_mono(self, name: ApplicationName) -> float:
        """Until clients have followed a return, the overloaded clusters look like outliers beside the one that has returned."""
        at, now = self._from.history.relieved_at.get(name), self._from.now()
        return -inf if at is None else now.mono + (at - now.wall).total_seconds()

    def _passing_since(self, name: ApplicationName, cluster: ClusterName, now: float) -> float | None:
        """The cluster must answer from outside too. Its probes stand in for the checks of an application that has none."""
        logs, timing = self._from.checks.logs, self._from.policy.fleet.timing
        since = self._from.checks.passing_since(name, cluster)
        if since is None:
            return None
        if (
            now - max(logs.passed_mono((cluster, "")), logs.passed_mono((cluster, name)))
            > timing.evidence_max_age_s
        ):
            return None
        if since == -inf:
            verdict = self._from.judgement.of_cluster(cluster)
            if verdict is None or not verdict.serves:
                return None
            since = now - (max(one.successes for one in verdict.data.votes) - 1) * timing.interval_s
        return max(since, logs.revived_mono((cluster, "")), logs.revived_mono((cluster, name)))

    def _is_down(self, name: ApplicationName, cluster: ClusterName) -> bool:
        subjects = (Subject(cluster=cluster), Subject(cluster=cluster, application=name))
        return any(outage_of(self._from.judgement.of(one)) for one in subjects)
