"""Lets a simulated controller load policies that were pushed to its store, without parsing YAML.

A real push stores a `Bundle` of policy files. A simulated bundle holds only the policy's version ID (`generation`), under which
the simulation keeps the finished `Policy` in `world.in_force`.
"""

from failover.controller.policies.stored_policy import StoredPolicySource
from failover.model.policy import Policy
from failover.policy import LoadResult
from failover.policy.bundle import Bundle
from failover.policy.confinement import Confinement
from failover.policy.manifests.sources import Render

from .controller_processes import SimProcess
from .true_state import TrueState


class PushedSource(StoredPolicySource):
    """Loads the policy from the store, like `failover run --until-pushed`. The fleet's first policy takes the place of the policy
    folder.
    """

    def __init__(self, world: TrueState, process: SimProcess) -> None:
        super().__init__(Confinement())
        self._world, self._process = world, process

    def validate(self, bundle: Bundle) -> LoadResult:
        return LoadResult(policy=self._world.in_force[bundle.files["generation"]], warnings=(), files=())

    def _load_files(self, render: Render) -> LoadResult:
        self._world.policy = self._world.in_force[self._world.stored_revision()[1]]
        return self.validate(self.bundle or Bundle(files={"generation": next(iter(self._world.in_force))}))

    async def refresh(self, *, again: bool = False) -> Policy | None:
        await self._process.wait_while_frozen()
        return await super().refresh(again=again)
