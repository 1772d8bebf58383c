"""Collects application health check results from all vantages, and determines in which clusters clients are served.

A *direct* check goes to one cluster, and a request *by name* goes through DNS, as a client's does. An application without a
probe of its own gets an *inferred* check, whose answer is judged by comparison: HTTP 404 for `shop` in `east` is a failure if
`west` passes. An application's `duty` is its `CheckScope`: the clusters that should serve it now.

Standby controllers collect the results too.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from failover.health.checks.interpretation import PASS_STRENGTHS, interpret_answer, pass_strength
from failover.health.checks.series import PAGE_AFTER_S, CheckSeries
from failover.health.checks.significance import VANTAGES_MIN
from failover.model.checks import BY_HTTPS, Answer, Certificate, CheckFinding, ServiceState
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.observation import Observation, Outcome, ProbeDefinition, ProbeKind, ProbeResult, Signal
from failover.model.policy import Policy
from failover.probes.check_definitions import CheckScope, CheckScopes

NO_CLUSTER = ClusterName("")
"""The placeholder cluster for a request whose DNS answer matches no cluster, for example behind a proxy."""
LATE_S = 5.0
NOT_READ_YET = CheckScope(unchecked="the application's workloads have not been read yet")
NO_CHECK = "no health check for the application can be inferred from the cluster's probe and endpoint"
WORST_FIRST = (ServiceState.FAILING, ServiceState.UNVERIFIED, ServiceState.SERVING)
CheckResult = Observation | ProbeResult
Places = Mapping[tuple[ApplicationName, ClusterName], str]


class CheckKey(NamedTuple):
    """Identifies one series of an application's check results. `host` is the DNS name, or "" for its own probe."""

    host: str
    cluster: ClusterName
    by_name: bool = False


class _DNSAnswer(NamedTuple):
    """The clusters in the DNS answer that one vantage last received.

    The vantage counts as gone if it has not asked again by `heard_until`. `cached_until` is the end of the answer's TTL.
    """

    clusters: tuple[ClusterName, ...]
    heard_until: float
    cached_until: float


@dataclass(slots=True)
class _ApplicationChecks:
    """The check state of one application.

    `passed`: by host and cluster, the strongest certificate level with which a request has ever passed. `passes`: the latest
    pass, unless a different result followed. `led_to`: by host and vantage, the clusters in the latest DNS answer.
    """

    duty: CheckScope = NOT_READ_YET
    has_probe: bool = False
    definitions: dict[CheckKey, ProbeDefinition] = field(default_factory=dict)
    at_cluster: dict[ClusterName, list[CheckKey]] = field(default_factory=dict)
    series: dict[CheckKey, CheckSeries] = field(default_factory=dict)
    passed: dict[tuple[str, ClusterName], Certificate] = field(default_factory=dict)
    passes: dict[tuple[str, ClusterName], tuple[float, Certificate]] = field(default_factory=dict)
    led_to: dict[tuple[str, str], _DNSAnswer] = field(default_factory=dict)
    uncovered: dict[tuple[str, ClusterName], tuple[float, str]] = field(default_factory=dict)

    def definition(self, key: CheckKey) -> ProbeDefinition | None:
        return self.definitions.get(key._replace(cluster=NO_CLUSTER) if key.by_name else key)


