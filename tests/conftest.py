"""The choice of a suite, fixtures of the server tiers, and the summary that names what was not run.

A test takes part in a tier by asking for its fixture: `bind_pair`, `control_plane` or `three_control_planes`. All
are shared, so a test takes names of its own in them (`bind_pair.add_zone`, a namespace); one that kills or freezes
a shared server brings it back, and one that cannot promise that starts a server of its own.
"""

import os
import signal
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, settings

from failover.cli.directories import CLIENT_VARIABLES
from failover.cli.memory_tuning import collect_garbage_rarely

from . import lanes, priority
from .lanes import pytest_xdist_auto_num_workers, pytest_xdist_make_scheduler  # noqa: F401 - hooks
from .servers import conda
from .servers.bind import BindPair
from .servers.kubernetes.build import find_kubectl
from .servers.kubernetes.controlplane import ControlPlane, running
from .servers.pairs import MixedPair
from .servers.tiers import (
    ALERTMANAGER,
    ARGO_CD,
    ARGO_ROLLOUTS,
    AXE,
    BIND,
    CHROMIUM,
    CLOUDNATIVE_PG,
    FLUX,
    IMAGE,
    KEDA,
    KNOT,
    KUBECTL,
    KUBERNETES,
    LMDB,
    LONG_TIERS,
    NGINX,
    OBSERVERS,
    OLDER_KUBERNETES,
    OTHERS,
    PATRONI,
    POWERDNS,
    PROMTOOL,
    REGISTRY,
    RENDERERS,
    REQUIRE,
    RESTIC,
    TIERS,
    VALKEY,
    Tier,
    find_nginx,
    servers_required,
)
from .suites import Suite, suite_of

TIER_OF_FIXTURE = {
    "bind_pair": BIND,
    "bind_tier": BIND,
    "knot_pair": KNOT,
    "bind_knot_pair": KNOT,
    "powerdns_pair": POWERDNS,
    "powerdns_lmdb_pair": LMDB,
    "observers_tier": OBSERVERS,
    "others_tier": OTHERS,
    "patroni_tier": PATRONI,
    "control_plane": KUBERNETES,
    "three_control_planes": KUBERNETES,
    "kubernetes_tier": KUBERNETES,
    "older_kubernetes_tier": OLDER_KUBERNETES,
    "kubectl": KUBECTL,
    "renderers": RENDERERS,
    "valkey_tier": VALKEY,
    "restic_tier": RESTIC,
    "promtool": PROMTOOL,
    "nginx": NGINX,
    "alertmanager_tier": ALERTMANAGER,
    "chromium_tier": CHROMIUM,
    "axe_tier": AXE,
    "image_tier": IMAGE,
    "registry_tier": REGISTRY,
    "cloudnative_pg_tier": CLOUDNATIVE_PG,
    "argo_rollouts_tier": ARGO_ROLLOUTS,
    "keda_tier": KEDA,
    "flux_tier": FLUX,
    "argo_cd_tier": ARGO_CD,
}
SERVER_PARAMETERS = frozenset(
    ("bind", "knot", "bind_knot", "powerdns", "powerdns_lmdb", "ministack", "real", "older")
)
"""A fixture or test with one of these parameters asks for its server only when it runs."""
QUICK_ONLY = "FAILOVER_TESTS_QUICK"


if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    # So a shell starts what runs in its background, and every program that a test starts would inherit it: deaf to Ctrl-C.
    signal.signal(signal.SIGINT, signal.default_int_handler)

