"""Keeps a deploy from undoing a database failover in a CloudNativePG Cluster object.

Each such object is one "member" of a replicated database. Its "role" (primary or standby) is in `spec.replica`, and its "fence"
is an annotation that stops its instances. Only a move of the database changes these fields: after the primary moved from `east`
to `west`, a manifest that still names `east` does not move it back.
"""

from collections.abc import Mapping
from typing import Any

from failover.model.databases import DatabaseMember, Driver
from failover.model.ids import ClusterName
from failover.model.objects import ObjectRef
from failover.model.policy import Policy

GROUP, KIND, PLURAL = "postgresql.cnpg.io", "Cluster", "clusters"
STATUS_PORT = 8000
FENCED_INSTANCES = "cnpg.io/fencedInstances"
FENCED_BY_FAILOVER = "failover/fenced"
"""Distinguishes failover's fence from the one that the operator sets and lifts during a demotion."""
ROLE_FIELDS = ("enabled", "self", "primary", "source", "promotionToken")
"""The fields of `spec.replica` that determine the role."""


def path_of(member: DatabaseMember) -> str:
    return f"/apis/{GROUP}/v1/namespaces/{member.namespace}/{PLURAL}/{member.name}"


def ref_of(member: DatabaseMember) -> ObjectRef:
    return ObjectRef(group=GROUP, kind=KIND, namespace=member.namespace, name=member.name)


def members_at(policy: Policy, cluster: ClusterName) -> frozenset[ObjectRef]:
    databases = (one for one in policy.databases if one.driver is Driver.CLOUDNATIVE_PG)
    return frozenset(ref_of(one.member(cluster)) for one in databases if cluster in one.clusters)


def is_standby_database(name: str, replica: Mapping[str, Any] | None) -> bool:
    """Whether the Cluster of this name is a standby database, interpreting `spec.replica` as the operator does."""
    if replica is None:
        return False
    if replica.get("enabled") is not None:
        return bool(replica["enabled"])
    return (replica.get("self") or name) != replica.get("primary")


def with_live_role(sent: dict[str, Any], live: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the manifest `sent` with the role and fence of the `live` object.

    A Cluster without `replica.primary` has never been moved. It takes the manifest's fields if they mean the same role.
    """
    spec, metadata = sent.get("spec"), sent["metadata"]
    if not live or not isinstance(spec, dict) or not isinstance(spec.get("replica") or {}, dict):
        return sent
    wanted, present = spec.get("replica"), (live.get("spec") or {}).get("replica")
    if (present or {}).get("primary") or is_standby_database(metadata["name"], wanted) != is_standby_database(
        metadata["name"], present
    ):
        spec = {key: value for key, value in spec.items() if key != "replica"}
        if present is not None:
            spec["replica"] = _with_values_of(present, wanted or {}, ROLE_FIELDS)
    fence = (FENCED_INSTANCES, FENCED_BY_FAILOVER)
    notes = _with_values_of(
        live["metadata"].get("annotations") or {}, metadata.get("annotations") or {}, fence
    )
    return {**sent, "metadata": {**metadata, "annotations": notes}, "spec": spec}


def _with_values_of(
    live: Mapping[str, Any], sent: Mapping[str, Any], keys: tuple[str, ...]
) -> dict[str, Any]:
    return {key: value for key, value in sent.items() if key not in keys} | {
        key: live[key] for key in keys if key in live
    }