class Checks:
    """The check results of all applications. `changes` increases whenever a check starts or stops failing, or has failed for a
    minute.
    """

    def __init__(self, mono: Callable[[], float]) -> None:
        self._mono = mono
        self._applications: dict[ApplicationName, _ApplicationChecks] = {}
        self._troubled: set[ApplicationName] = set()
        """Applications that have had a failure or a wrong certificate. Snapshots look only at these."""
        self._vantages = VANTAGES_MIN
        self.changes = 0

    def follow(self, policy: Policy, duties: CheckScopes, definitions: Iterable[ProbeDefinition]) -> None:
        """Updates the set of checks that vantages send. For an application with `check: false`, earlier passes are forgotten."""
        self._vantages = max(1, min(VANTAGES_MIN, len(policy.fleet.vantages)))
        before, self._applications = self._applications, {}
        for application in policy.applications:
            known, has_probe = before.get(application.name), application.data_probe is not None
            if known is None or not application.checked or known.has_probe != has_probe:
                known = _ApplicationChecks(has_probe=has_probe)
            duty = duties.get(application.name, NOT_READ_YET)
            self._applications[application.name] = replace(known, duty=duty, definitions={}, at_cluster={})
        for one in definitions:
            known = self._applications.get(one.subject.application) if one.subject.application else None
            if known is not None and not known.duty.unchecked and (one.inferred or known.has_probe):
                host = "" if one.signal is Signal.DATA_PLANE else one.host
                known.definitions[key := CheckKey(host, one.subject.cluster, one.by_name is not None)] = one
                if not (key.by_name or one.certificate_only):
                    known.at_cluster.setdefault(key.cluster, []).append(key)
        for known in self._applications.values():
            known.series = {key: one for key, one in known.series.items() if _is_relevant(known, key)}
            known.passes = {at: one for at, one in known.passes.items() if at[1] in known.duty.serving}

    def forget_outage(self, subject: Subject) -> None:
        """Discards the results from an outage, once the cluster, or one application there, answers again."""
        for name, known in self._applications.items():
            if subject.application in (None, name):
                known.series = {
                    key: one for key, one in known.series.items() if key.cluster != subject.cluster
                }
        self.changes += 1

    # -- answers -------------------------------------------------------------------------------------------------------

    def take(self, observation: Observation, host: str, at_mono: float, *, counts: bool) -> bool | None:
        """Records one result, and returns what it means for clients (see `interpret_answer`).

        `counts` is false if the vantage has its own network problem in reaching the cluster.
        """
        name, by_name = observation.subject.application, observation.signal is Signal.BY_NAME
        known = self._applications.get(name) if name else None
        key = CheckKey(host, observation.reached if by_name else observation.subject.cluster, by_name)
        if name is None or known is None or (definition := known.definition(key)) is None:
            return None
        if definition.certificate_only:
            self._take_certificate(name, key, observation, at_mono)
            return None
        meaning = self._interpret_result(known, key, definition, observation)
        if by_name:
            heard_until = at_mono + 1.5 * definition.interval_s + definition.timeout_s
            ttl_s, took_s = observation.answer_ttl_s, observation.started_age_s - observation.age_s
            cached_until = heard_until if ttl_s is None else min(heard_until, at_mono - took_s + ttl_s)
            clusters = (*observation.leads_to, key.cluster)
            known.led_to[host, observation.vantage] = _DNSAnswer(clusters, heard_until, cached_until)
        if counts or meaning:
            _update_passes(known, key, definition, observation, meaning, at_mono)
        if (counts or meaning) and _is_relevant(known, key):
            series = known.series.get(key) or known.series.setdefault(key, CheckSeries())
            was = (series.failing, series.lasting)
            detail = self._detail(known, key, observation) if not meaning else ""
            fresh_s = _max_age_s(definition, len(known.duty.serving) if by_name else 1)
            series.add(
                at_mono, observation.vantage, meaning, detail, vantages=self._vantages, fresh_s=fresh_s
            )
            if was != (series.failing, series.lasting):
                self.changes += 1
                self._troubled.add(name)
        if meaning and name in self._troubled:
            self._end_old_failures_by_name(known, key.cluster, at_mono)
        return meaning

    def _end_old_failures_by_name(
        self, known: _ApplicationChecks, cluster: ClusterName, at_mono: float
    ) -> None:
        """Clears a failure seen through DNS after a minute without failures, if the cluster's direct checks pass.

        A cluster with a small DNS weight gets so few requests through DNS that those alone would take many minutes to clear it.
        """
        direct = [
            (known.series.get(key), known.definitions[key]) for key in known.at_cluster.get(cluster, ())
        ]
        for key in [key for key, one in known.series.items() if one.failing and key.by_name]:
            if key.cluster == cluster and known.series[key].has_passed_since(at_mono - PAGE_AFTER_S):
                states = {one and one.finding(at_mono, _max_age_s(asked)).state for one, asked in direct}
                if states == {ServiceState.SERVING}:
                    del known.series[key]
                    self.changes += 1

    def judge_own(self, definition: ProbeDefinition, result: ProbeResult) -> CheckFinding:
        """Judges one request that the controller has sent itself: serving, failing or unverified."""
        known = self._applications[ApplicationName(definition.subject.application or "")]
        key = CheckKey(definition.host if definition.inferred else "", definition.subject.cluster)
        meaning = self._interpret_result(known, key, definition, result)
        if meaning:
            _update_passes(known, key, definition, result, meaning, self._mono())
            return CheckFinding(state=ServiceState.SERVING, sentence="the check passes")
        state = ServiceState.UNVERIFIED if meaning is None else ServiceState.FAILING
        at_ingress = result.outcome is Outcome.TLS or "HTTP 404" in result.detail
        return CheckFinding(state=state, sentence=self._detail(known, key, result), at_ingress=at_ingress)

    def _interpret_result(
        self, known: _ApplicationChecks, key: CheckKey, definition: ProbeDefinition, result: CheckResult
    ) -> bool | None:
        """Returns True if the result shows that clients are served, False if they fail, and None if it shows neither."""
        if not definition.inferred:
            # A probe may use a port or path that the public name does not offer.
            proves = result.outcome is not Outcome.LOCAL and (
                not key.by_name or (key.host, NO_CLUSTER) in known.passed
            )
            return True if result.outcome.is_success else False if proves else None
        before, elsewhere = (
            known.passed.get((key.host, key.cluster)),
            self._passing_elsewhere(known, key, definition)[1],
        )
        if key.cluster == NO_CLUSTER and before is None:
            elsewhere = None  # a proxy in front of the clusters may answer `/` in its own way
        if result.outcome is Outcome.LOCAL and result.answer is not Answer.INCONCLUSIVE:
            return None  # the vantage's own trouble
        return interpret_answer(_answer_of(result), result.certificate, before=before, elsewhere=elsewhere)

    def _passing_elsewhere(
        self, known: _ApplicationChecks, key: CheckKey, definition: ProbeDefinition
    ) -> tuple[str, Certificate | None]:
        """Returns another cluster in which the check passes now, with its certificate level, or ("", None)."""
        direct = next(
            (one for at, one in known.definitions.items() if not at.by_name and not one.certificate_only),
            definition,
        )
        since = self._mono() - _max_age_s(direct)
        found = [
            (PASS_STRENGTHS.index(how), cluster)
            for (host, cluster), (at_mono, how) in known.passes.items()
            if host == key.host and cluster != key.cluster and at_mono >= since
        ]
        strength, cluster = max(found, default=(None, ""))
        return cluster, None if strength is None else PASS_STRENGTHS[strength]

    def _detail(self, known: _ApplicationChecks, key: CheckKey, result: CheckResult) -> str:
        """For example `shop.example.com: HTTP 404, while west passes`."""
        detail = result.detail or str(result.outcome)
        if not any(host == key.host and how.covers_name for (host, _), how in known.passed.items()):
            detail = detail.partition(BY_HTTPS)[0] or detail  # nothing says that the application uses HTTPS
        definition = known.definition(key)
        other = (
            self._passing_elsewhere(known, key, definition)[0] if definition and definition.inferred else ""
        )
        asked = f"{key.host} through DNS" if key.by_name else key.host or "the application's probe"
        return f"{asked}: {detail}{f', while {other} passes' if other else ''}"

    def _take_certificate(
        self, name: ApplicationName, key: CheckKey, observation: Observation, at_mono: float
    ) -> None:
        uncovered = self._applications[name].uncovered
        if observation.certificate is Certificate.WRONG and observation.outcome is not Outcome.LOCAL:
            uncovered[key.host, key.cluster] = (at_mono, f"{key.host}: {observation.detail}")
            self._troubled.add(name)
        elif observation.certificate.covers_name:
            uncovered.pop((key.host, key.cluster), None)

    # -- findings ------------------------------------------------------------------------------------------------------

    def duty(self, application: ApplicationName) -> CheckScope:
        known = self._applications.get(application)
        return known.duty if known else NOT_READ_YET

    def is_inferred(self, application: ApplicationName, host: str) -> bool:
        """Whether the requests for this name are inferred checks."""
        known = self._applications.get(application)
        asked = known.definition(CheckKey(host, NO_CLUSTER, by_name=True)) if known else None
        return asked is not None and asked.inferred

    def finding(self, application: ApplicationName, cluster: ClusterName) -> CheckFinding:
        """The worst finding of the application's checks in a cluster."""
        known, now = self._applications.get(application) or _ApplicationChecks(), self._mono()
        if known.duty.unchecked or cluster not in known.duty.serving:
            return CheckFinding(
                state=ServiceState.UNVERIFIED,
                sentence=known.duty.unchecked or "this cluster is not expected to serve the application now",
            )
        found = [
            (known.series.get(key) or CheckSeries()).finding(now, _max_age_s(known.definitions[key]))
            for key in known.at_cluster.get(cluster, ())
        ]
        found += [one for at, one in self.failures_by_name(application) if at == cluster]
        return worst_of(found) or CheckFinding(state=ServiceState.UNVERIFIED, sentence=NO_CHECK)

    def failures_by_name(
        self, application: ApplicationName, lost: Collection[str] = ()
    ) -> Iterator[tuple[ClusterName, CheckFinding]]:
        """The clusters, or `NO_CLUSTER`, to which resolvers still send requests that fail.

        `lost`: clusters that are down. They are taken out of DNS, so an answer with them counts only for its TTL.
        """
        known, now = self._applications.get(application) or _ApplicationChecks(), self._mono()
        for key, series in known.series.items():
            if key.by_name and series.failing and (definition := known.definition(key)) is not None:
                led = (one for (host, _), one in known.led_to.items() if host == key.host)
                if any(
                    now <= (one.cached_until if key.cluster in lost else one.heard_until)
                    for one in led
                    if key.cluster in one.clusters
                ):
                    found = series.finding(now, _max_age_s(definition, len(known.duty.serving)))
                    yield from [(key.cluster, found)] if found.state is ServiceState.FAILING else ()

    def of_application(self, application: ApplicationName) -> ServiceState:
        """Returns the application's worst state over all clusters that should serve it, judged only by the checks."""
        found = [self.finding(application, one) for one in self.duty(application).serving]
        worst = worst_of([*found, *(one for _, one in self.failures_by_name(application))])
        return worst.state if worst else ServiceState.UNVERIFIED

    def failing(self) -> Places:
        """Where the check fails now, with the reason."""
        return {
            (name, cluster): found.sentence
            for name in sorted(self._troubled)
            for cluster in sorted(self.duty(name).serving)
            if (found := self.finding(name, cluster)).state is ServiceState.FAILING
        }

    def uncovered(self) -> Places:
        """Returns the empty clusters whose certificate does not cover a DNS name that another cluster's certificate covers."""
        found, now = {}, self._mono()
        for name in sorted(self._troubled & self._applications.keys()):
            known = self._applications[name]
            secured = {
                host for (host, at), how in known.passed.items() if at != NO_CLUSTER and how.covers_name
            }
            for (host, cluster), (at_mono, sentence) in known.uncovered.items():
                asked = known.definitions.get(CheckKey(host, cluster))
                if (
                    host in secured
                    and asked
                    and asked.certificate_only
                    and now - at_mono <= _max_age_s(asked)
                ):
                    found[name, cluster] = sentence
        return found

    # -- across restarts -----------------------------------------------------------------------------------------------

    def passes_of(self, application: ApplicationName) -> list[list[str]]:
        """Host, cluster and certificate of every check that has ever passed. The status document keeps them."""
        known = self._applications.get(application) or _ApplicationChecks()
        return sorted([host, cluster, how.value] for (host, cluster), how in known.passed.items())

    def restore(self, application: ApplicationName, passes: Iterable[Iterable[str]]) -> None:
        """Restores the earlier passes. Otherwise, after a restart, a failing check would look like a check that has never passed."""
        known = self._applications.get(application)
        for host, cluster, how in passes:
            if known is not None and how in PASS_STRENGTHS:
                known.passed.setdefault((host, ClusterName(cluster)), Certificate(how))


