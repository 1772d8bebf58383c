"""Tells a missing file from one that may not be looked at."""

from pathlib import Path


def is_present(path: Path) -> bool:
    """Raises OSError where that is unknown, as in a folder without permission. `Path.exists` would answer False."""
    try:
        path.stat()
    except FileNotFoundError, NotADirectoryError:
        return False
    return True