settings.register_profile("patient", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile(
    "patient"
)  # how long an example takes says something of the machine, not of what is tested


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--suite", choices=list(map(str, Suite)), help="run only this suite of tests/suites.py")


def pytest_configure(config: pytest.Config) -> None:
    collect_garbage_rarely()
    quick = config.getoption("--suite") == Suite.QUICK
    os.environ[QUICK_ONLY] = "1" if quick else ""
    # Tests bring their own authorities. aiohttp parses the system's bundle twice in every process that imports it.
    os.environ["SSL_CERT_FILE"] = os.devnull
    # No test may reach the fleet of the person who runs it.
    os.environ["XDG_CONFIG_HOME"] = str(Path(__file__).parent / "no-configuration")
    for name in ("FAILOVER_CONFIG", "FAILOVER_CONTEXT", "FAILOVER_CA_FILE", *CLIENT_VARIABLES):
        os.environ.pop(name, None)
    config.addinivalue_line("markers", "servers: needs a real server (BIND 9 or Kubernetes) on this machine")
    config.addinivalue_line(
        "markers", "wallclock: goes by real time; starts a lab or a server, or talks to one"
    )
    worker = getattr(config, "workerinput", None)
    if worker is not None and lanes.computes(worker) and not quick:
        priority.give_way()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Mark tests that go by real time or need a server, note their tiers for the summary, and keep those of the suite."""
    for item in items:
        if lanes.waits(item.nodeid):
            item.add_marker(pytest.mark.wallclock)
        asked = tiers_of(getattr(item, "fixturenames", ()))
        if asked:
            item.user_properties.append(("tiers", asked))
        if asked or _has_server_parameter(item):
            item.add_marker(pytest.mark.servers)
    if wanted := config.getoption("--suite"):
        config.hook.pytest_deselected(items=[item for item in items if _suite_of(item) != wanted])
        items[:] = [item for item in items if _suite_of(item) == wanted]


def _suite_of(item: pytest.Item) -> Suite:
    return suite_of(item.nodeid, needs_server=item.get_closest_marker("servers") is not None)


def _has_server_parameter(item: pytest.Item) -> bool:
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    return any(isinstance(value, str) and value in SERVER_PARAMETERS for value in parameters)


def tiers_of(fixtures: Iterable[str]) -> list[str]:
    """The names of the tiers that some fixtures belong to."""
    return sorted({TIER_OF_FIXTURE[name].name for name in fixtures if name in TIER_OF_FIXTURE})


def require_tier(tier: Tier) -> None:
    """Skip the asking test where the tier cannot run, or fail it where servers are required."""
    if os.environ[QUICK_ONLY]:
        pytest.fail(
            f"A quick test asks for {tier.title}: add its parameter to SERVER_PARAMETERS.", pytrace=False
        )
    problem = tier.problem()
    if problem is None:
        return
    if servers_required():
        pytest.fail(f"{problem} ({REQUIRE} is set.)", pytrace=False)
    pytest.skip(problem)


@pytest.fixture(scope="session")
def bind_tier() -> None:
    """For a test that starts BIND servers of its own: skip it where there is no BIND."""
    require_tier(BIND)


@pytest.fixture(scope="session")
def patroni_tier() -> None:
    require_tier(PATRONI)


@pytest.fixture(scope="session")
def nginx() -> str:
    require_tier(NGINX)
    return str(find_nginx())


@pytest.fixture(scope="session")
def promtool() -> str:
    require_tier(PROMTOOL)
    return "promtool"


@pytest.fixture(scope="session")
def alertmanager_tier() -> None:
    require_tier(ALERTMANAGER)


@pytest.fixture(scope="session")
def chromium_tier() -> None:
    require_tier(CHROMIUM)


@pytest.fixture(scope="session")
def image_tier() -> None:
    require_tier(IMAGE)


@pytest.fixture(scope="session")
def registry_tier() -> None:
    require_tier(REGISTRY)


@pytest.fixture(scope="session")
def cloudnative_pg_tier() -> None:
    for tier in (KUBERNETES, KUBECTL, BIND, CLOUDNATIVE_PG):
        require_tier(tier)


@pytest.fixture(scope="session")
def argo_rollouts_tier() -> None:
    for tier in (KUBERNETES, ARGO_ROLLOUTS):
        require_tier(tier)


@pytest.fixture(scope="session")
def keda_tier() -> None:
    for tier in (KUBERNETES, KEDA):
        require_tier(tier)


@pytest.fixture(scope="session")
def flux_tier() -> None:
    for tier in (KUBERNETES, FLUX):
        require_tier(tier)


@pytest.fixture(scope="session")
def argo_cd_tier() -> None:
    for tier in (KUBERNETES, ARGO_CD):
        require_tier(tier)


@pytest.fixture(scope="session")
def axe_tier() -> None:
    require_tier(AXE)


@pytest.fixture(scope="session")
def kubernetes_tier() -> None:
    """For a test that starts control planes of its own: skip it where the programs are missing."""
    require_tier(KUBERNETES)


@pytest.fixture(scope="session")
def older_kubernetes_tier() -> None:
    """For a test that needs a control plane of the older Kubernetes."""
    require_tier(OLDER_KUBERNETES)


@pytest.fixture
def renderers(monkeypatch: pytest.MonkeyPatch) -> None:
    """Puts the real helm and kustomize on the PATH."""
    require_tier(RENDERERS)
    monkeypatch.setenv("PATH", str(conda.RENDERERS.folder() / "bin"), prepend=os.pathsep)


@pytest.fixture(scope="session")
def kubectl() -> str:
    """The real kubectl."""
    require_tier(KUBECTL)
    return str(find_kubectl())


@pytest.fixture(scope="session")
def bind_pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BindPair]:
    """BIND 9, primary and secondary, notify-delay 0; `add_zone` gives a test a zone of its own."""
    require_tier(BIND)
    pair = BindPair(tmp_path_factory.mktemp("bind") / "pair")
    try:
        pair.start()
        yield pair
    finally:
        pair.stop()


@pytest.fixture(scope="session")
def observers_tier() -> None:
    """For a test that looks on with other people's tools."""
    require_tier(OBSERVERS)


@pytest.fixture(scope="session")
def others_tier() -> None:
    """For a test that runs octoDNS or ministack."""
    require_tier(OTHERS)


@pytest.fixture(scope="session")
def valkey_tier() -> None:
    """For a test that starts Valkey servers."""
    require_tier(VALKEY)


@pytest.fixture(scope="session")
def restic_tier() -> None:
    """For a test that runs restic."""
    require_tier(RESTIC)


def _mixed(factory: pytest.TempPathFactory, primary: str) -> Iterator[MixedPair]:
    pair = MixedPair(factory.mktemp(primary) / "pair", primary=primary)
    try:
        pair.start()
        yield pair
    finally:
        pair.stop()


@pytest.fixture(scope="session")
def knot_pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MixedPair]:
    """Knot, primary and secondary, with the zone example.test."""
    require_tier(KNOT)
    yield from _mixed(tmp_path_factory, "knot")


