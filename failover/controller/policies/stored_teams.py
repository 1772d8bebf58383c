"""Stores the applications that teams upload with `failover app deploy`.

Administrators push the fleet's policy, and a team pushes only its own application, such as `shop`. Each application's pushes
are numbered revisions, counted separately from the policy's.

The document `team-pushes` holds the latest revision number of each application. Writing that number commits a push.
"""

import asyncio
import json
from datetime import datetime
from typing import Any

from failover.model.codec import canonical_json, from_plain
from failover.model.errors import PolicyError, UsageError
from failover.model.ids import Epoch
from failover.model.ports import Store, StoreReader
from failover.model.reasons import Problem
from failover.model.values import value_type
from failover.policy.teams.push import TeamPush

INDEX_KEY = "team-pushes"
REVISIONS_KEPT = 20


@value_type
class TeamRevision:
    """The record of one team push. `request` is the request's id. `undone` marks an administrator's `--undo-team-push`."""

    number: int
    by: str
    at: datetime
    reason: str = ""
    request: str = ""
    undone: bool = False
    version: str = ""
    """The version of the application's manifests, as computed with the fleet's policy at the time of the push."""

    def __str__(self) -> str:
        return f"revision {self.number}, which {self.by} pushed at {self.at:%Y-%m-%d %H:%M:%S} UTC"


@value_type
class StoredPush:
    """One revision's content (`push`), and the `history` up to it. `push` is None before the first push, and after an undo."""

    history: tuple[TeamRevision, ...] = ()
    push: TeamPush | None = None

    @property
    def number(self) -> int:
        return self.history[-1].number if self.history else 0


def _key_of(application: str, number: int) -> str:
    """Return a revision's key in the store. Keys are reused, with one spare, so an interrupted push destroys no revision."""
    return f"{INDEX_KEY}/{application}/{number % (REVISIONS_KEPT + 1)}"


def _decoded(document: Any, application: str) -> StoredPush:
    try:
        found: StoredPush = from_plain(StoredPush, document)
    except ValueError as error:
        sentence = f"the team push of {application} was stored by a newer version of failover, or is damaged: {error}"
        raise PolicyError([Problem(file="store:", sentence=sentence)]) from None
    return found


def pushes_in(reader: StoreReader) -> tuple[TeamPush, ...]:
    """Returns the pushes in force, for a command without a controller. Raises PolicyError."""
    index = sorted((reader.document(INDEX_KEY) or {}).items())
    stored = (_decoded(reader.document(_key_of(name, number)), name) for name, number in index)
    return tuple(entry.push for entry in stored if entry.push)


class TeamStore:
    """Reads and writes the teams' revisions in the store. All methods raise StoreError and PolicyError."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self._latest: dict[str, StoredPush] = {}

    async def _index(self) -> tuple[int, dict[str, int]]:
        version, text = await self.store.get(INDEX_KEY) or (0, "{}")
        return version, json.loads(text)

    async def latest(self) -> dict[str, StoredPush]:
        """Returns the latest revision of each application, and reads only those that have changed."""
        found = {}
        for name, number in sorted((await self._index())[1].items()):
            known = self._latest.get(name, StoredPush())
            found[name] = known if known.number == number else await self.read(name, number)
        self._latest = found
        return found

    async def pushes(self) -> tuple[TeamPush, ...]:
        return tuple(entry.push for entry in (await self.latest()).values() if entry.push)

    async def read(self, application: str, number: int) -> StoredPush:
        _, text = await self.store.get(_key_of(application, number)) or (0, "null")
        return await asyncio.to_thread(lambda: _decoded(json.loads(text), application))

    async def save(
        self, application: str, push: TeamPush | None, revision: TeamRevision, epoch: Epoch | None
    ) -> None:
        """Store the push as the application's next revision. Raises UsageError if another push came first."""
        version, index = await self._index()
        last = (await self.latest()).get(application, StoredPush())
        if last.number != revision.number - 1:
            raise UsageError(f"another revision of {application} was stored at the same time")
        stored = StoredPush(history=(*last.history, revision)[-REVISIONS_KEPT:], push=push)
        key, text = _key_of(application, revision.number), await asyncio.to_thread(canonical_json, stored)
        await self.store.cas(key, (await self.store.get(key) or (0, ""))[0], text, epoch=epoch)
        await self.store.cas(
            INDEX_KEY, version, canonical_json(index | {application: revision.number}), epoch=epoch
        )
