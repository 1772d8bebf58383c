"""Stores the operator decisions that must outlive a restart, as one small document (`People`): pause, cordons and required
reviews.
"""

from dataclasses import dataclass, replace
from datetime import datetime

from failover.model.codec import encode_keeping_unknown, from_newer, later
from failover.model.ids import VantageName
from failover.model.snapshot import Cordon, cordoned_vantages

OPERATOR_STATE_KEY = "people"


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause:
    """Automation is paused: by whom, why and since when (I23)."""

    by: str
    reason: str
    at: datetime

    def __str__(self) -> str:
        why = f": {self.reason}" if self.reason else ""
        return f"paused by {self.by} at {self.at:%Y-%m-%d %H:%M} UTC{why}"


@dataclass(frozen=True, slots=True, kw_only=True)
class OperatorState:
    """Pause and cordons. `doubt`: why a person must review before anything is changed (I28), or "". `patience_from`: failed
    runs before this time no longer delay automation. `doubt_resolved_at`: the store may lack deploys from before this time.
    """

    pause: Pause | None = None
    cordons: tuple[Cordon, ...] = ()
    doubt: str = ""
    doubt_resolved_at_head: int = 0
    patience_from: datetime | None = None
    doubt_resolved_at: datetime | None = later(None)

    def with_cordon(self, cordon: Cordon) -> "OperatorState":
        """Add or replace the cordon of a target."""
        return replace(self, cordons=(*(c for c in self.cordons if c.target != cordon.target), cordon))

    def without_cordon(self, target: str) -> "OperatorState":
        return replace(self, cordons=tuple(c for c in self.cordons if c.target != target))

    @property
    def cordoned_vantages(self) -> frozenset[VantageName]:
        return cordoned_vantages(self.cordons)

    def to_json(self, stored: str = "") -> str:
        """The document that takes the place of `stored`."""
        return encode_keeping_unknown(OperatorState, stored, self)

    @classmethod
    def from_json(cls, text: str) -> "OperatorState":
        import json

        return from_newer(cls, json.loads(text))
