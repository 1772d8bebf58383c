"""Installs and removes failover's own chart, by `helm`."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from failover.model.errors import LocalFault
from failover.model.text import one_line
from failover.shipped import copy_shipped

RELEASE = NAMESPACE = "failover"
TIMEOUT_S = 120


@contextmanager
def _chart() -> Iterator[str]:
    """A copy of the chart. Helm stores every file of a chart's folder in the cluster, and in a clone some may be the user's."""
    with TemporaryDirectory() as folder:
        copy_shipped("chart", chart := Path(folder, "chart"))
        yield str(chart)


def render_chart(values: Mapping[str, Any]) -> str:
    """The chart's objects with these values. Raises LocalFault."""
    with _chart() as chart:
        return _helm("template", RELEASE, chart, "--kube-version=1.34.0", "--values=-", values=values)


def upgrade(kubeconfig: str, context: str, values: Mapping[str, Any]) -> None:
    """Installs or upgrades the chart without waiting for pods. Raises LocalFault."""
    with _chart() as chart:
        words = ("upgrade", RELEASE, chart, "--install", "--reset-values", "--values=-")
        _helm(*words, f"--kube-context={context}", kubeconfig=kubeconfig, values=values)


def uninstall(kubeconfig: str, context: str) -> None:
    """Uninstalls the chart. Raises LocalFault."""
    _helm("uninstall", RELEASE, f"--kube-context={context}", kubeconfig=kubeconfig)


def _helm(*words: str, kubeconfig: str = os.devnull, values: Mapping[str, Any] | None = None) -> str:
    """Runs Helm in its own session, so it finishes after Ctrl-C. An interrupted release would block the next change."""
    if (helm := shutil.which("helm")) is None:
        raise LocalFault("there is no `helm` on the PATH: install Helm 3 or newer")
    kept = {key: text for key, text in os.environ.items() if not key.startswith(("HELM_KUBE", "FAILOVER_"))}
    process = subprocess.Popen(  # noqa: S603 - no shell
        [helm, *words, f"--namespace={NAMESPACE}"],
        env=kept | {"KUBECONFIG": kubeconfig, "HELM_DRIVER": "secret"},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        encoding="utf-8",
        errors="replace",
        start_new_session=True,
    )
    try:
        output, complaint = process.communicate(json.dumps(values or {}), timeout=TIMEOUT_S)
    except subprocess.TimeoutExpired:
        process.kill()
        raise LocalFault(f"helm {words[0]} timed out after {TIMEOUT_S} s") from None
    except KeyboardInterrupt:
        process.communicate()
        raise
    if process.returncode:
        why = complaint.partition("Error: ")[2] or complaint
        raise LocalFault(f"helm {words[0]}: {one_line(why.partition('Use --debug')[0].strip(), 600)}")
    return output
