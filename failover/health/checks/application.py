"""Judges one application by all its checks: where it fails, whether a cluster is worse than the others, and what needs a burst.

A *direct* check goes to one cluster, and a request *by name* goes through DNS, as a client's does. The *peers* of a direct check
are the same request in the other clusters that should serve the application and are not down.
"""

from collections.abc import Collection, Iterable, Iterator
from math import inf
from typing import NamedTuple

from failover.health.checks.comparison import Comparison
from failover.health.checks.interpretation import CheckResult, cause_of
from failover.health.checks.lossy_pair import LossyPairWatch
from failover.health.checks.passes import NO_CLUSTER, CheckKey, Passes
from failover.health.checks.samples import REQUESTS_KEPT, CheckSample
from failover.health.checks.sent import SentChecks, check_key, max_age_s
from failover.health.checks.series import NO_FAILURE, PAGE_AFTER_S, CheckSeries, FailureReason
from failover.health.checks.significance import FAILURES_MIN, VANTAGES_MIN, WORSE_TIMES, RequestTally
from failover.health.checks.vantage_places import VantagePlaces
from failover.model.bursts import ProbeKey, is_slow
from failover.model.checks import Certificate, CheckFinding, CheckScope, FindingSource, host_of
from failover.model.ids import ClusterName
from failover.model.observation import Observation, Outcome, ProbeDefinition, ProbeResult, Signal
from failover.model.service import FailureCause, ServiceState
from failover.model.values import replace

NOT_READ_YET = CheckScope(unchecked="the application's workloads have not been read yet")
NO_CHECK = "no health check for the application can be inferred from the cluster's probe and endpoint"
WORST_FIRST = (ServiceState.FAILING, ServiceState.UNVERIFIED, ServiceState.SERVING)
PLAIN_FAILURES = (FailureCause.SERVER_ERROR, FailureCause.NO_ANSWER)
"""The only failures of a `GET /` that may move clients."""


class _DNSAnswer(NamedTuple):
    """The clusters in the DNS answer that one vantage last received.

    The vantage counts as gone if it has not asked again by `heard_until`. `cached_until` is the end of the answer's TTL.
    """

    clusters: tuple[ClusterName, ...]
    heard_until: float
    cached_until: float


