"""Follows one check, such as `shop.example.com` in cluster `east`, over all vantages: does it pass, or fail, and since when?"""

from collections.abc import Sequence
from operator import attrgetter
from typing import NamedTuple

from failover.health.checks.comparison import Comparison
from failover.health.checks.samples import (
    PASSES_PER_FAILURE,
    REQUESTS_KEPT,
    STRAY_PASSES,
    CheckSample,
    exceeds_limit,
    has_recovered,
    last_confirmed,
    shows_failure,
    tally_of,
    was_stray,
    worst_tail,
    worst_vantage,
)
from failover.health.checks.significance import FAILURES_MIN, RequestTally
from failover.model.checks import RECENT_FAILURE_S, CheckFinding
from failover.model.ids import ClusterName
from failover.model.service import FailureCause, ServiceState
from failover.model.text import join_abbreviated

PAGE_AFTER_S = 60.0
QUIET_S = 20.0
"""Failures with a shorter pause between them count as one stretch."""
RECOVERY_BY_CHANCE = 0.0001
"""A failure ends when the consecutive passes are this improbable at the observed failure rate: 4 passes if all requests failed, 31
if a quarter did.
"""
PAGED_RECOVERY_BY_CHANCE = 0.000001
"""Replaces `RECOVERY_BY_CHANCE` once a failure has lasted a minute. Stricter, because a page that resolves by chance would be sent
again.
"""
SAMPLES_MAX = 240
SPELL_S = 10.0
"""A burst also sees the errors of a restarting pod. They are a finding only if they go on for this long."""
ONSET_GAP_S = 30.0
"""An error this long before the next one is not the start of the failure."""
RECHECK_AFTER_S = 4.0
"""A failing check gets a burst when no request has failed for this long, until one does or the failure is over."""
BAD_PATH_S = 120.0
"""A vantage that has failed alone starts no burst, until it has seen no failure for this long."""
CREDIT_NEEDED, CREDIT_MAX = 90, 110
"""A pass earns one credit, and a failure costs 17. At 10 % errors, about one attempt in a thousand gets from 0 to 90."""
NEVER = float("-inf")


class FailureReason(NamedTuple):
    """Why a request did not pass. An answer that proves nothing has no `cause`. `error`: the core of `detail`, `HTTP 503`."""

    detail: str = ""
    cause: FailureCause | None = None
    error: str = ""


NO_FAILURE = FailureReason()


