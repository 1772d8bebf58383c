"""Fixtures: `world` runs a test on every kind of DNS zone, `faulty` and `lagging` on those whose faults can be set."""

from collections.abc import AsyncIterator, Iterator
from pathlib import Path

import pytest

from tests.servers.bind import BindPair

from .ministack import LACKS, MinistackWorld, run_ministack
from .vendor_worlds import VENDOR_WORLDS
from .worlds import (
    BindWorld,
    CloudDNSWorld,
    FakeWorld,
    FaultyWorld,
    LabWorld,
    LaggingWorld,
    PairWorld,
    ProviderWorld,
    Route53World,
    SimulatedWorld,
    World,
)


@pytest.fixture(autouse=True)
def only_loopback(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the SDKs from asking metadata services, and Google's from looking up an account's regions at Google."""
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("NO_GCE_CHECK", "true")
    lookup = "CredentialsWithRegionalAccessBoundary._is_regional_access_boundary_lookup_required"
    monkeypatch.setattr(f"google.auth.credentials.{lookup}", lambda _: False)


@pytest.fixture
def bind_world(bind_pair: BindPair) -> BindWorld:
    """A zone of the session's BIND servers; a test's fixture `world` or the test itself starts and closes it."""
    return BindWorld(bind_pair)


@pytest.fixture(scope="session")
def ministack(others_tier: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The URL of ministack on loopback: an imitation of Route 53 by others. It can show errors that our own imitation has too."""
    yield from run_ministack(tmp_path_factory.mktemp("ministack"))


@pytest.fixture(
    params=[
        *("twin", "simulated", "lab", "bind", "knot", "bind_knot", "powerdns", "powerdns_lmdb"),
        *("route53", "ministack", "clouddns"),
        *VENDOR_WORLDS,
    ]
)
async def world(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[World]:
    made: FakeWorld | LabWorld | PairWorld | ProviderWorld | MinistackWorld
    if request.param == "bind":
        made = request.getfixturevalue("bind_world")
    elif request.param in ("knot", "bind_knot", "powerdns", "powerdns_lmdb"):
        made = PairWorld(request.getfixturevalue(f"{request.param}_pair"))
    elif request.param == "ministack":
        made = MinistackWorld(request.getfixturevalue("ministack"), tmp_path)
        if (lack := LACKS.get(request.node.originalname)) is not None:
            request.applymarker(pytest.mark.xfail(reason=f"ministack: {lack}", strict=True))
    else:
        made = make_world(request.param, tmp_path)
    await made.start()
    yield made
    await made.close()


def make_world(name: str, folder: Path) -> FakeWorld | LabWorld | ProviderWorld:
    """A world that needs no program of others: a zone in memory, the lab's name servers, or our imitation of a provider's API."""
    if name in ("twin", "simulated"):
        return FakeWorld() if name == "twin" else SimulatedWorld()
    return {"lab": LabWorld, "route53": Route53World, "clouddns": CloudDNSWorld, **VENDOR_WORLDS}[name](
        folder
    )


@pytest.fixture(params=["twin", "simulated", "lab"])
async def faulty(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[FaultyWorld]:
    made = make_world(request.param, tmp_path)
    assert isinstance(made, FakeWorld | LabWorld)
    await made.start()
    yield made
    await made.close()


@pytest.fixture(params=["twin", "simulated", "lab", "route53", "clouddns", *VENDOR_WORLDS])
async def lagging(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[LaggingWorld]:
    made = make_world(request.param, tmp_path)
    await made.start()
    yield made
    await made.close()


@pytest.fixture
async def lab(tmp_path: Path) -> AsyncIterator[LabWorld]:
    made = LabWorld(tmp_path)
    await made.start()
    yield made
    await made.close()


@pytest.fixture
async def bind(bind_world: BindWorld) -> AsyncIterator[BindWorld]:
    await bind_world.start()
    yield bind_world
    await bind_world.close()


@pytest.fixture
async def route53(tmp_path: Path) -> AsyncIterator[Route53World]:
    world = Route53World(tmp_path)
    await world.start()
    yield world
    await world.close()


@pytest.fixture
async def clouddns(tmp_path: Path) -> AsyncIterator[CloudDNSWorld]:
    world = CloudDNSWorld(tmp_path)
    await world.start()
    yield world
    await world.close()
