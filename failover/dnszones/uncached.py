"""Marks the reads behind a command, which must show what a person has just changed at the provider."""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

_UNCACHED: ContextVar[bool] = ContextVar("uncached", default=False)


@contextmanager
def uncached() -> Iterator[None]:
    """Zone reads inside this block, and in tasks started there, renew the cached lists that a failback depends on."""
    token = _UNCACHED.set(True)
    try:
        yield
    finally:
        _UNCACHED.reset(token)


def is_uncached() -> bool:
    return _UNCACHED.get()
