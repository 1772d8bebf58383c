"""Tells the user of `failover install` what a pod that is not ready waits for: a node, a volume, its image, or its own start."""

import re
import shlex
from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.events import event_lines, read_events
from failover.cli.install.images import MIRROR_ETCD
from failover.cli.install.site import CORE, PART_LABEL, Data, Site, wait
from failover.cli.install.waiting import Wait
from failover.model.errors import TargetError
from failover.model.text import one_line

CHECK = "check"
"""The component label of a pod that `install` starts for one check, and deletes afterwards."""
PULL_FAILED = "ErrImagePull"
"""One pull has failed. The reason becomes `ImagePullBackOff` while the kubelet waits for its next attempt."""
UNPULLABLE = ("ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull")
BOOTSTRAPPED = "has already been bootstrapped"
WAITS_BY_EVENT = {
    "FailedAttachVolume": "waits for a volume",
    "FailedMount": "waits for a volume",
    "FailedCreatePodSandBox": "waits for its node to set up its sandbox",
    "NetworkNotReady": "waits for its node's network",
}
PROGRESS_EVENTS = ("SuccessfulAttachVolume", "Pulling", "Pulled", "Created", "Started")
"""Each of these ends the wait that an earlier event has reported."""


class ImageCannotRun(Stop):
    """The node of this pod cannot pull or cannot start its image. The message ends with the pod's events."""

    def __init__(self, site: Site, pod: Data, sentence: str, remedy: str) -> None:
        lines = (f"  {line}" for line in (remedy, *event_lines(site, "pod", pod)))
        super().__init__(exit_codes.ERROR, "\n".join((sentence, *lines)))
        self.site, self.pod = site, pod


def has_lost_its_volume(pod: Data) -> bool:
    """Whether etcd has exited because the other members know this one, and its data directory is empty."""
    return any(
        BOOTSTRAPPED in str((one.get(key, {}).get("terminated") or {}).get("message", ""))
        for one in _containers(pod)
        for key in ("state", "lastState")
        if not one.get("ready")
    )


def describe_pod_wait(site: Site, pod: Data) -> Wait:
    """Describe the stage in which the pod waits. Raises ImageCannotRun for an image that cannot be pulled."""
    sentence = (
        _describe_failure(site, pod)
        or _describe_scheduling(site, pod)
        or _describe_startup(site, pod)
        or f"{_name(pod)} is starting"
    )
    return Wait(f"{site.name}: {sentence}", partial(_details, site, pod))


def check_exit_codes(site: Site, pod: Data) -> None:
    """Raise ImageCannotRun if a container of a check pod has ended with an error."""
    for one in _containers(pod):
        if (end := one.get("state", {}).get("terminated")) and end["exitCode"]:
            needs = "an etcd image" if one["name"] == "etcd" else "from this release of failover"
            raise ImageCannotRun(
                site,
                pod,
                f"{site.name}: the image {_image(pod, one['name'])} does not run in this cluster: {_termination_message(end)}",
                f"The image has to be {needs}, and built for that cluster's CPU architecture.",
            )


def _describe_failure(site: Site, pod: Data) -> str:
    """Describe the failure that the pod's status shows, or return "". Raises ImageCannotRun."""
    if has_lost_its_volume(pod):
        return f"the cluster's etcd member has lost its volume: to recreate the member, add `--replace {site.name}`"
    for one in _containers(pod):
        waiting, image = one.get("state", {}).get("waiting") or {}, _image(pod, one["name"])
        why = one_line(waiting.get("message") or waiting.get("reason", ""), 300)
        if waiting.get("reason") in UNPULLABLE:
            raise ImageCannotRun(
                site, pod, f"{site.name} cannot pull the image {image}: {why}", _pull_remedy(one["name"])
            )
        if waiting.get("reason") == PULL_FAILED:
            return f"the node cannot pull the image {image} yet, and is retrying: {why}"
        if (ended := one.get("lastState", {}).get("terminated")) and not one.get("ready"):
            return f"{_name(pod)} exited with code {ended.get('exitCode')}: {_termination_message(ended)}"
        if waiting.get("message"):
            return f"{_name(pod)} does not start: {why}"
    if (status := pod.get("status", {})).get("phase") == "Failed":
        return f"{_name(pod)} has failed: {_termination_message(status)}"
    return ""


