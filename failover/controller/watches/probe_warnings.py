"""Warns of what probes notice before any client fails: a certificate that expires soon, a missing secret, a firewall."""

from collections.abc import Iterator
from datetime import UTC, datetime

from failover.controller.watches.cause import Cause
from failover.model.ids import Subject, VantageName
from failover.model.observation import Observation, Outcome
from failover.model.policy import Policy
from failover.model.text import join_abbreviated

CLEARS_AFTER_S = 30.0
"""One good result does not end a warning: only some of an ingress's pods may have the renewed certificate."""
FORGOTTEN_AFTER_S = 900.0
"""For a check that is no longer sent. Longer than the interval of any check."""
ENTRIES_MAX = 50_000


class ProbeWarnings:
    """Keeps the latest observation that deserves a warning, for each vantage and series."""

    def __init__(self) -> None:
        self._latest: dict[tuple[VantageName, Subject, str], tuple[float, Observation]] = {}

    def take(self, observation: Observation, now_mono: float) -> None:
        warns = observation.lacks_secret or (
            observation.subject.application and (observation.validity or observation.challenged)
        )
        # Bursts, rechecks and kept connections end, so no later result would clear their warning.
        if not (warns or self._latest) or observation.burst or observation.recheck or observation.kept:
            return
        key = (observation.vantage, observation.subject, observation.name or observation.signal)
        known = self._latest.get(key)
        if warns:
            if known or len(self._latest) < ENTRIES_MAX:
                self._latest[key] = (now_mono, observation)
        elif known and observation.outcome is not Outcome.TIMEOUT and now_mono - known[0] >= CLEARS_AFTER_S:
            del self._latest[key]

    def causes(self, policy: Policy, now_mono: float) -> Iterator[Cause]:
        """Yields one cause for each application with an expiring certificate or a challenge, and one for each vantage that lacks a secret."""
        if not self._latest:
            return
        applications = {None, *(one.name for one in policy.applications)}
        clusters = {"", *policy.fleet.region_of}
        self._latest = {
            key: (at_mono, one)
            for key, (at_mono, one) in self._latest.items()
            if now_mono - at_mono < FORGOTTEN_AFTER_S
            if one.subject.application in applications and one.subject.cluster in clusters
        }
        expiring, lacking = dict[str, list[Observation]](), dict[str, list[Observation]]()
        challenged = dict[str, list[Observation]]()
        for _, one in self._latest.values():
            if one.lacks_secret:
                lacking.setdefault(one.vantage, []).append(one)
                continue
            if one.challenged:
                challenged.setdefault(one.subject.application or "", []).append(one)
            if one.validity:
                expiring.setdefault(one.subject.application or "", []).append(one)
        yield from (_expiry_cause(*item) for item in sorted(expiring.items()))
        yield from (_secret_cause(*item) for item in sorted(lacking.items()))
        yield from (_challenge_cause(*item) for item in sorted(challenged.items()))


def _challenge_cause(application: str, seen: list[Observation]) -> Cause:
    clusters = join_abbreviated(sorted({observation.subject.cluster for observation in seen} - {""}))
    detail = min(observation.detail for observation in seen)
    return Cause(
        code="checks-challenged",
        subject=application,
        sentence=f"a firewall has lately answered the checks of {application} {f'in {clusters}' if clusters else 'at its DNS name'}, "
        f"which proves nothing ({detail})",
        remedy="Let the vantages' addresses through. If a rate rule is the cause, set the Application's `maxChecksPerSecond`.",
    )


def _expiry_cause(application: str, seen: list[Observation]) -> Cause:
    ends = min(one.validity.not_after for one in seen if one.validity)
    clusters = join_abbreviated(sorted({one.subject.cluster for one in seen} - {""}))
    return Cause(
        code="application-certificate",
        subject=application,
        sentence=f"the certificate of {application} {f'in {clusters}' if clusters else 'at its DNS name'} "
        f"expires on {datetime.fromtimestamp(ends, UTC):%F at %H:%M} UTC",
        remedy="Renew it, and check that the ingress serves the new one.",
        reason=str(ends),  # applications with one wildcard certificate share an alert
    )


def _secret_cause(vantage: str, seen: list[Observation]) -> Cause:
    probed = join_abbreviated(sorted({str(one.subject.application or one.subject.cluster) for one in seen}))
    first = min(seen, key=lambda one: one.name)
    return Cause(
        code="vantage-lacks-secret",
        subject=vantage,
        sentence=f"vantage {vantage} does not vote on {probed}: {first.detail}",
        remedy="Deliver a valid file with `failover install`, or copy it into the vantage's --secrets folder.",
        reason=first.detail,
    )
