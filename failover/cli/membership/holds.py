"""Sets up replica holds (`model/holds.py`) during `join`, and releases them for `unjoin` and `uninstall`."""

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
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
from failover.kube.workloads.delivery import tool_of
from failover.kube.workloads.objects import list_path
from failover.model.delivery import REPLICAS_IGNORED, Tool
from failover.model.errors import NotFound, OutcomeUnknown, TargetError, Unavailable
from failover.model.holds import HoldAbility
from failover.model.ids import ClusterName
from failover.model.policy import Application, ClusterAccess
from failover.model.reverts import SELF_HEALING
from failover.model.text import join_abbreviated
from failover.policy import LoadResult
from failover.policy.selection import ignores

FIELD = "holdReplicas"
IN_FORCE_WITHIN_S = 10.0
TOO_OLD = (
    "it has no MutatingAdmissionPolicy, which needs Kubernetes 1.36. `failover validate --live` prints the rules for your "
    "delivery tool instead."
)


async def choose_holds(member: JoiningCluster, spec: dict[str, Any]) -> None:
    """Sets `holdReplicas` in the `spec` of the Cluster document, if the cluster can do that."""
    if member.wanted.hold_replicas is not None:
        spec[FIELD] = member.wanted.hold_replicas
    if spec.get(FIELD) is True and not await _serves_holds(member):
        del spec[FIELD]
        _warn(member, TOO_OLD)


async def hold_by_default(member: JoiningCluster, spec: dict[str, Any], result: LoadResult) -> bool:
    """Sets `holdReplicas` if nobody has chosen, and Argo CD or a Flux Kustomization delivers a protected workload.

    Returns whether it has changed `spec`. Helm alone is no reason, because a hold makes its upgrades fail.
    """
    if FIELD in spec or member.wanted.hold_replicas is not None:
        return False
    tools = await _delivery_tools(member, result)
    if tools.isdisjoint(SELF_HEALING):
        if tools and await _serves_holds(member):
            member.news.append(
                "A Helm upgrade during a move would revert its replica counts. `--hold-replicas` prevents that, but "
                "such upgrades then need `--force-conflicts` (docs/guides/gitops.md)."
            )
        return False
    if not await _serves_holds(member):
        if member.drafts is None:
            _warn(member, TOO_OLD)
        return False
    spec[FIELD] = True
    # As with the option, this also ends the switch-off that an earlier `uninstall` or `unjoin` has left.
    member.wanted = replace(member.wanted, hold_replicas=True)
    return True


async def _serves_holds(member: JoiningCluster) -> bool:
    return await member.cluster.discovery.find(*HOLDS_API) is not None


async def _delivery_tools(member: JoiningCluster, result: LoadResult) -> set[Tool]:
    """The tools that have marked protected workloads in the cluster, except those that are declared to leave counts alone."""
    cluster, tools = ClusterName(member.name), set[Tool]()
    listed: dict[str, list[dict[str, Any]]] = {}
    for application in result.policy.applications:
        # failover deploys the others itself.
        entries = () if application.name in result.manifests else application.entries_at(cluster)
        for path in dict.fromkeys(map(list_path, entries)):
            if path not in listed:
                listed[path] = await member.cluster.items(path) or []
            for item in listed[path]:
                is_ignored = (item["metadata"].get("annotations") or {}).get(REPLICAS_IGNORED) == "true"
                if (
                    (marked := tool_of(item))
                    and not is_ignored
                    and _protects(application, cluster, path, item["metadata"])
                ):
                    tools.add(marked[0])
    return {tool for tool in tools if tool not in result.policy.fleet.replicas_ignored_by}


def _protects(application: Application, cluster: ClusterName, path: str, metadata: Mapping[str, Any]) -> bool:
    """Whether the application names or selects this object of the list at `path`."""
    name = metadata["name"]
    if any((list_path(ref), ref.name) == (path, name) for ref in application.workloads_at(cluster)):
        return True
    return not ignores(application, name) and any(
        list_path(selector.template.ref) == path and selector.matches(metadata.get("labels") or {})
        for selector in application.selectors
        if cluster in selector.clusters
    )


async def start_holds(member: JoiningCluster, spec: dict[str, Any], result: LoadResult) -> None:
    """Waits until the admission policy works."""
    if spec.get(FIELD):
        await _prove(member, result.policy.fleet.cluster(ClusterName(member.name)).access)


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
                    if member.wanted.hold_replicas or not member.wanted.quiet:
                        _tell(
                            member,
                            f"During a move, cluster {member.name} holds replica counts against delivery tools.",
                        )
                    return
            await clock.sleep(0.25)
        _warn(member, "its API server does not apply the admission policy (runbooks/replicas-held.md).")
    finally:
        if cluster is not member.cluster:
            await cluster.close()


def _warn(member: JoiningCluster, why: str) -> None:
    _tell(member, f"Cluster {member.name} cannot hold replica counts: {why}")


def _tell(member: JoiningCluster, sentence: str) -> None:
    """A quiet join prints no `news`."""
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
