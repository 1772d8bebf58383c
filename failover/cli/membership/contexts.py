"""Finds the contexts of a user's kubeconfig that reach the fleet's clusters. Each administrator names them differently."""

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress

from failover.cli import render
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.membership.context_names import cluster_name_of
from failover.cli.membership.files import kubeconfig_folder, read_join_notes
from failover.controller.clock import SystemClock
from failover.kube.apply.concurrency import map_concurrently
from failover.kube.connection.files import load
from failover.kube.joining.owner import OwnedCluster, owners_config
from failover.model.errors import TargetError
from failover.model.text import join_abbreviated
from failover.policy.path_lists import split_path_list

ANSWER_MAX_S = 20.0
"""The timeout for reading a cluster's identity, including up to 15 s for a credential plugin."""


async def find_contexts(place: Place, kubeconfig: str, uids: Mapping[str, str]) -> dict[str, str]:
    """Map cluster names to contexts in `kubeconfig`, omitting clusters that have none. Raises LocalFault.

    `uids`: each cluster's identity, the UID of its kube-system namespace; "" if unknown. Contexts are matched by name first.
    The other contexts are contacted only if that finds no context, or one that leads to a different cluster.
    """
    contexts = [name for kind, name in load(split_path_list(kubeconfig)).entries if kind == "context"]
    found = {name: context for name in uids if (context := context_by_name(place, name, contexts))}
    reached = await _identities(kubeconfig, found.values())
    sought = [
        name
        for name, uid in uids.items()
        if uid and (name not in found or reached[found[name]] not in ("", uid))
    ]
    if sought and (others := [one for one in contexts if one not in reached]):
        render.print_message(
            f"searching the kubeconfig contexts {join_abbreviated(others)} for cluster {join_abbreviated(sought)}"
        )
        reached |= await _identities(kubeconfig, others)
    by_uid = {uid: context for context, uid in reversed(reached.items())}
    return found | {name: by_uid[uids[name]] for name in sought if uids[name] in by_uid}


def context_by_name(place: Place, cluster: str, contexts: list[str]) -> str:
    """The context by which the cluster joined on this machine, or else one with the cluster's name; "" for none."""
    for name in (
        read_join_notes(kubeconfig_folder(place) / f"{cluster}.yaml").get("context", cluster),
        cluster,
    ):
        if name in contexts:
            return name
    for context in contexts:
        with suppress(Stop):
            if cluster_name_of(context) == cluster:
                return context
    return ""


async def _identities(kubeconfig: str, contexts: Iterable[str]) -> dict[str, str]:
    """The identity of each context's cluster; "" where it cannot be read."""

    async def read(context: str) -> tuple[str, str]:
        with suppress(TargetError, TimeoutError):
            cluster = OwnedCluster(owners_config(kubeconfig, context), SystemClock())
            try:
                return context, await asyncio.wait_for(cluster.uid(), ANSWER_MAX_S)
            finally:
                await cluster.close()
        return context, ""

    return dict(await map_concurrently(list(contexts), read))
