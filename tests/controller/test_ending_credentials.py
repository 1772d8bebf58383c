"""Users' tokens warn before they end, and the credentials of a DNS zone also page. A controller is ready only with its journal."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from failover.authority import new_authority, pem_of
from failover.cli.controller_process import _expiring_certificates
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.users import _expiry, add_user
from failover.controller.watches.gap_causes import expiring_credentials
from failover.lab.fakes.store import InMemoryStore
from failover.lab.virtual import START, VirtualClock, run_virtual
from failover.model.user import Role, User
from failover.policy import load
from failover.status.conditions import conditions_of
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.policy.manifests.web import web_at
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


@pytest.mark.parametrize("text", ["30", "0d", "-1d", "400d", "2030-02-30"])
def test_an_expiry_that_is_no_date_and_no_duration_is_refused(text: str) -> None:
    with pytest.raises(Stop, match="write 30d"):
        _expiry(text)


@pytest.mark.parametrize("duration", ["", "30d", "720h"])
def test_a_30_day_token_warns_in_its_last_week_even_after_a_rotation(tmp_path: Path, duration: str) -> None:
    now, place = datetime.now(UTC), Place(state=tmp_path / "state", policies=web_at(tmp_path))
    for expires in (duration or (now + timedelta(days=30)).isoformat(), ""):
        add_user(
            place,
            "brief",
            role=Role.VIEWER,
            controllers=["https://east.example.test:7443"],
            ca_file=None,
            applications=[],
            expires=expires,
            rotate=not expires,
            out=tmp_path / f"{len(expires)}.config",
        )
        loaded = load(tmp_path).policy
        warned = [
            day
            for day in range(30)
            for one in expiring_credentials(loaded, now + timedelta(days=day))
            if one.subject == "brief"
        ]
        assert warned == list(range(23, 30))


@pytest.mark.parametrize(
    ("age", "left", "severities"), [(0, 12, set()), (23, 7, {"warn"}), (6, 1, {"page"}), (-40, 30, {"warn"})]
)
def test_short_lived_credentials_of_a_zone_warn_late(age: int, left: int, severities: set[str]) -> None:
    issued, until = (str((START + timedelta(days=days)).date()) for days in (-age, left))
    zone = replace(policy().zones[0], credentials_expire=until, credentials_issued=issued)
    assert {severity for _, severity, _ in conditions_with(zones=(zone,))} == severities