class ApplicationChecks:
    """The check results of one application. Its caller keeps `down`, the clusters where a verdict says so, up to date.

    `changes` increases whenever a check starts or stops failing, has failed for a minute, or compares differently.
    """

    def __init__(self, *, has_probe: bool = False) -> None:
        self.has_probe, self.passes, self.changes = has_probe, Passes(), 0
        self.down: Collection[ClusterName] = ()
        self.places = VantagePlaces()
        self._series: dict[CheckKey, CheckSeries] = {}
        self._failing: set[CheckKey] = set()
        """The keys of the series that are `failing`."""
        self._led_to: dict[tuple[str, str], _DNSAnswer] = {}
        """By host and vantage."""
        self._paged_hosts: set[str] = set()
        """The hosts whose `GET /` beside a probe has failed in one cluster for long enough to page, and still fails somewhere."""
        self._lossy = LossyPairWatch()
        self._uncovered: dict[CheckKey, tuple[float, str]] = {}
        self.follow(NOT_READ_YET, (), vantages=VANTAGES_MIN, slow_ms=None)

    def follow(
        self,
        duty: CheckScope,
        definitions: Iterable[ProbeDefinition],
        *,
        vantages: int,
        slow_ms: float | None,
    ) -> None:
        """Updates the checks that the fleet's `vantages` send. An answer that takes longer than `slow_ms` fails."""
        self.duty, self._vantages, self._slow_ms = duty, max(1, min(VANTAGES_MIN, vantages)), slow_ms
        self.passes.certificate_due |= duty.certificate_due
        self._sent = SentChecks(duty, definitions, has_probe=self.has_probe)
        self._series = {key: one for key, one in self._series.items() if self._sent.is_relevant(key)}
        self._failing.intersection_update(self._series)
        self._suspects = {key: one for key, one in self._series.items() if one.suspect and not key.by_name}
        self.passes.latest = {at: one for at, one in self.passes.latest.items() if at[1] in duty.serving}
        ages = (max_age_s(one) for one in self._sent.definitions.values() if not one.certificate_only)
        self.passes.fresh_s = max(ages, default=PAGE_AFTER_S)

    def forget_outage(self, cluster: ClusterName) -> None:
        """Discards the results from an outage. Those of a partial failure stay, because its verdict comes and goes by chance."""
        for key, series in list(self._series.items()):
            if key.cluster == cluster and (key.by_name or not series.is_intermittent):
                self._forget(key)
        for series in self._suspects.values():
            series.comparisons.pop(cluster, None)

    def _forget(self, key: CheckKey) -> None:
        del self._series[key]
        self._suspects.pop(key, None)
        self._failing.discard(key)

    def _key(self, host: str, cluster: ClusterName, *, by_name: bool = False) -> CheckKey:
        return check_key(host, cluster, by_name, self.has_probe)

    def is_inferred(self, host: str) -> bool:
        asked = self._sent.by_name.get(host)
        return asked is not None and asked.inferred

    # -- answers -------------------------------------------------------------------------------------------------------

    def take(self, observation: Observation, at_mono: float, *, counts: bool = True) -> bool | None:
        """Records one result, and returns whether a client was served, however slowly (see `interpret_answer`).

        `counts` is false if the vantage has its own network problem in reaching the cluster.
        """
        by_name = observation.signal is Signal.BY_NAME
        cluster = observation.reached if by_name else observation.subject.cluster
        key = self._key(host_of(observation.name), cluster, by_name=by_name)
        if (definition := self._sent.definition(key)) is None:
            return None
        if definition.certificate_only:
            self._take_certificate(key, observation, at_mono)
            return None
        meaning = self.passes.interpret(key, definition, observation, at_mono)
        if by_name:
            self._led_to[key.host, observation.vantage] = _dns_answer(definition, observation, at_mono)
        if counts:
            self.passes.note(key, definition, observation, meaning, at_mono)
            if self._sent.is_relevant(key):
                passed, reason = self._judge(key, definition, observation, meaning, at_mono)
                self._add(key, CheckSample(at_mono, observation.vantage, passed, observation.burst), reason)
        return meaning

    def shows_life(self, observation: Observation, now_mono: float) -> bool | None:
        """Judges the result of an inferred check for the endpoint's log, which takes it only in place of a probe."""
        if self.has_probe:
            return None
        key = self._key(host_of(observation.name), observation.subject.cluster)
        if (definition := self._sent.definition(key)) is None or definition.certificate_only:
            return None
        meaning = self.passes.interpret(key, definition, observation, now_mono)
        return None if meaning is False and cause_of(observation) not in PLAIN_FAILURES else meaning

    def judge_own(self, definition: ProbeDefinition, result: ProbeResult, now_mono: float) -> CheckFinding:
        """Judges one request that the controller has sent itself: serving, failing or unverified."""
        key = self._key(definition.host if definition.inferred else "", definition.subject.cluster)
        if meaning := self.passes.interpret(key, definition, result, now_mono):
            self.passes.note(key, definition, result, meaning, now_mono)
        passed, (detail, cause, error) = self._judge(key, definition, result, meaning, now_mono)
        if passed:
            return CheckFinding(state=ServiceState.SERVING, sentence="the check passes", passed_mono=now_mono)
        return CheckFinding(
            state=ServiceState.UNVERIFIED if passed is None else ServiceState.FAILING,
            sentence=detail,
            error=error,
            cause=cause,
            source=_source(key),
        )

    def _judge(
        self,
        key: CheckKey,
        definition: ProbeDefinition,
        result: CheckResult,
        meaning: bool | None,
        now_mono: float,
    ) -> tuple[bool | None, FailureReason]:
        """Whether the request passed in time, and else a reason such as `shop.example.com: HTTP 404, while west passes`."""
        if meaning and not is_slow(result.latency_ms, self._slow_ms):
            return True, NO_FAILURE
        asked = f"{key.host} through DNS" if key.by_name else key.host or "the application's probe"
        if meaning:
            error = f"slower than the objective of {self._slow_ms:g} ms"
            return False, FailureReason(f"{asked}: {error}", FailureCause.SLOW, error)
        other = self.passes.passing_elsewhere(key, now_mono) if definition.inferred else NO_CLUSTER
        there = self._series.get(CheckKey(key.host, other))
        contrast = f", while {other} passes" if other and not (there and there.tally.failed > 1) else ""
        cause = None if meaning is None else cause_of(result)
        error = self.passes.detail(key, result)
        return meaning, FailureReason(f"{asked}: {error}{contrast}", cause, error)

    def _add(self, key: CheckKey, sample: CheckSample, reason: FailureReason) -> None:
        series = self._series.get(key) or self._series.setdefault(key, CheckSeries())
        if (
            sample.passed
            and series.suspect
            and self.places.is_inside(sample.vantage, key.cluster)
            and series.spares(sample.vantage)
        ):
            return
        was_failing, before = series.failing, _summary(series)
        series.add(
            sample,
            reason,
            vantages=self._vantages,
            fresh_s=self._sent.fresh_s(key),
            down=key.cluster in self.down,
        )
        if not (series.suspect or self._suspects or self._failing or self._paged_hosts):
            return
        self.changes += before != _summary(series)
        (self._failing.add if series.failing else self._failing.discard)(key)
        if not key.by_name:
            self._track(key, series)
            self._compare(key, sample, changed=was_failing != series.failing)
            if key.beside_probe:
                self._note_paged(key, series, sample.at_mono)
        elif sample.passed is False and not series.failing:
            direct = CheckKey("" if self.has_probe else key.host, key.cluster)
            if direct in self._series:
                self._series[direct].note_failure(sample)
                self._track(direct, self._series[direct])
        if not (key.by_name or key.beside_probe):
            self.changes += self._lossy.follow(key.host, self._suspects, self.places, sample.at_mono)
        if sample.passed and (was_failing or self._failing):
            self._end_failures_by_name(
                key.cluster, sample.at_mono, recovered=was_failing and not (series.failing or key.by_name)
            )

    def _note_paged(self, key: CheckKey, series: CheckSeries, now_mono: float) -> None:
        if series.lasting and any(
            not one.failing for one in _better_peers(series, self._peers(key, now_mono))
        ):
            self._paged_hosts.add(key.host)
        elif key.host in self._paged_hosts and not any(at.host == key.host for at in self._failing):
            self._paged_hosts.remove(key.host)

    def _track(self, key: CheckKey, series: CheckSeries) -> None:
        if series.suspect:
            self._suspects[key] = series
        else:
            self._suspects.pop(key, None)

    def _compare(self, key: CheckKey, sample: CheckSample, *, changed: bool) -> None:
        """Adds the sample to its peers' comparisons. They begin anew if this check has just recovered, or joined the failure."""
        series = self._series[key]
        for at, suspect in self._suspects.items():
            if at.host != key.host or at == key or sample.passed is None:
                continue
            if self.places.is_inside(sample.vantage, at.cluster) and suspect.spares(sample.vantage):
                suspect.comparisons.setdefault(key.cluster, Comparison(since_mono=sample.at_mono))
                continue
            still_better = series.failing and suspect.tally.share > WORSE_TIMES * series.tally.share
            if key.cluster not in suspect.comparisons or (changed and not still_better):
                suspect.comparisons[key.cluster] = Comparison(since_mono=sample.at_mono)
            suspect.comparisons[key.cluster].add_other(sample.tally)

    def _end_failures_by_name(self, cluster: ClusterName, at_mono: float, *, recovered: bool) -> None:
        """Clears a failure seen through DNS if the direct checks pass, and have just `recovered` or no request has failed for a minute.

        A cluster gets so few requests through DNS that those alone could take many minutes to clear it.
        One that the policy has taken out of the name has no direct checks, so the minute is enough.
        """
        candidates = self._series if recovered else self._failing
        for key in [key for key in candidates if key.by_name and key.cluster == cluster]:
            series = self._series[key]
            if recovered or (series.failing and series.has_passed_since(at_mono - PAGE_AFTER_S)):
                states = {one.state for one in self._direct_findings(cluster, at_mono)}
                if states == {ServiceState.SERVING} or not (states or recovered):
                    self._forget(key)
                    self.changes += 1

    def _take_certificate(self, key: CheckKey, observation: Observation, at_mono: float) -> None:
        if observation.certificate is Certificate.WRONG and observation.outcome is not Outcome.LOCAL:
            self.changes += key not in self._uncovered
            self._uncovered[key] = (at_mono, f"{observation.name}: {observation.detail}")
        elif observation.certificate.covers_name:
            self._uncovered.pop(key, None)

    # -- bursts --------------------------------------------------------------------------------------------------------

    @property
    def is_suspect(self) -> bool:
        return bool(self._suspects or self.duty.awaited)

    def burst_targets(self, now_mono: float) -> list[ProbeKey]:
        """The probes to repeat now: each suspect and, from its third failure until the two are compared, a passing peer.

        Last come the clusters that wait for clients, until they have passed often enough.
        """
        wanted: list[CheckKey] = []
        for key, series in sorted(self._suspects.items(), key=lambda one: one[1].failing):
            if (
                self.duty.probe_only
                or key.cluster in self.down
                or not series.is_fresh(now_mono, self._sent.fresh_s(key))
            ):
                continue
            peers = self._peers(key, now_mono)
            passing = [cluster for cluster, one in peers.items() if not one.failing]
            if key.beside_probe and not passing:
                continue
            compared = not passing or any(
                one.worse or one.other.among >= REQUESTS_KEPT / 2
                for cluster, one in series.comparisons.items()
                if cluster in passing
            )
            if series.wants_burst(now_mono, compared=compared and not self._lossy.needs_requests(key)):
                wanted.append(key)
                if not compared and series.tally.failed >= FAILURES_MIN:
                    wanted.append(
                        CheckKey(
                            key.host,
                            min(passing, key=lambda one: (peers[one].tally.failed >= FAILURES_MIN, one)),
                        )
                    )
        wanted += [
            key
            for cluster in sorted(() if self.duty.probe_only else self.duty.awaited)
            for key in self._sent.at_cluster.get(cluster, ())
            if cluster not in self.down
            and (one := self._series.get(key))
            and one.is_fresh(now_mono, self._sent.fresh_s(key))
            and one.lacks_passes
        ]
        return [self._sent.definitions[key].key for key in dict.fromkeys(wanted)]

    def _peers(self, key: CheckKey, now_mono: float) -> dict[ClusterName, CheckSeries]:
        return {
            at.cluster: one
            for at, one in self._series.items()
            if at.host == key.host
            and at != key
            and not at.by_name
            and at.cluster not in self.down
            and one.is_fresh(now_mono, self._sent.fresh_s(at))
        }

    # -- findings ------------------------------------------------------------------------------------------------------

    def finding(self, cluster: ClusterName, now_mono: float) -> CheckFinding:
        """The worst finding of the application's checks in a cluster."""
        if self.duty.unchecked or cluster not in self.duty.serving:
            return CheckFinding(
                state=ServiceState.UNVERIFIED,
                sentence=self.duty.unchecked or "this cluster is not expected to serve the application now",
            )
        found = list(self._direct_findings(cluster, now_mono))
        if self._lossy.explains(cluster) and (worst := worst_of(found)):
            return self._lossy.correct(cluster, worst)
        if self._failing:
            found += [one for at, one in self.failures_by_name(now_mono) if at == cluster]
        if len(found) == 1:
            return found[0]
        return worst_of(found) or CheckFinding(state=ServiceState.UNVERIFIED, sentence=NO_CHECK)

    def tally_since(self, cluster: ClusterName, at_mono: float) -> RequestTally:
        """The requests since then of the cluster's worst check, among the failing ones if it has any."""
        keys = [key for key in self._series if key.cluster == cluster]
        failing = [key for key in keys if key in self._failing]
        tallies = (self._series[key].tally_since(at_mono) for key in failing or keys)
        return max(tallies, key=lambda tally: (tally.share, tally.among), default=RequestTally())

    def is_in_lossy_pair(self, cluster: ClusterName) -> bool:
        return self._lossy.explains(cluster) and not self._lossy.spares(cluster)

    def is_spared(self, cluster: ClusterName) -> bool:
        """Whether requests to this cluster are known to fail only in the networks of the vantages that send them."""
        return self._lossy.spares(cluster)

    def failing(self, now_mono: float) -> Iterator[tuple[ClusterName, CheckFinding]]:
        """The clusters whose `finding` is failing."""
        for cluster in sorted({key.cluster for key in self._failing}):
            if (found := self.finding(cluster, now_mono)).state is ServiceState.FAILING:
                yield cluster, found

    def passing_since(self, cluster: ClusterName, now_mono: float) -> float | None:
        """Since when the checks in a cluster pass; None if that is not proven, and -inf if no check can tell."""
        if self.duty is NOT_READ_YET or cluster not in self.duty.serving:
            return -inf if cluster in self.duty.unlisted else None
        since = -inf
        for key in self._sent.at_cluster.get(cluster, ()):
            series = self._series.get(key)
            if series is None or not series.is_fresh(now_mono, self._sent.fresh_s(key)):
                if key.beside_probe or (key.host and series and (key.host, cluster) not in self.passes.ever):
                    continue
                return None
            if key.beside_probe and all(one.failing for one in self._peers(key, now_mono).values()):
                continue
            if (own := series.passing_since) is None:
                return None
            since = max(since, own)
        return since

    def _direct_findings(self, cluster: ClusterName, now_mono: float) -> Iterator[CheckFinding]:
        """The `GET /` beside a probe counts only if it fails here and passes in another cluster.

        A failure that has paged does not end by spreading, unless it is a 404: a new version may have no page at `/`.
        """
        for key in self._sent.at_cluster.get(cluster, ()):
            series = self._series.get(key) or CheckSeries()
            if key.beside_probe and not series.failing:
                continue
            found = series.finding(now_mono, self._sent.fresh_s(key))
            if found.state is not ServiceState.FAILING:
                yield from () if key.beside_probe else (found,)
                continue
            peers = self._peers(key, now_mono)
            better = _better_peers(series, peers)
            has_spread = key.host in self._paged_hosts and found.cause is not FailureCause.NOT_FOUND
            if not key.beside_probe or has_spread or any(not one.failing for one in better):
                group = {**peers, cluster: series}
                everywhere = bool(peers) and _fail_alike(group) and not self._lossy.needs_requests(key)
                agreed = (
                    bool(better)
                    and (not key.host or found.cause in PLAIN_FAILURES)
                    and self.places.agree(key.cluster, series.failures_by_vantage(now_mono))
                )
                yield replace(
                    found, source=_source(key), outlier=bool(better), agreed=agreed, everywhere=everywhere
                )

    def failures_by_name(
        self, now_mono: float, lost: Collection[str] = ()
    ) -> Iterator[tuple[ClusterName, CheckFinding]]:
        """The clusters, or `NO_CLUSTER`, to which resolvers still send requests that fail.

        `lost`: clusters that are down. They are taken out of DNS, so an answer with them counts only for its TTL.
        """
        for key, series in self._series.items() if self._failing else ():
            if (
                series.failing
                and key.by_name
                and not (series.loses_requests and self._lossy.spares(key.cluster))
                and any(
                    now_mono <= (one.cached_until if key.cluster in lost else one.heard_until)
                    for (host, _), one in self._led_to.items()
                    if host == key.host and key.cluster in one.clusters
                )
            ):
                found = series.finding(now_mono, self._sent.fresh_s(key))
                if found.state is ServiceState.FAILING:
                    yield key.cluster, replace(found, source=_source(key))

    def uncovered(self, now_mono: float) -> Iterator[tuple[ClusterName, str]]:
        """The empty clusters whose certificate does not cover a DNS name that another cluster's certificate covers."""
        for key, (at_mono, sentence) in self._uncovered.items():
            asked = self._sent.definitions.get(key)
            if (
                asked
                and asked.certificate_only
                and now_mono - at_mono <= max_age_s(asked)
                and any(
                    host in (key.host, asked.host) and at != NO_CLUSTER and how.covers_name
                    for (host, at), how in self.passes.ever.items()
                )
            ):
                yield key.cluster, sentence


