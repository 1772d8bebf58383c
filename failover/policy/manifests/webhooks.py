"""Finds the objects that an application's own admission webhooks and APIServices depend on, so a deploy can order them.

A "registration" is a webhook configuration or an APIService. A "server" is a workload behind a registration's Service. A
"helper" may provide the server's certificate, as a cert-manager Certificate does. A "patcher" is a Job that writes the
certificate into the registration.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from failover.model.deletion import runs_pods
from failover.model.objects import REGISTRATION_KINDS, ObjectRef, WebhookRole
from failover.policy.manifests.objects import ValidatedObject
from failover.policy.marked import value_at

_REGISTRATIONS = {"mutatingwebhookconfigurations", "validatingwebhookconfigurations", "apiservices"}
_PATCHES = re.compile(r"webhook[-_]?name|webhook[-_]?configuration|apiservice", re.IGNORECASE)
"""Arguments of kube-webhook-certgen's `patch`, and of scripts that call `kubectl patch`."""
_WORD = re.compile(r"[a-z0-9]([-.a-z0-9]*[a-z0-9])?")
Objects = Mapping[ObjectRef, ValidatedObject]


@dataclass(frozen=True, slots=True, kw_only=True)
class Webhooks:
    """Each object's role in serving webhooks. `serves` maps a server to the webhook configurations and APIServices that call it."""

    roles: Mapping[ObjectRef, WebhookRole]
    serves: Mapping[ObjectRef, tuple[ObjectRef, ...]]


def find_webhooks(objects: Objects) -> Webhooks:
    """Finds each object's webhook role. Ignores webhook configurations and APIServices whose Service or pods are not in `objects`."""
    serves: dict[ObjectRef, tuple[ObjectRef, ...]] = {}
    for ref, read in objects.items():
        if ref.kind in REGISTRATION_KINDS and not ref.is_custom:
            for server in {one: None for name in _services(read) for one in _service_backends(objects, name)}:
                serves[server] = (*serves.get(server, ()), ref)
    if not serves:
        return Webhooks(roles={}, serves={})
    roles = _certificate_helpers(objects, serves) | dict.fromkeys(serves, WebhookRole.SERVER)
    return Webhooks(roles=roles, serves=serves)


def _list_at(value: Any, *path: str) -> list[Any]:
    found = value_at(value, *path)
    return found if isinstance(found, list) else []


def _services(registration: ValidatedObject) -> Iterator[ObjectRef]:
    hooks = (value_at(one, "clientConfig", "service") for one in _list_at(registration.data, "webhooks"))
    for one in (*hooks, value_at(registration.data, "spec", "service")):
        if isinstance(one, dict):
            yield ObjectRef(
                group="", kind="Service", namespace=str(one.get("namespace")), name=str(one.get("name"))
            )


def _service_backends(objects: Objects, service: ObjectRef) -> Iterator[ObjectRef]:
    """The workloads and DaemonSets whose pods a Service selects."""
    selector = value_at(objects[service].data, "spec", "selector") if service in objects else None
    if not isinstance(selector, dict) or not selector:
        return
    for ref, read in objects.items():
        if runs_pods(ref) and ref.namespace == service.namespace:
            labels = value_at(read.data, "spec", "template", "metadata", "labels")
            if isinstance(labels, dict) and selector.items() <= labels.items():
                yield ref


def _certificate_helpers(
    objects: Objects, serves: Mapping[ObjectRef, tuple[ObjectRef, ...]]
) -> dict[ObjectRef, WebhookRole]:
    """Finds objects that may write a Secret that a webhook server mounts, or inject the certificate into its configuration."""
    secrets = {name for ref in serves for name in _unfilled_secrets(objects, objects[ref])}
    registered = {one.name for some in serves.values() for one in some}
    namespaces, accounts = {ref.namespace for ref in serves}, _patching_accounts(objects)
    found: dict[ObjectRef, WebhookRole] = {}
    for ref, read in objects.items():
        if ref.namespace not in namespaces or not (ref.is_job or ref.is_custom or runs_pods(ref)):
            continue
        pod = value_at(read.data, "spec", "template", "spec")
        texts = list(_all_strings(value_at(read.data, "spec") if ref.is_custom else pod))
        words = {word.group() for text in texts for word in _WORD.finditer(text)}
        if ref.is_job and read.hook is not None:
            continue  # the chart has ordered it
        if ref.is_job and words & registered and any(map(_PATCHES.search, texts)):
            found[ref] = WebhookRole.PATCHER
        elif words & secrets or (
            runs_pods(ref) and (ref.namespace, value_at(pod, "serviceAccountName")) in accounts
        ):
            found[ref] = WebhookRole.HELPER
    if secrets and WebhookRole.HELPER not in (role for ref, role in found.items() if ref not in serves):
        jobs = (ref for ref, read in objects.items() if ref.is_job and read.hook is None)
        found |= dict.fromkeys(jobs, WebhookRole.HELPER)  # any of them may write the Secret
    issuers = {ref.group for ref in found if ref.is_custom}
    return found | {ref: WebhookRole.HELPER for ref in objects if ref.group in issuers}


def _all_strings(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for one in value.values() if isinstance(value, dict) else value:
            yield from _all_strings(one)


def _unfilled_secrets(objects: Objects, server: ValidatedObject) -> Iterator[str]:
    """The Secrets that a server mounts, and for which the manifests have no contents."""
    for volume in _list_at(server.data, "spec", "template", "spec", "volumes"):
        projected = (value_at(one, "secret", "name") for one in _list_at(volume, "projected", "sources"))
        for name in (value_at(volume, "secret", "secretName"), *projected):
            if isinstance(name, str):
                known = objects.get(
                    ObjectRef(group="", kind="Secret", namespace=server.ref.namespace, name=name)
                )
                if known is None or not (known.data.get("data") or known.data.get("stringData")):
                    yield name


def _patching_accounts(objects: Objects) -> list[tuple[Any, Any]]:
    """Returns (namespace, name) of the accounts bound to a ClusterRole that explicitly allows changing registrations."""
    roles = [
        ref.name
        for ref, read in objects.items()
        if ref.kind == "ClusterRole"
        for rule in _list_at(read.data, "rules")
        if _REGISTRATIONS.intersection(_all_strings(value_at(rule, "resources")))
        and {"update", "patch", "*"}.intersection(_all_strings(value_at(rule, "verbs")))
    ]
    return [
        (value_at(subject, "namespace"), value_at(subject, "name"))
        for ref, read in objects.items()
        if ref.kind == "ClusterRoleBinding" and value_at(read.data, "roleRef", "name") in roles
        for subject in _list_at(read.data, "subjects")
    ]
