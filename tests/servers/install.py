"""What `make test-all` does before the tests: see that the server tiers can run, and say which cannot.

As root it installs the Debian packages that the tiers need. With micromamba it installs Helm, Kustomize,
Valkey, restic and an older Kubernetes from conda-forge. Under FAILOVER_REQUIRE_SERVERS=1 it also builds the
Kubernetes servers, since the tests would fail without them. Run it as `python -m tests.servers.install`; `--long` adds
the tiers of the long suite.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from . import browser, conda, keycloak, observers, patroni
from .argo_rollouts.build import ARGO
from .cloudnative_pg import build as cloudnative_pg
from .gitops import build as gitops
from .keda.build import KEDA
from .kubernetes.build import BuildError, build_missing, find_programs, say
from .tiers import DEBIAN_TIERS, LONG_TIERS, TIERS, servers_required

PACKAGES = (
    "bind9",
    "bind9-dnsutils",
    "knot",
    "knot-dnsutils",
    "pdns-server",
    "pdns-backend-sqlite3",
    "pdns-backend-lmdb",
    "dnsperf",
    "postgresql",
    "prometheus",
    "prometheus-alertmanager",
    "nginx",
    "chromium",
    "fonts-dejavu-core",
    "mmdebstrap",
    "umoci",
    "binutils",
    "python3-venv",
    "skopeo",
    "docker-registry",
    "jq",
    "openssl",
    "bubblewrap",
    "iproute2",
    "systemd",
)
LONG_PACKAGES = ("git", "redis-server")
APT = ("apt-get", "-q", "-o", "DPkg::Lock::Timeout=120")
APT_LISTS = Path("/var/lib/apt/lists")


def update_lists_once(lists: Path = APT_LISTS) -> None:
    """Fetch Debian's package lists on a machine that has none."""
    if not any(lists.glob("*Packages*")):
        say("apt-get update: this machine has no package lists yet.")
        subprocess.run([*APT, "update"], check=False, stdout=sys.stderr)


def install_packages(packages: Sequence[str], *, lists: Path = APT_LISTS) -> bool:
    """Install Debian packages as root, without starting their services now; say whether that worked."""
    listed = " ".join(packages)
    # These two keep the installation from starting the servers: the first is what invoke-rc.d goes by where there is no
    # systemd, the second stops systemctl from talking to it. No file of the system is changed for it.
    environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive", "RUNLEVEL": "1", "SYSTEMD_OFFLINE": "1"}
    update_lists_once(lists)
    say(f"apt-get install {listed}: the server tests need it (their services are not started).")
    command = [*APT, "install", "-y", "--no-install-recommends", *packages]
    done = subprocess.run(command, env=environment, check=False, stdout=sys.stderr)
    if done.returncode != 0:
        # Lists of last month name versions that are gone from the mirrors.
        subprocess.run([*APT, "update"], env=environment, check=False, stdout=sys.stderr)
        done = subprocess.run(command, env=environment, check=False, stdout=sys.stderr)
    if done.returncode != 0:
        say(f"apt-get could not install {listed}; its own words are above.")
    elif Path("/run/systemd/system").is_dir():
        say(
            "`systemctl disable docker-registry named knot nginx pdns postgresql prometheus prometheus-alertmanager` "
            "keeps them from starting with the machine, where you do not want it."
        )
    return done.returncode == 0


def install_keycloak() -> None:
    if not shutil.which("mvn") and os.geteuid() == 0 and shutil.which("apt-get"):
        install_packages(["maven"])
    say(f"mvn dependency:copy {keycloak.ARTIFACT}: into a cache.")
    try:
        keycloak.install()
    except (OSError, subprocess.SubprocessError) as error:
        say(f"Keycloak could not be fetched: {error}")


def main(*, long: bool = False) -> int:
    """Install and build what may be, then name every tier; exit 1 where a required one cannot run."""
    lacking = any(tier.problem() for tier in DEBIAN_TIERS) or patroni.find_postgresql() is None
    lacking |= long and not all(map(shutil.which, ("ip", *LONG_PACKAGES)))
    if lacking and os.geteuid() == 0 and shutil.which("apt-get"):
        install_packages(PACKAGES + LONG_PACKAGES if long else PACKAGES)
    if observers.missing():
        say("pip install octodns, ministack: into a cache of their own.")
        try:
            observers.install()
        except (OSError, subprocess.SubprocessError) as error:
            say(f"octoDNS and ministack could not be installed: {error}")
    if patroni.missing():
        say("pip install patroni: into a cache of its own.")
        try:
            patroni.install()
        except (OSError, subprocess.SubprocessError) as error:
            say(f"Patroni could not be installed: {error}")
    if long and keycloak.problem():
        install_keycloak()
    conda.install_missing()
    browser.install_axe()
    try:
        if servers_required() and find_programs()[1]:
            build_missing()
        if long and os.geteuid() == 0 and not find_programs()[1]:
            cloudnative_pg.build_missing()
        if long and not find_programs()[1]:
            for build in (ARGO, KEDA, *gitops.BUILDS):
                build.build_missing()
    except BuildError as error:
        say(str(error))
    problems = 0
    for tier in (*TIERS, *(LONG_TIERS if long else ())):
        problem = tier.problem()
        problems += problem is not None
        outcome = (
            "can run." if problem is None else "cannot run." if servers_required() else "will be skipped."
        )
        say(f"{tier.title}: {outcome}{f' {problem}' if problem else ''}")
    return 1 if problems and servers_required() else 0


if __name__ == "__main__":
    raise SystemExit(main(long="--long" in sys.argv[1:]))