def worst_of(findings: Iterable[CheckFinding]) -> CheckFinding | None:
    """The finding that says most about a failure. It has lasted, or is recent, if any failing one has or is."""
    found = sorted(
        findings,
        key=lambda one: (
            WORST_FIRST.index(one.state),
            not one.agreed,
            not one.outlier,
            not one.everywhere,
            not one.lasting,
            one.cause is None,
            one.passed_mono or 0.0 if one.cause is None else 0.0,
        ),
    )
    failing = [one for one in found if one.state is ServiceState.FAILING]
    if len(failing) > 1:
        return replace(
            found[0], lasting=any(one.lasting for one in failing), recent=any(one.recent for one in failing)
        )
    return found[0] if found else None


def _better_peers(series: CheckSeries, peers: dict[ClusterName, CheckSeries]) -> list[CheckSeries]:
    return [peers[at] for at, one in series.comparisons.items() if one.worse and at in peers]


def _fail_alike(group: dict[ClusterName, CheckSeries]) -> bool:
    return all(
        series.failing and not any(one.worse and at in group for at, one in series.comparisons.items())
        for series in group.values()
    )


def _summary(series: CheckSeries) -> tuple[bool, bool] | None:
    return (series.lasting, any(one.worse for one in series.comparisons.values())) if series.failing else None


def _source(key: CheckKey) -> FindingSource:
    return (
        FindingSource.THROUGH_DNS
        if key.by_name
        else FindingSource.INFERRED
        if key.host
        else FindingSource.PROBE
    )


def _dns_answer(definition: ProbeDefinition, observation: Observation, at_mono: float) -> _DNSAnswer:
    heard_until = at_mono + 1.5 * definition.interval_s + definition.timeout_s
    ttl_s, took_s = observation.answer_ttl_s, observation.started_age_s - observation.age_s
    cached_until = heard_until if ttl_s is None else min(heard_until, at_mono - took_s + ttl_s)
    return _DNSAnswer((*observation.leads_to, observation.reached), heard_until, cached_until)
