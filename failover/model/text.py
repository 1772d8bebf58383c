"""Formats text for people, and sanitizes untrusted text from vantages, API servers, proxies and users."""

from collections.abc import Iterable


def one_line(text: object, longest: int | None = None) -> str:
    """The text on one line, without control characters, escape sequences and marks that change the direction of writing.

    So it can neither steer a terminal nor break a table, and a line of a log stays one line. `longest`: characters that are kept.
    """
    found = text if isinstance(text, str) else str(text)
    if not found.isprintable():
        found = " ".join("".join([one if one.isprintable() else " " for one in found]).split())
    return found if longest is None or len(found) <= longest else f"{found[: longest - 1]}…"


def join_abbreviated(texts: Iterable[str], named: int = 5) -> str:
    """Join the first `named` texts and count the rest, for example `a, b, and 3 more`."""
    found = list(texts)
    more = len(found) - named
    return ", ".join([*found[:named], *([f"and {more} more"] if more > 0 else [])])


def counted(number: int, noun: str) -> str:
    """`1 object`, `3 objects`."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


def short_duration(seconds: float | None) -> str:
    """`3 s`, `5 min`, `2 h`, `4 d`: short, for tables."""
    if seconds is None:
        return "-"
    for limit, size, unit in ((120, 1, "s"), (7200, 60, "min"), (172800, 3600, "h")):
        if seconds < limit:
            return f"{seconds / size:.0f} {unit}"
    return f"{seconds / 86400:.0f} d"


def exact_duration(seconds: float) -> str:
    """`25s`, `90s`, `5m`, `2h`: as a policy file or a flag takes it."""
    for size, unit in ((3600, "h"), (60, "m")):
        if seconds and not seconds % size:
            return f"{seconds / size:.0f}{unit}"
    return f"{seconds:.3f}".rstrip("0").removesuffix(".") + "s"


def without_name(sentence: str, name: str) -> str:
    """Strip a leading `name: ` from a sentence, for output that already shows the name."""
    for prefix in (f"{name}: ", f"zone {name}: ", f"cluster {name}: "):
        if sentence.startswith(prefix):
            return without_name(sentence.removeprefix(prefix), name)
    return sentence


def capitalised(text: str) -> str:
    """The text with a capital first letter; the rest stays as it is."""
    return text[:1].upper() + text[1:]


class ToldErrors:
    """Remembers the errors that some output has shown, so that it shows each once."""

    def __init__(self) -> None:
        self._subjects: dict[str, list[str]] = {}
        self._latest = ""

    def news(self, subject: str, error: str) -> str | None:
        """The end of a sentence about the subject's failure: the error, or a reference to it. None if both were told."""
        told = self._subjects.setdefault(error, [])
        if subject in told:
            return None
        told.append(subject)
        follows, self._latest = self._latest == error, error
        if not error:
            return ""
        if len(told) == 1:
            return f": {error}"
        return ", for the same reason" if follows else f", for the same reason as {told[0]}"


def run_kind_text(run_kind: str) -> str:
    """Return the manual's word for a kind of run. JSON and the journal have the kind itself."""
    return {"preparation": "pre-scaling", "switch": "switchover", "pending-steps": "pending-step run"}.get(
        run_kind, run_kind
    )
