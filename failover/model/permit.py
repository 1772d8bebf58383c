"""The proof that one change passed the guards. Only `execution/guards/permits.py` creates it; every method that
changes something needs it.
"""

from dataclasses import dataclass

from failover.model.ids import Epoch, IntentId


@dataclass(frozen=True, slots=True, kw_only=True)
class Permit:
    """Allows one intent of one epoch until `expires_mono`.

    A permit expires a margin before the lease ends or, for a removal, when the data that it relies on become stale. Adapters
    call `is_valid_at(now_mono)` after their last await before each send (I22).
    """

    intent: IntentId
    epoch: Epoch
    target: str
    rules: tuple[str, ...]
    expires_mono: float

    def is_valid_at(self, now_mono: float) -> bool:
        return now_mono < self.expires_mono

    @property
    def field_manager(self) -> str:
        """The writer's name in Kubernetes; it contains the epoch."""
        return f"failover-e{int(self.epoch)}"