@pytest.fixture(scope="session")
def bind_knot_pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MixedPair]:
    """A BIND primary with a Knot secondary, with the zone example.test."""
    require_tier(BIND)
    require_tier(KNOT)
    yield from _mixed(tmp_path_factory, "bind")


@pytest.fixture(scope="session")
def powerdns_pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MixedPair]:
    """A PowerDNS primary with a Knot secondary, with the zone example.test."""
    require_tier(POWERDNS)
    yield from _mixed(tmp_path_factory, "powerdns")


@pytest.fixture(scope="session")
def powerdns_lmdb_pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MixedPair]:
    """The same with its zones in LMDB."""
    require_tier(LMDB)
    yield from _mixed(tmp_path_factory, "powerdns-lmdb")


@pytest.fixture(scope="module")
def control_plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    """One real cluster with the HorizontalPodAutoscaler controller."""
    require_tier(KUBERNETES)
    plane = ControlPlane("solo", tmp_path_factory.mktemp("kubernetes") / "solo", autoscaler=True)
    with running((plane,)):
        yield plane


@pytest.fixture(scope="module")
def three_control_planes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[ControlPlane, ...]]:
    """Three real clusters, one a region: `east`, `west` with the older Kubernetes, and `north`."""
    require_tier(KUBERNETES)
    folder = tmp_path_factory.mktemp("kubernetes")
    planes = tuple(ControlPlane(name, folder / name) for name in ("east", "west", "north"))
    with running(planes):
        yield planes


@pytest.fixture(autouse=True)
def _note_tiers(request: pytest.FixtureRequest) -> Iterator[None]:
    """Note the tiers of a test that asked for its server while it ran, where the summary finds them."""
    yield
    properties: list[tuple[str, object]] = request.node.user_properties
    asked = tiers_of(request.fixturenames)
    if asked and "tiers" not in dict(properties):
        properties.append(("tiers", asked))


@pytest.hookimpl(wrapper=True)
def pytest_report_teststatus(report: pytest.TestReport):
    """Name a failed test at once: a run that is cut off at its time limit prints no summary."""
    category, letter, word = yield
    return category, f"\n{report.nodeid} failed\n" if report.failed else letter, word


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Say of every tier how many tests ran on it, or why they did not."""
    tiers: dict[str, list[str]] = {}
    ran: set[str] = set()
    for outcome, reports in terminalreporter.stats.items():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                noted: dict[str, Any] = dict(report.user_properties)
                tiers.setdefault(report.nodeid, []).extend(noted.get("tiers", ()))
                if report.when == "call" and outcome != "skipped":
                    ran.add(report.nodeid)
    if not any(tiers.values()):
        return
    terminalreporter.section("server tiers")
    for tier in (*TIERS, *(one for one in LONG_TIERS if any(one.name in names for names in tiers.values()))):
        asked = {test for test, names in tiers.items() if tier.name in names}
        line = f"{tier.title}: {len(asked & ran)} tests ran"
        if asked - ran:
            line += f", {len(asked - ran)} did not. {tier.problem() or ''}".rstrip()
        terminalreporter.line(line)
