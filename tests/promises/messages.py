"""Recorded HTTP messages: reading them, sending them again, and telling whether two say the same kind of thing."""

import asyncio
import contextlib
import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .readings import keys
from .relay import about


@dataclass(frozen=True, slots=True, kw_only=True)
class Message:
    """A request or an answer: its first line, its head as text, its body."""

    first: str
    head: str
    body: bytes

    @classmethod
    def of(cls, raw: bytes) -> Message:
        head, _, body = raw.partition(b"\r\n\r\n")
        return cls(first=head.split(b"\r\n")[0].decode(), head=head.decode(), body=body)

    @property
    def raw(self) -> bytes:
        return self.head.encode() + b"\r\n\r\n" + self.body

    @property
    def status(self) -> int:
        return int(self.first.split()[1])

    @property
    def data(self) -> Any:
        return json.loads(self.body)

    def with_data(self, data: Any) -> bytes:
        """The same message with another body."""
        body = json.dumps(data).encode()
        head = re.sub(r"(?i)(content-length:) *\d+", rf"\1 {len(body)}", self.head)
        return head.encode() + b"\r\n\r\n" + body


def exchanges(folder: Path) -> Iterator[tuple[str, Message, Message]]:
    """(name, request, answer) of all that is recorded in a folder."""
    for path in sorted(folder.glob("*.request")):
        request, answer = path.read_bytes(), path.with_suffix(".answer").read_bytes()
        yield path.stem, Message.of(request), Message.of(answer)


async def send(port: int, raw: bytes) -> Message:
    """Send bytes to a port of this test's own; the answer."""
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(raw)
    head = await reader.readuntil(b"\r\n\r\n")
    length = re.search(rb"(?i)\r\ncontent-length: *(\d+)", head)
    body = await reader.readexactly(int(length.group(1))) if length else b""
    writer.close()
    return Message.of(head + body)


LEFT_OUT = ("record_zones", "adopt", "patience_s", "weights", ".own", ".certificate_only")
"""Keys that a plan or a probe has only where they say more than nothing."""


class OldController:
    """Answers as a controller of the release did, on whatever it is served; keeps what it was asked."""

    def __init__(self, folder: Path) -> None:
        self.recorded = {name: (request, answer) for name, request, answer in exchanges(folder)}
        self.asked: list[tuple[str, Message]] = []
        self.heard = asyncio.Event()

    def answer(self, name: str, data: Any) -> None:
        """Answer with other data."""
        request, answer = self.recorded[name]
        self.recorded[name] = request, Message.of(answer.with_data(data))

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """One connection."""
        with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                length = re.search(rb"(?i)\r\ncontent-length: *(\d+)", head)
                request = head + (await reader.readexactly(int(length.group(1))) if length else b"")
                name = next(
                    name
                    for status in (b"200", b"404", b"409")
                    if (name := about(request, b" " + status)) in self.recorded
                )
                self.asked.append((name, Message.of(request)))
                self.heard.set()
                writer.write(self.recorded[name][1].raw)
                await writer.drain()
        writer.close()


def unlike(then: Any, now: Any, *, exactly: bool = False) -> list[str]:
    """Keys of `then` that `now` lacks, or that hold another type. `exactly`: for a reader that refuses keys which it does not know."""
    return differences(keys(then, ""), keys(now, ""), exactly=exactly)


def differences(then: Iterable[str], now: Iterable[str], *, exactly: bool = False) -> list[str]:
    """The same for keys as lines of text. What would stand in a list that is empty says nothing."""
    old, new = _types(then), _types(now)
    missing = (place for place in old if place not in new and not _in_empty_list(place, new))
    wrong = [f"{place} is gone" for place in missing if not place.removesuffix("[]").endswith(LEFT_OUT)]
    for place in old.keys() & new.keys():
        one, other = old[place] - {"null"}, new[place] - {"null"}
        if one and other and not one & other:
            wrong.append(f"{place} was {', '.join(one)} and is {', '.join(other)}")
    if exactly:
        wrong += [f"{place} is new" for place in new if place not in old and not _in_empty_list(place, old)]
    return sorted(wrong)


def _types(lines: Iterable[str]) -> dict[str, set[str]]:
    found: dict[str, set[str]] = {}
    for line in lines:
        place, _, kind = line.rpartition(" ")
        found.setdefault(place, set()).add(kind)
    return found


def _in_empty_list(place: str, found: dict[str, set[str]]) -> bool:
    """Whether it lies inside something that holds nothing there: a list without items, or a null."""
    parts = re.split(r"(?=\.)|(?=\[\])", place)
    above = ["".join(parts[:end]) for end in range(1, len(parts))]
    return any(
        one in found and (found[one] == {"null"} or (found[one] == {"list"} and f"{one}[]" not in found))
        for one in above
    )
