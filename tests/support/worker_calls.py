"""Functions for worker processes to run. A worker imports this module, so it imports little."""

import os
from pathlib import Path


def process_id(*_: object) -> int:
    return os.getpid()


def compute_forever(began: Path) -> None:
    """Writes the process's id into the file, and keeps a core busy."""
    written = began.with_suffix(".new")
    written.write_text(str(os.getpid()))
    written.rename(began)
    while True:
        pass


def end_unless_in(snapshot: object, policy: object, process: int) -> str:
    if os.getpid() != process:
        os._exit(1)
    return "planned"


def raise_error(kind: type[Exception], argument: object) -> None:
    raise kind(argument)
