"""What `install` says while it waits for a pod, and after it has given up. The clusters are fakes with scripted pods."""

import re
from collections.abc import Iterator, Sequence
from typing import Any, cast
from urllib.parse import parse_qs

import pytest

from failover.cli.exit_codes import Stop
from failover.cli.install.pod_progress import describe_pod_wait
from failover.cli.install.pods import run_pods
from failover.cli.install.site import CORE, PART_LABEL, Data, Site
from failover.cli.install.waiting import print_wait_once, until
from failover.model.errors import Unavailable

OURS, ETCD = "registry.test/failover:1", "gcr.io/etcd-development/etcd:v3.6.8"
CREATING = {"waiting": {"reason": "ContainerCreating"}}
CLAIM = {"metadata": {"name": "data-0", "uid": "claim"}, "spec": {}}


class FakeCluster:
    """Has these objects by path. `events`: None where listing them is forbidden, or the error that it raises.

    Deleting a pod also drops all events, so only what was read before the deletion can be shown.
    """

    def __init__(self, events: Sequence[Data] | Exception | None) -> None:
        self.objects: dict[str, Data] = {f"{CORE}/persistentvolumeclaims/data-0": CLAIM}
        self.events, self.transport = events, self

    async def read(self, path: str) -> Data | None:
        path, _, query = path.partition("?")
        if path == f"{CORE}/pods":
            return {"items": [one for key, one in self.objects.items() if key.startswith(path)]}
        if path != f"{CORE}/events":
            return self.objects.get(path, {})
        if isinstance(self.events, Exception):
            raise self.events
        if self.events is None:
            return None
        uid = parse_qs(query)["fieldSelector"][0].removeprefix("involvedObject.uid=")
        return {"items": [one for one in self.events if one["involvedObject"]["uid"] == uid]}

    async def send(self, _method: str, path: str, body: Data, **_options: str) -> Data:
        self.objects[f"{path}/{body['metadata']['name']}"] = body
        return body

    async def delete(self, path: str) -> None:
        del self.objects[path]
        self.events = []


def east(events: Sequence[Data] | Exception | None = ()) -> Site:
    return Site(context="east", kubeconfig="", cluster=cast(Any, FakeCluster(events)), name="east")


def pod(*, part: str = "check", controller: Data = CREATING, etcd: Data = CREATING) -> Data:
    """A pod on a node, with the states of its two containers."""
    return {
        "metadata": {"name": f"failover-{part}", "uid": "pod", "labels": {PART_LABEL: part}},
        "spec": {
            "nodeName": "node-1",
            "containers": [{"name": "controller", "image": OURS}, {"name": "etcd", "image": ETCD}],
        },
        "status": {
            "containerStatuses": [
                {"name": "controller", "state": controller},
                {"name": "etcd", "state": etcd},
            ]
        },
    }


def unscheduled(message: str) -> Data:
    made = pod(part="etcd")
    made["spec"] |= {"nodeName": "", "volumes": [{"persistentVolumeClaim": {"claimName": "data-0"}}]}
    refusal = {"type": "PodScheduled", "status": "False", "message": message}
    return made | {"status": {"conditions": [refusal] if message else []}}


def event(reason: str, message: str = "", *, second: int = 0, container: str = "", uid: str = "pod") -> Data:
    return {
        "type": "Warning" if "Failed" in reason else "Normal",
        "reason": reason,
        "message": message,
        "lastTimestamp": f"2026-01-01T00:00:{second:02}Z",
        "involvedObject": {"uid": uid, "fieldPath": f"spec.containers{{{container}}}" if container else ""},
    }


PULLING = event("Pulling", f'Pulling image "{OURS}"', second=5, container="controller")
PULLED = event("Pulled", second=5, container="controller")
NO_SECRET = event("FailedMount", 'secret "failover-etcd" not found', second=1)


def given_up(site: Site, check: Data) -> str:
    """The error of a check that has no time to wait. Its pod is gone afterwards."""
    with pytest.raises(Stop) as stopped:
        run_pods({site: check}, 0)
    assert site.items(f"{CORE}/pods") == []
    return stopped.value.sentence


@pytest.fixture(autouse=True)
def new_command() -> Iterator[None]:
    print_wait_once.cache_clear()
    yield
    print_wait_once.cache_clear()


