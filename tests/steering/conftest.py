"""The fixtures of the DNS adapters, and a zone at each provider that has routing records."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.dnszones.conftest import clouddns, ministack, only_loopback, route53  # noqa: F401
from tests.dnszones.ministack import MinistackWorld
from tests.dnszones.worlds import Route53World


@pytest.fixture(params=["stand-in", "ministack"])
async def aws(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[Route53World | MinistackWorld]:
    own = request.param == "stand-in"
    world = Route53World(tmp_path) if own else MinistackWorld(request.getfixturevalue("ministack"), tmp_path)
    await world.start()
    yield world
    await world.close()
