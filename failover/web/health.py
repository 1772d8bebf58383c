"""Serves `/livez` and `/readyz` from a separate thread, so that a stalled event loop can be reported."""

import asyncio
import socket
import threading
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field

STALL_MAX_S = 30.0
"""The health checks fail once the event loop has stalled for this long, which exceeds any normal stall in the largest fleet."""
REQUEST_S = 1.0


@dataclass(slots=True)
class Health:
    """The process's health, which never depends on leadership, etcd's quorum or the state of a region.

    `ready`: the process has started and answers requests. `turned_at`: the monotonic time at which the event loop last ran.
    """

    ready: bool = False
    turned_at: float = field(default_factory=time.monotonic)

    def answer(self, path: str) -> tuple[int, str]:
        still_s = time.monotonic() - self.turned_at
        if path not in ("/livez", "/readyz"):
            return 404, "not found: use /livez or /readyz"
        if still_s > STALL_MAX_S:
            return 503, f"the event loop has been blocked for {still_s:.0f} s"
        return (200, "ok") if self.ready or path == "/livez" else (503, "starting")


@asynccontextmanager
async def serving_health(health: Health, host: str, port: int) -> AsyncIterator[None]:
    """Serves `/livez` and `/readyz` while the context is open. Raises OSError if the port cannot be bound."""
    listener = socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
    loop, turn = asyncio.get_running_loop(), list[asyncio.TimerHandle]()

    def note_turn() -> None:
        health.turned_at, turn[:] = time.monotonic(), [loop.call_later(1.0, note_turn)]

    note_turn()
    threading.Thread(target=_serve, args=(listener, health), name="health", daemon=True).start()
    try:
        yield
    finally:
        turn[0].cancel()
        listener.close()


def _serve(listener: socket.socket, health: Health) -> None:
    while listener.fileno() >= 0:
        with suppress(OSError), listener.accept()[0] as connection:
            connection.settimeout(REQUEST_S)
            words = connection.recv(4096).decode("latin-1").split()
            status, text = health.answer("".join(words[1:2]).partition("?")[0])
            head = f"HTTP/1.0 {status} -\r\nContent-Type: text/plain\r\nContent-Length: {len(text) + 1}"
            connection.sendall(f"{head}\r\n\r\n{text}\n".encode())
