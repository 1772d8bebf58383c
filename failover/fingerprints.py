"""Tells whether files have changed."""

from collections.abc import Iterable
from pathlib import Path

Fingerprint = tuple[tuple[str, int, int], ...]


def fingerprint(paths: Iterable[Path]) -> Fingerprint:
    """The name, size and ctime of each file, to detect that a reload is needed.

    ctime also changes with permissions, so fixing a world-writable file causes a reload.
    """
    found = []
    for path in paths:
        try:
            stat = path.stat()
        except OSError, ValueError:
            continue
        found.append((str(path), stat.st_size, stat.st_ctime_ns))
    return tuple(found)
