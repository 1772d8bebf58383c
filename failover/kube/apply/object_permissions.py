"""Builds the RBAC rules that the controller needs to deploy the objects in an application's manifests.

RBAC names a kind by its plural, such as `deployments`, so this module also finds the plurals. Deploying roles and bindings
needs further permissions: see `model/rbac.py`.
"""

import json
from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from failover.model.objects import Manifest, ObjectRef
from failover.model.workload_kinds import guessed_plural

APPLY_VERBS = ("create", "get", "patch")
"""The verbs that a deploy needs."""
VERBS_WITHOUT_LIST = ("create", "delete", "get", "patch")
"""The verbs for Secrets. `list` is left out, because it would reveal all Secrets."""
VERBS_WITH_LIST = (*VERBS_WITHOUT_LIST, "list")
JOBS = ("batch", "jobs")
Plurals = Mapping[tuple[str, str], str]
"""The plural names of custom kinds, by API group and kind."""


def object_rules(
    manifests: Iterable[Manifest], plurals: Plurals, *, everywhere: bool
) -> list[dict[str, Any]]:
    """Rules of a role that may create, read, change and delete objects of these kinds.

    `everywhere`: the role holds in all namespaces. Secrets, and objects without a namespace, are then named one by one.
    """
    names: dict[tuple[str, str], set[str]] = defaultdict(set)
    single: set[tuple[str, str]] = set()
    manifests = tuple(manifests)
    for resource, item in with_resources(manifests, plurals):
        names[resource].add(item.ref.name)
        if everywhere and (item.secret or not item.ref.namespace):
            single.add(resource)
    rules = []
    for (group, plural), found in sorted(names.items()):
        secret = (group, plural) == ("", "secrets")
        rule: dict[str, Any] = {"apiGroups": [group], "resources": [plural]}
        if (group, plural) not in single:
            verbs = (*VERBS_WITH_LIST, "watch") if (group, plural) == JOBS else VERBS_WITH_LIST
            rules.append({**rule, "verbs": list(VERBS_WITHOUT_LIST if secret else verbs)})
            continue
        rules.append({**rule, "verbs": list(VERBS_WITHOUT_LIST), "resourceNames": sorted(found)})
        if not secret:
            rules.append({**rule, "verbs": ["list"]})
    if once := sorted({item.ref.name for item in manifests if item.traits.due_once}):
        rules.append(
            {
                "apiGroups": ["batch"],
                "resources": ["cronjobs/status"],
                "verbs": ["patch"],
                "resourceNames": once,
            }
        )
        rules.append({"apiGroups": ["batch"], "resources": ["jobs"], "verbs": ["get", "list"]})
    return rules


def with_resources(manifests: Iterable[Manifest], served: Plurals) -> list[tuple[tuple[str, str], Manifest]]:
    """Pairs the (group, plural) of each manifest's kind with the manifest."""
    manifests = tuple(manifests)
    plurals = {**served, **defined_plurals(manifests)}
    found = []
    for item in manifests:
        ref = item.ref
        found.append(((ref.group, plurals.get((ref.group, ref.kind)) or plural_of(ref)), item))
    return found


def plural_of(ref: ObjectRef) -> str:
    """The plural of a kind for which no definition is available."""
    return ref.scaled.plural if ref.scaled is not None else guessed_plural(ref.kind)


def defined_plurals(manifests: Iterable[Manifest]) -> dict[tuple[str, str], str]:
    """Returns the plurals that the CustomResourceDefinitions among the manifests declare, by group and kind."""
    found = {}
    for item in manifests:
        if item.ref.kind == "CustomResourceDefinition":
            with suppress(ValueError, KeyError, TypeError):  # its contents are no longer known
                spec = json.loads(item.body)["spec"]
                found[str(spec["group"]), str(spec["names"]["kind"])] = str(spec["names"]["plural"])
    return found
