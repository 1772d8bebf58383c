"""Fetches the rig's programs into the cache. Debian's packages are unpacked there, not installed."""

import os
import platform
import shutil
import subprocess
import sys
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

from tests.e2e.rig.waiting import RigError
from tests.servers.conda import Bundle
from tests.servers.install import install_packages, update_lists_once
from tests.servers.kubernetes import build

KUBERNETES = "1.34"
CONDA = Bundle(
    name="nodes",
    packages=(
        *(f"kubernetes-{part}={KUBERNETES}" for part in ("server", "node", "client")),
        *("kubernetes-helm=4.2", "coredns=1.8", "traefik=3.7"),
    ),
    programs=(
        *("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy"),
        *("kubectl", "helm", "coredns", "traefik"),
    ),
)
DEBIAN = {
    "containerd": ("containerd", "containerd-shim-runc-v2", "ctr"),
    "runc": ("runc",),
    "containernetworking-plugins": (),
    "iproute2": ("ip",),
    "nftables": ("nft",),
    "bind9": ("named",),
    "bind9-dnsutils": ("dig", "nsupdate"),
    "unbound": ("unbound",),
    "docker-registry": ("docker-registry",),
    "skopeo": ("skopeo",),
    "tini": ("tini-static",),
    "busybox-static": ("busybox",),
    "nginx": ("nginx",),
}
"""Each package, with the programs that the rig starts."""
IMAGE_BUILDERS = ("mmdebstrap", "umoci", "strip")
IMAGE_PACKAGES = ("mmdebstrap", "umoci", "binutils", "python3-venv")
"""`make image` needs these installed."""
EARLIER_ETCD = replace(build.ETCD, folder=build.HERE)
"""The etcd that the charts of earlier releases name. Kubernetes' Go module pins the same version."""

CACHE = CONDA.folder().parents[1]
FOLDER = (
    CACHE
    / f"nodes-{sha256(repr((CONDA, DEBIAN, build.wanted_version(build.ETCD))).encode()).hexdigest()[:8]}"
)
BIN = FOLDER / "bin"
UNPACKED = FOLDER / "debian"
LIBRARIES = ":".join(f"{UNPACKED}/{prefix}/{platform.machine()}-linux-gnu" for prefix in ("usr/lib", "lib"))


def machine_problem() -> str | None:
    """Why the rig cannot run on this machine, or None."""
    if sys.platform != "linux":
        return "The rig needs Linux."
    if os.geteuid() != 0:
        return "The rig needs root, to map 65,536 user ids into its user namespace. It then gives root up."
    if missing := [name for name in ("apt-get", "dpkg", "nsenter", "unshare") if not shutil.which(name)]:
        return f"The rig takes its programs from Debian 12, and this machine lacks {', '.join(missing)}."
    if not CONDA.found() and not shutil.which("micromamba"):
        return "The rig takes Kubernetes and Traefik from conda-forge: put `micromamba` on the PATH."
    trial = subprocess.run(
        ["unshare", "--user", "--mount", "--pid", "--net", "--fork", "true"],
        capture_output=True,
        text=True,
        check=False,
    )
    if trial.returncode != 0:
        return f"The rig needs user namespaces, and this machine refuses them: {trial.stderr.strip()}"
    return None


def fetch_missing() -> None:
    """Fetch and build what the cache lacks. Raises RigError."""
    if problem := machine_problem():
        raise RigError(problem)
    if not all(map(shutil.which, IMAGE_BUILDERS)) and not install_packages(IMAGE_PACKAGES):
        raise RigError(f"The image cannot be built without {' and '.join(IMAGE_BUILDERS)}.")
    FOLDER.mkdir(parents=True, exist_ok=True)
    with build.alone(FOLDER):
        if (FOLDER / "complete").exists() and CONDA.found():
            return
        try:
            _fetch()
        except (OSError, subprocess.SubprocessError, build.BuildError) as error:
            raise RigError(f"The rig's programs could not be fetched: {error}") from error
        (FOLDER / "complete").touch()


def debian_program(name: str) -> Path:
    """The unpacked file itself. It may need LIBRARIES, which its wrapper in BIN sets."""
    return next(
        path for folder in ("usr/sbin", "usr/bin", "bin") if (path := UNPACKED / folder / name).is_file()
    )


def _fetch() -> None:
    build.say(f"Fetching the programs of real nodes into {FOLDER}, once.")
    for folder in (BIN, UNPACKED):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
    if not CONDA.found():
        CONDA.install()
    for name, path in CONDA.found().items():
        (BIN / name).symlink_to(path)
    _unpack_debian_packages()
    for name in (name for names in DEBIAN.values() for name in names):
        (BIN / name).write_text(f'#!/bin/sh\nLD_LIBRARY_PATH={LIBRARIES} exec {debian_program(name)} "$@"\n')
        (BIN / name).chmod(0o755)
    shutil.copy(_etcd(build.ETCD), BIN / "etcd")
    (BIN / "earlier").mkdir()
    shutil.copy(_etcd(EARLIER_ETCD), BIN / "earlier/etcd")
    subprocess.run(["chmod", "-R", "a+rX", FOLDER, CONDA.folder()], check=True)


def _unpack_debian_packages() -> None:
    """Downloads the packages, and those of their dependencies that the machine lacks."""
    update_lists_once()
    trial = ["apt-get", "--simulate", "--no-install-recommends", "install", *DEBIAN]
    lines = subprocess.run(trial, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    names = {*DEBIAN, *(line.split()[1] for line in lines if line.startswith("Inst "))}
    download = ["apt-get", "-qq", "-o", "APT::Sandbox::User=root", "download", *sorted(names)]
    subprocess.run(download, cwd=UNPACKED, check=True)
    for package in list(UNPACKED.glob("*.deb")):
        subprocess.run(["dpkg", "--extract", package, UNPACKED], check=True)
        package.unlink()


def _etcd(program: build.Program) -> Path:
    """conda-forge and Debian have no etcd 3.6, so it is built like the other Kubernetes servers of the tests."""
    cache = build.cache_of(program)
    if build.read_stamps(cache).get("etcd") != build.wanted_version(program):
        cache.mkdir(parents=True, exist_ok=True)
        with build.alone(cache):
            build.build_module(build.find_go(), program.folder, [program], cache)
    return cache / "etcd"
