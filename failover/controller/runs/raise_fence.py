"""Locks former leaders out of a cluster, before the current leader makes its first change there.

Each leader has a higher number (epoch) than the one before. The fence is a marker in the cluster that holds an epoch. Once it
is raised to 8, the cluster's admission policy rejects changes from the leader of epoch 7.
"""

from collections.abc import Sequence

from failover.controller.runs.apply_changes import apply_changes
from failover.controller.runs.send import Effect
from failover.controller.state.context import Context
from failover.execution.runs.step_gate import FENCE_NOT_RAISED
from failover.model.changes import Intent, RaiseFence
from failover.model.ids import ClusterName, Epoch, RunId, StepId
from failover.model.journal import Entry, Run
from failover.model.policy import ClusterEntry, FenceMode
from failover.model.reasons import Refusal

RETRY_S = 0.5


def uses_fence(context: Context, entry: ClusterEntry) -> bool:
    """Whether leaders raise this cluster's fence. Without the admission policy, a raised fence does nothing."""
    if entry.fence is FenceMode.WHERE_INSTALLED:
        seen = context.observed.inventories.get(entry.name)
        return seen is not None and seen.fence_epoch is not None
    return entry.fence is FenceMode.POLICY


class FenceRaiser:
    """Raises each cluster's fence once per epoch. All steps of one controller share one instance."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._fenced: set[tuple[ClusterName, str, Epoch]] = set()
        """With the cluster's identity, because a rebuilt cluster has a new fence."""
        self._tries: dict[tuple[RunId, ClusterName], int] = {}
        self._failures: dict[tuple[RunId, ClusterName], Refusal] = {}

    async def raise_fence(self, run: Run, cluster: ClusterName, blocked: Sequence[StepId]) -> bool:
        """Write this leader's epoch into the cluster's fence, and return whether changes may be sent there now.

        If the write fails, the steps in `blocked` are marked as waiting. Returns True for a cluster that uses no fence.
        """
        context = self._context
        epoch = context.leadership.epoch
        entry = next((one for one in context.policy.fleet.clusters if one.name == cluster), None)
        if epoch is None:
            return False
        uid = context.observed.identities.get(cluster, "")
        if entry is None or not uses_fence(context, entry) or (cluster, uid, epoch) in self._fenced:
            return True
        change = RaiseFence(cluster=cluster, cluster_uid=uid, epoch=epoch)
        # The fence is no step of the plan, so its attempts are counted here: each intent needs an id of its own (I30).
        tries = self._tries[run.id, cluster] = self._tries.get((run.id, cluster), 0) + 1
        step = StepId(f"fence/{cluster}" if tries == 1 else f"fence/{cluster}/{tries}")
        landed: list[bool] = []

        def completed(intent: Intent, effect: Effect) -> list[Entry]:
            landed.append(True)
            return []

        self._block(
            run, cluster, blocked
        )  # a successful read has cleared the reason, and this attempt may take long
        missing = await apply_changes(context, run, [(step, change)], parallel=1, completed=completed)
        if not landed and step in missing and entry.fence is FenceMode.WHERE_INSTALLED:
            return True  # the policy does not demand the fence, so it must not hold up a failover
        if not landed:
            if step in missing:  # otherwise nothing was tried: the run has halted, or the lease has ended
                why = f"could not update the cluster's fence, which locks out earlier leaders: {missing[step] or 'no answer'}"
                self._failures[run.id, cluster] = Refusal(code=FENCE_NOT_RAISED, sentence=why)
            self._block(run, cluster, blocked)
            await context.ports.clock.sleep(RETRY_S)
            return False
        if self._failures.pop((run.id, cluster), None):
            context.blocked_steps.target_answers(run.id, blocked)
        self._fenced.add((cluster, uid, epoch))
        return True

    def _block(self, run: Run, cluster: ClusterName, steps: Sequence[StepId]) -> None:
        if failure := self._failures.get((run.id, cluster)):
            for step in steps:
                self._context.block_step(run, step, failure)
