"""Reads and changes zones on name servers that take RFC 2136 updates signed with TSIG, such as BIND, Knot and PowerDNS.

Each update also checks and replaces the application's fence, a TXT record that rejects changes from a former leader. An update
is sent only while its permit, the leader's time-limited authorization, is valid.
"""

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdatatype
import dns.tsig
import dns.update

from failover.batching import Batcher
from failover.dnszones.adapter import ZoneAdapter
from failover.dnszones.address_hints import HINTS
from failover.dnszones.change_rules import refuse_unsafe_change
from failover.dnszones.rate_budget import is_urgent
from failover.dnszones.readback.authoritative import serial_before, verify_server
from failover.dnszones.readback.delegated_servers import PublishedServers
from failover.dnszones.readback.delegation import TYPES
from failover.dnszones.rfc2136.live_check import check_zone
from failover.dnszones.rfc2136.own_records import OwnRecords, Question
from failover.dnszones.rfc2136.shared_updates import UPDATES_MAX, PermitExpired, SharedUpdates
from failover.dnszones.rfc2136.tsig_key import load_key
from failover.dnszones.rfc2136.update_message import (
    HintUpdate,
    build_assertion,
    build_removal,
    build_update,
    moved_hints,
    too_large,
)
from failover.dnszones.wire.answers import (
    PRECONDITION_RCODES,
    WIRE_ERRORS,
    RRsetAnswer,
    WireError,
    parse_rrset_answer,
    refused_update,
    translate,
)
from failover.dnszones.wire.names import (
    absolute_name,
    canonical_record_set,
    fence_name,
    fence_of,
    rdata_type,
    record_set_of,
)
from failover.dnszones.wire.tcp import BadDnsAnswer, DnsConnection, NoDnsAnswer, NotSent, open_connection
from failover.model.errors import (
    Conflict,
    FencedOff,
    LocalFault,
    OutcomeUnknown,
    Rejected,
    TargetError,
    Unavailable,
)
from failover.model.fences import fence_text, why_fenced_off
from failover.model.ids import ApplicationName
from failover.model.inventory import PermissionProblem
from failover.model.permit import Permit
from failover.model.records import (
    FenceRecord,
    Quota,
    RecordSet,
    ServerAnswer,
    ZoneChange,
    ZoneState,
)
from failover.model.scratch_names import SCRATCH
from failover.model.zones import Zone, ZoneServer

READS_MAX = 3


