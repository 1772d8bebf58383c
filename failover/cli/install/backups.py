"""Downloads a new or scheduled store backup from the clusters, using the user's kubeconfig."""

import os
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from failover.cli import exit_codes, render
from failover.cli.exit_codes import Stop
from failover.cli.install.pods import idle_pod
from failover.cli.install.site import CORE, Site, wait
from failover.kube.joining.pod_commands import run_in_pod
from failover.model.errors import StoreError, TargetError
from failover.store.backups import new_name, verified_head
from failover.store.errors import NoStore
from failover.store.opening import sync_directory
from failover.store.schema import FILE_NAME

CLAIM, MOUNT = "failover-backups", "/var/lib/backups"
LATEST = "latest"
COPY_STORE_SCRIPT = """
import shutil, subprocess, sys, tempfile
with tempfile.TemporaryDirectory() as folder:
    copy = ["failover", "store", "copy", "/var/lib/failover/state", folder]
    if subprocess.run(copy, stdout=subprocess.DEVNULL).returncode:
        sys.exit(1)
    shutil.copyfileobj(open(folder + "/failover.db", "rb"), sys.stdout.buffer)
"""
"""The script uses the pod's own version of failover, so that this version can open the backup again."""
SEND_BACKUP_SCRIPT = """
import pathlib, shutil, sys
found = {file.parent.name: file for file in sorted(pathlib.Path(sys.argv[1]).glob("2*/failover.db"))}
name = max(found, default="") if sys.argv[2] == "latest" else sys.argv[2]
if name not in found:
    sys.exit("there is no such backup. It has " + (", ".join(found) or "none"))
shutil.copyfileobj(found[name].open("rb"), sys.stdout.buffer)
"""


def running_controller_pods(sites: Sequence[Site]) -> Iterator[tuple[Site, str]]:
    """Each controller whose container runs, with the name of its pod."""
    for site in sites:
        for pod in site.pods("controller"):
            containers = pod.get("status", {}).get("containerStatuses", ())
            if any(one["name"] == "controller" and "running" in one.get("state", {}) for one in containers):
                yield site, pod["metadata"]["name"]


def take_backup(sites: Sequence[Site], folder: Path, occasion: str) -> Path:
    """Download a backup from the first controller that can provide one. Raises Stop if none can."""
    problems = []
    for site, pod in running_controller_pods(sites):
        target = folder / f"{new_name()}-{occasion}"
        try:
            head = _fetch(site, pod, "controller", [COPY_STORE_SCRIPT], target)
        except (TargetError, StoreError, NoStore) as error:
            problems.append(f"cannot get a backup from {site.name}: {error}")
        else:
            render.line(f"saved a backup of the store in {target}, verified up to journal entry {head}")
            return target
    raise Stop(
        exit_codes.ERROR,
        "\n".join(
            (
                *(problems or ["No controller is running to provide a backup."]),
                "Add `--no-backup` to continue without a backup.",
            )
        ),
    )


def fetch_scheduled(site: Site, name: str, folder: Path, timeout_s: float) -> Path:
    """Download the scheduled backup `name`, or `latest`, from the cluster's volume. Returns its local directory. Raises Stop,
    OSError.
    """
    if not site.get(f"{CORE}/persistentvolumeclaims/{CLAIM}"):
        raise Stop(
            exit_codes.USAGE,
            f"--restore: {site.name} has no volume {CLAIM}, because `backups.schedule` was never set in its Helm values",
        )
    target = folder / f"{new_name()}-from-{site.name}"
    try:
        with idle_pod(site, CLAIM, MOUNT, timeout_s) as pod:
            _fetch(site, pod, "controller", [SEND_BACKUP_SCRIPT, MOUNT, name], target)
    except (TargetError, StoreError, NoStore) as error:
        raise Stop(exit_codes.ERROR, f"--restore {site.name}:{name}: {error}. Nothing was changed.") from None
    return target


def _fetch(site: Site, pod: str, container: str, script: Sequence[str], target: Path) -> int:
    """Download a backup to `target`, which appears only once its journal is verified. Returns the number of the last entry."""
    target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent, prefix=".") as work:
        (draft := Path(work) / "backup").mkdir(mode=0o700)
        (draft / FILE_NAME).touch(mode=0o600)
        with (draft / FILE_NAME).open("wb") as file:
            command = ["python3", "-c", *script]
            wait(run_in_pod(site.cluster.transport, f"{CORE}/pods/{pod}", container, command, file.write))
            file.flush()
            os.fsync(file.fileno())
        head = verified_head(draft)
        draft.rename(target)
    sync_directory(target.parent)
    return head
