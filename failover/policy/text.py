"""Decodes text files as people save them: UTF-8, or UTF-16 and UTF-32 with a byte order mark or recognisable without."""

import codecs
import re

from failover.model.reasons import Problem
from failover.policy.lookalikes import BLANK, INVISIBLE, ZERO_WIDTH
from failover.policy.marked import Source

BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
ENCODING_PATTERNS = (
    (re.compile(rb"\0\0\0[^\0]"), "utf-32-be"),
    (re.compile(rb"[^\0]\0\0\0"), "utf-32-le"),
    (re.compile(rb"\0[^\0]"), "utf-16-be"),
    (re.compile(rb"[^\0]\0"), "utf-16-le"),
)
"""Patterns that detect the encoding without a byte order mark, if the first character is ASCII (YAML 1.2, section 5.2)."""


class NotText(ValueError):
    """The bytes are invalid in the file's encoding. `line` and `column` locate the first invalid byte, counting from 1."""

    def __init__(self, sentence: str, line: int, column: int) -> None:
        self.line, self.column = line, column
        super().__init__(sentence)


def _encoding_of(data: bytes) -> tuple[bytes, str]:
    """The byte order mark, if any, and the encoding."""
    mark, encoding = next(
        ((mark, name) for mark, name in BYTE_ORDER_MARKS if data.startswith(mark)), (b"", "")
    )
    if not mark:
        encoding = next((name for begins, name in ENCODING_PATTERNS if begins.match(data)), "utf-8")
    return mark, encoding


def encode_like(text: str, before: bytes) -> bytes:
    """A file's new text, with the byte order mark and the encoding that the file had."""
    mark, encoding = _encoding_of(before)
    return mark + text.encode(encoding)


def decode_text(data: bytes) -> str:
    """The text of a file, without its byte order mark. Raises NotText."""
    mark, encoding = _encoding_of(data)
    data = data[len(mark) :]
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        before = data[: error.start].decode(encoding)
        line, column = Source("", before).place(len(before))
        sentence = (
            f"is not {encoding[:6].rstrip('-').upper()} text: byte 0x{data[error.start]:02x} "
            "is invalid at this position; save the file as UTF-8"
        )
        raise NotText(sentence, line, column) from None


_BLOCK_SCALAR = r"^(?P<indent> *+)[ -~]*[:-] [|>][-+0-9]*[ \r]*(?:#.*)?$(?:\n(?:(?P=indent) .*|[ \r]*$))*"
_QUOTE_OR_COMMENT = r""""(?:[^"\\\n]|\\.)*"|'[^'\n]*'|#.*"""
_ODD_SPACE = re.compile(
    rf"({_BLOCK_SCALAR}|{_QUOTE_OR_COMMENT}|(?<=\w)[{INVISIBLE}]++(?=\w))|(?P<blank>[{BLANK}])|[{ZERO_WIDTH}]",
    re.MULTILINE,
)


def odd_spaces(text: str) -> list[int]:
    """Returns the offsets of space-like or invisible characters that YAML does not treat as spaces.

    Those in quotes, comments and block scalars, or between letters, may be meant, and do not count.
    """
    return [match.start() for match in _ODD_SPACE.finditer(text) if match[1] is None]


def with_plain_spaces(text: str) -> str:
    """Returns the text as it looks: each character that `odd_spaces` finds becomes a space, or nothing if it has no width."""
    return _ODD_SPACE.sub(lambda match: match[1] or (" " if match["blank"] else ""), text)


def odd_space_warning(file: str, text: str, odd: list[int]) -> Problem:
    """Returns a warning about the space-like characters at the offsets `odd`."""
    line, column = Source(file, text).place(odd[0])
    more = (
        f", and so {'is' if len(odd) == 2 else 'are'} {len(odd) - 1:,} more in this file"
        if len(odd) > 1
        else ""
    )
    code = f"U+{ord(text[odd[0]]):04X}"
    sentence = (
        f"a character that looks like a space ({code}) is read as a normal space{more}"
        if text[odd[0]].isspace()
        else f"an invisible character ({code}) is ignored{more}"
    )
    return Problem(file=file, line=line, column=column, sentence=sentence, warning=True)
