"""Lets the controller move traffic at a global load balancer or routing control panel ("switch") as if it were a DNS zone.

A "board" is one load balancer or panel, and its "members" are pools, endpoints or routing controls. `memory` keeps their
baselines, the owner's settings that a failback restores, in the store.

No vendor has compare-and-swap, so fencing is best effort. A change reads and compares, stores the baseline under the leader's
epoch, checks its permit, writes, reads again, and stores its fence. The store rejects a former leader, but one that stalls
between its last check and its request can still make that write.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import replace
from functools import partial
from importlib import import_module

from failover.dnszones.adapter import ZoneAdapter
from failover.dnszones.change_rules import refuse_unsafe_change
from failover.dnszones.conflicts import UnexplainedConflict, explain_conflict
from failover.dnszones.http.last_check import PreSendCheck
from failover.dnszones.http.requests import ZoneRequests
from failover.dnszones.http.zone import MALFORMED
from failover.dnszones.live_check import as_zone_problems, check_expiry
from failover.dnszones.rate_budget import is_urgent
from failover.dnszones.readback.delegated_servers import PublishedServers
from failover.dnszones.steering.steered_sets import Steering, endpoints_of, steerings_of
from failover.dnszones.switches.baselines import BalancerBaselines, BalancerBaselineStore, Documents
from failover.dnszones.switches.dials import planned_dials
from failover.dnszones.switches.port import ANY_NAME, BalancerVendor, GlobalBalancer, TargetBaselines
from failover.dnszones.switches.record_sets import (
    positions_of,
    switched_set,
    with_cluster_names,
    with_ranked_standbys,
)
from failover.model.errors import Conflict, NotFound, OutcomeUnknown, Rejected, TargetError, Unavailable
from failover.model.ids import ApplicationName
from failover.model.inventory import PermissionProblem
from failover.model.malformed import why_malformed
from failover.model.members import Fallback, Weight
from failover.model.permit import Permit
from failover.model.policy import Policy
from failover.model.ports import Store
from failover.model.records import (
    FenceRecord,
    Quota,
    RecordSet,
    RecordType,
    ServerAnswer,
    ZoneChange,
    ZoneState,
)
from failover.model.zones import Zone

READS_MAX = 4
Boards = Mapping[str, GlobalBalancer]


def vendor_of(zone: Zone) -> type[BalancerVendor]:
    """Returns the provider's adapter class: `SWITCHES` in the module that has the provider's name."""
    vendor: type[BalancerVendor] = import_module(f"{__package__}.{zone.provider.replace('-', '_')}").SWITCHES
    return vendor


class SwitchZone(ZoneAdapter):
    """Presents a global load balancer or routing control panel as a zone. Counts as private, because no name server is queried."""

    def __init__(self, zone: Zone, *, mono: Callable[[], float]) -> None:
        super().__init__(zone, mono=mono)
        self.private = True
        self.memory = BalancerBaselineStore(zone)
        self._last_check = PreSendCheck()
        self.vendor = vendor_of(zone)(zone, self._last_check)
        self._requests = ZoneRequests(zone, rate=self.vendor.requests_per_s, burst=self.vendor.burst)
        self._writing = asyncio.Lock()
        self._steerings: dict[str, Steering] = {}
        self._others = Steering(zone=zone.name)

    def use_store(self, store: Store | None, documents: Documents) -> None:
        self.memory.store, self.memory.documents = store, documents

    def follow(self, policy: Policy) -> None:
        """Takes over a new policy, including this zone's DNS names and the clusters' endpoints."""
        super().follow(policy)
        self._steerings = steerings_of(policy, self.name)
        self._others = Steering(zone=self.name, endpoints=endpoints_of(policy))
        self.vendor.hosts = tuple(self._others.endpoints)
        if self.vendor.by_name:
            self._steerings = {
                name: with_cluster_names(one, one.clusters) for name, one in self._steerings.items()
            }
            self._others = with_cluster_names(self._others, [one.name for one in policy.fleet.clusters])

    # -- reading -------------------------------------------------------------------------------------------------------

    async def read(
        self, names: Sequence[RecordSet | tuple[str, str]], applications: Sequence[ApplicationName]
    ) -> ZoneState:
        """Reads the record sets of those `names` that have `steer`, and the applications' fences from the store."""
        began = self._mono()
        keys = [one.key if isinstance(one, RecordSet) else one for one in names]
        steered = [name for name, kind in keys if kind == RecordType.STEERED]
        boards, memory = await self.look()
        return replace(self._state(steered, applications, boards, memory), read_mono=began)

    async def look(self) -> tuple[Boards, BalancerBaselines]:
        """A consistent snapshot of the vendor's state and the stored baseline, so that failover's changes are never mistaken for
        the owner's. Raises TargetError.
        """

        async def between_changes() -> tuple[Boards, BalancerBaselines]:
            async with self._writing:
                return await self._read_snapshot()

        return await self._requests.shared("", between_changes, urgent=is_urgent())

    async def _read_snapshot(self) -> tuple[Boards, BalancerBaselines]:
        for _ in range(READS_MAX):
            stored = await self.memory.read()
            boards = await self.boards(stored[1], urgent=is_urgent())
            if stored == await self.memory.read():
                return boards, stored[1]
        raise Unavailable(
            f"{self.where}: cannot read a consistent state: failover changed the load "
            "balancer or routing controls during every attempt",
            target=self.name,
        )

    async def boards(self, memory: BalancerBaselines, *, urgent: bool = False) -> Boards:
        """Everything that the vendor lists. Raises TargetError."""
        try:
            return await self._requests.call(self.vendor.boards, memory.boards, urgent=urgent)
        except MALFORMED as error:
            said = (
                f"{self.where}: the API's answer is not a list of load balancer targets "
                f"or routing controls ({why_malformed(error)})"
            )
            raise Unavailable(said, target=self.name) from None

    def record_set(self, name: str, boards: Boards, memory: BalancerBaselines) -> RecordSet | None:
        """Builds a steered DNS name's record set. None if the name has no pools, endpoints or routing controls."""
        board = self._board(name, boards)
        if board is None or not board.positions:
            return None
        sharing = (other for other in self._steerings if other != name and name in self._steerings)
        for other in sharing:
            theirs = self._board(other, boards)
            if theirs and theirs.key == board.key and not theirs.states.keys().isdisjoint(board.states):
                shared = (
                    f"the DNS name {other} shares load balancer targets or routing controls with this DNS name, so their "
                    "traffic cannot move separately: let failover manage only one of the two DNS names"
                )
                board = replace(board, obstacle=board.obstacle or shared)
        remembered, steering = memory.of(board), self._steerings.get(name, self._others)
        if self.vendor.by_name:
            board = with_ranked_standbys(board, remembered, steering)
        held = switched_set(name, board, remembered, steering)
        if self.memory.unknown and self.vendor.hides_off and held.unwritable and not board.obstacle:
            hidden = "however, this command cannot read the store, so it does not see pools that failover has taken out of rotation"
            return replace(held, unwritable=f"{held.unwritable}; {hidden}")
        return held

    def _board(self, name: str, boards: Boards) -> GlobalBalancer | None:
        board = boards.get(name) or boards.get(ANY_NAME)
        if board is None or not self.vendor.by_name:
            return board
        named = self._steerings.get(name, self._others).identifiers
        return replace(board, positions=tuple(one for one in board.positions if one.name in named))

    def warnings(self, held: RecordSet, boards: Boards) -> list[str]:
        """Returns warnings about the clusters' pools or endpoints, and about settings that failback cannot restore."""
        board = self._board(held.name, boards)
        assert board is not None
        own = [positions_of(held, board)[one.value] for one in held.members if not one.foreign]
        return [*(f"{one.name} {one.fault}" for one in own if one.fault), *filter(None, [board.left])]

    def _state(
        self,
        names: Sequence[str],
        applications: Sequence[ApplicationName],
        boards: Boards,
        memory: BalancerBaselines,
    ) -> ZoneState:
        found = (self.record_set(name, boards, memory) for name in sorted(set(names)))
        return ZoneState(
            zone=self.name,
            record_sets=tuple(one for one in found if one is not None),
            fences=tuple(
                FenceRecord.parse(memory.fences[one]) for one in applications if one in memory.fences
            ),
        )

    async def verify(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Verifies the record sets through the API alone."""
        server = f"{self.entry.provider} API"
        try:
            state = await self.read(record_sets, ())
        except TargetError as error:
            return (ServerAnswer(server=server, answered=False, matches=False, detail=str(error)),)
        wrong = [
            one.name
            for one in record_sets
            if _enabled_targets(one) != _enabled_targets(state.find(one.name, one.record_type))
        ]
        detail = (
            f"the load balancer targets or routing controls of {', '.join(wrong)} are not in the expected state"
            if wrong
            else "verified through the provider's API only"
        )
        return (ServerAnswer(server=server, answered=True, matches=not wrong, detail=detail),)

    async def ask_resolvers(self, record_sets: Sequence[RecordSet]) -> tuple[ServerAnswer, ...]:
        """Returns no answers, because a proxy's DNS answers do not show which pools or endpoints are enabled."""
        return ()

    async def withheld(self, held: RecordSet) -> frozenset[str]:
        """Empty, because a proxy's DNS answers do not show which pools or endpoints get clients."""
        return frozenset()

    async def fallbacks(self, record_sets: Sequence[RecordSet]) -> tuple[Fallback, ...]:
        """Empty: fallbacks are not detected here."""
        return ()

    async def check_api_endpoints(self) -> dict[str, str]:
        """Maps each API endpoint to its error, or ""."""
        return await self._requests.call(self.vendor.check_api_endpoints)

    async def check(self, names: Sequence[tuple[str, str]]) -> tuple[PermissionProblem, ...]:
        """Checks read access, and warns of targets that cannot serve. No vendor can confirm write access without a write."""
        try:
            boards, memory = await self.look()
        except TargetError as error:
            return as_zone_problems(self.entry, [str(error)], check_expiry(self.entry))
        state = self._state([name for name, kind in names if kind == RecordType.STEERED], (), boards, memory)
        stuck = [f"{held.name}: {one}" for held in state.record_sets for one in self.warnings(held, boards)]
        away = [f"endpoint {way}: {why}" for way, why in (await self.check_api_endpoints()).items() if why]
        unknown = [self.memory.unknown] if self.memory.unknown else []
        return as_zone_problems(self.entry, (), [*unknown, *stuck, *away, *check_expiry(self.entry)])

    async def quotas(self) -> tuple[Quota, ...]:
        """Returns no quotas, because steering creates no resources."""
        return ()

    # -- changing ------------------------------------------------------------------------------------------------------

    def turn(self) -> AbstractAsyncContextManager[None]:
        """Reserves the three requests of a change: read, write and read back."""
        return self._requests.turn(3)

    async def change(self, permit: Permit, change: ZoneChange) -> None:
        """Enables members first, then disables others. Raises OutcomeUnknown once a part may be applied, and before that the usual
        DNSZone errors.
        """
        refuse_unsafe_change(self.entry, permit, change)
        if not all(one.after.steered for one in change.changes):
            raise Rejected(
                f"{self.where}: provider {self.entry.provider} cannot write DNS records, "
                "so its DNS names must set `steer` in the policy",
                target=self.name,
            )
        async with self._writing:
            version, memory = await self.memory.read()
            boards = await self.boards(memory, urgent=True)
            state = self._state(
                [one.after.name for one in change.changes], [change.application], boards, memory
            )
            if not isinstance(
                differs := explain_conflict(state, change, "checked just before writing"), UnexplainedConflict
            ):
                raise differs
            begun, ended, calls = self._planned(change, boards, memory)
            self._require_valid(permit)
            version = await self.memory.write(version, begun, permit.epoch)
            made = False
            try:
                for name, states in calls:
                    await self._requests.call(
                        self._set,
                        permit,
                        self._require_still_serving(name, boards, states),
                        states,
                        urgent=True,
                    )
                    made = True
                    boards = await self.boards(begun, urgent=True)
                    shown = self._board(name, boards)
                    if shown is None or not states.items() <= shown.states.items():
                        raise Conflict(
                            f"{self.where}: the provider accepted a routing change for {name}, but its API does not show the change"
                        )
                await self.memory.write(version, ended, permit.epoch)
            except TargetError as error:
                if made:
                    raise OutcomeUnknown(
                        f"{error}; the provider had accepted a part of the change before this error",
                        target=self.name,
                    ) from None
                if not isinstance(error, OutcomeUnknown):
                    with suppress(TargetError):  # else what the owner switches next would pass for ours
                        await self.memory.write(version, memory, permit.epoch)
                raise

    def _planned(
        self, change: ZoneChange, boards: Boards, memory: BalancerBaselines
    ) -> tuple[BalancerBaselines, BalancerBaselines, list[tuple[str, dict[str, Weight]]]]:
        """Returns the baselines to save during and after the change, and the API calls in order, each with its DNS name."""
        begun, ended = memory, memory
        calls: list[tuple[str, dict[str, Weight]]] = []
        for after in (one.after for one in change.changes):
            board = self._board(after.name, boards)
            assert board is not None
            if board.has_dials:
                during, afterwards, states = planned_dials(after, positions_of(after, board), begun.of(board))
            else:
                during, afterwards, states = self._planned_states(
                    after, board, begun.of(board), ended.of(board)
                )
            begun = replace(begun, boards=begun.boards | {board.key: during})
            ended = replace(ended, boards=ended.boards | {board.key: afterwards})
            calls += [
                (after.name, {key: states[key] for key in part}) for part in self._batches(list(states))
            ]
        calls.sort(key=lambda call: not any(call[1].values()))
        fences = memory.fences | {str(change.application): change.fence_after.text}
        return begun, replace(ended, fences=fences), calls

    def _planned_states(
        self, after: RecordSet, board: GlobalBalancer, begun: TargetBaselines, ended: TargetBaselines
    ) -> tuple[TargetBaselines, TargetBaselines, dict[str, Weight]]:
        """Like `_planned`, for one DNS name whose targets are either on or off. Targets to enable come first."""
        positions = positions_of(after, board)
        own = {positions[one.value].key for one in after.members if not one.foreign}
        unable = tuple(one.key for one in board.positions if not one.weight)
        rests = {positions[one.value].key: bool(one.weight) for one in after.resting}
        # A member that cannot serve has the weight 0 whether it rests on or off.
        rests |= {key: on for key, on in begun.rests_on.items() if key in rests and key in unable}
        returning = own & begun.rests_on.keys() - rests.keys() if self.vendor.hides_off else set()
        states = {
            one.key: bool(after.weight_of(value))
            for value, one in positions.items()
            if one.weight and (one.on != bool(after.weight_of(value)) or one.key in returning)
        }
        known = {one.key: (one.name, *one.targets) for one in board.positions}
        noted = (
            TargetBaselines(note=board.note, known=known, unable=unable) if board.note else TargetBaselines()
        )
        kept = {key: on for key, on in ended.rests_on.items() if key not in own} | rests
        pending = tuple(key for key in ended.pending if key not in own)
        return (
            replace(noted, rests_on=begun.rests_on | rests, pending=tuple(sorted({*begun.pending, *states}))),
            replace(noted if kept else TargetBaselines(), rests_on=kept, pending=pending),
            {key: states[key] for key in sorted(states, key=states.__getitem__, reverse=True)},
        )

    def _batches(self, keys: Sequence[str]) -> list[Sequence[str]]:
        """Splits the keys into batches that each fit one API call."""
        return [keys[at : at + self.vendor.per_call] for at in range(0, len(keys), self.vendor.per_call)]

    def _require_still_serving(self, name: str, boards: Boards, states: dict[str, Weight]) -> GlobalBalancer:
        """Returns the DNS name's board. Raises if a member in `states` is gone, or if none would serve after the change."""
        board = self._board(name, boards)
        if board is None or not states.keys() <= board.states.keys():
            raise NotFound(
                f"{self.where}: a load balancer target or routing control of {name} was deleted since failover last read it",
                target=self.name,
            )
        if not any(one.weight and states.get(one.key, one.on) for one in board.positions):
            raise Conflict(
                f"{self.where}: refusing to disable the last load balancer target or routing control that serves {name}",
                target=self.name,
            )
        return board

    def _set(self, permit: Permit, board: GlobalBalancer, states: Mapping[str, Weight]) -> None:
        with self._last_check.of(partial(self._require_valid, permit)):
            self.vendor.set(board, states)

    async def touch(self, name: str) -> int:
        """Tests write access with a no-op write to a DNS name's members, and reads back. Returns their number.

        Needs no permit, and never overlaps this adapter's changes. Raises Conflict if another change is pending or appears, or
        the vendor's refusal.
        """
        boards, memory = await self.look()
        held, board = self.record_set(name, boards, memory), self._board(name, boards)
        if held is None or board is None:
            return 0
        positions = positions_of(held, board)
        keys = [positions[one.value].key for one in held.members if not one.foreign]
        for part in self._batches(keys):
            async with self._writing:
                await self._touch(name, part)
        return len(keys)

    async def _touch(self, name: str, keys: Sequence[str]) -> None:
        boards, memory = await self._read_snapshot()
        board = self._board(name, boards)
        if board is None or not board.states.keys() >= set(keys):
            raise Conflict(
                f"{self.where}: a load balancer target or routing control of {name} was deleted since failover last read it"
            )
        if self.vendor.restates and memory.of(board).pending:
            raise Conflict(
                f"{self.where}: nothing was written, because an earlier change by "
                "failover is still pending and may yet take effect"
            )

        def send() -> None:
            with self._last_check.of(lambda: None):
                self.vendor.touch(board, keys)

        await self._requests.call(send, urgent=True)
        boards, later = await self._read_snapshot()
        shown = self._board(name, boards)
        if later != memory or shown is None or shown.positions != board.positions:
            said = (
                f"the routing of {name} changed during a write that should have changed nothing: check "
                f"the current routing with `failover dns discover {self.name}`"
            )
            raise Conflict(f"{self.where}: {said}")

    def forget(self) -> None:
        """Does nothing, because all state is in the store."""

    async def close(self) -> None:
        """End the threads. The zone may be used again afterwards."""
        self._requests.close()

    async def _published(self) -> PublishedServers:
        return PublishedServers(addresses={}, own=True)

    async def _remove(
        self, permit: Permit, keys: Sequence[tuple[str, str]], fence: FenceRecord | None
    ) -> int:
        return 0


def _enabled_targets(held: RecordSet | None) -> dict[str, Weight]:
    """The members that are on, with their dials if they have any."""
    if held is None:
        return {}
    return {
        value: weight if held.has_dials else 1 for value in held.values if (weight := held.weight_of(value))
    }
