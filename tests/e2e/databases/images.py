"""Builds the images of the database tests: Debian's PostgreSQL with Patroni and barman-cloud, and CloudNativePG's programs."""

import platform
import shutil
import sys
import tarfile
import tempfile
from collections.abc import Mapping
from hashlib import sha256
from pathlib import Path

from tests.e2e.rig import programs
from tests.e2e.rig.images import DEBIAN_PYTHON, publish_layout, run_builder
from tests.e2e.rig.waiting import RigError
from tests.servers.cloudnative_pg import build
from tests.servers.install import install_packages
from tests.servers.kubernetes.build import alone, say

POSTGRES, OPERATOR = "registry.example/postgresql:15", "registry.example/cloudnative-pg:1"
"""The first one also holds the barman-cloud plugin, as `/manager`."""
REQUIREMENTS = Path(__file__).with_name("requirements.txt")
_PINS = (REQUIREMENTS.read_text(), build.OPERATOR.version, build.PLUGIN.version)
FOLDER = programs.FOLDER / f"databases-{sha256(repr(_PINS).encode()).hexdigest()[:12]}"
PACKAGES = FOLDER / "packages"
"""For Debian's Python. The rig's object store, moto, runs from here."""
SITE = "/usr/local/lib/python3.11/dist-packages"
SEARCH_PATH = f"{SITE}/bin:/usr/lib/postgresql/15/bin:/usr/bin:/bin"


def built_images() -> dict[str, str]:
    """Each image's name in the registry, with its OCI layout as `FOLDER:TAG`. Builds what is missing."""
    if not shutil.which("jq") and not install_packages(("jq",)):
        raise RigError("The commands that `database rejoin` prints need jq.")
    for project in (build.OPERATOR, build.PLUGIN):
        build.build_missing(project)
    with alone(programs.FOLDER):
        if not (FOLDER / "layout").exists():
            say("Building the images of the databases, which takes some minutes.")
            _build()
    return {name.partition("/")[2]: f"{FOLDER}/layout:{_tag(name)}" for name in (POSTGRES, OPERATOR)}


def _tag(name: str) -> str:
    return name.rpartition(":")[2]


def _build() -> None:
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir()
    options = ["--quiet", "--no-deps", "--require-hashes", "--target", str(PACKAGES), "-r", str(REQUIREMENTS)]
    run_builder([sys.executable, "-m", "pip", "--python", DEBIAN_PYTHON, "install", *options])
    for script in filter(Path.is_file, PACKAGES.glob("bin/*")):
        script.write_text(f"#!{DEBIAN_PYTHON}\n" + script.read_text().partition("\n")[2])
    run_builder(["chmod", "-R", "a+rX", str(FOLDER)])
    with tempfile.TemporaryDirectory(dir=FOLDER) as folder:
        work, architecture = Path(folder), {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
        run_builder(["umoci", "init", "--layout", f"{work}/layout"])
        _write_debian(work / "debian.tar")
        _add_image(work, POSTGRES, {"manager": build.manager(build.PLUGIN)}, work / "debian.tar")
        _add_image(
            work, OPERATOR, dict.fromkeys(("manager", f"operator/manager_{architecture}"), build.manager())
        )
        run_builder(["umoci", "gc", "--layout", f"{work}/layout"])
        publish_layout(work / "layout", FOLDER / "layout")


def _write_debian(target: Path) -> None:
    """The operator runs PostgreSQL as user 26."""
    hooks = (
        f'mkdir -p "$1{SITE}"',
        f"sync-in {PACKAGES} {SITE}",
        f'rm -rf "$1{SITE}/moto" "$1"/var/lib/postgresql/* "$1"/usr/lib/*/libLLVM* "$1"/usr/lib/*/libz3*',
        'chroot "$1" usermod --uid 26 postgres',
    )
    packages = "--include=postgresql-15,python3,python3-psycopg2,passwd"
    run_builder(
        [
            *("mmdebstrap", "--quiet", "--variant=essential", packages),
            "--hook-dir=/usr/share/mmdebstrap/hooks/merged-usr",
            *(f"--customize-hook={one}" for one in hooks),
            *("bookworm", str(target)),
        ]
    )


def _add_image(work: Path, name: str, files: Mapping[str, Path], *layers: Path) -> None:
    image = f"{work}/layout:{_tag(name)}"
    with tarfile.open(work / "programs.tar", "w") as archive:
        for inside, source in files.items():
            archive.add(source, inside)
    run_builder(["umoci", "new", "--image", image])
    for layer in (*layers, work / "programs.tar"):
        run_builder(["umoci", "raw", "add-layer", "--image", image, str(layer)])
    settings = ("--config.user=26:26", "--config.entrypoint=/manager", f"--config.env=PATH={SEARCH_PATH}")
    run_builder(["umoci", "config", "--image", image, *settings])
