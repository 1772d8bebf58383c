"""Finds fields of a live object that are mutually exclusive with fields of its manifest, so that they can be removed.

Server-side apply removes only fields that the applier owns, and server defaults have no owner. For example, `rollingUpdate`
would remain next to `type: Recreate`, and the server would refuse the combination.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from failover.kube.apply.field_owners import FieldPath, element_name

_POD_API_VERSIONS = ("v1", "apps/v1", "batch/v1")
_HANDLERS = frozenset({"exec", "httpGet", "tcpSocket", "grpc", "sleep"})
_ONE_OF = {
    **dict.fromkeys(("livenessProbe", "readinessProbe", "startupProbe", "postStart", "preStop"), _HANDLERS),
    "env": frozenset({"value", "valueFrom"}),
    "valueFrom": frozenset({"fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"}),
}
"""For each field, the keys of which it may hold exactly one. Likewise, a volume holds one source in addition to its name."""
_WITHOUT_ROLLING = (("strategy", "Recreate"), ("updateStrategy", "OnDelete"))
_PROFILE_FIELDS = ("seccompProfile", "appArmorProfile")


def excluded_fields(live: Mapping[str, Any], sent: Mapping[str, Any]) -> list[FieldPath]:
    """The live fields that must be removed before the server accepts the manifest."""
    if sent.get("apiVersion") not in _POD_API_VERSIONS:
        return []
    found = _excluded(live.get("spec"), sent.get("spec"), "spec", ("f:spec",))
    # A DaemonSet may have both, and keeps them under kubectl.
    return [path for path in found if sent.get("kind") != "DaemonSet" or path[-1] != "f:rollingUpdate"]


def renumbered_ports(live: Mapping[str, Any], sent: Mapping[str, Any]) -> list[FieldPath]:
    """A Service's ports that have the name of a manifest's port and another number. The server tells ports apart by number."""
    if (sent.get("apiVersion"), sent.get("kind")) != ("v1", "Service"):
        return []

    def by_key(item: Mapping[str, Any]) -> dict[str, Any]:
        ports = (one for one in (item.get("spec") or {}).get("ports") or () if isinstance(one, dict))
        return {
            element_name({"port": one.get("port"), "protocol": one.get("protocol") or "TCP"}): one.get("name")
            or ""
            for one in ports
        }

    wanted = by_key(sent)
    return [
        ("f:spec", "f:ports", key)
        for key, name in by_key(live).items()
        if key not in wanted and name in wanted.values()
    ]


def _excluded(live: Any, sent: Any, field: str, path: FieldPath) -> Iterator[FieldPath]:
    if (
        isinstance(live, list)
        and isinstance(sent, list)
        and field in ("containers", "initContainers", "env", "volumes")
    ):
        named = {str(one.get("name")): one for one in sent if isinstance(one, dict)}
        for one in live:
            if (name := one.get("name")) in named:
                yield from _excluded(one, named[name], field, (*path, element_name({"name": name})))
    elif isinstance(live, dict) and isinstance(sent, dict):
        chosen = {key for key, value in sent.items() if value is not None}
        yield from (
            (*path, f"f:{key}")
            for key in sorted(_exclusive_keys(field, live, sent, chosen) - chosen)
            if key in live
        )
        for key in sorted(chosen & live.keys()):
            yield from _excluded(live[key], sent[key], key, (*path, f"f:{key}"))


def _exclusive_keys(
    field: str, live: Mapping[str, Any], sent: Mapping[str, Any], chosen: set[str]
) -> frozenset[str]:
    """The alternatives of which the manifest has chosen one."""
    if (field, sent.get("type")) in _WITHOUT_ROLLING:
        return frozenset({"rollingUpdate"})
    if field in _PROFILE_FIELDS and sent.get("type") not in (None, "Localhost"):
        return frozenset({"localhostProfile"})
    among = frozenset({*live, *sent} - {"name"}) if field == "volumes" else _ONE_OF.get(field, frozenset())
    return among if among & chosen else frozenset()
