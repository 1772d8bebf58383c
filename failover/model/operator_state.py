"""Holds the operators' decisions that must outlive a restart, as one small document in the store.

A *pause* stops automation. A *cordon* keeps new replicas out of a cluster or region, or stops a vantage from voting. A required
review (`doubt`) blocks all changes because the journal is missing, was restored or contradicts the fleet.
"""

from datetime import datetime

from failover.model.codec import encode_keeping_unknown, from_newer, later
from failover.model.ids import VantageName
from failover.model.snapshot import Cordon, cordoned_vantages
from failover.model.values import replace, value_type

OPERATOR_STATE_KEY = "people"


@value_type
class Pause:
    """Automation is paused: by whom, why and since when (I23)."""

    by: str
    reason: str
    at: datetime

    def __str__(self) -> str:
        why = f": {self.reason}" if self.reason else ""
        return f"paused by {self.by} at {self.at:%Y-%m-%d %H:%M} UTC{why}"


@value_type
class OperatorState:
    """The current pause, cordons and required review.

    `doubt` says why a person must review the fleet before anything is changed (I28), or is "". `doubt_resolved_at` is the time
    of the last review; the store may lack earlier deploys. Runs that failed before `patience_from` no longer delay automation.
    `later(None)` gives the default of a field that older stored documents lack.
    """

    pause: Pause | None = None
    cordons: tuple[Cordon, ...] = ()
    doubt: str = ""
    doubt_resolved_at_head: int = 0
    patience_from: datetime | None = None
    doubt_resolved_at: datetime | None = later(None)

    def with_cordon(self, cordon: Cordon) -> OperatorState:
        """Add or replace the cordon of a target."""
        return replace(self, cordons=(*(c for c in self.cordons if c.target != cordon.target), cordon))

    def without_cordon(self, target: str) -> OperatorState:
        return replace(self, cordons=tuple(c for c in self.cordons if c.target != target))

    @property
    def cordoned_vantages(self) -> frozenset[VantageName]:
        return cordoned_vantages(self.cordons)

    def to_json(self, stored: str = "") -> str:
        """Serializes the state, keeping any fields of the `stored` document that this version does not know."""
        return encode_keeping_unknown(OperatorState, stored, self)

    @classmethod
    def from_json(cls, text: str) -> OperatorState:
        import json

        return from_newer(cls, json.loads(text))
