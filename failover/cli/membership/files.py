"""Reads and writes the two files that `failover join` creates for a cluster.

The Cluster document goes into the policy folder. The kubeconfig, with which the controller accesses the cluster, goes into the
state directory.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from failover.cli.directories import Place
from failover.kube.capacity.growth import Growth, as_quantities
from failover.kube.joining.owner import EXTENSIONS
from failover.model.errors import PolicyError
from failover.policy.yaml_writer import block_yaml, read_to_rewrite

HEADER = "# Written by `failover join`. Change what you like; every field: docs/reference/policy/cluster.md\n"
ASSUMED = "assumedFree"


def kubeconfig_folder(place: Place) -> Path:
    """Return the folder with the controller's kubeconfig for each cluster."""
    return place.state.resolve() / "kubeconfigs"


def read_join_notes(kubeconfig: Path) -> dict[str, str]:
    """Read what `join` recorded in a cluster's kubeconfig: its `uid`, and the user's `context`. Empty if the file is unreadable."""
    with suppress(OSError, yaml.YAMLError, KeyError, TypeError, ValueError, IndexError):
        return dict(yaml.safe_load(kubeconfig.read_text(encoding="utf-8"))[EXTENSIONS][0]["extension"])
    return {}


def document_text(before: str, document: Mapping[str, Any], growth: Growth | None) -> str:
    """Render a Cluster document as YAML. If the existing text (`before`) has the same content, it keeps its comments.

    `growth` is the capacity that the cluster's autoscaler can add. It is written as `assumedFree`, unless that field is set
    already, and is commented out if it is not certain.
    """
    spec = dict(document["spec"])
    text = before if read_to_rewrite(before) == document else HEADER + block_yaml(document)
    if growth is None or not all(growth.free.get(name) for name in ("cpu", "memory", "pods")):
        return text
    amounts = as_quantities(growth.free)
    if ASSUMED in text and (text is before or spec.get(ASSUMED) != amounts):
        return text
    spec.pop(ASSUMED, None)
    line = f"{ASSUMED}: {yaml.safe_dump(amounts, sort_keys=False, default_flow_style=True, width=1000)}"
    remark = (
        "The capacity below is a guess: set it to what new nodes can reliably add."
        if growth.guess
        else "This much capacity was available when the cluster joined."
    )
    lines = f"  # {growth.why}. {remark}\n  {'' if growth.certain else '# '}{line}"
    wanted = {**document, "spec": spec | ({ASSUMED: amounts} if growth.certain else {})}
    with suppress(PolicyError):
        if text is before and read_to_rewrite(longer := f"{before.rstrip()}\n{lines}") == wanted:
            return longer
    return HEADER + block_yaml({**document, "spec": spec}) + lines


def restore(file: Path, before: bytes | None) -> None:
    """Put a file back as it was; None: there was none."""
    if before is None:
        file.unlink(missing_ok=True)
    else:
        file.write_bytes(before)


def write_atomically(file: Path, text: str, mode: int = 0o644) -> None:
    """Write a file atomically."""
    new = file.with_name(f".{file.name}.new")
    descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
    with os.fdopen(descriptor, "w", encoding="utf-8") as stream:
        stream.write(text)
    new.replace(file)


def write_private(file: Path, text: str) -> None:
    """Write a file with credentials atomically, with mode 0600."""
    file.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
    write_atomically(file, text, 0o600)
