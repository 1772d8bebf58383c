"""Follows one check, such as `shop.example.com` in cluster `east`, over all vantages: does it pass, or fail, and since when?"""

import math
from typing import NamedTuple

from failover.health.checks.significance import significantly_exceeds
from failover.model.checks import CheckFinding, ServiceState
from failover.model.text import join_abbreviated

LIMIT_PERCENT = 5.0
PAGE_AFTER_S = 60.0
RECENT_FAILURE_S = 10.0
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
ASSUMED_PASSES = 2
"""Passes that are added to the estimate of the failing share: three failures in a row do not show that every request fails."""
SAMPLES_MAX = 240


class CheckSample(NamedTuple):
    at_mono: float
    vantage: str
    passed: bool


class CheckSeries:
    """The results of one check. `failing` says that it fails now, and `lasting` that it has failed long enough to page.

    Samples are kept only from a failure until its end, so a passing check costs almost no memory.
    """

    __slots__ = (
        "_failure",
        "_known_mono",
        "_passed_mono",
        "_samples",
        "_since",
        "_unproven",
        "failing",
        "lasting",
    )

    def __init__(self) -> None:
        self.failing = self.lasting = False
        self._samples: list[CheckSample] = []
        self._since = self._known_mono = self._passed_mono = float("-inf")
        self._failure = self._unproven = ""

    def add(
        self, at_mono: float, vantage: str, passed: bool | None, detail: str, *, vantages: int, fresh_s: float
    ) -> None:
        """Records one vantage's result. `passed` is None if the answer proves nothing.

        `vantages` is how many must see a failure, and `fresh_s` is how long an answer counts.
        """
        if at_mono - self._known_mono > fresh_s:
            self._end()
        if passed is None:
            self._unproven = detail
            return
        self._known_mono = max(self._known_mono, at_mono)
        if passed:
            self._passed_mono = max(self._passed_mono, at_mono)
        else:
            self._failure, self._since = detail, self._since if self._samples else at_mono
        if self._samples or not passed:
            self._samples = [*self._samples[1 - SAMPLES_MAX :], CheckSample(at_mono, vantage, passed)]
            self._judge(at_mono, vantages)

    def finding(self, now_mono: float, fresh_s: float) -> CheckFinding:
        """Says whether the check now counts as serving, failing or unverified, and why."""
        if now_mono - self._known_mono > fresh_s:
            why = (
                f"the response to the check is inconclusive ({self._unproven})"
                if self._unproven
                else "no vantage has run the check recently"
            )
            return CheckFinding(state=ServiceState.UNVERIFIED, sentence=why)
        failed = [one for one in self._samples if not one.passed]
        if self.failing:
            partial = any(one.passed and one.at_mono < failed[-1].at_mono for one in self._samples)
            vantages = join_abbreviated(sorted({one.vantage for one in failed}), 3)
            sentence = f"{self._failure} ({len(failed)} of {len(self._samples)} requests failed, seen from {vantages})"
            return CheckFinding(
                state=ServiceState.FAILING,
                sentence=sentence,
                since_mono=self._since,
                lasting=self.lasting,
                recent=now_mono - failed[-1].at_mono <= RECENT_FAILURE_S,
                partial=partial,
            )
        if now_mono - self._passed_mono > fresh_s or [one.passed for one in self._samples[-2:]] == [
            False,
            False,
        ]:
            return CheckFinding(
                state=ServiceState.UNVERIFIED, sentence=f"the last requests failed ({self._failure})"
            )
        return CheckFinding(state=ServiceState.SERVING, sentence="the check passes")

    def has_passed_since(self, at_mono: float) -> bool:
        """Whether the latest request passed, and none has failed since that time."""
        recent = [one for one in self._samples if one.at_mono >= at_mono] or self._samples[-1:]
        return all(one.passed for one in recent)

    def _end(self) -> None:
        self._samples, self.failing, self.lasting = [], False, False

    def _judge(self, now_mono: float, vantages: int) -> None:
        """Updates `failing` and `lasting` from the samples, and drops the samples after a recovery."""
        samples = self._samples
        failed = [one for one in samples if not one.passed]
        # One vantage that fails alone neither begins a failure nor keeps it going.
        latest = {one.vantage: index for index, one in enumerate(samples) if not one.passed}
        confirmed = sorted(latest.values())[-vantages] if len(latest) >= vantages else None
        last = confirmed or 0
        share = sum(not one.passed for one in samples[: last + 1]) / (last + 1 + ASSUMED_PASSES)
        chance = PAGED_RECOVERY_BY_CHANCE if self.lasting else RECOVERY_BY_CHANCE
        needed = math.log(chance) / math.log(1 - min(0.9, max(0.1, share)))
        recovered = sum(one.passed for one in samples[last:]) >= round(needed)
        if recovered and now_mono - samples[last].at_mono >= QUIET_S:
            self._end()
            return
        self.failing = (
            confirmed is not None
            and not recovered
            and (self.failing or significantly_exceeds(len(failed), len(samples), LIMIT_PERCENT))
        )
        self.lasting = self.failing and (self.lasting or self._has_lasted(failed, now_mono))

    def _has_lasted(self, failed: list[CheckSample], now_mono: float) -> bool:
        """Whether the failure has lasted a minute, which is long enough to page.

        Requests must have failed both early in that minute and in the last seconds. This excludes a stray failure some minutes
        ago, and a failure that has just ended.
        """
        ages = [now_mono - one.at_mono for one in failed]
        early = any(PAGE_AFTER_S / 2 < age <= 1.5 * PAGE_AFTER_S for age in ages)
        return now_mono - self._since >= PAGE_AFTER_S and early and min(ages) <= RECENT_FAILURE_S
