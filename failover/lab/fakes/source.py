"""A fake for the controller's reader of policy files, for simulations and tests that build their policies in memory."""

from pathlib import Path

from failover.controller.policies.policy_watcher import PolicySource
from failover.model.policy import Policy


class InMemoryPolicySource(PolicySource):
    """A policy source that never changes by itself: the caller gives the controller each policy, and sets `problems`."""

    def __init__(self) -> None:
        super().__init__(Path("/dev/null"))

    async def refresh(self, *, again: bool = False) -> Policy | None:
        return None

    def require_valid(self) -> None:
        """Do nothing: this source's manifests do not depend on policy files."""