class CheckSeries:
    """The results of one check. `failing` says that it fails now, and `lasting` that it has failed long enough to page.

    It is `suspect` from a failed request until that proves to be a stray error, or the failure ends. Only then are samples and
    `comparisons` kept, so a passing check costs almost no memory.
    """

    __slots__ = (
        "_bad_path",
        "_confirmed_mono",
        "_credit",
        "_credit_since",
        "_failing",
        "_failure",
        "_known_mono",
        "_latest",
        "_passed_mono",
        "_relapsed",
        "_samples",
        "_since",
        "_unproven",
        "comparisons",
        "failing",
        "lasting",
        "suspect",
        "tally",
    )

    def __init__(self) -> None:
        self._since = self._known_mono = self._passed_mono = self._confirmed_mono = NEVER
        self._failure, self._unproven = NO_FAILURE, ""
        self._bad_path = ("", NEVER)
        self._credit, self._credit_since = 0, NEVER
        self._end()

    def _end(self) -> None:
        self.suspect = self.failing = self.lasting = self._relapsed = False
        self.tally = RequestTally()
        self.comparisons: dict[ClusterName, Comparison] = {}
        self._samples: list[CheckSample] = []
        self._failing: CheckFinding | None = None
        self._latest: dict[tuple[str, bool | None], float] | None = None
        """These two are derived from the samples, and kept until the next one."""

    def add(
        self, sample: CheckSample, reason: FailureReason, *, vantages: int, fresh_s: float, down: bool = False
    ) -> None:
        """Records one vantage's result.

        `vantages` is how many must see a failure, `fresh_s` how long an answer counts, and `down` the verdict.
        """
        at_mono = sample.at_mono
        if not self.is_fresh(at_mono, fresh_s):
            self._end()
            self._credit = 0
        if sample.passed is None:
            self._unproven = reason.detail
            return
        self._known_mono = max(self._known_mono, at_mono)
        if sample.passed:
            self._passed_mono = max(self._passed_mono, at_mono)
        else:
            self._failure = reason
            self.note_failure(sample)
        self._add_credit(sample)
        if self.suspect:
            self._keep(sample)
            if self.failing:
                self._judge_failure(sample, vantages)
            else:
                self._judge_suspicion(sample, vantages, down=down)

    def _add_credit(self, sample: CheckSample) -> None:
        if not self._credit:
            self._credit_since = sample.at_mono
        if sample.passed:
            self._credit = min(CREDIT_MAX, self._credit + (sample.burst or 1))
        elif self.suspect:
            self._credit = max(0, self._credit - PASSES_PER_FAILURE * (sample.burst or 1))

    @property
    def passing_since(self) -> float | None:
        """Since when only stray requests have failed, once enough have passed to show that."""
        if self.failing or self._credit < CREDIT_NEEDED:
            return None
        return max(self._credit_since, self._confirmed_mono)

    @property
    def lacks_passes(self) -> bool:
        return not self.suspect and self._credit < CREDIT_NEEDED

    def failures_by_vantage(self, now_mono: float) -> dict[str, bool]:
        """Whether each vantage that has reported in the last minute has seen a failure in it."""
        found: dict[str, bool] = {}
        for (vantage, passed), at_mono in self._latest_by_vantage().items():
            if now_mono - at_mono <= PAGE_AFTER_S:
                found[vantage] = found.get(vantage, False) or not passed
        return found

    def _latest_by_vantage(self) -> dict[tuple[str, bool | None], float]:
        """The times of each vantage's latest pass and latest failure."""
        if self._latest is None:
            in_order = sorted(self._samples, key=attrgetter("at_mono"))
            self._latest = {(one.vantage, one.passed): one.at_mono for one in in_order}
        return self._latest

    def spares(self, vantage: str) -> bool:
        """Whether several vantages have lately gone without answers, but not this one. The network loses the requests then."""
        if not self.suspect or self._failure.cause is not FailureCause.NO_ANSWER:
            return False
        failed = {
            one.vantage
            for one in self._samples
            if not one.passed and self._known_mono - one.at_mono <= QUIET_S
        }
        return len(failed) > 1 and vantage not in failed

    @property
    def loses_requests(self) -> bool:
        """Whether it fails because some requests get no answer, as on a lossy network."""
        return self.failing and self._failure.cause is FailureCause.NO_ANSWER and bool(self.tally.passed)

    def tallies_by_vantage(self) -> dict[str, RequestTally]:
        tallies: dict[str, RequestTally] = {}
        for sample in self._samples:
            tallies[sample.vantage] = tallies.get(sample.vantage, RequestTally()).plus(sample.tally)
        return tallies

    def note_failure(self, sample: CheckSample) -> None:
        """Makes the check suspect, unless the sample's vantage is known to fail alone."""
        if sample.vantage == self._bad_path[0] and sample.at_mono - self._bad_path[1] <= BAD_PATH_S:
            self._bad_path = (sample.vantage, sample.at_mono)
        else:
            self.suspect = True

    def is_fresh(self, now_mono: float, fresh_s: float) -> bool:
        return now_mono - self._known_mono <= fresh_s

    def finding(self, now_mono: float, fresh_s: float) -> CheckFinding:
        """Says whether the check now counts as serving, failing or unverified, and why."""
        if not self.is_fresh(now_mono, fresh_s):
            why = (
                f"the response to the check is inconclusive ({self._unproven})"
                if self._unproven
                else "no vantage has run the check recently"
            )
            return CheckFinding(state=ServiceState.UNVERIFIED, sentence=why)
        passed_mono = None if self._passed_mono == NEVER else self._passed_mono
        if self.failing:
            return self._failing_finding(now_mono, passed_mono)
        detail, cause, _ = self._failure
        if now_mono - self._passed_mono > fresh_s or self._looks_bad(now_mono):
            sentence = f"the last requests failed ({detail})"
            return CheckFinding(
                state=ServiceState.UNVERIFIED, sentence=sentence, cause=cause, passed_mono=passed_mono
            )
        return CheckFinding(state=ServiceState.SERVING, sentence="the check passes", passed_mono=passed_mono)

    def _failing_finding(self, now_mono: float, passed_mono: float | None) -> CheckFinding:
        failed_mono = next(one.at_mono for one in reversed(self._samples) if not one.passed)
        recent = now_mono - failed_mono <= RECENT_FAILURE_S
        if self._failing is None or self._failing.recent != recent:
            (detail, cause, error), tally = self._failure, self.tally
            vantages = join_abbreviated(sorted({one.vantage for one in self._samples if not one.passed}), 3)
            self._failing = CheckFinding(
                state=ServiceState.FAILING,
                sentence=f"{detail} ({tally.failed} of {tally.among} requests failed, seen from {vantages})",
                since_mono=self._since,
                lasting=self.lasting,
                recent=recent,
                partial=self._relapsed
                or any(one.at_mono <= failed_mono for one in self._samples if one.passed),
                cause=cause,
                error=error,
                share=tally.share,
                passed_mono=passed_mono,
            )
        return self._failing

    def _looks_bad(self, now_mono: float) -> bool:
        if self.tally.failed < 2:
            return False
        latest = [one for one in self._samples if now_mono - one.at_mono <= RECHECK_AFTER_S]
        return not any(one.passed for one in self._samples[-2:]) or shows_failure(latest, 2, down=True)

    @property
    def is_intermittent(self) -> bool:
        """Whether one vantage has seen a request pass between two that failed."""
        failed, passed_again = set[str](), set[str]()
        for one in self._samples:
            if not one.passed:
                if one.vantage in passed_again:
                    return True
                failed.add(one.vantage)
            elif one.vantage in failed:
                passed_again.add(one.vantage)
        return False

    def wants_burst(self, now_mono: float, *, compared: bool) -> bool:
        """Whether more requests would tell more. `compared`: it is known how the other clusters do."""
        dead = (
            self._failure.cause is FailureCause.NO_ANSWER
            and self.tally.failed == self.tally.among >= FAILURES_MIN
        )
        if not self.suspect or dead:
            return False
        if not (self.failing and compared):
            return True
        return self._passed_mono > self._confirmed_mono and now_mono - self._confirmed_mono >= RECHECK_AFTER_S

    def tally_since(self, at_mono: float) -> RequestTally:
        return tally_of(sample for sample in self._samples if sample.at_mono >= at_mono)

    def has_passed_since(self, at_mono: float) -> bool:
        """Whether the latest request passed, and none has failed since that time."""
        recent = [one for one in self._samples if one.at_mono >= at_mono] or self._samples[-1:]
        return all(one.passed for one in recent)

    def _keep(self, sample: CheckSample) -> None:
        self._samples.append(sample)
        self._failing = self._latest = None
        self.tally = self.tally.plus(added := sample.tally)
        while len(self._samples) > SAMPLES_MAX or self.tally.among > REQUESTS_KEPT:
            self.tally = self.tally.minus(self._samples.pop(0).tally)
        for one in self.comparisons.values():
            one.add_own(added, sample.at_mono)

    def _judge_suspicion(self, sample: CheckSample, vantages: int, *, down: bool) -> None:
        samples = self._samples
        if sample.passed:
            if self.tally.passed >= STRAY_PASSES and was_stray(samples, vantages):
                worst = worst_vantage(samples)
                if vantages > 1 and exceeds_limit(tally_of(one for one in samples if one.vantage == worst)):
                    self._bad_path = (worst, sample.at_mono)
                self._end()
            return
        for part in (samples, worst_tail(samples)):
            if shows_failure([one for one in part if not one.burst], vantages, down=down) or (
                shows_failure(part, vantages, down=down) and _outlasts_spell(part, vantages)
            ):
                self._begin_failure(sample.at_mono)
                return

    def _begin_failure(self, at_mono: float) -> None:
        since = at_mono
        for one in reversed(self._samples):
            if not one.passed and since - one.at_mono <= ONSET_GAP_S:
                since = min(since, one.at_mono)
        self._relapsed = since - self._confirmed_mono < QUIET_S
        if not self._relapsed:
            self._since = since
        self.failing, self._confirmed_mono = True, at_mono

    def _judge_failure(self, sample: CheckSample, vantages: int) -> None:
        if not sample.passed:
            confirmed = self._samples[last_confirmed(self._samples, vantages)]
            self._confirmed_mono = max(self._confirmed_mono, confirmed.at_mono)
        elif not self.tally.failed or has_recovered(
            self._samples,
            self.tally,
            vantages,
            PAGED_RECOVERY_BY_CHANCE if self.lasting else RECOVERY_BY_CHANCE,
        ):
            self._end()
            return
        if not self.lasting and sample.at_mono - self._since >= PAGE_AFTER_S:
            self.lasting = not self.has_passed_since(sample.at_mono - RECENT_FAILURE_S)


def _outlasts_spell(samples: Sequence[CheckSample], vantages: int) -> bool:
    first = next(one for one in samples if not one.passed)
    return samples[last_confirmed(samples, vantages)].at_mono - first.at_mono >= SPELL_S
