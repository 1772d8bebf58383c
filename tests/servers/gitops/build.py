"""Builds the controllers of Flux and Argo CD once into a cache. They share a Go module, so that each package compiles once.

Run it as `python -m tests.servers.gitops.build`.
"""

from pathlib import Path

from tests.servers.kubernetes.build import Program
from tests.servers.kubernetes.operators import OperatorBuild

HERE = Path(__file__).resolve().parent


def _flux(name: str) -> OperatorBuild:
    module = f"github.com/fluxcd/{name}"
    return OperatorBuild(
        title=f"Flux {name}",
        program=Program(name=name, package=module, module=module, folder=HERE),
        definitions="config/crd/bases/*.yaml",
    )


FLUX_SOURCE, FLUX_KUSTOMIZE = _flux("source-controller"), _flux("kustomize-controller")
FLUX = (FLUX_SOURCE, FLUX_KUSTOMIZE)
ARGO_CD = OperatorBuild(
    title="Argo CD",
    program=Program(name="argocd", package="./argocd", module="github.com/argoproj/argo-cd/v3", folder=HERE),
    definitions="manifests/crds/*-crd.yaml",
    scripts=("hack/git-verify-wrapper.sh",),
)
BUILDS = (*FLUX, ARGO_CD)

if __name__ == "__main__":
    for build in BUILDS:
        build.main()
