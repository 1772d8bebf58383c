"""Builds the command line and environment with which Helm or Kustomize renders an application's manifests.

Rendering uses no cluster, no plugins and no network. An `order` is a request to render one folder.
"""

import os
import shutil

from failover.policy.manifests.kinds import KINDS
from failover.policy.manifests.sources import RenderRequest, RenderTool

KUBERNETES_VERSION = "1.34.0"
"""The version that charts see in `.Capabilities`. It is fixed, so a chart gives the same objects for every machine and cluster."""

TOOL_MISSING_MESSAGES = {
    RenderTool.HELM: "is a Helm chart, and there is no `helm` on the PATH: install Helm 3 or newer where failover runs",
    RenderTool.KUSTOMIZE: "is a Kustomize folder, and neither `kustomize` nor `kubectl` is on the PATH: install one where failover runs",
}


def command_of(order: RenderRequest) -> list[str] | None:
    """Returns the command to run in the requested folder, or None if the program is not installed."""
    if order.tool is RenderTool.HELM:
        helm = _find_program("helm")
        return [helm, *_helm_arguments(order)] if helm else None
    if kustomize := _find_program("kustomize"):
        return [kustomize, "build", "."]
    kubectl = _find_program("kubectl")
    return [kubectl, "kustomize", "."] if kubectl else None


def _find_program(name: str) -> str | None:
    found = shutil.which(name)
    return os.path.abspath(found) if found else None  # noqa: PTH100 - a shim is a link, and goes by its own name


def _helm_arguments(order: RenderRequest) -> list[str]:
    """Returns Helm's arguments. They list the built-in kinds, which charts test for (`policy/v1/PodDisruptionBudget`).

    Without a cluster, Helm itself knows only some API versions.
    """
    served = {
        text for name, kind in KINDS.items() for text in (kind.api_version, f"{kind.api_version}/{name}")
    }
    words = ["template", order.release, ".", "--namespace", order.namespace, "--include-crds"]
    words += ["--kube-version", KUBERNETES_VERSION, "--api-versions", ",".join(sorted(served))]
    for name in order.values:
        words += ["--values", _as_csv_field(f"./{name}")]
    return words if order.check_values else [*words, "--skip-schema-validation"]


def _as_csv_field(text: str) -> str:
    """Quotes a file name if necessary, because Helm splits the value of `--values` at commas."""
    return '"{}"'.format(text.replace('"', '""')) if "," in text or '"' in text else text


def environment_of(timezone: str) -> dict[str, str]:
    """The user's environment, without the settings of Helm, Kustomize, kubectl and failover, whose token may be there."""
    kept = {
        key: text
        for key, text in os.environ.items()
        if not key.startswith(("HELM_", "KUSTOMIZE_", "KUBE", "FAILOVER_"))
    }
    return kept | {
        "HELM_NO_PLUGINS": "1",
        "HELM_PLUGINS": f"{os.devnull}.d",
        "KUBECONFIG": f"{os.devnull}.d",
        "KUBERC": "off",
        "TZ": timezone,
    }
