"""Users' tokens warn before they end, and the credentials of a DNS zone also page. A controller is ready only with its journal."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from failover.authority import new_authority, pem_of
from failover.cli.controller_process import _expiring_certificates
from failover.lab.fakes.store import InMemoryStore
from failover.lab.virtual import START, VirtualClock, run_virtual
from failover.model.user import Role, User
from failover.status.conditions import conditions_of
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import policy


def conditions_with(**changes: Any) -> list[tuple[str, str, str]]:
    async def story() -> list[tuple[str, str, str]]:
        fleet = await a_healthy_fleet(**changes)
        await fleet.clock.sleep(90)
        assert fleet.controller is not None
        found = conditions_of(fleet.controller.status(), fleet.clock.now().wall.timestamp())
        await fleet.stop()
        return [(one.code, one.severity.value, one.sentence) for one in found if one.severity != "info"]

    return run_virtual(story())


@pytest.mark.parametrize(
    ("days", "words"), [(61, ""), (59, "expires on"), (1, "expires on"), (-1, "expired on"), (-15, "")]
)
def test_a_users_token_warns_and_never_pages(days: int, words: str) -> None:
    user = User(
        name="ci", role=Role.RESPONDER, token_sha256=("1" * 64,), expires=START + timedelta(days=days)
    )
    found = conditions_with(users=(user,))
    assert [one[:2] for one in found] == [("user-token-ends", "warn")] * bool(words)
    assert all(f"token of user ci {words}" in one[2] for one in found)


@pytest.mark.parametrize(("days", "severities"), [(61, set()), (59, {"warn"}), (13, {"page"})])
def test_the_credentials_of_a_zone_warn_and_then_page(days: int, severities: set[str]) -> None:
    until = str((START + timedelta(days=days)).date())
    found = conditions_with(zones=(replace(policy().zones[0], credentials_expire=until),))
    assert {severity for _, severity, sentence in found if until in sentence} == severities


def test_a_controller_is_not_ready_before_it_has_read_the_journal() -> None:
    async def story() -> None:
        fleet, read = FakeFleet(policy(), VirtualClock(), seed=1), asyncio.Event()

        class Slow(InMemoryStore):
            async def entries(self, **asked: Any) -> Any:
                await read.wait()
                return await super().entries(**asked)

        controller = fleet.boot(Slow(fleet.disk, fleet.clock))
        await fleet.clock.sleep(600)
        assert not controller.loaded.is_set()
        read.set()
        await fleet.until(lambda: controller.loaded.is_set() and controller.acting, seconds=5)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("days_left", "pages"), [(61, []), (59, [False]), (13, [True])])
def test_the_ca_of_a_single_controller_warns_and_then_pages(
    days_left: int, pages: list[bool], tmp_path: Path
) -> None:
    certificate = new_authority("test", timedelta(days=7300)).certificate
    (file := tmp_path / "ca.crt").write_bytes(pem_of([certificate]))
    around: Any = SimpleNamespace(store=None, certificate=None, member_certificate=None, authority=file)
    found = _expiring_certificates(around, certificate.not_valid_after_utc - timedelta(days=days_left))
    assert [one.pages for one in found] == pages