def _describe_scheduling(site: Site, pod: Data) -> str:
    """Describe why the pod has no node yet, or return "". On a first start, every pod waits while its volume is provisioned."""
    if pod["spec"].get("nodeName"):
        return ""
    conditions = pod.get("status", {}).get("conditions", ())
    refusal = next((one.get("message", "") for one in conditions if one["type"] == "PodScheduled"), "")
    if (not refusal or "unbound immediate" in refusal) and (claims := _unbound_claims(site, pod)):
        return f"{_name(pod)} waits for its volume {claims[0]['metadata']['name']}"
    if refusal:
        return f"{_name(pod)} is unschedulable: {one_line(refusal, 300)}"
    return f"{_name(pod)} waits for a node"


def _describe_startup(site: Site, pod: Data) -> str:
    """Describe what a scheduled pod waits for, from its latest event: the status says only `ContainerCreating`."""
    containers = _containers(pod)
    if containers and not any("waiting" in one.get("state", {}) for one in containers):
        return ""
    if isinstance(events := read_events(site, pod), str):
        return f"{_name(pod)} is starting; its node may be pulling the image"
    last = next((one for one in reversed(events) if one.reason in (*WAITS_BY_EVENT, *PROGRESS_EVENTS)), None)
    if last is not None and last.reason == "Pulling":
        return f"pulling the image {_image(pod, last.container)}"
    if last is not None and last.reason in WAITS_BY_EVENT:
        return f"{_name(pod)} {WAITS_BY_EVENT[last.reason]}: {last.message}"
    return ""


def _details(site: Site, pod: Data) -> Iterator[str]:
    """Yield the details shown after a timeout. A check pod is about to be deleted, so `kubectl describe` is not suggested for it."""
    for one in _containers(pod):
        if one.get("state", {}).get("waiting", {}).get("reason") == PULL_FAILED:
            yield _pull_remedy(one["name"])
            break
    yield from event_lines(site, "pod", pod)
    for claim in _unbound_claims(site, pod):
        yield from event_lines(site, "volume claim", claim)
    if pod["metadata"]["labels"].get(PART_LABEL) != CHECK:
        yield f"`kubectl --context {shlex.quote(site.context)} --namespace failover describe {_name(pod)}` shows more."


def _unbound_claims(site: Site, pod: Data) -> list[Data]:
    """The pod's volume claims that have no volume yet, as far as they can be read."""
    found = []
    for volume in pod["spec"].get("volumes", ()):
        if name := volume.get("persistentVolumeClaim", {}).get("claimName"):
            with suppress(TargetError):
                found.append(wait(site.cluster.read(f"{CORE}/persistentvolumeclaims/{name}")))
    return [one for one in found if one and not one["spec"].get("volumeName")]


def _pull_remedy(container: str) -> str:
    remedy = (
        MIRROR_ETCD
        if container == "etcd"
        else "Push the image to that registry, or choose another with --image."
    )
    return f"{remedy} A private registry needs `imagePullSecrets` in --values."


def _image(pod: Data, container: str) -> str:
    """The container's image as the values name it. A container's status may have another spelling."""
    images = {one["name"]: one["image"] for one in pod["spec"]["containers"]}
    image = one_line(images.get(container) or " or ".join(dict.fromkeys(images.values())))
    return f"{image} (etcd's image)" if container == "etcd" else image


def _containers(pod: Data) -> list[Data]:
    return list(pod.get("status", {}).get("containerStatuses", ()))


def _name(pod: Data) -> str:
    """Return the pod's name without a check's random suffix, so that retries do not repeat a message."""
    return f"pod {re.sub('(?<=^failover-check)-[0-9a-f]+$', '', pod['metadata']['name'])}"


def _termination_message(ended: Data) -> str:
    return one_line(
        (str(ended.get("message", "")).strip().splitlines() or [ended.get("reason", "")])[-1], 300
    )
