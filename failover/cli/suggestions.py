"""Suggests the nearest known name for a mistyped one."""

import difflib
from collections.abc import Iterable

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop


def no_such(what: str, name: str, known: Iterable[str]) -> str:
    """Return `there is no application 'shp'; did you mean 'shop'?`, or list the known names if none is close."""
    names = sorted(known)
    close = difflib.get_close_matches(name[:120], names, n=1, cutoff=0.6)
    if close:
        return f"there is no {what} {name!r}; did you mean {close[0]!r}?"
    more = f", and {len(names) - 20} more" if len(names) > 20 else ""
    return f"there is no {what} {name!r}; there are {', '.join(names[:20]) or 'none'}{more}"


def one_of(option: str, value: str, known: Iterable[str]) -> str:
    """Return the option's value if it is one of `known`. Otherwise raise Stop with exit code 64."""
    names = list(known)
    if value not in names:
        raise Stop(exit_codes.USAGE, f"{option} {value}: {no_such('kind', value, names)}")
    return value
