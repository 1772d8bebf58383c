"""Finds the characters that text from a wiki or a chat brings along, and that an editor does not show for what they are."""

import re

BLANK = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"
ZERO_WIDTH = "\u00ad\u200b-\u200f\u202a-\u202e\u2060\u2066-\u2069\ufeff"
INVISIBLE = BLANK + ZERO_WIDTH
LINE_LENGTH_MAX = 500
"""In a longer line, such as minified JSON, a character is unlikely to be the cause of a problem."""

STRAY = re.compile(f"(^-?|:)[{INVISIBLE}]|[{INVISIBLE}]$")
"""An invisible character where a space would be YAML's syntax."""
MISLEADING_TEXT = "this text is not what it looks like: retype it, or put it in plain quotes if it is meant"

_QUOTES = "\u00ab\u00bb\u2018-\u201f"
_DASHES = "\u2010-\u2015\u2212"
_MISLEADING = re.compile(
    f"{STRAY.pattern}|^[{_QUOTES}](.*[{_QUOTES}]|[^{_QUOTES}]*)$|^[{_DASHES}]+-?[a-z]|[!-~][{ZERO_WIDTH}]+[!-~]"
)
_GREEK_OR_CYRILLIC = "[\u0370-\u04ff]"
_KINDS = (
    (f"[{BLANK}]", "a character that only looks like a space (U+{:04X})"),
    (f"[{ZERO_WIDTH}]", "an invisible character (U+{:04X})"),
    (f"[{_QUOTES}]", "a typographic quote"),
    (f"[{_DASHES}]", "a dash that is not a plain -"),
    ("[\uff01-\uff5e]", "a full-width character"),
    (f"(?<=[A-Za-z]){_GREEK_OR_CYRILLIC}|{_GREEK_OR_CYRILLIC}(?=[A-Za-z])", "a Greek or Cyrillic letter"),
)


def lookalike_note(line: str) -> str:
    """The end of a message about this line, or "". It quotes no visible character, because the line may hold a secret."""
    if line.isascii() or len(line) > LINE_LENGTH_MAX:
        return ""
    for pattern, what in _KINDS:
        if match := re.search(pattern, line.partition(" #")[0]):
            return f"; column {match.start() + 1} of this line has {what.format(ord(match[0]))}"
    return ""


def is_misleading(unquoted: str) -> bool:
    """Whether a value only looks quoted, only looks like a flag, or hides a character. Typography inside prose does not count."""
    return not unquoted.isascii() and _MISLEADING.search(unquoted) is not None
