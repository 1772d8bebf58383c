"""Remembers where an application's checks pass and have passed, and judges each new answer against that."""

from typing import NamedTuple

from failover.health.checks.interpretation import (
    PASS_STRENGTHS,
    CheckResult,
    answer_of,
    interpret_answer,
    needs_comparison,
    pass_strength,
)
from failover.model.checks import BY_HTTPS, Answer, Certificate
from failover.model.ids import ClusterName
from failover.model.observation import Outcome, ProbeDefinition, ProbeKind

NO_CLUSTER = ClusterName("")
"""The placeholder cluster for a request whose DNS answer matches no cluster, for example behind a proxy."""


class CheckKey(NamedTuple):
    """Identifies one series of an application's check results.

    `host` is the DNS name, or "" for the application's probe. The `GET /` beside a probe has the name and a slash, because the
    probe through DNS asks the same host for another path.
    """

    host: str
    cluster: ClusterName
    by_name: bool = False

    @property
    def beside_probe(self) -> bool:
        return self.host.endswith("/")


class Passes:
    """By host and cluster. `ever`: the strongest certificate with which a request has passed. `latest`: the last pass, unless a
    different result followed; it counts for `fresh_s`.
    """

    def __init__(self) -> None:
        self.ever: dict[tuple[str, ClusterName], Certificate] = {}
        self.latest: dict[tuple[str, ClusterName], tuple[float, Certificate]] = {}
        self.fresh_s = 0.0
        self.certificate_due: set[str] = set()
        """The hosts for which a wrong certificate fails although none has passed yet. They stay, so that time alone ends no page."""

    def interpret(
        self, key: CheckKey, definition: ProbeDefinition, result: CheckResult, now_mono: float
    ) -> bool | None:
        """Returns True if the result shows that clients are served, False if they fail, and None if it shows neither."""
        if not definition.inferred:
            if result.outcome.is_success:
                return True
            # A probe may use a port or path that the public name does not offer.
            proves = result.outcome is not Outcome.LOCAL and (
                not key.by_name or (key.host, NO_CLUSTER) in self.ever
            )
            return False if proves else None
        if _is_vantage_fault(result):
            return None
        # Only a request through DNS shows what clients get: a proxy in front of the clusters may hold the certificate.
        if key.by_name and key.host in self.certificate_due and result.answer is Answer.WRONG_CERTIFICATE:
            return False
        answer, before = answer_of(result), self.ever.get((key.host, key.cluster))
        # A proxy in front of the clusters may answer `/` in its own way.
        by_proxy = key.cluster == NO_CLUSTER and before is None
        compares = not by_proxy and needs_comparison(answer, result.certificate)
        elsewhere = self._elsewhere(key, now_mono)[1] if compares else None
        return interpret_answer(answer, result.certificate, before=before, elsewhere=elsewhere)

    def note(
        self,
        key: CheckKey,
        definition: ProbeDefinition,
        result: CheckResult,
        meaning: bool | None,
        at_mono: float,
    ) -> None:
        place = (key.host, key.cluster)
        if not meaning:
            if not _is_vantage_fault(result):
                self.latest.pop(place, None)
            return
        verified = not definition.inferred and definition.probe is ProbeKind.HTTPS
        how = Certificate.TRUSTED if verified else pass_strength(result.certificate)
        if key.cluster != NO_CLUSTER:
            self.latest[place] = (at_mono, how)
        for at in {place, (key.host, NO_CLUSTER)} if key.by_name else {place} if key.host else ():
            if (before := self.ever.setdefault(at, how)) is not how:
                self.ever[at] = max(how, before, key=PASS_STRENGTHS.index)

    def detail(self, key: CheckKey, result: CheckResult) -> str:
        """What went wrong. HTTPS is left out if nothing says that the application uses it."""
        detail = result.detail or str(result.outcome)
        if any(host == key.host and how.covers_name for (host, _), how in self.ever.items()):
            return detail
        return detail.partition(BY_HTTPS)[0] or detail

    def passing_elsewhere(self, key: CheckKey, now_mono: float) -> ClusterName:
        return self._elsewhere(key, now_mono)[0]

    def _elsewhere(self, key: CheckKey, now_mono: float) -> tuple[ClusterName, Certificate | None]:
        """Returns another cluster in which the check passes now, with its certificate level, or ("", None)."""
        found = [
            (PASS_STRENGTHS.index(how), cluster)
            for (host, cluster), (at_mono, how) in self.latest.items()
            if host == key.host and cluster != key.cluster and now_mono - at_mono <= self.fresh_s
        ]
        strength, cluster = max(found, default=(None, NO_CLUSTER))
        return cluster, None if strength is None else PASS_STRENGTHS[strength]


def _is_vantage_fault(result: CheckResult) -> bool:
    return result.outcome is Outcome.LOCAL and result.answer is not Answer.INCONCLUSIVE
