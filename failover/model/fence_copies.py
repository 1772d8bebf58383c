"""The copies that a fence ConfigMap keeps beside its epoch, for a controller whose store has lost them, and their text."""

import json
from enum import StrEnum
from typing import TypeVar

from failover.model.codec import canonical_json, digest, from_newer, to_plain

T = TypeVar("T")


class CopyKey(StrEnum):
    """The key of each copy in the ConfigMap."""

    BASELINES = "baselines"
    PAGES = "pages"

    @property
    def fenced(self) -> bool:
        """Whether the write needs the fence's epoch or a later one. A controller without any epoch pages too."""
        return self is CopyKey.BASELINES


def text_of_copy(copy: object) -> str:
    """JSON with a checksum, by which a reader notices an edit."""
    plain = to_plain(copy)
    return canonical_json(plain | {"checksum": digest(plain)[:16]})


def decoded_copy(target: type[T], text: str) -> T | None:
    """None for a text that is empty, damaged or edited. Skips fields that a later release has added."""
    try:
        plain = json.loads(text)
        if not isinstance(plain, dict) or plain.pop("checksum", None) != digest(plain)[:16]:
            return None
        return from_newer(target, plain)
    except (ValueError, TypeError, RecursionError):
        return None
