"""Computes the resource requests of one replica of each workload in the manifests, by the Kubernetes rules for pods."""

import json
from collections.abc import Mapping

import msgspec

from failover.kube.capacity.pod_requests import template_requests
from failover.model.ids import ApplicationName
from failover.model.objects import Manifest, Manifests
from failover.model.values import replace


def with_requests(found: Mapping[ApplicationName, Manifests]) -> dict[ApplicationName, Manifests]:
    """The same manifests with the requests of their workloads."""
    return {
        name: replace(manifests, objects=tuple(_with_requests(one, manifests) for one in manifests.objects))
        for name, manifests in found.items()
    }


def _with_requests(manifest: Manifest, among: Manifests) -> Manifest:
    """Adds the resource requests. An invalid pod template keeps the defaults: the server-side dry run reports it before a deploy."""
    if manifest.ref.workload is None:
        return manifest
    holders = (one for one in among.objects if one.ref == manifest.traits.template)
    try:
        requests = template_requests(json.loads(next(holders, manifest).body)["spec"]["template"]["spec"])
    except KeyError, TypeError, ValueError, msgspec.MsgspecError:
        return manifest
    return replace(manifest, requests=requests)
