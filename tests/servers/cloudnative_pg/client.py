"""A client that writes numbers to every member that takes them, and remembers which were acknowledged.

It speaks just enough of PostgreSQL's protocol for simple queries without a password.
"""

import itertools
import socket
import struct
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime

PROTOCOL = 3 << 16
WRITE_EVERY_S, TRY_EVERY_S = 0.05, 0.2
TIMEOUT_S = 20.0


class Refused(OSError):
    """The server's error."""


class Connection:
    """As the user `app`, to the database `app`. Its methods raise OSError."""

    def __init__(self, address: str | None) -> None:
        if address is None:
            raise Refused("it has no address")
        self._socket = socket.create_connection((address, 5432), timeout=TIMEOUT_S)
        self._file = self._socket.makefile("rb")

    def __enter__(self) -> Connection:
        try:
            self._exchange(b"", struct.pack("!i", PROTOCOL) + b"user\0app\0database\0app\0\0")
        except OSError:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()
        self._socket.close()

    def query(self, text: str) -> list[str]:
        """The values of its one column."""
        return self._exchange(b"Q", text.encode() + b"\0")

    def _exchange(self, kind: bytes, body: bytes) -> list[str]:
        self._socket.sendall(kind + struct.pack("!i", len(body) + 4) + body)
        rows = []
        while len(head := self._file.read(5)) == 5:
            message = self._file.read(struct.unpack("!i", head[1:])[0] - 4)
            if head[:1] == b"E":
                raise Refused(message.replace(b"\0", b" ").decode())
            if head[:1] == b"D":
                rows.append(message[6:].decode())
            if head[:1] == b"Z":
                return rows
        raise Refused("the server has hung up")


@dataclass(frozen=True, slots=True)
class Write:
    """`at`: when it was acknowledged."""

    number: int
    member: str
    at: datetime


class Client:
    """`addresses`: where each member's primary is now."""

    def __init__(self, addresses: Mapping[str, Callable[[], str | None]]) -> None:
        self._addresses, self._numbers = addresses, itertools.count(1)
        self.acknowledged: list[Write] = []

    @contextmanager
    def writing(self) -> Iterator[None]:
        done = threading.Event()
        threads = [threading.Thread(target=self._write, args=(one, done)) for one in self._addresses]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            done.set()
            for thread in threads:
                thread.join()

    def _write(self, member: str, done: threading.Event) -> None:
        """A copy refuses the write, and the connection stays, as that of a pool."""
        while not done.wait(TRY_EVERY_S):
            with suppress(OSError), Connection(self._addresses[member]()) as connection:
                while not done.is_set():
                    if connection.query("select pg_is_in_recovery()") == ["t"]:
                        done.wait(TRY_EVERY_S)
                        continue
                    number = next(self._numbers)
                    connection.query(f"insert into writes values ({number})")
                    self.acknowledged.append(Write(number, member, datetime.now(UTC)))
                    done.wait(WRITE_EVERY_S)

    def since(self, at: datetime, member: str | None = None) -> list[Write]:
        return [one for one in list(self.acknowledged) if one.at > at and member in (None, one.member)]

    def lacking_at(self, member: str, since: datetime) -> list[Write]:
        """Of the writes since then, those that the member does not have. Raises OSError."""
        asked = self.since(since)
        with Connection(self._addresses[member]()) as connection:
            held = set(map(int, connection.query("select number from writes")))
        return [one for one in asked if one.number not in held]

    def takes_connections(self, member: str) -> bool:
        with suppress(OSError), Connection(self._addresses[member]()):
            return True
        return False
