"""Programs that the tests take from conda-forge: Helm, Kustomize, Valkey, restic, and an older Kubernetes.

`make test-all` installs them once into the cache, with micromamba. Run this file as `python -m tests.servers.conda` to do only
that; it prints the folder to put on the PATH.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

OLDER_KUBERNETES = "1.34"
INSTALL_TIMEOUT_S = 1800


@dataclass(frozen=True, slots=True, kw_only=True)
class Bundle:
    """Packages that are installed together, and the programs that the tests need of them."""

    name: str
    packages: tuple[str, ...]
    programs: tuple[str, ...]

    def folder(self, environment: Mapping[str, str] = os.environ) -> Path:
        """`${XDG_CACHE_HOME:-~/.cache}/failover/conda/<name>-<digest of the pins>`."""
        base = environment.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
        digest = sha256(" ".join(self.packages).encode()).hexdigest()[:8]
        return Path(base) / "failover" / "conda" / f"{self.name}-{digest}"

    def found(self) -> dict[str, Path]:
        """The programs by name; none unless the installation has ended."""
        if not (self.folder() / "installed").exists():
            return {}
        return {name: self.folder() / "bin" / name for name in self.programs}

    def install(self) -> None:
        """Raises OSError or subprocess.SubprocessError."""
        micromamba = shutil.which("micromamba")
        if micromamba is None:
            raise FileNotFoundError("there is no micromamba on the PATH")
        shutil.rmtree(self.folder(), ignore_errors=True)
        create = [micromamba, "create", "--yes", "--quiet", "--prefix", str(self.folder())]
        command = [*create, "--override-channels", "--channel", "conda-forge", *self.packages]
        subprocess.run(command, check=True, stdout=sys.stderr, timeout=INSTALL_TIMEOUT_S)
        (self.folder() / "installed").touch()


RENDERERS = Bundle(
    name="renderers", packages=("kubernetes-helm=4.2", "kustomize=5.8"), programs=("helm", "kustomize")
)
ACTIONLINT = Bundle(name="actionlint", packages=("actionlint=1.7",), programs=("actionlint",))
VALKEY = Bundle(name="valkey", packages=("valkey-server=9.0",), programs=("valkey-server", "valkey-cli"))
RESTIC = Bundle(name="restic", packages=("restic=0.18.1", "jq=1.8"), programs=("restic", "jq"))
OLDER_SERVERS = Bundle(
    name="kubernetes",
    packages=(f"kubernetes-server={OLDER_KUBERNETES}",),
    programs=("kube-apiserver", "kube-controller-manager", "kube-scheduler"),
)


def install_missing() -> bool:
    """Install every bundle that is missing; say whether all are there."""
    bundles = (RENDERERS, OLDER_SERVERS, VALKEY, RESTIC)
    for bundle in bundles:
        if not bundle.found():
            print(f"micromamba create {' '.join(bundle.packages)}: into {bundle.folder()}.", file=sys.stderr)
            try:
                bundle.install()
            except (OSError, subprocess.SubprocessError) as error:
                print(f"{', '.join(bundle.packages)} could not be installed: {error}", file=sys.stderr)
    return all(bundle.found() for bundle in bundles)


if __name__ == "__main__":
    if not install_missing():
        raise SystemExit(1)
    print(RENDERERS.folder() / "bin")
