"""Interprets unquoted YAML scalars: by YAML 1.2 in policies, and as `kubectl` does in Kubernetes manifests."""

import math
import re
import struct
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache
from typing import Any

NUMBER_LENGTH_MAX = 40
_INTEGER = re.compile(r"[-+]?(0|[1-9][0-9]*)")
_FLOAT = re.compile(r"[-+]?([0-9]+\.[0-9]*|\.[0-9]+|[0-9]+)([eE][-+]?[0-9]+)?")
_WORDS = {
    "": None, "null": None, "~": None, "Null": None, "NULL": None,
    "true": True, "True": True, "TRUE": True, "false": False, "False": False, "FALSE": False,
}  # fmt: skip


def plain_value(text: str) -> Any:
    """Converts `true`, `false`, `null` and decimal numbers (YAML 1.2 core). `no`, `on`, `017` and `12:30` stay strings."""
    return text if len(text) > NUMBER_LENGTH_MAX else _plain_value(text)


@lru_cache(maxsize=4096)
def _plain_value(text: str) -> Any:
    if text in _WORDS:
        return _WORDS[text]
    if _INTEGER.fullmatch(text) and len(text) < 20:
        return int(text)
    if _FLOAT.fullmatch(text) and not text.lstrip("+-").startswith("0" * 2):
        return float(text) if not text.lstrip("+-").isdigit() else text
    return text


_KUBERNETES_WORDS = {
    **_WORDS,
    **dict.fromkeys(("y", "Y", "yes", "Yes", "YES", "on", "On", "ON"), True),
    **dict.fromkeys(("n", "N", "no", "No", "NO", "off", "Off", "OFF"), False),
    **{f"{sign}.{word}": float(f"{sign}inf") for sign in ("", "+", "-") for word in ("inf", "Inf", "INF")},
    **dict.fromkeys((".nan", ".NaN", ".NAN"), math.nan),
}
_WHOLE_NUMBERS = (
    (re.compile(r"([-+]?)0[xX]0*([0-9a-fA-F]{1,16})"), 16),
    (re.compile(r"([-+]?)0[oO]?0*([0-7]{1,22})"), 8),
    (re.compile(r"([-+]?)0[bB]0*([01]{1,64})"), 2),
    (re.compile(r"0b([-+])0*([01]{1,64})"), 2),
    (re.compile(r"([-+]?)(0|[1-9][0-9]{0,19})"), 10),
)
_FRACTION = re.compile(r"\.[0-9]+(_[0-9]+)*([eE][-+]?[0-9]+(_[0-9]+)*)?")
_INT64 = range(-(2**63), 2**63)


def kubernetes_value(text: str) -> Any:
    """Converts an unquoted scalar as `kubectl` does (YAML 1.1): `on` and `y` are true, `0644` is octal, `08` and `1_000` are
    numbers.
    """
    if text in _KUBERNETES_WORDS:
        return _KUBERNETES_WORDS[text]
    if text[0] not in "+-.0123456789" or (text[0] == "." and not _FRACTION.fullmatch(text)):
        return text
    digits = text.replace("_", "")
    for pattern, base in _WHOLE_NUMBERS:
        if match := pattern.fullmatch(digits):
            whole = int(match[1] + match[2], base)
            if whole in _INT64:
                return whole
            if whole < 2**64 and not match[1]:
                return float(whole)
    if not _FLOAT.fullmatch(digits) or math.isinf(number := float(digits)):
        return text
    # kubectl sends JSON, in which a number without a fraction is a whole one.
    shortest = int(Decimal(repr(number)))
    return shortest if number.is_integer() and shortest in _INT64 else number


def kubernetes_key(value: Any) -> str | None:
    """The text that `kubectl` makes of a key: `on` becomes `true`, and `0x10` becomes `16`. None for what it refuses."""
    if isinstance(value, str):
        return value
    if isinstance(value, bool | int):
        return str(value).lower()
    if not isinstance(value, float) or abs(value) > 3e38:
        return None
    single = struct.pack("f", value)  # it keeps the digits of a 32-bit number
    texts = (f"{struct.unpack('f', single)[0]:.{digits}g}" for digits in range(1, 10))
    return next(text for text in texts if struct.pack("f", float(text)) == single)


@dataclass(frozen=True, slots=True, kw_only=True)
class Dialect:
    """Holds the YAML rules for one kind of file: policies or manifests.

    `plain` converts an unquoted scalar, and `depth_max` limits nesting. With `secret`, error messages must not quote values.
    """

    plain: Callable[[str], Any]
    depth_max: int
    secret: bool = False


POLICY = Dialect(plain=plain_value, depth_max=32)
KUBERNETES = Dialect(plain=kubernetes_value, depth_max=100, secret=True)
"""The rules for manifests. The depth limit is high because a CustomResourceDefinition can nest 50 levels or more."""
