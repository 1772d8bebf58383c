"""Simulates rolling updates: decides which of a workload's pods to stop and how many to create, and computes the workload's
status.
"""

import json
import zlib
from collections.abc import Sequence
from dataclasses import dataclass

from failover.lab.kubeapi.kinds import Kind
from failover.lab.kubeapi.objects import Object

TEMPLATE = "lab/template"
"""Label of a pod: the hash of the template that it was made of."""


@dataclass(frozen=True, slots=True)
class RolloutStep:
    """What to do now: stop these pods, and create so many."""

    stop: tuple[Object, ...]
    create: int


def template_hash(item: Object) -> str:
    """A short hash of the workload's pod template."""
    text = json.dumps(item["spec"].get("template", {}), sort_keys=True)
    return f"{zlib.crc32(text.encode()):08x}"


def next_step(kind: Kind, item: Object, pods: Sequence[Object], wanted: int) -> RolloutStep:
    """The next step of a rolling update. A Deployment surges by 25%, and other built-in kinds replace one pod at a time.

    A ReplicaSet keeps its existing pods.
    """
    pods = sorted(pods, key=lambda pod: not _is_ready(pod))
    present = template_hash(item)
    new = [pod for pod in pods if kind.kind == "ReplicaSet" or pod["metadata"]["labels"][TEMPLATE] == present]
    old = [pod for pod in pods if pod not in new]
    if not old:
        return RolloutStep(tuple(new[wanted:]), max(0, wanted - len(new)))
    rolling = kind.kind == "Deployment" or kind.custom
    surge = -(-wanted // 4) if rolling else 0
    spare = sum(map(_is_ready, pods)) - (wanted - (wanted // 4 if rolling else 1))
    waiting = [pod for pod in old if not _is_ready(pod)]
    ready = [pod for pod in old if _is_ready(pod)]
    stop = (*new[wanted:], *waiting, *ready[: max(0, spare)])
    return RolloutStep(stop, max(0, min(wanted - len(new), wanted + surge - len(pods))))


def status_counts(kind: Kind, item: Object, pods: Sequence[Object], nodes: int) -> dict[str, int]:
    """The numbers of a workload's status."""
    ready = sum(map(_is_ready, pods))
    present = template_hash(item)
    updated = sum(1 for pod in pods if pod["metadata"]["labels"][TEMPLATE] == present)
    generation = {"observedGeneration": item["metadata"].get("generation", 1)}
    if kind.kind == "DaemonSet":
        return generation | {
            "desiredNumberScheduled": nodes,
            "currentNumberScheduled": len(pods),
            "updatedNumberScheduled": updated,
            "numberReady": ready,
            "numberAvailable": ready,
        }
    return generation | {
        "replicas": len(pods),
        "readyReplicas": ready,
        "availableReplicas": ready,
        "updatedReplicas": updated,
    }


def rollout_status(item: Object, counts: dict[str, int]) -> Object:
    """What Argo's controller adds to the numbers of a Rollout."""
    wanted, present = item["spec"].get("replicas", 1), template_hash(item)
    whole = counts["replicas"] == counts["updatedReplicas"] == counts["readyReplicas"] == wanted
    return {
        "observedGeneration": str(counts["observedGeneration"]),
        "phase": "Healthy" if whole else "Progressing",
        "currentPodHash": present,
        "stableRS": present if whole else item.get("status", {}).get("stableRS", present),
    }


def _is_ready(pod: Object) -> bool:
    return bool(pod["status"]["phase"] == "Running")
