"""Builds the Argo Rollouts controller once into a cache, and keeps the CRDs of its module beside it.

Run it as `python -m tests.servers.argo_rollouts.build`.
"""

import os
import subprocess
from pathlib import Path

from tests.servers.kubernetes import build as kubernetes

MODULE = "github.com/argoproj/argo-rollouts"
CONTROLLER = kubernetes.Program(
    name="rollouts-controller",
    package=f"{MODULE}/cmd/rollouts-controller",
    module=MODULE,
    folder=Path(__file__).resolve().parent,
)
VERSION = kubernetes.wanted_version(CONTROLLER)


def cache_folder() -> Path:
    return kubernetes.cache_folder().parents[1] / "argo-rollouts" / VERSION


def controller() -> Path:
    return cache_folder() / CONTROLLER.name


def crds() -> Path:
    """One YAML file with all CustomResourceDefinitions."""
    return cache_folder() / "crds.yaml"


def is_built() -> bool:
    return controller().is_file() and crds().is_file()


def build_missing() -> None:
    """Raises BuildError."""
    cache = cache_folder()
    cache.mkdir(parents=True, exist_ok=True)
    with kubernetes.alone(cache):
        if is_built():
            return
        kubernetes.say(f"Building Argo Rollouts {VERSION} into {cache}: 3 to 10 minutes on two cores, once.")
        go = kubernetes.find_go()
        kubernetes.build_module(go, CONTROLLER.folder, [CONTROLLER], cache)
        listed = subprocess.run(
            [go, "list", "-m", "-f", "{{.Dir}}", MODULE],
            cwd=CONTROLLER.folder,
            env={**os.environ, "GOTOOLCHAIN": "local", "GOWORK": "off"},
            capture_output=True,
            text=True,
            check=False,
        )
        sources = sorted((Path(listed.stdout.strip()) / "manifests" / "crds").glob("*-crd.yaml"))
        if listed.returncode != 0 or not sources:
            raise kubernetes.BuildError(f"The module {MODULE} has no CRDs: {listed.stderr.strip()}")
        unfinished = cache / ".crds"
        unfinished.write_bytes(b"\n---\n".join(source.read_bytes() for source in sources))
        unfinished.replace(crds())


if __name__ == "__main__":
    try:
        build_missing()
    except kubernetes.BuildError as error:
        raise SystemExit(str(error)) from None
