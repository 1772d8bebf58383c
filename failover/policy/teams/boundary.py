"""Checks that a team deploys only what the fleet's administrators (the "platform") allow. Anything else is refused.

A "push" is the Application document and Kubernetes objects that a team sends with `failover app deploy`. The team's "boundary"
is the `team` field in the platform's document for the same application. For example, with `team.namespaces: [shop]`, a
Deployment in `kube-system` is refused.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

from failover.model.objects import Manifest, ObjectRef
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.loader import LoadResult
from failover.policy.manifests.reading import SourceObject
from failover.policy.marked import dotted, value_at
from failover.policy.teams.hosts import host_problem, hosts_of
from failover.policy.teams.kinds import kind_name, may_deploy_kind, namespace_of
from failover.policy.teams.metadata import metadata_faults
from failover.policy.teams.overlay import Team
from failover.policy.teams.permissions import required_permissions
from failover.policy.teams.reach import Breach, SpelledObject, namespace_not_allowed

_API_VERSION = re.compile(r"([a-z0-9][-a-z0-9.]*/)?v[0-9][a-z0-9]*")
_NAME = re.compile(r"[A-Za-z0-9][-A-Za-z0-9_.:]*")
"""Names and API versions are restricted because they become parts of the URL that the controller requests."""


def field_problems(team: Team, own: Parsed) -> Iterator[Problem]:
    """Yields an error for each field that the team sets in its `own` Application document without permission.

    A field that only repeats the platform's value is accepted, and stays under the platform's control.
    """
    for name, value in own.marked.get("spec").items():
        if team.boundary.may_set(name) or value == team.platform.marked.get("spec", name):
            continue
        remedy = (
            ""
            if name in ("team", "metrics")
            else f", or ask the platform administrator to allow the field with `team.fields: [{name}]`"
        )
        yield own.marked.problem(
            ("spec", name),
            f"is set by the platform's policy, and the team may not change it: remove this field{remedy}",
            key=True,
        )


class BoundaryCheck:
    """Checks team pushes against their boundaries, and against the objects and host names of the policy's other applications."""

    def __init__(self, result: LoadResult) -> None:
        self._reach = result.reach
        self._owners: dict[ObjectRef, set[str]] = {}
        for name, manifests in result.manifests.items():
            for item in manifests.objects:
                self._owners.setdefault(item.ref, set()).add(name)

    def problems(self, team: Team) -> Iterator[Problem]:
        if team.assembled is None or team.assembled.manifests is None:
            return
        for path, sentence in self._check_fields(team):
            yield team.merged.marked.problem(("spec", *path), sentence)
        for item in team.assembled.manifests.objects:
            if read := team.assembled.written.get(item.ref):  # all but the Namespace that `namespace` adds
                yield from self._check_object(team, item, read.written)

    def _check_fields(self, team: Team) -> Iterator[Breach]:
        """Checks the values of allowed fields that name namespaces, hosts or clusters."""
        spec, boundary = team.merged.document.spec, team.boundary
        if spec.namespace not in boundary.namespaces:
            yield ("namespace",), namespace_not_allowed(spec.namespace)
        if spec.probe is not None and spec.probe != team.platform.document.spec.probe:
            for place, _ in spec.probe.secret_files():
                yield (
                    ("probe", *place),
                    "names a file of the platform, which a team may not do: ask the platform administrator to set this probe",
                )
        workloads = team.merged.marked.get("spec", "workloads") if "workloads" in team.own_fields else ()
        for number, workload in enumerate(workloads):
            if workload.get("placement") and not boundary.may_set("placement"):
                yield (
                    ("workloads", number, "placement"),
                    "is not allowed for this team: it needs `team.fields: [placement]` in the platform's policy",
                )
        yield from self._reach.breaches(team)

    def _check_object(self, team: Team, item: Manifest, written: SourceObject) -> Iterator[Problem]:
        """Checks the final body for each cluster, so that an override cannot add a forbidden field."""
        faults = list(self._check_identity(team, item)) or list(self._check_body(team, item, item.body))
        yield from (written.problem(path, sentence) for path, sentence in faults)
        overrides = team.merged.document.spec.overrides
        at = next(
            (("spec", "overrides", n) for n, entry in enumerate(overrides) if entry.object == str(item.ref)),
            None,
        )
        if at is not None and item.secret:
            yield team.merged.marked.problem(
                at,
                "overrides a Secret, which is not allowed because every user with the viewer role can read this file",
            )
        for body in () if faults else {body for _, body in item.varied}:
            for path, sentence in self._check_body(team, item, body):
                yield team.merged.marked.problem(at or (), f"{dotted(path)} of {item.ref}: {sentence}")

    def _check_identity(self, team: Team, item: Manifest) -> Iterator[Breach]:
        """Checks that the team may use an object's API version, kind, name and namespace, and that no other application has the
        object.
        """
        ref = item.ref
        if not _API_VERSION.fullmatch(item.api_version):
            yield ("apiVersion",), "is not an API version such as apps/v1"
        elif not may_deploy_kind(team.boundary, ref):
            unneeded = (
                ". Or remove this Namespace manifest, because failover creates the application's `namespace` itself"
                * (ref.kind == "Namespace")
            )
            yield (
                ("kind",),
                f"is not allowed for this team: it needs `team.kinds: [{kind_name(ref)}]` in the platform's policy{unneeded}",
            )
        elif not _NAME.fullmatch(ref.name):
            yield ("metadata", "name"), "may hold only letters, digits and - _ . :"
        elif namespace_of(ref) not in ("", *team.boundary.namespaces):
            yield (
                ("metadata", "namespace" if ref.namespace else "name"),
                namespace_not_allowed(namespace_of(ref)),
            )
        elif others := self._owners.get(ref, set()) - {team.name}:
            yield ("metadata", "name"), f"belongs to the application {min(others)}"
        elif sentence := self._reach.object_problem(team, ref):
            yield ("metadata", "name"), sentence

    def _check_body(self, team: Team, item: Manifest, body: str) -> Iterator[Breach]:
        ref, data, boundary = item.ref, json.loads(body), team.boundary
        identity: dict[tuple[str, ...], Any] = {
            ("apiVersion",): item.api_version,
            ("kind",): ref.kind,
            ("metadata", "name"): ref.name,
            ("metadata", "namespace"): ref.namespace or None,
        }
        for keys, value in identity.items():
            if value_at(data, *keys) != value:
                yield keys, "must be the same in every cluster"
        yield from metadata_faults(ref, data, boundary)
        for path, permission in required_permissions(ref, data, boundary.namespaces):
            if permission not in boundary.allow:
                yield (
                    path,
                    f"is not allowed for this team: it needs `team.allow: [{permission}]` in the platform's policy",
                )
        for path, host in hosts_of(ref, data):
            if sentence := host_problem(host, team, self._reach.hosts):
                yield path, sentence
        yield from self._check_targets(team, ref, data)

    def _check_targets(self, team: Team, ref: ObjectRef, data: dict[str, Any]) -> Iterator[Breach]:
        """Rejects an autoscaler or Rollout that targets another application's workload in a shared namespace."""
        for field in ("scaleTargetRef", "workloadRef", "targetRef"):
            target = value_at(data, "spec", field)
            if not isinstance(target, dict):
                continue
            group = str(target.get("apiVersion", "apps/v1")).rpartition("/")[0]
            named = SpelledObject.of(
                group, str(target.get("kind", "Deployment")), ref.namespace, str(target.get("name"))
            )
            if sentence := self._reach.problem(team, named, scales=field != "targetRef"):
                yield ("spec", field, "name"), sentence
