"""The tiers of tests that need a real server: whether each can run here, and how to get it where it cannot.

A tier that cannot run is skipped with one sentence; under FAILOVER_REQUIRE_SERVERS=1 it is a failure.
"""

import os
import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from failover.lab.etcd import find_etcd

from . import conda, keycloak, observers, patroni
from .alertmanager import find_alertmanager
from .argo_rollouts.build import ARGO
from .bind import find_named
from .browser import axe_script, find_chromium
from .cloudnative_pg import build as cloudnative_pg
from .gitops import build as gitops
from .keda.build import KEDA as KEDA_BUILD
from .kubernetes.build import KUBECTL as KUBECTL_PROGRAM
from .kubernetes.build import KUBECTL_MINOR_MIN, KUBERNETES_VERSION, find_kubectl, find_programs
from .kubernetes.operators import OperatorBuild
from .pairs import missing_knot, missing_powerdns

REQUIRE = "FAILOVER_REQUIRE_SERVERS"
_BY_MICROMAMBA = (
    "put `micromamba` on PATH; `make test-all` then takes them from conda-forge, once, into a cache."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Tier:
    """`problem`: None where the tier can run, else the sentence that says what is missing and how to get it."""

    name: str
    title: str
    problem: Callable[[], str | None]


def servers_required(environment: Mapping[str, str] = os.environ) -> bool:
    """Whether a tier that cannot run is a failure."""
    return environment.get(REQUIRE, "") not in ("", "0")


def bind_problem() -> str | None:
    """What keeps the BIND tier from running."""
    if find_named() is not None:
        return None
    return "The BIND tier needs `named`: run `apt-get install bind9` as root, or `make test-all` as root, which does it."


def knot_problem() -> str | None:
    """What keeps the Knot tier from running."""
    if not missing_knot():
        return None
    return "The Knot tier needs `knotd`: run `apt-get install knot` as root, or `make test-all` as root, which does it."


def powerdns_problem() -> str | None:
    """What keeps the PowerDNS tier from running: the server itself, or its Knot secondary."""
    if missing_powerdns():
        return (
            "The PowerDNS tier needs `pdns_server` and its SQLite backend: run `apt-get install pdns-server "
            "pdns-backend-sqlite3` as root, or `make test-all` as root, which does it."
        )
    return knot_problem()


def lmdb_problem() -> str | None:
    """What keeps PowerDNS from keeping its zones in LMDB."""
    if missing_powerdns("lmdb"):
        return (
            "The tier of PowerDNS with LMDB needs `pdns_server` and that backend: run `apt-get install pdns-server "
            "pdns-backend-lmdb` as root, or `make test-all` as root, which does it."
        )
    return knot_problem()


def observers_problem() -> str | None:
    """What keeps the outside observers from looking."""
    missing = tuple(name for name in ("nsupdate", "kdig") if shutil.which(name) is None)
    if not missing:
        return None
    return f"The outside observers need {_listed(missing)}: run `apt-get install bind9-dnsutils knot-dnsutils` as root."


def others_problem() -> str | None:
    """What keeps octoDNS and ministack from running."""
    if not observers.missing():
        return None
    return "octoDNS and ministack are not installed: `make test-all` installs them once into a cache of their own."


def kubernetes_problem() -> str | None:
    """What keeps the Kubernetes tier from running."""
    missing = tuple(name for name in find_programs()[1] if name != KUBECTL_PROGRAM)
    if not missing:
        return None
    return (
        f"The Kubernetes tier needs {_listed(missing)} of Kubernetes {KUBERNETES_VERSION}: run `make kube-servers`, "
        "which builds them once into a cache."
    )


def patroni_problem() -> str | None:
    """What keeps Patroni from running."""
    if patroni.find_postgresql() is None:
        return "Patroni needs PostgreSQL: run `apt-get install postgresql` as root, or `make test-all` as root, which does it."
    if patroni.missing():
        return "Patroni is not installed: `make test-all` installs it once into a cache."
    return (
        None
        if find_etcd()
        else "Patroni needs `etcd`: run `make kube-servers`, which builds it once into a cache."
    )


def kubectl_problem() -> str | None:
    """What keeps kubectl from showing what it sends."""
    if find_kubectl() is not None:
        return None
    return (
        f"The comparison with kubectl needs one of 1.{KUBECTL_MINOR_MIN} or newer: put it on PATH, "
        "or run `make kube-servers`, which builds it once into a cache."
    )


def renderers_problem() -> str | None:
    """What keeps charts and Kustomize folders from being rendered."""
    if conda.RENDERERS.found():
        return None
    return f"Helm and Kustomize are not installed: {_BY_MICROMAMBA}"


def valkey_problem() -> str | None:
    """What keeps the recipe for Valkey from running."""
    if conda.VALKEY.found():
        return None
    return f"Valkey's server and client are not installed: {_BY_MICROMAMBA}"


def restic_problem() -> str | None:
    """What keeps the recipe for restic from running."""
    if conda.RESTIC.found():
        return None
    return f"restic and jq are not installed: {_BY_MICROMAMBA}"


def older_kubernetes_problem() -> str | None:
    """What keeps the second control plane of a fleet from running the older Kubernetes."""
    if conda.OLDER_SERVERS.found():
        return kubernetes_problem()
    return f"The servers of Kubernetes {conda.OLDER_KUBERNETES} are not installed: {_BY_MICROMAMBA}"


def promtool_problem() -> str | None:
    """What keeps the alert rules from being tested."""
    if shutil.which("promtool") is not None:
        return None
    return "The alert rules need `promtool`: run `apt-get install prometheus` as root, or `make test-all` as root, which does it."


def alertmanager_problem() -> str | None:
    """What keeps notifications from being sent to a real Alertmanager."""
    if find_alertmanager() is not None:
        return None
    return "Alertmanager is missing: run `apt-get install prometheus-alertmanager` as root, or `make test-all` as root, which does it."


def find_nginx() -> str | None:
    return shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")


def nginx_problem() -> str | None:
    """What keeps checks from meeting a real rate limit."""
    if find_nginx() is not None:
        return None
    return "The rate limit needs `nginx`: run `apt-get install nginx` as root, or `make test-all` as root, which does it."


def chromium_problem() -> str | None:
    """What keeps the live page from being opened in a browser."""
    if find_chromium() is not None:
        return None
    return "The live page needs `chromium`: run `apt-get install chromium` as root, or `make test-all` as root, which does it."


def axe_problem() -> str | None:
    """What keeps the accessibility of the live page from being checked."""
    if axe_script().exists():
        return None
    return "axe-core is not installed: put `npm` on PATH; `make test-all` then installs it once into a cache."


def image_problem() -> str | None:
    """What keeps our image from being built and unpacked, and the systemd units from being verified."""
    if missing := tuple(
        name for name in ("mmdebstrap", "umoci", "systemd-analyze") if not shutil.which(name)
    ):
        return f"The image and the units need {_listed(missing)}: run `apt-get install mmdebstrap umoci systemd` as root, or `make test-all` as root, which does it."
    return None if os.geteuid() == 0 else "The image's files belong to root, so only root can unpack it."


def registry_problem() -> str | None:
    """What keeps a release from being pushed to a registry on loopback."""
    programs = ("docker-registry", "skopeo", "umoci", "jq", "openssl")
    missing = " ".join(name for name in programs if not shutil.which(name))
    if not missing:
        return None
    return f"The registry tier needs `apt-get install {missing}` as root, or `make test-all` as root, which does it."


def cloudnative_pg_problem() -> str | None:
    """What keeps the operator and its pods from running."""
    missing = [name for name in ("bwrap", "ip", "nsenter", "setpriv") if shutil.which(name) is None]
    if missing or cloudnative_pg.find_postgres() is None:
        return "CloudNativePG's pods need `apt-get install postgresql bubblewrap iproute2`, which `make test-long` does as root."
    if os.geteuid() != 0:
        return "CloudNativePG's pods run as another user, each in a network of its own: only root can start them."
    if not cloudnative_pg.is_built():
        return "CloudNativePG is not built: `make test-long` builds it once into a cache, after `make kube-servers`."
    return None


def _operator_tier(name: str, build: OperatorBuild) -> Tier:
    missing = f"{build.title} is not built: `make test-long` builds it once into a cache, after `make kube-servers`."
    return Tier(
        name=name,
        title=f"{build.title} {build.version}",
        problem=lambda: None if build.is_built() else missing,
    )


def _delivery_problem(builds: tuple[OperatorBuild, ...], *packages: str) -> str | None:
    if missing := tuple(one.title for one in builds if not one.is_built()):
        return f"Not built: {_listed(missing)}. `make test-long` builds once into a cache, after `make kube-servers`."
    if not all(map(shutil.which, packages)):
        return (
            f"Run `apt-get install {' '.join(packages)}` as root, or `make test-long` as root, which does it."
        )
    return None


def _listed(names: tuple[str, ...]) -> str:
    return names[0] if len(names) == 1 else f"{', '.join(names[:-1])} and {names[-1]}"


BIND = Tier(name="bind", title="BIND 9, primary and secondary", problem=bind_problem)
KUBERNETES = Tier(
    name="kubernetes", title=f"Kubernetes {KUBERNETES_VERSION} control planes", problem=kubernetes_problem
)
KUBECTL = Tier(name="kubectl", title="kubectl, for what it sends", problem=kubectl_problem)
KNOT = Tier(
    name="knot", title="Knot, primary and secondary, and BIND with a Knot secondary", problem=knot_problem
)
POWERDNS = Tier(name="powerdns", title="PowerDNS with a Knot secondary", problem=powerdns_problem)
LMDB = Tier(name="lmdb", title="PowerDNS on LMDB with a Knot secondary", problem=lmdb_problem)
OBSERVERS = Tier(name="observers", title="nsupdate and kdig", problem=observers_problem)
OTHERS = Tier(
    name="others", title="octoDNS as a differ, ministack as another Route 53", problem=others_problem
)
OLDER_KUBERNETES = Tier(
    name="older-kubernetes",
    title=f"Kubernetes {conda.OLDER_KUBERNETES} beside them",
    problem=older_kubernetes_problem,
)
RENDERERS = Tier(name="renderers", title="Helm and Kustomize", problem=renderers_problem)
VALKEY = Tier(name="valkey", title="Valkey, for the recipe of steps", problem=valkey_problem)
RESTIC = Tier(name="restic", title="restic, for the recipe of volumes", problem=restic_problem)
PATRONI = Tier(name="patroni", title="Patroni with PostgreSQL", problem=patroni_problem)
PROMTOOL = Tier(name="promtool", title="Prometheus and promtool", problem=promtool_problem)
ALERTMANAGER = Tier(name="alertmanager", title="Alertmanager, as a receiver", problem=alertmanager_problem)
NGINX = Tier(name="nginx", title="nginx, for its rate limit", problem=nginx_problem)
CHROMIUM = Tier(name="chromium", title="Chromium, for the live page", problem=chromium_problem)
AXE = Tier(name="axe", title="axe-core, for its accessibility", problem=axe_problem)
IMAGE = Tier(name="image", title="Our image and systemd units", problem=image_problem)
REGISTRY = Tier(name="registry", title="A container registry and skopeo", problem=registry_problem)
CLOUDNATIVE_PG = Tier(
    name="cloudnative-pg",
    title=f"CloudNativePG {cloudnative_pg.VERSION} with PostgreSQL",
    problem=cloudnative_pg_problem,
)
ARGO_ROLLOUTS, KEDA = _operator_tier("argo-rollouts", ARGO), _operator_tier("keda", KEDA_BUILD)
FLUX = Tier(name="flux", title="Flux", problem=lambda: _delivery_problem(gitops.FLUX, "git"))
ARGO_CD = Tier(
    name="argo-cd",
    title=f"Argo CD {gitops.ARGO_CD.version}",
    problem=lambda: _delivery_problem((gitops.ARGO_CD,), "git", "redis-server"),
)
KEYCLOAK = Tier(name="keycloak", title=f"Keycloak {keycloak.VERSION}", problem=keycloak.problem)
LONG_TIERS: tuple[Tier, ...] = (CLOUDNATIVE_PG, ARGO_ROLLOUTS, KEDA, FLUX, ARGO_CD, KEYCLOAK)
"""Only `make test-long` needs and builds these."""
DEBIAN_TIERS: tuple[Tier, ...] = (
    IMAGE,
    REGISTRY,
    BIND,
    KNOT,
    POWERDNS,
    LMDB,
    OBSERVERS,
    PROMTOOL,
    ALERTMANAGER,
    NGINX,
    CHROMIUM,
)
TIERS: tuple[Tier, ...] = (
    *DEBIAN_TIERS,
    OTHERS,
    PATRONI,
    KUBERNETES,
    OLDER_KUBERNETES,
    KUBECTL,
    RENDERERS,
    VALKEY,
    RESTIC,
    AXE,
)
