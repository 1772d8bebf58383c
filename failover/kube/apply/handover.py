"""Works out which fields of a live Kubernetes object failover must own before it applies a manifest.

A server-side apply removes only fields that its own field manager owns. If Helm (the "previous applier") set a variable that
the new manifest lacks, the variable would stay. A "handover" therefore rewrites `managedFields` first, as `kubectl apply
--server-side` does when it takes over from client-side apply.

`live` is the object in the cluster, and `sent` is the manifest to apply.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import reduce
from typing import Any

from failover.kube.apply.exclusive_fields import excluded_fields, renumbered_ports
from failover.kube.apply.field_owners import (
    FAILOVER_APPLY_MANAGER,
    MANAGER,
    FieldPath,
    FieldSet,
    field_set,
    format_field_path,
    has_field,
    is_failover_manager,
    is_failover_patch,
    managed_field_entries,
    manager_of,
    union,
    without_paths,
)
from failover.kube.fence import APPLICATION_LABEL, EPOCH_ANNOTATION
from failover.model.objects import FieldConflict

Item = Mapping[str, Any]

APPLIERS = frozenset(
    {
        "kubectl",
        "kubectl-client-side-apply",
        "kubectl-last-applied",
        "kubectl-create",
        "kubectl-replace",
        "helm",
    }
)
"""Managers that write whole manifests. Changes by hand (`kubectl edit`, `label`, `rollout restart`) have other managers, and stay."""
AGGREGATOR = "clusterrole-aggregation-controller"
_PRESERVED_FIELDS = {
    "": ("spec/replicas", "metadata/finalizers", "metadata/ownerReferences", "status"),
    "Service": ("spec/clusterIP", "spec/clusterIPs", "spec/healthCheckNodePort", "spec/ports/*/nodePort"),
    "PersistentVolumeClaim": ("spec/volumeName", "spec/storageClassName"),
    "PersistentVolume": ("spec/claimRef",),
    "ServiceAccount": ("secrets",),
    "Job": ("spec/selector",),
    "APIService": ("spec/caBundle",),
    "CustomResourceDefinition": ("spec/conversion/webhook/clientConfig/caBundle",),
    "MutatingWebhookConfiguration": ("webhooks/*/clientConfig/caBundle",),
    "ValidatingWebhookConfiguration": ("webhooks/*/clientConfig/caBundle",),
}
"""Fields that stay although the previous applier has set them, by kind ("": all): the cluster depends on their values."""
_PRESERVED_ANNOTATIONS = (
    "f:pv.kubernetes.io/",
    "f:volume.kubernetes.io/",
    "f:volume.beta.kubernetes.io/",
    "f:deployment.kubernetes.io/",
)
"""Annotations of Kubernetes' controllers. An applier owns them after it has applied an export."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FieldHandover:
    """A change of field ownership. `entries`: the new `managedFields`. `conflicts`: fields that can be taken from other managers
    only by force. `owned_by_right`: fields that failover takes regardless of their owner.
    """

    entries: list[dict[str, Any]]
    conflicts: tuple[FieldConflict, ...] = ()
    owned_by_right: frozenset[str] = frozenset()


def handover_for(live: Item, sent: Item, *, adopts: bool, migrates: bool = False) -> FieldHandover | None:
    """The ownership change needed before an apply, or None. `adopts`: also take the previous applier's fields. `migrates`: give
    all owners the manifest's `apiVersion`, because the server cannot convert the manifest to theirs.
    """
    entries = managed_field_entries(live)
    if migrates:
        entries = [{**entry, "apiVersion": sent["apiVersion"]} for entry in entries]
    if sent["kind"] == "Namespace":
        return _namespace_handover(live, sent)
    previous = [entry for entry in entries if (adopts and is_applier(entry)) or is_failover_patch(entry)]
    foreign = [entry["fieldsV1"] for entry in entries if manager_of(entry) != FAILOVER_APPLY_MANAGER]
    excluded = excluded_fields(live, sent)
    excluded += [
        path for path in renumbered_ports(live, sent) if any(has_field(one, path) for one in foreign)
    ]
    rightful = [*_secret_keys(live, previous), *_aggregated_rules(live, sent), *_shared_epoch(entries)]
    if not (previous or excluded or rightful or migrates):
        return None
    managed = [entry for entry in entries if manager_of(entry) == FAILOVER_APPLY_MANAGER]
    others = [entry for entry in entries if entry not in managed and entry not in previous]
    fields = reduce(union, (entry["fieldsV1"] for entry in (*managed, *previous)), dict[str, Any]())
    if previous:
        fields = without_paths(fields, _preserved_paths(live, sent, fields))
    taken = [*excluded, *rightful]
    fields = union(without_paths(fields, [("f:stringData",)]), field_set(taken))
    version = next((entry["apiVersion"] for entry in (*managed, *previous)), sent["apiVersion"])
    mine = {"manager": MANAGER, "operation": "Apply", "apiVersion": version, "fieldsType": "FieldsV1"}
    after = [{**entry, "fieldsV1": without_paths(entry["fieldsV1"], taken)} for entry in others]
    return FieldHandover(
        entries=[{**mine, "fieldsV1": fields}, *(entry for entry in after if entry["fieldsV1"])],
        conflicts=tuple(
            FieldConflict(manager=entry["manager"], field=format_field_path(path))
            for path in excluded
            for entry in others
            if has_field(entry["fieldsV1"], path) and not is_failover_manager(entry["manager"])
        ),
        owned_by_right=frozenset(map(format_field_path, rightful)),
    )