class RFC2136Zone(ZoneAdapter):
    """One zone. Reads and changes go to its primary, over one shared TCP connection; all its servers are read back.

    One message of updates is sent at a time in a zone, and one change with its read-back runs at a time for each application. A
    change is sent once: if its outcome is unclear, the caller reads it back.
    """

    def __init__(self, zone: Zone, *, mono: Callable[[], float]) -> None:
        super().__init__(zone, mono=mono)
        if zone.primary is None:
            raise LocalFault(
                f"zone {zone.name}: `primary` is missing: it names the server that takes updates",
                target=zone.name,
            )
        self._primary = zone.primary
        self._target = f"zone {zone.name}: primary {zone.primary.address} port {zone.primary.port}"
        self._key: dns.tsig.Key | None = None
        self._connection: DnsConnection | None = None
        self._connecting = asyncio.Lock()
        self._updates = SharedUpdates(self._exchange_update, asyncio.Lock())
        self._assertions = SharedUpdates(self._exchange_assertion)
        self._serials = Batcher(self._ask_serial, size_max=UPDATES_MAX)
        self._verifications = Batcher(self._verify_all, size_max=UPDATES_MAX)
        self._applications: defaultdict[ApplicationName, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._serial: int | None = None
        self._own = OwnRecords(self._apex, self._exchange_signed)

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        """Reads the record sets of `names`, or any CNAME in their place, and the fences of `applications`.

        Reads again, a few times, if the zone's serial changes meanwhile. Fences are read before records, so even in a zone that
        changes all the time, a compare-and-swap built on an outdated fence fails. Raises Unavailable, Rejected, LocalFault;
        never returns a partial state.
        """
        for _ in range(READS_MAX):
            state = await self._read_once(names, applications)
            if await self._read_serial() == state.serial:
                break
        return state

    async def _read_once(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        began = self._mono()
        pairs = dict.fromkeys(item.key if isinstance(item, RecordSet) else item for item in names)
        questions = [(absolute_name(name), rdata_type(kind)) for name, kind in pairs]
        serial, fences = await asyncio.gather(
            self._read_serial(), self._read_fences(tuple(dict.fromkeys(applications)))
        )
        record_sets: dict[tuple[str, str], RecordSet] = {}
        for found in await self._ask_all(questions):
            for rrset in (found.rrset, found.alias):
                if rrset is not None:
                    record_set = record_set_of(rrset)
                    record_sets[record_set.key] = record_set
        return ZoneState(
            zone=self.name,
            record_sets=tuple(record_sets[key] for key in sorted(record_sets)),
            fences=fences,
            serial=serial,
            read_mono=began,
        )

    async def change(self, permit: Permit, change: ZoneChange) -> None:
        """One atomic update, fence included, followed by a read at the primary.

        Raises Conflict or FencedOff (nothing changed), Rejected, LocalFault, Unavailable (not sent), OutcomeUnknown.
        """
        refuse_unsafe_change(self.entry, permit, change)
        async with self._applications[change.application]:
            rcode = await self._send(permit, change)
            if rcode in PRECONDITION_RCODES:
                self._own.forget()
                raise await self._explain_conflict(change, dns.rcode.to_text(rcode))
            if rcode != dns.rcode.NOERROR:
                raise refused_update(rcode, zone=self.name, apex=self.entry.apex, key=self._key_name())
            await self._read_back(change)

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Ask every authoritative server at once. Each must have at least the serial of our last change.

        If that is unknown, after a restart or a change of leader, the primary's present serial counts. A dead primary
        does not keep the others from being asked.
        """
        if not is_urgent():  # a periodic check may wait for the delegation, and no run may wait with it
            return await self._verify(record_sets)
        return await self._verifications.submit(record_sets)

    async def _verify_all(self, changes: Sequence[Sequence[RecordSet]]) -> list[tuple[ServerAnswer, ...]]:
        """Verifies several changes in one pass. Checks each separately only if an up-to-date server has wrong records."""
        serial = self._serial
        answers = await self._verify([record_set for change in changes for record_set in change])
        if len(changes) == 1 or all(
            answer.matches
            or answer.serial is None
            or (serial is not None and serial_before(answer.serial, serial))
            for answer in answers
        ):
            return [answers] * len(changes)
        return await asyncio.gather(*map(self._verify, changes))

    async def _verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        wanted = tuple(canonical_record_set(item) for item in record_sets)
        serial = self._serial
        if serial is None:
            with contextlib.suppress(TargetError):
                serial = await self._read_serial()

        async def ask(server: ZoneServer, own: bool) -> ServerAnswer:
            timeout_s = self.entry.timeout_s
            least = serial if own else None
            return await verify_server(server, wanted, self._apex, timeout_s=timeout_s, expected_serial=least)

        return await self._ask_servers(ask)

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        """Every problem that would hinder a failover in this zone. Changes nothing."""
        return await check_zone(
            self.entry,
            names,
            ask=self._ask,
            look_up=self._look_up,
            exchange=self._exchange_signed,
            delegated=self.delegated,
            around=self.around,
        )

    async def quotas(self) -> tuple[Quota, ...]:
        """Empty, because name servers have no quotas."""
        return ()

    def forget(self) -> None:
        """Forget the serial of our last change: another leader may have changed the zone since."""
        self._serial = None
        self._own.forget()

    async def close(self) -> None:
        """Close the connection. The zone may be used again afterwards."""
        connection, self._connection = self._connection, None
        if connection is not None:
            await connection.close()

    # -- the connection to the primary --------------------------------------------------------------------------------

    async def _connect(self) -> DnsConnection:
        async with self._connecting:
            if self._connection is None or not self._connection.usable:
                await self.close()
                if not self.entry.tsig_key_file:
                    raise LocalFault(
                        f"zone {self.name}: `tsigKeyFile` is missing: DNS updates must be signed with a TSIG key",
                        target=self.name,
                    )
                self._key = load_key(Path(self.entry.tsig_key_file))
                primary = self._primary
                self._connection = await open_connection(
                    primary.address, primary.port, timeout_s=self.entry.timeout_s
                )
            return self._connection

    def _key_name(self) -> str:
        return self._key.name.to_text(omit_final_dot=True) if self._key is not None else "(none)"

    def _translate(self, error: WireError, *, sent_changes: bool) -> TargetError:
        failure = translate(error, target=self._target, key=self._key_name(), sent_changes=sent_changes)
        if isinstance(failure, LocalFault) and self._connection is not None:
            # A new connection reads the key file again: somebody may correct it.
            self._connection.abort(NoDnsAnswer("the primary name server does not accept the TSIG key"))
        return failure

    async def _exchange_signed(self, message: dns.message.Message) -> dns.message.Message:
        """Ask the primary something that changes nothing. Tries once more if an old connection has broken."""
        for attempt in (1, 2):
            try:
                connection = await self._connect()
            except NotSent as error:
                raise self._translate(error, sent_changes=False) from None
            message.use_tsig(self._key)
            try:
                return await connection.exchange(message, timeout_s=self.entry.timeout_s)
            except (NotSent, NoDnsAnswer) as error:
                if attempt == 2 or error.timed_out:
                    raise self._translate(error, sent_changes=False) from None
            except (BadDnsAnswer, dns.tsig.PeerError) as error:
                raise self._translate(error, sent_changes=False) from None
        raise AssertionError("internal error: the retry loop ended without a result")

    async def _ask(self, name: dns.name.Name, kind: dns.rdatatype.RdataType) -> RRsetAnswer:
        question = dns.message.make_query(name, kind, flags=dns.flags.Flag(0))
        answer = await self._exchange_signed(question)
        return parse_rrset_answer(answer, name, kind, self._apex, target=self._target)

    async def _look_up(self, questions: Sequence[Question]) -> list[RRsetAnswer | TargetError]:
        """Each DNS name's own records, ignoring wildcard answers. A failed query returns its error in the list."""
        results = await asyncio.gather(*(self._ask(*item) for item in questions), return_exceptions=True)
        looks: list[RRsetAnswer | TargetError] = []
        for result in results:
            if isinstance(result, BaseException) and not isinstance(result, TargetError):
                raise result
            looks.append(result)
        held = {key for item in looks if isinstance(item, RRsetAnswer) for key in item.keys}
        own = await self._own.among(held)
        return (
            looks
            if own == held
            else [item.only(own) if isinstance(item, RRsetAnswer) else item for item in looks]
        )

    async def _ask_all(self, questions: Sequence[Question]) -> list[RRsetAnswer]:
        """Like `_look_up`, but raises the first error instead of returning a partial result."""
        found = []
        for look in await self._look_up(questions):
            if isinstance(look, TargetError):
                raise look
            found.append(look)
        return found

    async def _read_serial(self) -> int:
        return await self._serials.submit(None)

    async def _ask_serial(self, callers: Sequence[None]) -> list[int]:
        found = await self._ask(self._apex, dns.rdatatype.SOA)
        if found.rrset is None:
            raise Rejected(f"{self._target} has no zone {self.entry.apex}", target=self.name)
        return [int(found.rrset[0].serial)] * len(callers)

    async def _published(self) -> PublishedServers:
        """The name servers in the zone's NS records, with those of their addresses that the zone itself holds."""
        found = await self._ask(self._apex, dns.rdatatype.NS)
        names = sorted(item.target.canonicalize() for item in found.rrset or ())
        inside = [(name, kind) for name in names if name.is_subdomain(self._apex) for kind in TYPES]
        held = {name.to_text(): frozenset[str]() for name in names}
        for (name, _), answer in zip(inside, await self._ask_all(inside), strict=True):
            held[name.to_text()] |= {item.address for item in answer.rrset or ()}
        return PublishedServers(addresses=held)

    async def _read_fences(self, applications: Sequence[ApplicationName]) -> tuple[FenceRecord, ...]:
        questions = [(fence_name(item, self._apex), dns.rdatatype.TXT) for item in applications]
        fences = []
        for application, found in zip(applications, await self._ask_all(questions), strict=True):
            rrset = found.rrset or found.alias
            if rrset is not None:
                fences.append(fence_of(rrset, application))
        return tuple(fences)

    # -- changing ------------------------------------------------------------------------------------------------------

    async def _send(self, permit: Permit, change: ZoneChange) -> dns.rcode.Rcode:
        """Sends the change, together with new address hints for the HTTPS records of its names.

        The hints are left out if the message would be too large, or if the TSIG key may not change HTTPS records: hints must
        not hold up a failover.
        """
        if hints := moved_hints(change, await self._read_bindings(permit, change)):
            with contextlib.suppress(Rejected):
                rcode = await self._send_update(permit, change, hints)
                if rcode != dns.rcode.REFUSED:
                    return rcode
        return await self._send_update(permit, change)

    async def _read_bindings(self, permit: Permit, change: ZoneChange) -> list[dns.rrset.RRset]:
        """Reads the HTTPS records of the names whose addresses change. Returns none if the read fails or takes half of the
        permit's time, so that the failover goes on.
        """
        names = dict.fromkeys(
            absolute_name(item.after.name)
            for item in change.changes
            if item.before is not None and item.after.record_type in HINTS
        )
        try:
            async with asyncio.timeout((permit.expires_mono - self._mono()) / 2):
                found = await self._ask_all([(name, dns.rdatatype.HTTPS) for name in names])
        except TargetError, TimeoutError:
            return []
        return [item.rrset for item in found if item.rrset is not None]

    async def _send_update(
        self, permit: Permit, change: ZoneChange, hints: Sequence[HintUpdate] = ()
    ) -> dns.rcode.Rcode:
        message = build_update(self.entry, change, hints)  # before the lock: another update may be on its way
        try:
            return await self._updates.exchange(message, permit)
        except dns.exception.TooBig:
            raise too_large(self.entry, change) from None

    async def _remove(
        self, permit: Permit, keys: Sequence[tuple[str, str]], fence: FenceRecord | None
    ) -> int:
        """Deletes a DNS selftest's temporary records and their fence. Returns the number of record sets deleted."""
        self._own.forget()
        found = await self._ask_all(
            [(absolute_name(name), dns.rdatatype.from_text(kind)) for name, kind in keys]
        )
        found += await self._ask_all([(fence_name(SCRATCH, self._apex), dns.rdatatype.TXT)])
        self._own.forget()
        last = found[-1].rrset
        self._require_scratch_fence([] if last is None else [fence_of(last, SCRATCH)], fence)
        held = [one.rrset for one in found if one.rrset is not None]
        rcode = (
            await self._updates.exchange(build_removal(self.entry, held), permit)
            if held
            else dns.rcode.NOERROR
        )
        if rcode in PRECONDITION_RCODES:
            raise Conflict(
                f"{self.where}: the DNS selftest's temporary records have changed since they were read",
                target=self.name,
            )
        if rcode != dns.rcode.NOERROR:
            raise refused_update(rcode, zone=self.name, apex=self.entry.apex, key=self._key_name())
        return len(held)

    async def _exchange_update(
        self, message: dns.update.UpdateMessage, permits: Sequence[Permit]
    ) -> dns.rcode.Rcode:
        def require_valid() -> None:
            try:
                for permit in permits:
                    self._require_valid(permit)
            except Unavailable as error:
                raise PermitExpired(str(error), target=self.name) from None

        if any(permit.expires_mono <= self._mono() for permit in permits):
            require_valid()  # raises before signing, which is slow for 100 updates
        for attempt in (1, 2):
            try:
                connection = await self._connect()
                message.use_tsig(self._key)
                answer = await connection.exchange(
                    message, timeout_s=self.entry.timeout_s, before_send=require_valid
                )
                return answer.rcode()
            except NotSent as error:  # the server had closed the old connection: nothing was sent
                if attempt == 2 or error.timed_out:
                    raise self._translate(error, sent_changes=False) from None
            except WIRE_ERRORS as error:
                raise self._translate(error, sent_changes=True) from None
        raise AssertionError("internal error: the retry loop ended without a result")

    async def _exchange_assertion(
        self, message: dns.update.UpdateMessage, _: Sequence[Permit]
    ) -> dns.rcode.Rcode:
        return (await self._exchange_signed(message)).rcode()

    async def _is_applied(self, change: ZoneChange) -> bool:
        """True if everything is as intended, asked in one message: prerequisites alone change nothing (RFC 2136 2.4).

        Prerequisites compare no TTLs. `verify` reads those at every server.
        """
        if await self._assertions.exchange(build_assertion(self.entry, change)) != dns.rcode.NOERROR:
            return False
        self._serial = await self._read_serial()
        return True

    async def _read_back(self, change: ZoneChange) -> None:
        """Read the change back: servers answer NOERROR and ignore what their rules forbid."""
        where = f"zone {self.name}, application {change.application}"
        try:
            if await self._is_applied(change):
                return
            state = await self.read([item.after for item in change.changes], [change.application])
        except TargetError as error:
            raise OutcomeUnknown(
                f"{where}: the primary accepted the update, but the records cannot be read back: {error}",
                target=self.name,
            ) from None
        fence = state.fence(change.application)
        if fence_text(fence) != change.fence_after.text:
            foreign = why_fenced_off(fence, change.fence_after) if fence is not None else ""
            kind = FencedOff if foreign else OutcomeUnknown
            raise kind(
                f"{where}: the primary accepted the update, but reading it back did not confirm it: failover's marker TXT "
                f"record was {fence_text(fence) or 'gone'}, which is not what the update wrote",
                target=self.name,
            )
        self._serial = state.serial
        actual = {item.key: item for item in state.record_sets}
        wanted = [canonical_record_set(item.after) for item in change.changes]
        ignored = [item.name for item in wanted if not item.same_data(actual.get(item.key))]
        if ignored:
            raise Rejected(
                f"{where}: the primary accepted the update but did not apply it to {', '.join(ignored[:5])} "
                f"({len(ignored)} of {len(wanted)} names); look for records of other types at these DNS names",
                target=self.name,
            )


ADAPTER = RFC2136Zone
