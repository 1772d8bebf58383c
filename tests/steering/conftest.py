"""The fixtures of the DNS adapters, and a zone at each provider that has routing records."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.dnszones.conftest import ministack, only_loopback  # noqa: F401
from tests.dnszones.ministack import MinistackWorld
from tests.dnszones.worlds import CloudDNSWorld, Route53World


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


@pytest.fixture(params=["stand-in", "ministack"])
async def aws(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Route53World | MinistackWorld]:
    own = request.param == "stand-in"
    world = Route53World(tmp_path) if own else MinistackWorld(request.getfixturevalue("ministack"), tmp_path)
    await world.start()
    yield world
    await world.close()
