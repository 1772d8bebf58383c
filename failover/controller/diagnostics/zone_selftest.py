"""Implements `failover dns selftest`, which tests that a DNS provider behaves as a failover needs it to.

The test creates temporary (scratch) records, disables and enables one, and watches the name servers' answers. Then it checks
that the provider refuses a change based on outdated records, or on an outdated fence: the TXT record that locks out a former
leader. Each tested behaviour is an `assumption`, and an unknown result never counts as passed.

A routing record (`member`) is one of a name's weighted or latency records.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from functools import partial
from typing import Any

from failover.controller.diagnostics.scratch_zone import (
    ADDRESSES,
    ScratchRecordsGone,
    ScratchZone,
    SelftestSuperseded,
)
from failover.controller.diagnostics.switch_checks import selftest_switch
from failover.controller.diagnostics.zone_checks import chosen_zones
from failover.dnszones.http.rereading import RereadingZone
from failover.dnszones.http.zone import ProviderZone
from failover.dnszones.steering.routing_records import RoutingRecord
from failover.dnszones.switches.baselines import Documents, no_documents
from failover.model.errors import (
    Conflict,
    FencedOff,
    LocalFault,
    Rejected,
    TargetError,
    Throttled,
    Unavailable,
)
from failover.model.ids import Epoch, ZoneName
from failover.model.members import Routing
from failover.model.policy import Policy
from failover.model.ports import DNSZone
from failover.model.records import CAPABILITIES, FenceRecord, RecordSet
from failover.model.scratch_names import scratch_root
from failover.model.text import counted, without_name
from failover.model.values import replace
from failover.planner.records.weight_edits import with_weights

PROPAGATION_TIMEOUT_S = 210.0
"""How long to wait until one change is served. A run waits equally long."""
PAUSE_SHARE, PAUSE_MIN_S, PAUSE_MAX_S = 0.1, 0.05, 2.0
ROUNDS = 5
"""Rounds of DNS queries in which a disabled routing record must not appear. One round may miss the record by chance."""

CREATED = "new records are served"
STALE_CHANGE = "a change based on stale records is fully refused"
STALE_FENCE = "a stale fence is refused"
REMOVED = "the test records are removed"
BY_ADDRESS = ("a removed address is no longer served", "a restored address is served again")
BY_WEIGHT = ("weight 0 disables a routing record", "restoring the weight enables the record")
BY_CHECK = (
    "the failing health check disables a routing record",
    "removing the failing check enables the record",
)


class SelftestResult(StrEnum):
    """The result for one assumption.

    `UNKNOWN`: the result could not be observed. `SKIPPED`: the policy does not rely on the assumption, or only a drill can test
    it.
    """

    HOLDS = "holds"
    FAILS = "fails"
    UNKNOWN = "unknown"
    SKIPPED = "skipped"


SelftestAnswer = tuple[SelftestResult, str]
ProgressCallback = Callable[[str], None]


async def selftest(
    policy: Policy,
    zone: str,
    *,
    tell: ProgressCallback = lambda _: None,
    patience_s: float = PROPAGATION_TIMEOUT_S,
    acting: Mapping[ZoneName, DNSZone] | None = None,
    documents: Documents = no_documents,
) -> dict[str, Any]:
    """Tests a zone and returns a row for each assumption. Removes the scratch records, even when cancelled.

    `tell` gets a progress line for each step. A global load balancer or routing control is tested through a controller's
    `acting` adapter, or else with the store's `documents`.

    Raises UsageError for an unknown zone, and TargetError if the zone cannot be read or cleared at the start.
    """
    (entry,) = chosen_zones(policy, [zone])
    if CAPABILITIES[entry.provider].switch:
        return await selftest_switch(policy, entry, (acting or {}).get(entry.name), documents)
    scratch = ScratchZone(policy, entry)
    try:
        left = await scratch.remove(of_others=True)
        test = _Selftest(scratch, tell, patience_s)
        try:
            await test.run(policy)
        finally:
            await _finish_despite_cancel(test.remove())
    finally:
        await scratch.close()
    return {
        "zone": zone,
        "scratch": scratch_root(entry.apex),
        "left_over": left,
        "passed": all(
            row["result"] in (SelftestResult.HOLDS, SelftestResult.SKIPPED) for row in test.rows.values()
        ),
        "results": list(test.rows.values()),
    }


async def _finish_despite_cancel(work: Awaitable[None]) -> None:
    """Await `work` to its end, even after a first Ctrl-C."""
    task = asyncio.ensure_future(work)
    try:
        await asyncio.shield(task)
    finally:
        await task


class _Selftest:
    """Runs the steps of one selftest, and collects each assumption's result in `rows`."""

    def __init__(self, scratch: ScratchZone, tell: ProgressCallback, patience_s: float) -> None:
        self._scratch, self._zone, self._tell, self._patience_s = scratch, scratch.zone, tell, patience_s
        able = self._zone.capabilities
        self._switched = {scratch.members: BY_WEIGHT if able.steers else BY_ADDRESS}
        self._victims: dict[str, str] = {}
        """By DNS name, the routing record that was served first. The test disables that record."""
        self._created = False
        self.rows: dict[str, dict[str, Any]] = {}
        by_check = BY_CHECK if able.health_checked else ()
        for one in (CREATED, *self._switched[scratch.members], *by_check, STALE_CHANGE, STALE_FENCE, REMOVED):
            self._record_result(
                one, (SelftestResult.UNKNOWN, "not tried, because an earlier step did not pass")
            )

    async def run(self, policy: Policy) -> None:
        if BY_CHECK[0] in self.rows:
            await self._find_failing_check(policy)
        self._tell("creating the test records")
        if await self._test_assumption(CREATED, self._create):
            for on in (False, True):
                self._tell(f"{'enabling' if on else 'disabling'} a test record")
                await self._switch(on=on)
        if not self._created:
            return
        self._tell("sending a stale change")
        await self._test_assumption(STALE_CHANGE, self._stale_change)
        self._tell("sending a stale fence")
        await self._test_assumption(STALE_FENCE, self._stale_fence)

    async def remove(self) -> None:
        self._tell("removing the test records")
        began, entry = self._scratch.mono(), self._scratch.entry
        try:
            verdict = (
                SelftestResult.HOLDS,
                f"{counted(await self._scratch.remove(of_others=False), 'record set')} deleted",
            )
        except SelftestSuperseded as error:
            verdict = SelftestResult.UNKNOWN, str(error)
        except TargetError as error:
            verdict = (
                SelftestResult.UNKNOWN,
                f"{error}. The next selftest removes the remaining test records under {scratch_root(entry.apex)}",
            )
        self._record_result(REMOVED, verdict, began)
        self._tell(verdict[1])

    def _record_result(self, assumption: str, verdict: SelftestAnswer, began: float | None = None) -> None:
        self.rows[assumption] = {
            "assumption": assumption,
            "result": verdict[0].value,
            "seconds": None if began is None else round(self._scratch.mono() - began, 2),
            "detail": without_name(verdict[1], self._zone.name),
        }

    async def _test_assumption(
        self, assumption: str, attempt: Callable[[], Awaitable[SelftestAnswer]]
    ) -> bool:
        """Tests an assumption and returns whether it holds. The result counts only if this selftest still owns the scratch
        records.
        """
        began = self._scratch.mono()
        try:
            self._record_result(assumption, await attempt(), began)
            if self._created:
                await self._scratch.read([], self._scratch.other)
        except TargetError as error:
            self._record_result(
                assumption, (SelftestResult.UNKNOWN, await self._why_superseded() or str(error))
            )
        return bool(self.rows[assumption]["result"] == SelftestResult.HOLDS)

    async def _why_superseded(self) -> str:
        with suppress(TargetError):
            try:
                await self._scratch.read([], self._scratch.other)
            except SelftestSuperseded as error:
                return str(error)
            except ScratchRecordsGone as error:
                return str(error) if self._created else ""
        return ""

    async def _find_failing_check(self, policy: Policy) -> None:
        """Looks for the always-failing health check. If it is missing, its tests are skipped, unless a DNS name in the policy
        needs it.
        """
        assert isinstance(self._zone, ProviderZone)
        member = RoutingRecord(record_type="A", identifier="", targets=(), ttl=1, routing=Routing.LATENCY)
        checks = await self._zone.checks_of([member])
        if checks.off:
            self._switched[self._scratch.latency] = BY_CHECK
            return
        names = (one for item in policy.applications for one in item.dns if one.zone == self._zone.name)
        held = await self._zone.read([(one.name, one.record_type.value) for one in names if one.steered], ())
        verdict = SelftestResult.SKIPPED, "no DNS name in the policy has latency or failover routing records"
        if any(one.routing in (Routing.LATENCY, Routing.FAILOVER) for one in held.record_sets):
            missing = f"the always-failing health check does not exist yet: `failover dns prepare {self._zone.name}` creates it"
            verdict = SelftestResult.UNKNOWN, checks.unknown or missing
        for one in BY_CHECK:
            self._record_result(one, verdict)

    # -- as the name servers see it ------------------------------------------------------------------------------------

    async def _create(self) -> SelftestAnswer:
        made = [self._scratch.plain, *self._switched]
        try:
            await self._scratch.change([(None, one) for one in made], None)
        except (LocalFault, Rejected) as error:
            return SelftestResult.FAILS, str(error)
        self._created = True
        held, _ = await self._scratch.read(made)
        return await self._wait_for(held)

    async def _switch(self, *, on: bool) -> None:
        """Disable or enable one record of each test name in a single request, then verify each name separately."""
        sending = asyncio.ensure_future(self._send_switch(on=on))

        async def watch(name: str) -> SelftestAnswer:
            return await self._wait_for([(await asyncio.shield(sending))[name]])

        watched = [
            self._test_assumption(rows[on], partial(watch, one.name))
            for one, rows in self._switched.items()
            if not on or self.rows[rows[0]]["result"] == SelftestResult.HOLDS
        ]
        try:
            await asyncio.gather(*watched)
            with suppress(TargetError):
                await sending
        finally:
            sending.cancel()

    async def _send_switch(self, *, on: bool) -> dict[str, RecordSet]:
        held, fence = await self._scratch.read(list(self._switched))
        moves = [
            (one, _with_record_toggled(one, self._victims.get(one.name, ADDRESSES[0]), on=on)) for one in held
        ]
        await self._scratch.change(moves, fence)
        return {after.name: after for _, after in moves}

    async def _wait_for(self, wanted: Sequence[RecordSet]) -> SelftestAnswer:
        """Poll the DNS servers until they serve `wanted`, or until the timeout."""
        began = self._scratch.mono()
        while True:
            verdict = await self._check_served(wanted)
            waited_s = self._scratch.mono() - began
            if verdict[0] is SelftestResult.HOLDS or not self._server_count():
                return verdict
            if waited_s >= self._patience_s:
                return verdict[0], f"after {waited_s:.0f} s: {verdict[1]}"
            await asyncio.sleep(min(max(waited_s * PAUSE_SHARE, PAUSE_MIN_S), PAUSE_MAX_S))
            with suppress(Throttled, Unavailable):
                await self._scratch.read([], self._scratch.other)

    def _server_count(self) -> int:
        entry = self._scratch.entry
        return len(entry.resolvers if self._zone.private else entry.authoritative)

    async def _check_served(self, wanted: Sequence[RecordSet]) -> SelftestAnswer:
        """Checks once whether `wanted` is served. Queries resolvers only after the API shows the change, since they cache
        NXDOMAIN.
        """
        answers, private = await self._zone.verify(wanted), self._zone.private
        if not self._server_count():
            return (
                SelftestResult.UNKNOWN,
                f"the zone has no DNS server to query: list one under `{'resolvers' if private else 'authoritative'}`",
            )
        if private and all(one.matches for one in answers):
            answers += await self._zone.ask_resolvers(wanted)
        if wrong := next((one for one in answers if one.answered and not one.matches), None):
            return SelftestResult.FAILS, f"{wrong.server}: {wrong.detail}"
        if silent := next((one for one in answers if not one.answered and not one.delegated), None):
            return SelftestResult.UNKNOWN, f"{silent.server} does not answer: {silent.detail}"
        for held in (one for one in wanted if one.steered):
            if trouble := await self._check_routing_records(held):
                return trouble
        unseen = "".join(f"; not at {one.server}" for one in answers if not one.answered)
        return (
            SelftestResult.HOLDS,
            f"seen at {counted(self._server_count(), 'resolver' if private else 'name server')}{unseen}",
        )

    async def _check_routing_records(self, held: RecordSet) -> SelftestAnswer | None:
        """Returns None if DNS answers contain exactly the enabled routing records, else the problem."""
        for _ in range(ROUNDS if held.resting else 1):
            each_off = [replace(held, weights=weights) for weights in ((0, 1), (1, 0))]
            found = await self._zone.fallbacks(each_off)
            if unknown := next((one for one in found if one.unknown), None):
                return SelftestResult.UNKNOWN, unknown.unknown
            if not found:
                return SelftestResult.FAILS, f"no server answers for {held.name}"
            given = {one.cluster: one.server for one in found}
            victim = self._victims.setdefault(held.name, min(given))
            if victim in given and victim not in held.answered:
                return (
                    SelftestResult.FAILS,
                    f"name server {given[victim]} still answers with the disabled routing record",
                )
            if victim not in given and victim in held.answered:
                return SelftestResult.FAILS, "no server answers with the re-enabled routing record"
        return None

    # -- compare and swap ----------------------------------------------------------------------------------------------

    async def _stale_change(self) -> SelftestAnswer:
        """Tests that a change is refused if the owner edited one of its two DNS names after the read, without touching the fence."""
        scratch = self._scratch
        (plain, members), fence = await scratch.read([scratch.plain, scratch.members], scratch.other)
        held, _ = await scratch.read_as_owner()
        edited = (
            replace(held, weights=(held.weights[0], held.weights[1] + 1))
            if held.weights
            else replace(held, values=(*held.values, "192.0.2.3"))
        )
        await scratch.change([(held, edited)], fence, fence)
        moves = [(one, _with_record_toggled(one, ADDRESSES[0], on=False)) for one in (plain, members)]
        verdict = await self._expect_refusal(moves, fence)
        if verdict[0] is SelftestResult.HOLDS and not self._zone.capabilities.compares:
            return (
                SelftestResult.HOLDS,
                "the stale test change was correctly not written, because failover reads the records again right before a change",
            )
        return verdict

    async def _stale_fence(self) -> SelftestAnswer:
        """Tests that a change is refused if a newer leader raised the fence after the read, without touching the records."""
        scratch = self._scratch
        (plain,), fence = await scratch.read([scratch.plain], scratch.other)
        await scratch.change([(plain, plain)], fence, scratch.next_fence(Epoch(scratch.epoch + 1)))
        if isinstance(scratch.other, RereadingZone):
            scratch.other.rereads = False
        return await self._expect_refusal([(plain, replace(plain, values=("192.0.2.4",)))], fence)

    async def _expect_refusal(
        self, moves: Sequence[tuple[RecordSet, RecordSet]], fence: FenceRecord
    ) -> SelftestAnswer:
        """Sends the change by the adapter that has not seen the edit, so that only the provider can refuse it."""
        scratch, names = self._scratch, [before for before, _ in moves]
        before = await scratch.read(names)
        try:
            await scratch.change(moves, fence, by=scratch.other)
            verdict = (
                SelftestResult.FAILS,
                (
                    "the provider accepted a test change that was based on outdated records, "
                    "so failover could overwrite a concurrent edit"
                ),
            )
        except Conflict, FencedOff:
            verdict = SelftestResult.HOLDS, "nothing was written"
        except Rejected as error:
            verdict = (
                SelftestResult.FAILS,
                (
                    "the provider refused the stale test change, but failover does not recognise the error as a "
                    f"conflict. After a real concurrent edit, a run would not make a new plan: {error}"
                ),
            )
        if verdict[0] is SelftestResult.HOLDS and await scratch.read(names) != before:
            return SelftestResult.FAILS, "the provider refused the change, but applied part of it"
        return verdict


def _with_record_toggled(held: RecordSet, value: str, *, on: bool) -> RecordSet:
    """Returns the record set with one routing record or address enabled or disabled, as a run would change it."""
    if held.steered:
        return with_weights(held, {value: held.baseline_weight(value) if on else 0})
    return replace(held, values=tuple(one for one in ADDRESSES if on or one != value))