def is_applier(entry: Item) -> bool:
    """Whether an entry of `managedFields` is that of kubectl or Helm, for a whole manifest."""
    return entry.get("manager") in APPLIERS and not entry.get("subresource")


def _namespace_handover(live: Item, sent: Item) -> FieldHandover | None:
    """Gives up ownership of another application's labels on a namespace, so that the apply keeps them. Applications and people
    share namespaces.
    """
    holder = (live["metadata"].get("labels") or {}).get(APPLICATION_LABEL)
    if holder in (None, sent["metadata"]["labels"][APPLICATION_LABEL]):
        return None
    label = field_set([("f:metadata", "f:labels", f"f:{APPLICATION_LABEL}")])
    return FieldHandover(
        entries=[
            {**entry, "fieldsV1": label} if manager_of(entry) == FAILOVER_APPLY_MANAGER else entry
            for entry in managed_field_entries(live)
        ]
    )


def _preserved_paths(live: Item, sent: Item, fields: FieldSet) -> Iterator[FieldPath]:
    """Yields the fields that failover must not take from the previous applier, because the apply would then remove them."""
    for text in (*_PRESERVED_FIELDS[""], *_PRESERVED_FIELDS.get(sent["kind"], ())):
        yield tuple(part if part == "*" else f"f:{part}" for part in text.split("/"))
    notes = (fields.get("f:metadata") or {}).get("f:annotations") or {}
    yield from (
        ("f:metadata", "f:annotations", name) for name in notes if name.startswith(_PRESERVED_ANNOTATIONS)
    )
    if sent.get("aggregationRule"):
        yield ("f:rules",)
    if live.get("type") == "kubernetes.io/service-account-token":
        yield ("f:data",)


def _secret_keys(live: Item, previous: list[dict[str, Any]]) -> Iterator[FieldPath]:
    """Yields the `data` keys of a Secret that an apply set through `stringData`. Kubernetes records their owner under
    `stringData`, so nobody owns them in `data`.
    """
    appliers = [
        entry
        for entry in managed_field_entries(live)
        if manager_of(entry) == FAILOVER_APPLY_MANAGER or entry in previous
    ]
    if live.get("kind") != "Secret" or not appliers:
        return
    written = {name for entry in appliers for name in entry["fieldsV1"].get("f:stringData", ())}
    keys = {f"f:{key}" for key in live.get("data") or ()} & written | unowned_keys(live)
    yield from (("f:data", name) for name in sorted(keys))


def unowned_keys(secret: Item) -> set[str]:
    """The keys of a Secret that no manager names, as `f:KEY`: an apply has left them out of its `stringData`."""
    sets = [entry["fieldsV1"] for entry in managed_field_entries(secret)]
    named = {name for fields in sets for part in ("f:data", "f:stringData") for name in fields.get(part, ())}
    return {f"f:{key}" for key in secret.get("data") or ()} - named


def _aggregated_rules(live: Item, sent: Item) -> Iterator[FieldPath]:
    """The rules of a role that stops being aggregated."""
    if sent["kind"] == "ClusterRole" and not sent.get("aggregationRule"):
        yield from (
            ("f:rules",) for entry in managed_field_entries(live) if entry.get("manager") == AGGREGATOR
        )


def _shared_epoch(entries: list[dict[str, Any]]) -> Iterator[FieldPath]:
    """Yields the annotation with the leader's number (epoch), if an earlier patch still owns it. The annotation would remain in a
    dry run, which the admission policy against former leaders would then refuse.
    """
    path = ("f:metadata", "f:annotations", f"f:{EPOCH_ANNOTATION}")
    yield from (
        path
        for entry in entries
        if manager_of(entry) != FAILOVER_APPLY_MANAGER and has_field(entry["fieldsV1"], path)
    )
