"""A burst repeats an application's probe or check quickly, to learn within seconds what share of it fails.

The leader lists the probes to repeat. Each vantage sends them in rounds, and reports the sums of each round.
"""

from collections.abc import Iterable

from failover.model.observation import ProbeDefinition, ProbeResult, Signal
from failover.model.values import replace, value_type

ROUND_S, ROUND_PROBES = 2.0, 6
TARGETS_MAX = 16
"""How many probes a vantage repeats at a time, whatever it is told. That makes 48 a second."""
ProbeKey = tuple[str, str, str]


@value_type
class BurstOrder:
    """`targets`: the `key` of each probe to repeat. Answers that take longer than `slow_ms` get a sum of their own."""

    targets: tuple[ProbeKey, ...]
    slow_ms: float | None = None


def endpoint_of(key: ProbeKey) -> tuple[str, str]:
    """The cluster and the application of a probe, or of a check such as `shop.example.com@east`."""
    return (key[0].rpartition("@")[2], key[1])


def is_slow(latency_ms: float, slow_ms: float | None) -> bool:
    return slow_ms is not None and latency_ms > slow_ms


def as_check(definition: ProbeDefinition) -> ProbeDefinition:
    """The same request, with a signal that no vote counts."""
    return replace(definition, signal=Signal.CHECK, quickest_s=definition.interval_s)


def sum_round(results: Iterable[ProbeResult], slow_ms: float | None) -> list[tuple[ProbeResult, int]]:
    """One result of each kind, with its count. Passes come first, so that half a report never looks worse than the whole."""
    kinds: dict[object, list[ProbeResult]] = {}
    for one in sorted(results, key=lambda one: (not one.outcome.is_success, one.latency_ms)):
        kind = (one.outcome, one.status, one.answer, one.certificate, is_slow(one.latency_ms, slow_ms))
        kinds.setdefault(kind, []).append(one)
    return [(same[-1], len(same)) for same in kinds.values()]
