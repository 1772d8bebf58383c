"""Infers from DNS answers which routing records a provider withholds because its own health checks fail.

No API tells that for an alias, so the name servers are sampled. A record counts as withheld only on proof:

* A weighted record is missing from more answers than chance explains.
* The secondary is returned while the primary is on.
* A latency record is not returned to its own cluster's network, although it was earlier.
"""

from collections.abc import Awaitable, Callable, Collection, Sequence

from failover.model.members import Member, Routing
from failover.model.record_families import record_weights
from failover.model.records import RecordSet

BATCHES = (8, 8, 16, 32, 64, 64, 64)
"""The questions for a weighted name, until every record was seen. All 256 can judge a record with 6 % of the answers."""
BY_CHANCE = 1e-6
"""How likely a healthy record may be missing from a sample."""
REPEATS = 4
"""The questions whose answers must agree where chance plays no part: one for each of a provider's name servers."""

AskServers = Callable[[int, Member | None], Awaitable[Sequence[str]]]
"""Asks so many times, optionally for a client beside a member. Returns the member's value for each answer, or nothing if any
answer is unclear. The record type is that of the members' first records."""


def is_health_checked(held: RecordSet) -> bool:
    """Whether the provider's health checks can move the clients of this DNS name."""
    watched = any(one.watched for member in held.members for one in member.records)
    return watched and len(held.members) > 1 and bool(held.answered) and not held.unwritable


class AnswerSampler:
    """Judges the steered names of one zone, and remembers which latency records were returned to their own networks."""

    def __init__(self) -> None:
        self._nearest: set[tuple[str, Member]] = set()

    async def withheld(self, held: RecordSet, ask: AskServers) -> frozenset[str]:
        """The values that the provider has been shown to find unhealthy."""
        if held.routing is Routing.WEIGHTED:
            found = await _missing_by_weight(held, ask)
        elif held.routing is Routing.LATENCY:
            found = await self._missing_nearby(held, ask)
        else:
            given = await ask(REPEATS, None)
            found = set(held.answered).difference(given) if given else set()
        return frozenset(one.value for one in held.members if one.value in found and one.records[0].watched)

    async def _missing_nearby(self, held: RecordSet, ask: AskServers) -> set[str]:
        found = set()
        for member in held.members:
            given = set(await ask(REPEATS, member))
            if given and given.isdisjoint(held.answered):
                return set(held.answered)  # a disabled record is returned only if no record is healthy
            if member.value in given:
                self._nearest.add((held.name, member))
            elif given and member.value in held.answered and (held.name, member) in self._nearest:
                found.add(member.value)
        return found


async def _missing_by_weight(held: RecordSet, ask: AskServers) -> set[str]:
    given: list[str] = []
    for count in BATCHES:
        if not (answers := await ask(count, None)):
            return set()
        given += answers
        misses = _chances_to_miss(held, set(given))
        found = {value for value, chance in misses.items() if chance ** len(given) < BY_CHANCE}
        if all(value in found or chance ** sum(BATCHES) >= BY_CHANCE for value, chance in misses.items()):
            break
    return found


def _chances_to_miss(held: RecordSet, seen: Collection[str]) -> dict[str, float]:
    """For each value not `seen`: how likely one answer would lack it, if it were healthy."""
    records = record_weights(held.members, held.weights_by_value)
    weights = {one.value: records[one.value].get(one.records[0].record_type, 0) for one in held.members}
    if not any(weights[value] for value in seen):  # the healthy records with weight 0 share the clients
        weights = dict.fromkeys(weights, 1)
    others = sum(weights[value] for value in seen)
    return {value: others / (others + weight) for value, weight in weights.items() if value not in seen}
