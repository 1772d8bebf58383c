"""Sets up replica holds (`model/holds.py`) during `join`, and releases them for `unjoin` and `uninstall`."""

import asyncio
from contextlib import suppress
from typing import Any

from failover.cli import render
from failover.cli.membership.permissions import JoiningCluster
from failover.controller.clock import SystemClock
from failover.kube.connection.config import ClusterConfig
from failover.kube.connection.kubeconfig import read_config
from failover.kube.fence import FENCE_PATH, HOLDS_KEY, text_in
from failover.kube.holds import SWITCHED_OFF, held_in, prove_holds, release_command
from failover.kube.holds_policy import HOLDS_API
from failover.kube.joining.owner import MANAGER, OwnedCluster
from failover.kube.permissions.permission_checks import MERGE
from failover.model.errors import NotFound, OutcomeUnknown, TargetError, Unavailable
from failover.model.holds import HoldAbility
from failover.model.ids import ClusterName
from failover.model.policy import ClusterAccess
from failover.model.text import join_abbreviated
from failover.policy import LoadResult

FIELD = "holdReplicas"
IN_FORCE_WITHIN_S = 10.0


async def choose_holds(member: JoiningCluster, spec: dict[str, Any]) -> None:
    """Sets `holdReplicas` in the `spec` of the Cluster document, if the cluster can do that."""
    if member.wanted.hold_replicas is not None:
        spec[FIELD] = member.wanted.hold_replicas
    if spec.get(FIELD) is True and await member.cluster.discovery.find(*HOLDS_API) is None:
        del spec[FIELD]
        _warn(
            member,
            "it has no MutatingAdmissionPolicy, which needs Kubernetes 1.36. `failover validate --live` prints the rules for your delivery tool instead.",
        )


async def start_holds(member: JoiningCluster, spec: dict[str, Any], result: LoadResult) -> None:
    """Waits until the admission policy works. Offers holds to a cluster that has made no choice yet."""
    if spec.get(FIELD):
        await _prove(member, result.policy.fleet.cluster(ClusterName(member.name)).access)
    elif (
        FIELD not in spec
        and any(
            one.workloads_at(ClusterName(member.name)) and one.name not in result.manifests
            for one in result.policy.applications
        )
        and await member.cluster.discovery.find(*HOLDS_API) is not None
    ):
        member.news.append(
            "If Argo CD, Flux or Helm delivers to this cluster, join again with `--hold-replicas`, "
            "so that they cannot revert a failover's replica counts."
        )


async def _prove(member: JoiningCluster, access: ClusterAccess) -> None:
    """Uses the controller's credentials if the user lacks the permission, as after an administrator has applied the manifest."""
    cluster: OwnedCluster = member.cluster
    clock = cluster.clock
    if await cluster.read(FENCE_PATH) is None:
        cluster = OwnedCluster(read_config(member.name, access), clock)
    try:
        if text_in(await cluster.transport.get(FENCE_PATH), HOLDS_KEY) == SWITCHED_OFF:
            if not member.wanted.hold_replicas:
                _warn(member, "somebody has switched its holds off. `--hold-replicas` switches them on.")
                return
            await _write(cluster, None)
        until = clock.now().mono + IN_FORCE_WITHIN_S
        while clock.now().mono < until:
            with suppress(Unavailable, OutcomeUnknown):
                if (await prove_holds(cluster.transport, clock)).ability is HoldAbility.WORKS:
                    member.news.append(
                        "During a move, the cluster holds replica counts against delivery tools."
                    )
                    return
            await clock.sleep(0.25)
        _warn(member, "its API server does not apply the admission policy (runbooks/replicas-held.md).")
    finally:
        if cluster is not member.cluster:
            await cluster.close()


def _warn(member: JoiningCluster, why: str) -> None:
    sentence = f"Cluster {member.name} cannot hold replica counts: {why}"
    (render.paragraph if member.wanted.quiet else member.news.append)(sentence)


def release_holds(
    name: str, context: str, access: ClusterAccess | ClusterConfig, *, switch_off: bool
) -> bool:
    """Releases a cluster's holds, or prints the command for that and returns False. `switch_off`: a controller may still run."""
    try:
        config = read_config(name, access) if isinstance(access, ClusterAccess) else access
        held = asyncio.run(_release(config, switch_off=switch_off))
    except TargetError as error:
        render.paragraph(
            f"Cluster {name} may still hold replica counts ({error}). To release them:", indent="  "
        )
        render.line(f"    {release_command(context)}")
        return False
    if held:
        render.paragraph(
            f"Released the replica counts of {join_abbreviated(held, 3)} in {name}: your delivery tool sets them again.",
            indent="  ",
        )
    return True


async def _release(config: ClusterConfig, *, switch_off: bool) -> tuple[str, ...]:
    cluster = OwnedCluster(config, SystemClock())
    try:
        held = held_in(text_in(await cluster.transport.get(FENCE_PATH), HOLDS_KEY))
        if held or switch_off:
            await _write(cluster, SWITCHED_OFF if switch_off else None)
        return held
    except NotFound:
        return ()
    finally:
        await cluster.close()


async def _write(cluster: OwnedCluster, text: str | None) -> None:
    body = {"data": {HOLDS_KEY: text}}
    await cluster.transport.send("PATCH", f"{FENCE_PATH}?fieldManager={MANAGER}", body, content_type=MERGE)
