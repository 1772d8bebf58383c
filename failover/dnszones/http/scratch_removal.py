"""Deletes the temporary (`scratch`) records with which a DNS selftest tries out changes, at a provider with an HTTP API."""

from abc import abstractmethod
from collections.abc import Callable, Sequence
from functools import partial

from failover.dnszones.adapter import ZoneAdapter
from failover.dnszones.http.delta import Delta
from failover.dnszones.http.provider_records import ProviderRecords, RecordKey, fence_key, fences_of
from failover.model.permit import Permit
from failover.model.records import FenceRecord
from failover.model.scratch_names import SCRATCH


class ScratchRemoval(ZoneAdapter):
    """The mixin of `ProviderZone` that deletes a selftest's scratch records. `ProviderZone` implements the requests."""

    @abstractmethod
    async def _fetch(
        self, keys: Sequence[RecordKey], *, urgent: bool
    ) -> dict[RecordKey, ProviderRecords]: ...

    @abstractmethod
    async def _submit_with_retries(self, delta: Delta, require_permit: Callable[[], None]) -> str: ...

    async def _remove(self, permit: Permit, keys: Sequence[RecordKey], fence: FenceRecord | None) -> int:
        """Deletes the records and returns how many existed. Raises Conflict if the selftest's marker record is not `fence`."""
        held: dict[RecordKey, ProviderRecords] = {}
        for key in (*keys, fence_key(SCRATCH, self._apex)):
            if found := (await self._fetch([key], urgent=False)).get(key):
                held[key] = found
        self._require_scratch_fence(fences_of(held, [SCRATCH], self._apex), fence)
        if held:
            delta = Delta(deletions=tuple(item for one in held.values() for item in one.raw))
            await self._submit_with_retries(delta, partial(self._require_valid, permit))
        return len(held)
