"""Tells the lab's fake API server which lists and maps a patch or apply merges, and which it replaces whole.

For example, `containers` is merged element by element, matched by `name`, while `selector` is "one value" and is replaced. The
tables mirror the `x-kubernetes` extensions of the real schemas, by field name. In custom objects without such extensions, every
list is one value.
"""

from typing import Any

_BY_NAME = dict.fromkeys(
    (
        "containers",
        "initContainers",
        "ephemeralContainers",
        "volumes",
        "env",
        "imagePullSecrets",
        "secrets",
        "webhooks",
        "matchConditions",
        "variables",
        "resourceClaims",
    ),
    ("name",),
)
KEYS: dict[str, tuple[str, ...]] = {
    **_BY_NAME,
    "volumeMounts": ("mountPath",),
    "volumeDevices": ("devicePath",),
    "topologySpreadConstraints": ("topologyKey", "whenUnsatisfiable"),
    "hostAliases": ("ip",),
    "ownerReferences": ("uid",),
    "conditions": ("type",),
}
SETS = frozenset({"finalizers"})
ATOMIC = frozenset(
    {"selector", "nodeSelector", "labelSelector", "matchLabels", "podSelector", "resourceFieldRef"}
)
"""Maps that are one value. `selector` of a Service is one too."""


def element_keys(field: str, items: list[Any]) -> tuple[str, ...]:
    """The fields that tell the elements of a list apart; () if the list is one value."""
    if not items or not all(isinstance(item, dict) for item in items):
        return ()
    if field == "ports" and all("containerPort" in item for item in items):
        return ("containerPort", "protocol")
    if field == "ports" and all("port" in item for item in items):
        return ("port", "protocol")
    keys = KEYS.get(field, ())
    return keys if keys and all(keys[0] in item for item in items) else ()


def element_id(item: dict[str, Any], keys: tuple[str, ...]) -> tuple[tuple[str, Any], ...]:
    """The key of one element, with the schema's default protocol."""
    return tuple((key, item.get(key, "TCP" if key == "protocol" else "")) for key in keys)
