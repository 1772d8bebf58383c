"""When a failing check begins to page."""

import pytest

from failover.health.checks.samples import CheckSample
from failover.health.checks.series import CheckSeries, FailureReason


@pytest.mark.parametrize(("fails_until_s", "pages"), [(70, True), (45, False)])
def test_errors_that_ended_before_their_minute_was_full_do_not_page_afterwards(
    fails_until_s: int, pages: bool
) -> None:
    """Every other request fails, so the check stays `failing` for a while after the last error."""
    series, paged = CheckSeries(), False
    for number in range(40):
        at = number * 2.5
        passed = at > fails_until_s or number % 4 >= 2
        series.add(
            CheckSample(at, f"vantage-{number % 2}", passed),
            FailureReason("HTTP 500"),
            vantages=2,
            fresh_s=30.0,
        )
        paged |= series.lasting
        assert series.failing or not 30 <= at <= 65
    assert paged is pages


def test_a_lasting_failure_may_begin_no_page_once_requests_have_passed_for_ten_seconds() -> None:
    series = CheckSeries()
    for at in range(0, 90, 5):
        series.add(
            CheckSample(at, f"vantage-{at % 2}", at > 70), FailureReason("HTTP 500"), vantages=2, fresh_s=30.0
        )
        found = series.finding(at + 1, 30.0)
        assert found.recent is (at < 80)
    assert found.lasting


def test_the_finding_of_a_failing_check_follows_each_sample_and_the_time() -> None:
    series = CheckSeries()
    for at in range(12):
        reason = FailureReason(f"HTTP {500 + at}")
        series.add(CheckSample(at, f"vantage-{at % 2}", False), reason, vantages=2, fresh_s=30.0)
        found = series.finding(at, 30.0)
        assert series.failures_by_vantage(at + 60) == {f"vantage-{at % 2}": True}
    assert found.sentence.startswith("HTTP 511 (12 of 12 requests failed")
    assert found.recent
    assert not series.finding(25.0, 30.0).recent
    assert series.finding(45.0, 30.0).sentence == "no vantage has run the check recently"
