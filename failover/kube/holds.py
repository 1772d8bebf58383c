"""Reads, proves and changes the replica holds of one cluster.

The holds are a list in the fence ConfigMap, so the version that a write names also vouches for the leader's epoch. Holds end by a
change of that list. failover never deletes the admission policy, because that can blind the fence (Kubernetes issue 130887).
"""

import asyncio
import shlex
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from failover.kube.connection.transport import Transport
from failover.kube.direct import DirectRequests
from failover.kube.fence import FENCE_NAME, FENCE_NAMESPACE, FENCE_PATH, HOLDS_KEY, text_in
from failover.kube.fence_copies import require_epoch, version_of
from failover.kube.holds_policy import PROOF_ANNOTATION, PROOF_MANAGER
from failover.kube.permissions.permission_checks import MERGE
from failover.model.errors import Conflict, LocalFault, NotFound, Rejected, TargetError
from failover.model.holds import NO_HOLDS, HoldAbility, ReplicaHolds
from failover.model.permit import Permit
from failover.model.ports import Clock

SWITCHED_OFF = "off"
"""In place of the list: a person has released all holds, and controllers add none."""
PROOF_EVERY_S, PROOF_WITHIN_S = 30.0, 3.0
PROOF_PAUSES_S = (0.0, 0.02, 0.1, 0.4, 1.0)
"""An API server needs a moment to pass a changed ConfigMap to its admission policies."""
WRITE_ATTEMPTS_MAX = 4


def release_command(context: str) -> str:
    """The kubectl command that releases all holds of a cluster."""
    return (
        f"kubectl --context {shlex.quote(context)} --namespace {FENCE_NAMESPACE} patch configmap {FENCE_NAME} "
        f"""-p '{{"data":{{"{HOLDS_KEY}":"{SWITCHED_OFF}"}}}}'"""
    )


def held_in(text: str) -> tuple[str, ...]:
    return () if text == SWITCHED_OFF else tuple(text.split())


async def prove_holds(transport: Transport, clock: Clock) -> ReplicaHolds:
    """Tests with dry runs that the admission policy is in force and sees the present list. Raises TargetError without an answer."""
    path, versions = f"{FENCE_PATH}?dryRun=All&fieldManager={PROOF_MANAGER}", set()
    for pause_s in PROOF_PAUSES_S:
        await clock.sleep(pause_s)
        try:
            answer = await transport.send("PATCH", path, {}, content_type=MERGE)
        except NotFound, LocalFault, Rejected:
            return ReplicaHolds(ability=HoldAbility.BROKEN)
        versions.add(version_of(answer, transport.target))
        proof = str((answer["metadata"].get("annotations") or {}).get(PROOF_ANNOTATION, "")).split()
        if not proof:
            return ReplicaHolds(ability=HoldAbility.BROKEN)
        if proof[0] in versions:
            return ReplicaHolds(ability=HoldAbility.WORKS, resources=tuple(proof[1:]))
    return ReplicaHolds(ability=HoldAbility.STALE)


class ClusterHolds:
    """The controller's client for the holds of one cluster. `enabled`: the policy has `holdReplicas` for it."""

    def __init__(self, transport: Transport, requests: DirectRequests, clock: Clock) -> None:
        self.enabled = False
        self._transport, self._requests, self._clock = transport, requests, clock
        self._proof = ReplicaHolds(ability=HoldAbility.UNKNOWN)
        self._asked = ("", float("-inf"))
        """The list for which a proof was last asked, and when."""

    async def state(self, text: str) -> ReplicaHolds:
        """The holds, given their list in the ConfigMap. The last proof stands while the API server gives no new one."""
        if not self.enabled or text == SWITCHED_OFF:
            return replace(NO_HOLDS, held=held_in(text)) if text else NO_HOLDS
        now = self._clock.now().mono
        due = text != self._asked[0] or now - self._asked[1] >= PROOF_EVERY_S
        if due or self._proof.ability is HoldAbility.BROKEN:
            with suppress(TargetError, TimeoutError):
                async with asyncio.timeout(PROOF_WITHIN_S):
                    self._proof = await prove_holds(self._transport, self._clock)
            self._asked = (text, now)
        return replace(self._proof, held=held_in(text))

    async def change(
        self, permit: Permit, uid: str, *, add: Collection[str], remove: Collection[str]
    ) -> ReplicaHolds:
        """See `Cluster.change_holds`."""
        for _ in range(WRITE_ATTEMPTS_MAX - 1):
            with suppress(Conflict):
                return await self.state(await self._write(permit, uid, add, remove))
        return await self.state(await self._write(permit, uid, add, remove))

    async def _write(self, permit: Permit, uid: str, add: Collection[str], remove: Collection[str]) -> str:
        fence = await self._requests.get(FENCE_PATH)
        require_epoch(fence, permit)
        before = text_in(fence, HOLDS_KEY)
        after = " ".join(sorted({*held_in(before), *add}.difference(remove)))
        if before in (after, SWITCHED_OFF):
            return before
        version = version_of(fence, permit.target)
        body = {"metadata": {"resourceVersion": version}, "data": {HOLDS_KEY: after or None}}
        await self._requests.patch(permit, uid, FENCE_PATH, body)
        return after
