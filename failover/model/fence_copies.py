"""Encodes and decodes the backups (`copies`) that controllers keep in each cluster, in case their store loses the originals.

There are two: the replica counts of normal operation (`baselines`), and the state of the alerts that page people (`pages`).
Both live in the fence ConfigMap, whose main job is to lock out former leaders by holding the current leader's number (`epoch`).
"""

import json
from enum import StrEnum

from failover.model.codec import canonical_json, digest, from_newer, to_plain


class CopyKey(StrEnum):
    """The key of each copy in the ConfigMap."""

    BASELINES = "baselines"
    PAGES = "pages"

    @property
    def fenced(self) -> bool:
        """Whether writing this copy needs the fence's epoch or a later one. Pages do not, because a controller without an epoch
        also pages.
        """
        return self is CopyKey.BASELINES


def encode_copy(copy: object) -> str:
    """JSON with a checksum, by which a reader notices an edit."""
    plain = to_plain(copy)
    return canonical_json(plain | {"checksum": digest(plain)[:16]})


def decoded_copy[T](target: type[T], text: str) -> T | None:
    """Decode a copy, skipping fields from later releases. Return None if the text is empty, damaged or edited."""
    try:
        plain = json.loads(text)
        if not isinstance(plain, dict) or plain.pop("checksum", None) != digest(plain)[:16]:
            return None
        return from_newer(target, plain)
    except ValueError, TypeError, RecursionError:
        return None
