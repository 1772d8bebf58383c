"""`deploy --grant`: shows the permissions (`rights`) that a deploy lacks, and grants them with the user's own kubeconfig."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.membership.context_names import join_command
from failover.cli.membership.contexts import find_contexts
from failover.cli.membership.deployed_objects import read_deployed
from failover.cli.membership.files import kubeconfig_folder, read_join_notes
from failover.cli.policy_source import policy_of
from failover.controller.clock import SystemClock
from failover.kube.apply.checks import served_plurals
from failover.kube.apply.concurrency import map_concurrently
from failover.kube.joining.owner import OwnedCluster, owners_config
from failover.kube.permissions.access import describe_by_namespace, describe_permissions
from failover.kube.permissions.granting import (
    MissingGrant,
    apply_addition,
    controller_subject,
    lacking_to_add,
    namespace_creators,
    plan_addition,
    restorable_namespaces,
)
from failover.kube.permissions.rbac import objects_at, roles_for
from failover.model.errors import LocalFault, TargetError
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifests
from failover.model.rbac import RbacPermission
from failover.model.reasons import if_rebuilt
from failover.model.text import join_abbreviated, one_line, without_name
from failover.rendering import load_rendered

GrantRow = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class GrantTarget:
    """A cluster where permissions are missing. `context`: in the user's kubeconfig, or "". `uid`: its identity, "" if unknown."""

    name: ClusterName
    uid: str
    kubeconfig: str
    context: str
    applications: tuple[Manifests, ...]


Grants = Mapping[GrantTarget, MissingGrant]


def plan_grants(place: Place, answer: GrantRow, kubeconfig: str, *, previous: bool) -> Grants:
    """Plan the permissions that a deploy lacks in each cluster. Changes nothing. Raises Stop unless all can be granted."""
    names = [ApplicationName(part["application"]) for part in answer["plan"]["applications"]]
    result = policy_of(place) if place.is_pushed else load_rendered(place.policies)
    deployed = read_deployed(place, names) if previous else None
    uids = {
        row["cluster"]: row["uid"]
        or read_join_notes(kubeconfig_folder(place) / f"{row['cluster']}.yaml").get("uid", "")
        for row in answer["missing_rights"]
    }
    contexts = asyncio.run(find_contexts(place, kubeconfig, uids))
    targets = []
    for cluster, uid in uids.items():
        wanted = [result.manifests[name] for name in names if name in result.manifests]
        if deployed is not None:
            wanted = [one for name in names for one in deployed.previous(cluster, name)]
        targets.append(
            GrantTarget(
                name=cluster,
                uid=uid,
                kubeconfig=kubeconfig,
                context=contexts.get(cluster, ""),
                applications=tuple(one for one in wanted if cluster in one.clusters),
            )
        )
    found = _run_in_each_cluster(targets, _plan_cluster_grant)
    if problems := [one for one in found if isinstance(one, TargetError)]:
        raise Stop(
            exit_codes.ERROR,
            _format_problems("the permissions cannot be granted, and nothing was changed", problems),
        )
    return {target: one for target, one in zip(targets, found, strict=True) if isinstance(one, MissingGrant)}


async def _plan_cluster_grant(cluster: OwnedCluster, target: GrantTarget) -> MissingGrant:
    """Plan one cluster's grant. Raises TargetError if the context reaches the wrong cluster or the user may not grant it."""
    if await cluster.uid() != target.uid:
        why = (
            "points to a different cluster"
            if target.uid
            else "may point to a different cluster (failover has never read this cluster's identity)"
        )
        raise LocalFault(
            f"your kubeconfig context {why}. To grant the permissions, run "
            f"`failover join CONTEXT --name {target.name}` instead; {if_rebuilt(target.name)}"
        )
    objects = [objects_at(one, target.name) for one in target.applications]
    plurals = await served_plurals(cluster.discovery, (item for each in objects for item in each))
    creators = namespace_creators(target.applications)
    used = {item.ref.namespace for each in objects for item in each} - {""}
    restorable = await restorable_namespaces(cluster, used, creators)
    roles = roles_for((), objects, await controller_subject(cluster), plurals, restorable=restorable)
    addition = await plan_addition(cluster, roles, creators)
    if addition.missing:
        raise LocalFault(
            f"the namespace {join_abbreviated(addition.missing)} does not exist, and no manifest creates it: add a Namespace to the "
            "manifests, or name it as the application's `namespace`"
        )
    if lacking := await lacking_to_add(cluster, addition):
        raise LocalFault(
            f"you may not {describe_permissions(lacking)[0]}. Ask an administrator to run this command, or run "
            f"`{join_command(target.context, target.name)}` to write a file that an administrator can apply"
        )
    return addition


