"""Finds out whether a Kubernetes object was created, when a run ended without an answer from the cluster (invariant I19).

The journal has the *intent*: the entry written before the request was sent. If the live object carries that intent's
application and content digest, it enters the *ledger*, the list of objects that `failover` manages. `failover prune` and
`failover delete` then remove it like any other.
"""

import asyncio
from collections.abc import Iterator

from failover.controller.state.context import Context
from failover.model.changes import EffectResult, Intent, ObjectChange
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.journal import EffectRecorded
from failover.model.objects import ObjectState, OwnedObject

READ_BACK_S = 10.0


def unanswered_in(context: Context, cluster: ClusterName) -> Iterator[tuple[Intent, ObjectChange]]:
    """The creations and adoptions in a cluster whose outcome is unknown. An open run reads its own changes back."""
    open_runs = {run.id for run in context.open_runs()}
    for intent in context.ledger.unanswered.values():
        change = intent.change
        if isinstance(change, ObjectChange) and change.cluster == cluster and intent.run not in open_runs:
            yield intent, change


def row_without_uid(change: ObjectChange) -> OwnedObject:
    """The ledger row that the change would have made."""
    return OwnedObject(ref=change.object, uid="", application=change.application, digest=change.digest)


async def read_back_unanswered(context: Context) -> None:
    """Journals the outcome in each cluster that answers. Only the leader does so. Raises StoreError."""
    if context.ledger.unanswered and context.leadership.acting(context.now()):
        await asyncio.gather(*(_read_back(context, cluster) for cluster in context.ports.clusters))


async def _read_back(context: Context, cluster: ClusterName) -> None:
    waiting = list(unanswered_in(context, cluster))
    if not waiting or not context.observed.reads(cluster):
        return
    try:
        async with asyncio.timeout(READ_BACK_S):
            rows = [row_without_uid(change) for _, change in waiting]
            states = await context.ports.clusters[cluster].find_objects(rows)
    except TargetError, TimeoutError:
        return  # the next check asks again
    identity = context.observed.identities.get(cluster, "")
    entries = [
        (intent.run, _effect(intent, state, landed=has_landed(change, state, identity)))
        for (intent, change), state in zip(waiting, states, strict=True)
        if not state.refused and intent.id in context.ledger.unanswered
    ]
    if entries:
        await context.append(entries)


def has_landed(change: ObjectChange, state: ObjectState, identity: str) -> bool:
    """Whether the live object was made by this change.

    `identity` is the cluster's UID. A cluster that was rebuilt under the same name holds only copies, which do not count.
    """
    return (
        state.exists
        and change.cluster_uid in ("", identity)
        and change.uid in ("", state.uid)
        and (state.application, state.digest) == (change.application, change.digest)
    )


def _effect(intent: Intent, state: ObjectState, *, landed: bool) -> EffectRecorded:
    return EffectRecorded(
        intent=intent.id,
        step=intent.step,
        result=EffectResult.APPLIED if landed else EffectResult.UNAVAILABLE,
        detail="read back after the run had ended: "
        f"{'the change had been applied' if landed else 'the change was not found in the cluster'}",
        object_uid=state.uid if landed else "",
        object_version=state.resource_version if landed else "",
    )