def worst_of(findings: Iterable[CheckFinding]) -> CheckFinding | None:
    return min(findings, key=lambda one: (WORST_FIRST.index(one.state), not one.lasting), default=None)


def _is_relevant(known: _ApplicationChecks, key: CheckKey) -> bool:
    """A request by name counts wherever it arrives. A probe does not count in a cluster that is meant to be empty."""
    serving = known.duty.serving
    return known.definition(key) is not None and (bool(serving) if key.by_name else key.cluster in serving)


def _max_age_s(definition: ProbeDefinition, addresses: int = 1) -> float:
    """How long an answer counts. Requests by name take the addresses in turn."""
    return (1.5 + max(1, addresses)) * definition.interval_s + definition.timeout_s + LATE_S


def _answer_of(result: CheckResult) -> Answer:
    """Returns the result's `Answer`, derived from the outcome if a vantage of an earlier release sent none."""
    by_outcome = {
        Outcome.OK: Answer.PASSED,
        Outcome.SERVER_ERROR: Answer.SERVER_ERROR,
        **dict.fromkeys((Outcome.TIMEOUT, Outcome.REFUSED, Outcome.RESET), Answer.NO_ANSWER),
    }
    return result.answer or by_outcome.get(result.outcome, Answer.INCONCLUSIVE)


def _update_passes(
    known: _ApplicationChecks,
    key: CheckKey,
    definition: ProbeDefinition,
    result: CheckResult,
    meaning: bool | None,
    at_mono: float,
) -> None:
    place = (key.host, key.cluster)
    if not meaning:
        if result.outcome is not Outcome.LOCAL or result.answer is Answer.INCONCLUSIVE:
            known.passes.pop(place, None)
        return
    verified = not definition.inferred and definition.probe is ProbeKind.HTTPS
    how = Certificate.TRUSTED if verified else pass_strength(result.certificate)
    if key.cluster != NO_CLUSTER:
        known.passes[place] = (at_mono, how)
    for at in {place, (key.host, NO_CLUSTER)} if key.by_name else {place} if key.host else ():
        known.passed[at] = max(how, known.passed.get(at, how), key=PASS_STRENGTHS.index)
