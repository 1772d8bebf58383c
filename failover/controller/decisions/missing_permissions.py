"""Finds the Kubernetes permissions (`rights`) that a person's deploy lacks, before the deploy changes anything."""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress

from failover.controller.decisions.deploying import earlier_version
from failover.controller.state.context import Context
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.objects import Manifest, Release, WantedObject
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.rbac import MissingPermissions, admin_warnings
from failover.model.reasons import Refusal
from failover.model.text import join_abbreviated
from failover.model.values import value_type

ANSWER_MAX_S = 10.0
"""How long one cluster may take to answer the access reviews."""


@value_type
class ClusterPermissionGap:
    """The permissions that one cluster does not grant, as text. `uid`: the cluster's identity, "" if unknown."""

    cluster: ClusterName
    uid: str
    rights: tuple[str, ...]


@value_type
class DeployPermissions:
    """The result of a deploy's permission check.

    `refusal`: stops the deploy while a cluster is `lacking`. `warnings`: permissions that amount to cluster-admin.
    """

    lacking: tuple[ClusterPermissionGap, ...] = ()
    refusal: Refusal | None = None
    warnings: tuple[str, ...] = ()


async def check_deploy_permissions(context: Context, wanted: PlanRequest) -> DeployPermissions:
    """Check permissions in every cluster of a person's deploy. An unreachable cluster passes, and its objects stay pending."""
    if wanted.run_kind is not RunKind.DEPLOY or not wanted.by_person:
        return DeployPermissions()
    releases = [
        earlier_version(context, name) if wanted.previous else context.releases.wanted[name]
        for name in wanted.applications
    ]
    shared = {id(items): items for release in releases for items in release.clusters.values()}
    objects = {key: _with_bodies(context, items) for key, items in shared.items()}

    def objects_at(cluster: ClusterName) -> list[Manifest]:
        held = (release.clusters.get(cluster) for release in releases)
        return [item for items in held if items is not None for item in objects[id(items)]]

    answers = await asyncio.gather(
        *(_check_cluster(context, name, objects_at(name)) for name in _clusters(releases))
    )
    lacking = tuple(one for one in answers if one.rights)
    return DeployPermissions(
        lacking=lacking,
        refusal=_refusal(wanted, lacking) if lacking else None,
        warnings=tuple(dict.fromkeys(one for items in objects.values() for one in admin_warnings(items))),
    )


def _clusters(releases: Iterable[Release]) -> list[ClusterName]:
    return sorted({name for release in releases for name in release.clusters})


def _with_bodies(context: Context, items: Iterable[WantedObject]) -> list[Manifest]:
    return [
        Manifest(ref=item.ref, api_version=item.api_version, body=context.releases.body(item.digest) or "")
        for item in items
    ]


async def _check_cluster(
    context: Context, cluster: ClusterName, objects: Sequence[Manifest]
) -> ClusterPermissionGap:
    port, permissions = context.ports.clusters.get(cluster), tuple[str, ...]()
    if port is not None and context.observed.may_answer(cluster):
        with suppress(TargetError, TimeoutError):
            async with asyncio.timeout(ANSWER_MAX_S):
                problems = await port.check_permissions((), fence=False, manifests=objects)
            permissions = tuple(one.rights for one in problems if isinstance(one, MissingPermissions))
    return ClusterPermissionGap(
        cluster=cluster, uid=context.observed.identities.get(cluster, ""), rights=permissions
    )


def _refusal(wanted: PlanRequest, lacking: Sequence[ClusterPermissionGap]) -> Refusal:
    clusters: dict[str, list[str]] = {}
    for one in lacking:
        for words in one.rights:
            clusters.setdefault(words, []).append(one.cluster)
    words = " ".join(["failover deploy", *wanted.applications, *(["--previous"] if wanted.previous else [])])
    return Refusal(
        code="missing-rights",
        sentence=f"failover lacks permissions in {join_abbreviated(one.cluster for one in lacking)}: "
        f"`{words} --grant` grants them with your own kubeconfig",
        evidence=tuple(
            f"{join_abbreviated(names)}: may not {permissions}" for permissions, names in clusters.items()
        ),
    )
