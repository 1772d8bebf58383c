"""The judgement of request rates."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.health.traffic import TrafficState, after_reading, after_time, finding_of, reading_of
from failover.model.traffic import NoData, QueryResults, RequestQueries, RequestRates, ResultSeries

QUERIES = RequestQueries(failed="failed", total="total")


def rates(share: float, per_s: float = 100) -> RequestRates:
    return RequestRates(failed_per_s=share * per_s, total_per_s=per_s)


@pytest.mark.parametrize(
    ("own", "peers", "expected"),
    [
        (rates(0), [], ("serving", False, False)),
        (rates(0.05), [rates(0)], ("serving", False, False)),
        (rates(0.1, 0.5), [rates(0)], ("unverified", False, False)),
        (rates(0.1), [rates(0)], ("failing", True, False)),
        (rates(1, 1e9), [rates(1), rates(0)], ("failing", True, False)),
        (rates(0.9), [rates(0.1)], ("failing", True, False)),
        (rates(0.3), [rates(0.25), rates(0.4)], ("failing", False, True)),
        (rates(0.07), [rates(0.045)], ("failing", False, False)),
        (rates(0.1), [rates(0, 0.4)], ("failing", False, False)),
        (rates(0.3), [], ("failing", False, False)),
    ],
)
def test_state_outlier_and_everywhere(own: RequestRates, peers: list[RequestRates], expected: object) -> None:
    found = finding_of(after_reading(TrafficState(), own, QUERIES, 0), peers, QUERIES)
    assert (found.state, found.outlier, found.everywhere) == expected


@pytest.mark.parametrize("window_s", [60, 120, 300])
@pytest.mark.parametrize(("spell_s", "lasts"), [(5, False), (20, False), (35, False), (600, True)])
def test_errors_that_only_linger_in_the_range_do_not_last(window_s: int, spell_s: int, lasts: bool) -> None:
    queries, state, seen = RequestQueries(failed="a", total="b", window_s=window_s), TrafficState(), False
    for now in range(0, 1000, 10):
        share = max(0, min(now, spell_s) - max(0, now - window_s)) / window_s
        state = after_reading(state, rates(share), queries, now)
        seen |= state.lasting
    assert (seen, state.since_mono) == (lasts, None)


@pytest.mark.parametrize(
    ("share", "seen_for_s", "moves"), [(0.11, 45, False), (0.2, 50, False), (0.11, 70, True), (0.3, 0, True)]
)
def test_a_spike_moves_no_clients(share: float, seen_for_s: int, moves: bool) -> None:
    state = TrafficState()
    for now in range(0, seen_for_s + 1, 5):
        state = after_reading(state, rates(share), QUERIES, now)
    finding = finding_of(state, [rates(0)], QUERIES)
    assert (finding.outlier, finding.agreed) == (True, moves)


def test_a_failure_survives_a_lost_answer_but_does_not_become_lasting_without_data() -> None:
    state = after_reading(after_reading(TrafficState(), rates(0.3), QUERIES, 0), rates(0.3), QUERIES, 50)
    state = after_reading(state, NoData(reason="down"), QUERIES, 70)
    found = finding_of(after_time(state, 70, 35), [], QUERIES)
    assert (found.state, found.lasting, found.recent) == ("failing", False, False)
    found = finding_of(after_time(state, 90, 35), [], QUERIES)
    assert (found.state, found.cause) == ("unverified", None)


SERIES = st.lists(st.builds(ResultSeries, cluster=st.just(""), value=st.floats()), max_size=2).map(tuple)


@given(SERIES, SERIES)
def test_any_numbers_give_a_share_or_are_unknown(
    failed: tuple[ResultSeries, ...], total: tuple[ResultSeries, ...]
) -> None:
    reading = reading_of(QueryResults(failed=failed, total=total), QUERIES, "", "")
    found = finding_of(after_reading(TrafficState(), reading, QUERIES, 0), [rates(0), rates(1)], QUERIES)
    assert found.state == "unverified" if found.share is None else 0 <= found.share <= 1


def test_a_lasting_failure_without_data_is_unsettled_until_prometheus_answers() -> None:
    state = after_reading(after_reading(TrafficState(), rates(0.3), QUERIES, 0), rates(0.3), QUERIES, 59.9)
    for mono, cause in ((100, "traffic"), (900, "traffic"), (86400, "traffic")):
        found = finding_of(state := after_time(state, mono, 35), [], QUERIES)
        assert (found.state, found.cause, found.lasting) == ("unverified", cause, False)
    without_series = after_reading(state, NoData(reason="no sample", idle=True), QUERIES, 86410)
    assert finding_of(after_time(without_series, 86410, 35), [], QUERIES).cause is None
