"""What a pod requests of its node, by the rules of the API server and the scheduler.

The source is `PodRequests` in `k8s.io/component-helpers/resource`, and the defaults of pods in `pkg/apis/core/v1` of
Kubernetes. The template of a workload lacks these defaults: they are set when a pod is created.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from failover.kube.capacity.quantities import amounts
from failover.kube.reading.shapes import PodSpec, ResourceNeeds
from failover.model.resources import CPU, MEMORY, PODS, Resources

SIDECAR = "Always"
"""`restartPolicy` of an init container that goes on running."""


def pod_requests(spec: PodSpec) -> dict[str, int]:
    """Amounts by resource: the most that the pod needs at any time. Raises ValueError for an invalid quantity."""
    found = _peak_amounts(spec, _requests)
    if spec.resources is not None:
        found |= _pod_level_requests(spec.resources, found)
    if spec.overhead:
        _add(found, amounts(spec.overhead))
    found[PODS] = 1
    return found


def pod_limits(spec: PodSpec) -> dict[str, int]:
    """Like `pod_requests`, for limits. A resource without any limit is absent."""
    found = _peak_amounts(spec, _limits)
    if spec.resources is not None and spec.resources.limits:
        found |= {
            name: one for name, one in amounts(spec.resources.limits).items() if _is_pod_level_resource(name)
        }
    _add(found, {name: one for name, one in amounts(spec.overhead or {}).items() if name in found})
    return found


def replica_requests(spec: PodSpec) -> Resources:
    """What one replica requests. Raises ValueError."""
    return Resources.of({name: amount for name, amount in pod_requests(spec).items() if amount})


def template_requests(template: Any) -> Resources:
    """What one replica of a pod template requests. `template`: its `spec`. Raises ValueError."""
    return replica_requests(msgspec.convert(template, PodSpec))


def _peak_amounts(spec: PodSpec, part: Callable[[ResourceNeeds | None], dict[str, int]]) -> dict[str, int]:
    """The most that the containers need at any time. An init container runs beside the sidecars before it."""
    running: dict[str, int] = {}
    for container in spec.containers or ():
        _add(running, part(container.resources))
    if not spec.init_containers:
        return running
    sidecars: dict[str, int] = {}
    starting: dict[str, int] = {}
    for container in spec.init_containers:
        asked = part(container.resources)
        if container.restart_policy == SIDECAR:
            _add(running, asked)
            _add(sidecars, asked)
            _raise_to(starting, sidecars)
        else:
            _add(asked, sidecars)
            _raise_to(starting, asked)
    _raise_to(running, starting)
    return running


def _requests(needs: ResourceNeeds | None) -> dict[str, int]:
    """A container's requests. A resource with a limit alone requests its limit."""
    if needs is None:
        return {}
    if not needs.limits:
        return amounts(needs.requests) if needs.requests else {}
    return amounts({**needs.limits, **(needs.requests or {})})


def _limits(needs: ResourceNeeds | None) -> dict[str, int]:
    return amounts(needs.limits) if needs is not None and needs.limits else {}


def _is_pod_level_resource(resource: str) -> bool:
    """Whether this resource can be requested at pod level."""
    return resource in (CPU, MEMORY) or resource.startswith("hugepages-")


def _pod_level_requests(needs: ResourceNeeds, containers: dict[str, int]) -> dict[str, int]:
    """Requests of the pod as a whole: they replace those of its containers.

    A resource with a limit alone requests as much as its containers do, or its limit if they request none of it.
    """
    found = {**(needs.limits or {}), **(needs.requests or {})}
    return {
        name: amount
        for name, amount in amounts(found).items()
        if _is_pod_level_resource(name) and (name in (needs.requests or {}) or name not in containers)
    }


def _add(total: dict[str, int], more: dict[str, int]) -> None:
    for name, amount in more.items():
        total[name] = total.get(name, 0) + amount


def _raise_to(most: dict[str, int], other: dict[str, int]) -> None:
    for name, amount in other.items():
        if amount > most.get(name, 0):
            most[name] = amount