def show_grants(grants: Grants, warnings: Iterable[str], output: render.Format) -> None:
    """Print the permissions that each cluster will grant. With JSON or YAML output, print them on stderr."""
    clusters: dict[tuple[tuple[RbacPermission, ...], tuple[str, ...]], list[str]] = {}
    for target, one in grants.items():
        created = tuple(item["metadata"]["name"] for item in one.namespaces)
        clusters.setdefault((one.rights, created), []).append(target.name)
    lines = []
    for (permissions, created), names in clusters.items():
        lines.append(("", f"failover gets these permissions in {', '.join(names)}:"))
        for namespace, words in describe_by_namespace(permissions, named_max=None).items():
            first = ", which is created first" if namespace in created else ""
            lines.append(
                ("  ", f"in namespace {namespace}{first}:" if namespace else "in the whole cluster:")
            )
            lines += [("    ", f"+ {one}") for one in words]
    limits = (
        f"If the namespace {join_abbreviated(one.unrestorable)} is deleted in cluster {target.name}, "
        f"failover cannot recreate the objects in it. To allow that, run "
        f"`{join_command(target.context, target.name)}`, which adds the required admission policy."
        for target, one in grants.items()
        if one.unrestorable
    )
    lines += [("", sentence) for sentence in (*limits, *warnings)]
    for indent, text in lines:
        if render.is_machine_format(output):
            render.print_message(f"{indent}{one_line(text)}")
        else:
            render.paragraph(text, indent=indent)


def make_grants(grants: Grants) -> None:
    """Grant the permissions. Raises Stop, naming the clusters where that failed."""
    found = _run_in_each_cluster(
        list(grants), lambda cluster, target: apply_addition(cluster, grants[target])
    )
    done = [target.name for target, one in zip(grants, found, strict=True) if one is None]
    if done:
        render.print_message(f"the permissions were granted in {', '.join(done)}")
    if problems := [one for one in found if one is not None]:
        raise Stop(
            exit_codes.ERROR,
            _format_problems("nothing was deployed, because not all permissions were granted", problems),
        )


def _run_in_each_cluster[T](
    targets: Sequence[GrantTarget], work: Callable[[OwnedCluster, GrantTarget], Awaitable[T]]
) -> list[T | TargetError]:
    """Run `work` in each cluster, a few at a time, and return each result or error."""

    async def in_one(target: GrantTarget) -> T | TargetError:
        try:
            cluster = _open(target)
            try:
                return await work(cluster, target)
            finally:
                await cluster.close()
        except TargetError as error:
            return LocalFault(f"{target.name}: {without_name(str(error), target.name)}")

    return asyncio.run(map_concurrently(targets, in_one))


def _open(target: GrantTarget) -> OwnedCluster:
    """Open the cluster with the user's kubeconfig. Raises LocalFault if no context is known for it."""
    if not target.context:
        raise LocalFault(
            f"found no context for this cluster in {target.kubeconfig}; pass another kubeconfig with "
            f"--kubeconfig, or use `failover join CONTEXT --name {target.name}`"
        )
    return OwnedCluster(
        replace(owners_config(target.kubeconfig, target.context), name=target.name), SystemClock()
    )


def _format_problems(title: str, problems: Iterable[TargetError]) -> str:
    return "\n".join([f"{title}:", *(f"  {one}" for one in problems)])
