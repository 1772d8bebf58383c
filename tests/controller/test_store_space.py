"""A store that fills warns, pages, and refuses what could use up the space of an evacuation."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from failover.controller.decisions.policy_commands import PolicyCommands
from failover.controller.leading.notes import Note
from failover.controller.policies.stored_policy import StoredPolicySource
from failover.controller.state.caller import Caller
from failover.lab.virtual import run_virtual
from failover.model import api
from failover.model.codec import to_plain
from failover.model.errors import Refused
from failover.model.store_member import StoreMember
from failover.model.store_space import Fullness, Space, quota_space
from failover.telemetry import MetricsSink
from tests.controller.test_drills import drilled, say
from tests.controller.test_intended_state import told
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.database_fleet import DatabaseFleet, play
from tests.support.manifests import a_site
from tests.support.policies import NAME

GIB = 1 << 30


def filled(percent: int, size: int = 2 * GIB) -> Space:
    return Space(used_bytes=size * percent // 100 + 1, size_bytes=size)


@pytest.mark.parametrize(
    ("space", "fullness"),
    [
        *((filled(69), Fullness.ROOMY), (filled(70), Fullness.WARN), (filled(90), Fullness.PAGE)),
        *(
            (filled(95), Fullness.RESERVE),
            (filled(96, 1000 * GIB), Fullness.ROOMY),
            (filled(96, 50 * GIB), Fullness.PAGE),
        ),
        *((quota_space(95, 10, 100), Fullness.ROOMY), (quota_space(100, 10, 100), Fullness.RESERVE)),
        *((quota_space(75, 0, 100), Fullness.WARN), (quota_space(75, 70, 0), Fullness.ROOMY)),
    ],
)
def test_the_levels(space: Space, fullness: Fullness) -> None:
    assert space.fullness is fullness


def test_a_volume_warns_then_pages_and_a_loss_is_still_answered() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        space = fleet.controller.context.store_space
        for percent, conditions in ((60, {}), (75, {"volume-fills": "warn"}), (97, {"volume-fills": "page"})):
            space.own = filled(percent)
            assert told(fleet) == ("WARNING" if conditions else "OK", conditions)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: len(fleet.addresses("example-test", NAME)) == 2, seconds=60)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("where", ["own", "others", "members"])
def test_a_deploy_is_refused_until_there_is_space_again(where: str) -> None:
    async def story() -> None:
        site = await a_site()
        context = site.fleet.controller.context
        member = StoreMember(address="a:1", used_bytes=96, quota_bytes=100)
        full = {"own": filled(96), "others": {"west": filled(96)}, "members": (member,)}[where]
        before, head = context.store_space, context.journal.head
        context.store_space = replace(before, **{where: full})
        with pytest.raises(Refused, match=r"store-full: .* is 96% full"):
            await site.deploy()
        assert context.journal.head == head
        context.store_space = before
        await site.deploy()
        await site.fleet.stop()

    run_virtual(story())


def test_a_drill_is_refused() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        fleet.controller.context.store_space.own = filled(96)
        answer = await say(fleet, "drill-run")
        assert (answer["outcome"], "reserved for evacuations" in answer["sentence"]) == ("refused", True)

    play(story, drilled())


@pytest.mark.parametrize(
    ("others", "until"), [((), 0), ((0, 0), 0), ((2000, 0), 2000), ((8000, 6000), 6000), ((8000, None), 0)]
)
def test_etcd_may_drop_what_two_have_sealed_once_all_read_segments(
    others: tuple[int | None, ...], until: int
) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        peers = fleet.controller.peers
        fleet.controller.context.store_space.sealed_until = 4000
        peers._written_at[1], heard = fleet.clock.now().mono, ((fleet.controller.ports.identity.holder, 1),)
        for number, sealed in enumerate(others):
            note = Note(
                holder=f"c{number}",
                turn=1,
                heard=heard,
                acting=False,
                vantages=1,
                clusters=1,
                sealed_until=sealed,
            )
            peers._read(note.holder, note)
        assert peers.sealed_by_two() == until
        await fleet.stop()

    run_virtual(story())


def test_a_push_is_refused() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        context = fleet.controller.context
        context.store_space.own = filled(96)
        commands = PolicyCommands(context, Mock(spec=StoredPolicySource))
        with pytest.raises(Refused, match="store-full"):
            await commands.push(api.Pushing(bundle={}, base=0), Caller(actor="ada"))
        await fleet.stop()

    run_virtual(story())


def test_the_gauges_follow_the_volume_and_the_quota_and_a_full_quota_pages(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async def story() -> None:
        fleet, metrics = await a_healthy_fleet(), MetricsSink()
        controller = fleet.controller
        controller.context.store_space.others = {"west": filled(75)}
        member = to_plain(StoreMember(address="a:1", name="etcd/a", used_bytes=91, quota_bytes=100))
        monkeypatch.setattr(
            controller.conditions, "_status", lambda: controller.status() | {"members": [member]}
        )
        monkeypatch.setattr(controller.ports, "telemetry", metrics)
        controller.conditions.fresh_status()
        value = metrics.registry.get_sample_value
        assert value("failover_store_volume_used_ratio", {"controller": "west"}) == 0.75
        assert value("failover_store_quota_used_ratio", {"member": "etcd/a"}) == 0.91
        assert value("failover_condition", {"code": "quota-fills", "subject": "", "severity": "page"}) == 1
        await fleet.stop()

    run_virtual(story())
