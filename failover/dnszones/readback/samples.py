"""Asks a zone's name servers for a steered DNS name repeatedly, and tells which routing record each answer came from.

Only authoritative answers count, because a cache repeats one choice. To ask as a client beside a cluster, a question names that
cluster's network as its client subnet (RFC 7871), by which Route 53 chooses among latency records.
"""

import asyncio
from collections.abc import Sequence
from itertools import cycle, islice

import dns.edns
import dns.flags
import dns.message

from failover.dnszones.readback.fallbacks import AnsweredValues, exchange, values_in, values_of_record
from failover.model.members import Member
from failover.model.records import RecordSet, RecordType
from failover.model.values import replace
from failover.model.zones import Zone


class SampledAnswers:
    """One round of questions for one DNS name. A server that stays silent is not asked again."""

    def __init__(self, zone: Zone, held: RecordSet) -> None:
        self._zone, self._held, self._servers = zone, held, list(zone.authoritative)
        self._kind = held.members[0].records[0].record_type
        self._values: dict[str, AnsweredValues] = {}

    async def ask(self, count: int, beside: Member | None) -> Sequence[str]:
        """See `AskServers`. Never raises."""
        zone, held = self._zone, self._held
        if not self._servers:
            return ()
        if not self._values:
            found = await asyncio.gather(*(values_of_record(zone, one.records[0]) for one in held.members))
            self._values = {value: own or frozenset() for value, own in zip(held.values, found, strict=True)}
        options: list[dns.edns.Option] = []
        if beside is not None:
            if not (addresses := await self._addresses(beside)):
                return ()
            options.append(dns.edns.ECSOption(min(addresses)))
        asked = list(islice(cycle(self._servers), count))
        answers = await asyncio.gather(
            *(
                exchange(zone, one, dns.message.make_query(held.name, self._kind, options=options))
                for one in asked
            )
        )
        heard = [one for one, answer in zip(asked, answers, strict=True) if answer is not None]
        self._servers = [one for one in self._servers if one in heard or one not in asked]
        given = [self._member_of(one, by_subnet=bool(options)) for one in answers if one is not None]
        return given if all(given) else ()

    async def _addresses(self, member: Member) -> AnsweredValues | None:
        if self._kind != RecordType.CNAME:
            return self._values[member.value]
        return await values_of_record(self._zone, replace(member.records[0], record_type="A", alias=True))

    def _member_of(self, answer: dns.message.Message, *, by_subnet: bool) -> str:
        """The value of the one member that this answer points to; "" if that is unclear."""
        located = any(isinstance(one, dns.edns.ECSOption) and one.scopelen for one in answer.options)
        if not answer.flags & dns.flags.AA or (by_subnet and not located):
            return ""
        given = values_in(answer, self._kind)
        members = [value for value, own in self._values.items() if own & given]
        return members[0] if len(members) == 1 else ""
