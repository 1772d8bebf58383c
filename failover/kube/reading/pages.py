"""Decodes pages of API lists, one page per event loop iteration.

A malformed object is reported separately, and the rest of its page is still used.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from weakref import WeakKeyDictionary

from msgspec import Raw, Struct, json

from failover.kube.reading.shapes import ApiShape


class _ListMetadata(Struct, gc=False, rename={"more": "continue", "version": "resourceVersion"}):
    more: str | None = None
    version: str | None = None


class _ListOf[T](ApiShape):
    items: list[T] | None
    kind: str | None = None
    metadata: _ListMetadata | None = None

    def found(self) -> list[T]:
        """The list's items. Raises ValueError if they are `null`, which is valid only for an empty metadata list."""
        if self.items is None and self.kind != "PartialObjectMetadataList":
            raise ValueError("its items are null")
        return self.items or []


@dataclass(frozen=True, slots=True)
class MalformedObject:
    """An object that cannot be decoded: its JSON, and the error."""

    text: bytes
    problem: str


@dataclass(frozen=True, slots=True)
class ListPage[T]:
    """One page of a list. `odd`: the objects that could not be decoded. `more`: the next page's token, "" on the last page.
    `version`: the list's resourceVersion, 0 if not numeric.
    """

    items: list[T]
    odd: tuple[MalformedObject, ...]
    more: str
    version: int = 0


class PageDecoder[T]:
    """Decodes pages of one kind of objects."""

    def __init__(self, kind: type[T]) -> None:
        self._page = json.Decoder(_ListOf[kind])  # type: ignore[valid-type]
        self._one = json.Decoder(kind)

    def decode(self, text: bytes) -> ListPage[T]:
        """Decodes one page. Raises ValueError if the text is not a list of objects."""
        try:
            found = self._page.decode(text)
        except ValueError, RecursionError:
            return self._decode_individually(text)
        return ListPage(found.found(), (), _continue_token(found), _version(found))

    def decode_one(self, text: Raw) -> T | MalformedObject:
        try:
            return self._one.decode(text)
        except (ValueError, RecursionError) as error:
            return MalformedObject(bytes(text), str(error))

    def _decode_individually(self, text: bytes) -> ListPage[T]:
        """Decodes a page object by object, because at least one object is malformed."""
        try:
            page = _RAW.decode(text)
        except RecursionError:
            raise ValueError("it is nested too deeply") from None
        items, odd = [], []
        for one in page.found():
            if not bytes(one).startswith(b"{"):
                raise ValueError("an item in the API server's list is not a JSON object")
            try:
                items.append(self._one.decode(one))
            except (ValueError, RecursionError) as error:
                odd.append(MalformedObject(bytes(one), str(error)))
        return ListPage(items, tuple(odd), _continue_token(page), _version(page))


_RAW: json.Decoder[_ListOf[Raw]] = json.Decoder(_ListOf[Raw])


def _continue_token[T](page: _ListOf[T]) -> str:
    return (page.metadata.more if page.metadata is not None else None) or ""


def _version[T](page: _ListOf[T]) -> int:
    return parse_resource_version(page.metadata.version if page.metadata is not None else None)


def parse_resource_version(text: str | None) -> int:
    """Parses a resourceVersion; 0 if it is not numeric. Versions are comparable within one kind and cluster."""
    return int(text) if text and text.isascii() and text.isdecimal() and len(text) < 40 else 0


class _LoopTurnQueue:
    """The queue of tasks waiting for an event loop iteration. Keeps no reference to the loop, so that the loop can be freed."""

    def __init__(self) -> None:
        self._waiting: deque[asyncio.Future[None]] = deque()

    def add(self, turn: asyncio.Future[None]) -> None:
        self._waiting.append(turn)
        if len(self._waiting) == 1:
            asyncio.get_running_loop().call_soon(self._next)

    def _next(self) -> None:
        """Wakes the first waiting task, and schedules the next for the following event loop iteration."""
        turn = self._waiting.popleft()
        if not turn.done():  # else who waited was cancelled
            turn.set_result(None)
        if self._waiting:
            asyncio.get_running_loop().call_soon(self._next)


_TURNS: WeakKeyDictionary[asyncio.AbstractEventLoop, _LoopTurnQueue] = WeakKeyDictionary()


async def run_in_own_iteration[R](work: Callable[[], R]) -> R:
    """Runs `work` in an event loop iteration of its own.

    Pages of many clusters can arrive at once. Decoding them all in one iteration would delay the probes.
    """
    loop = asyncio.get_running_loop()
    turn: asyncio.Future[None] = loop.create_future()
    _TURNS.setdefault(loop, _LoopTurnQueue()).add(turn)
    await turn
    return work()