@pytest.mark.parametrize(
    ("events", "expected"),
    [
        ([], "pod failover-check is starting"),
        ([PULLING], f"pulling the image {OURS}"),
        ([PULLING, PULLED], "pod failover-check is starting"),
        (
            [PULLING, PULLED, event("Pulling", second=5, container="etcd")],
            f"pulling the image {ETCD} (etcd's image)",
        ),
        ([NO_SECRET], 'pod failover-check waits for a volume: secret "failover-etcd" not found'),
        ([PULLING, NO_SECRET], f"pulling the image {OURS}"),
        ([event("Pulling", uid="an earlier pod of that name")], "pod failover-check is starting"),
    ],
)
def test_the_latest_event_says_what_a_pod_on_a_node_waits_for(events: list[Data], expected: str) -> None:
    assert describe_pod_wait(east(events), pod()).sentence == f"east: {expected}"


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("", "waits for its volume data-0"),
        (
            "0/1 nodes are available: pod has unbound immediate PersistentVolumeClaims.",
            "waits for its volume data-0",
        ),
        (
            "0/1 nodes are available: 1 Insufficient cpu.",
            "is unschedulable: 0/1 nodes are available: 1 Insufficient cpu.",
        ),
    ],
)
def test_a_pod_without_a_node_waits_for_its_volume_or_is_unschedulable(message: str, expected: str) -> None:
    assert describe_pod_wait(east(), unscheduled(message)).sentence == f"east: pod failover-etcd {expected}"


def test_a_timeout_shows_the_events_of_the_deleted_pod_and_no_command_to_describe_it() -> None:
    assert given_up(east([event("Scheduled", "Assigned to node-1"), PULLING]), pod()).splitlines()[:-1] == [
        f"east: pulling the image {OURS}",
        "  Events of pod failover-check:",
        "    Normal Scheduled: Assigned to node-1",
        f'    Normal Pulling: Pulling image "{OURS}"',
    ]


def test_a_timeout_shows_the_events_of_a_claim_and_how_to_describe_a_pod_that_stays() -> None:
    site = east([event("ProvisioningFailed", "the quota of disks is used up", uid="claim")])
    with pytest.raises(Stop) as stopped:
        until(lambda: [describe_pod_wait(site, unscheduled(""))], 0)
    assert "Warning ProvisioningFailed: the quota of disks is used up" in stopped.value.sentence
    assert "describe pod failover-etcd`" in stopped.value.sentence


@pytest.mark.parametrize("reason", ["ErrImagePull", "ImagePullBackOff"])
@pytest.mark.parametrize(
    ("container", "image", "remedy", "not_the_remedy"),
    [
        ("controller", OURS, "--image", "etcd.image"),
        ("etcd", f"{ETCD} (etcd's image)", "`etcd.image`", "--image"),
    ],
)
def test_a_failed_pull_names_the_image_and_its_own_remedy(
    reason: str, container: str, image: str, remedy: str, not_the_remedy: str
) -> None:
    states: Data = {container: {"waiting": {"reason": reason, "message": "Back-off"}}}
    said = given_up(east([event("Failed", "no such host")]), pod(**states))
    assert f"cannot pull the image {image}" in said
    assert (remedy in said, not_the_remedy in said) == (True, False)
    assert "Warning Failed: no such host" in said


def test_an_image_that_does_not_run_is_reported_with_the_events() -> None:
    ended = {"terminated": {"exitCode": 255, "message": "exec format error"}}
    said = given_up(east([event("Started", "Started container")]), pod(controller=ended))
    assert re.search(rf"{re.escape(OURS)} does not run.*: exec format error", said)
    assert "Normal Started: Started container" in said


@pytest.mark.parametrize(
    ("events", "why"), [(None, "you may not list events"), (Unavailable("no answer"), "no answer")]
)
def test_events_that_cannot_be_read_stop_nothing(events: Exception | None, why: str) -> None:
    said = given_up(east(events), pod())
    assert "is starting; its node may be pulling the image" in said
    assert f"The events of pod failover-check cannot be read: {why}" in said
    site, done = east(events), {"terminated": {"exitCode": 0}}
    assert list(run_pods({site: pod(controller=done, etcd=done)}, 0)) == [site]


def test_events_can_neither_steer_the_terminal_nor_flood_it() -> None:
    text = "\x1b[2J\x9b31m\u202e\rfine\nfailover is installed" + "x" * 5000
    events = [event("FailedMount", f"{number}{text}") | {"type": text} for number in range(50)]
    lines = given_up(east(events), pod()).split("\n")
    assert all(line.isprintable() and len(line) < 500 for line in lines)
    assert not any(line.strip().startswith("failover is installed") for line in lines)
    assert (len(lines), " FailedMount: 49" in lines[-2]) == (13, True)


def test_an_ordinary_start_prints_each_stage_once(capsys: pytest.CaptureFixture[str]) -> None:
    running: Data = {"running": {}}
    stages = [
        describe_pod_wait(east(), unscheduled("")),
        describe_pod_wait(east([PULLING]), pod(part="etcd")),
        describe_pod_wait(east([PULLING, PULLED]), pod(part="etcd")),
        describe_pod_wait(
            east([event("Unhealthy", "Readiness probe failed")]),
            pod(part="etcd", controller=running, etcd=running),
        ),
    ]
    for _step in ("the members of etcd", "all parts"):
        until(iter([stages, []]).__next__, 60, tell_after_s=0)
    assert capsys.readouterr().err.splitlines() == [
        "  waiting: east: pod failover-etcd waits for its volume data-0",
        f"  waiting: east: pulling the image {OURS}",
        "  waiting: east: pod failover-etcd is starting",
    ]
