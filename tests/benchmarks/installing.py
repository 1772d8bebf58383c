"""`failover install` on three real nodes, in the default profile. It needs root, like the rig of tests/e2e."""

import os
import re
import select
import signal
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from tests.benchmarks.figures import Figure
from tests.e2e.rig.images import IMAGE, NEXT_IMAGE, failover_layout
from tests.install.installation import PATIENTLY, Installation, empty_clusters

END_WITHIN_S = 60


def measure() -> list[Figure]:
    layout = Path(failover_layout().rpartition(":")[0])
    size = sum(one.stat().st_size for one in layout.glob("blobs/*/*")) / 1e6
    with tempfile.TemporaryDirectory(prefix="bench-") as name, empty_clusters(Path(name)) as fleet:
        began = time.monotonic()
        fleet.init_and_join()
        fleet.type(f"failover install east west central --image {IMAGE} --yes {PATIENTLY}")
        fleet.until("a status that says OK", lambda: fleet.headline().startswith("OK"))
        took_s = time.monotonic() - began
        gap_s = fleet.longest_gap_s(lambda: fleet.type(f"failover install --image {NEXT_IMAGE} --yes"))
        ends_s = _time_to_end_leader_s(fleet)
        fleet.type("failover uninstall --with-data --yes")
        fleet.type(f"failover install east --image {IMAGE} --yes")
        status = fleet.process_status("west", "deployment/failover-vantage", "vantage")
    rows = (
        ("`init`, `join` and `install`, until the status says OK", "s", 120, took_s),
        ("upgrade: longest time without an acting controller", "s", 5, gap_s),
        ("SIGTERM: until the leader has given up its lease and ended", "s", 2, ends_s),
        ("image, compressed", "MB", 120, size),
        ("resident memory of a vantage", "MiB", 60, int(re.findall(r"VmRSS:\s+(\d+)", status)[0]) / 1024),
    )
    return [
        Figure(benchmark="install", what=what, unit=unit, limit=limit, values=(value,))
        for what, unit, limit, value in rows
    ]


def _time_to_end_leader_s(fleet: Installation) -> float:
    """Signals the leader's process itself, because the kubelet's delays are not failover's."""
    region = fleet.leader()
    process = os.pidfd_open(_controller_process(fleet.pods()[region, "failover-controller-0"]))
    try:
        began = time.monotonic()
        signal.pidfd_send_signal(process, signal.SIGTERM)
        assert select.select([process], [], [], END_WITHIN_S)[0], f"The controller in {region} did not end."
        return time.monotonic() - began
    finally:
        os.close(process)


def _controller_process(pod_uid: str) -> int:
    """The pid on this machine of the container's process 1. The kubelet mounts a file with the pod's uid into it."""
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            is_first = re.search(r"NSpid:.*\t1\n", (process / "status").read_text())
            if is_first and f"/{pod_uid}/containers/controller/" in (process / "mountinfo").read_text():
                return int(process.name)
    raise LookupError(f"The controller of pod {pod_uid} does not run.")
