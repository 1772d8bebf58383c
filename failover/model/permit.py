"""A `Permit` is the short-lived proof that one change has passed the safety rules (`guards`).

Every method that changes a cluster, DNS zone or database needs a permit, and only `execution/guards/permits.py` creates them.
"""

from dataclasses import dataclass

from failover.model.ids import Epoch, IntentId


@dataclass(frozen=True, slots=True, kw_only=True)
class Permit:
    """Allows the leader numbered `epoch` to send one journaled change (`intent`) to `target`, until the monotonic time
    `expires_mono`.

    A permit expires a margin before the leader's lease ends or, for a removal, when the data that it relies on become stale.
    Adapters call `is_valid_at(now_mono)` after their last await before each send (invariant I22).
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
        """The field manager name under which the change is written to Kubernetes, for example `failover-e8` in epoch 8."""
        return f"failover-e{int(self.epoch)}"
