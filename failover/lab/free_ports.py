"""Free ports for servers of a lab: each process takes blocks of its own, so that two labs never choose the same port."""

import secrets
import socket
import threading

FIRST, LAST = 10_000, 32_000
"""Below the ports that Linux gives to outgoing connections (from 32,768), none of which can then take a chosen port."""
BLOCK = 100

_held: list[socket.socket] = []
"""The first port of each block stays bound until this process ends, which shows other processes that the block is taken."""
_next = _end = 0
_choosing = threading.Lock()


def free_ports(count: int) -> list[int]:
    """Ports that nothing listens on at any address, for TCP and UDP. No port is given twice. Raises OSError without any."""
    global _next, _end
    found: list[int] = []
    with _choosing:
        while len(found) < count:
            if _next == _end:
                _next, _end = _take_block()
            if _is_free(_next):
                found.append(_next)
            _next += 1
    return found


def _take_block() -> tuple[int, int]:
    """The next port and the end of a block that no other process holds."""
    blocks = (LAST - FIRST) // BLOCK
    start = secrets.randbelow(
        blocks
    )  # a random block, since ports that were in use just now may not be free yet
    for number in range(blocks):
        first = FIRST + (start + number) % blocks * BLOCK
        guard = socket.socket()
        try:
            guard.bind(("127.0.0.1", first))
        except OSError:
            guard.close()
            continue
        _held.append(guard)
        return first + 1, first + BLOCK
    raise OSError(f"no free ports between {FIRST} and {LAST}")


def _is_free(port: int) -> bool:
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(socket.AF_INET, kind) as probe:
            try:
                probe.bind(("", port))
            except OSError:
                return False
    return True
