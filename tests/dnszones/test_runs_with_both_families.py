"""A name without `type` and `ttl` loses a cluster: at BIND, also with a key that may not change AAAA, and at the stand-ins."""

from dataclasses import replace
from pathlib import Path

import pytest

from failover.controller.diagnostics.live_check import check_zone
from failover.model.policy import Policy
from failover.model.zones import Zone
from tests.servers.bind import BindPair
from tests.steering.test_losses import NORTH, WITHIN_S
from tests.support.policies import NAME, policy

from .conftest import make_world
from .test_runs_at_cloudflare_and_azure import ALL, story
from .worlds import BindWorld

IPV6 = ("2001:db8::1", "2001:db8::2", "2001:db8::3")


def dual_stack(zone: Zone) -> Policy:
    made = policy()
    (shop,) = made.applications
    name = replace(shop.dns[0], zone=zone.name, ttl=60, both_families=True, keeps_ttl=True)
    clusters = (replace(entry, ipv6=(own,)) for entry, own in zip(made.fleet.clusters, IPV6, strict=True))
    fleet = replace(made.fleet, clusters=tuple(clusters))
    return replace(made, fleet=fleet, zones=(zone,), applications=(replace(shop, dns=(name,)),))


@pytest.mark.usefixtures("bind_pair")  # which says whether BIND is installed
@pytest.mark.parametrize("types", ["ANY", "A TXT"])
async def test_at_bind_the_a_record_moves_whatever_the_key_may_do_to_aaaa(tmp_path: Path, types: str) -> None:
    pair = BindPair(tmp_path / "bind", update_policy=f'grant "failover" zonesub {types};')
    try:
        pair.start()
        records = [*(f"shop 7 IN A {one}" for one in ALL), *(f"shop 9 IN AAAA {one}" for one in IPV6)]
        pair.add_zone("example.test", records)
        made = dual_stack(replace(BindWorld(pair).zone, apex="example.test."))
        async with story(made) as told:
            context, zone = told.controller.context, made.zones[0].name
            problems = await check_zone(made, context.ports.zones[zone])
            errors = [problem.sentence for problem in problems if not problem.warning]
            assert [f"{NAME} AAAA" in sentence for sentence in errors] == ([] if types == "ANY" else [True])

            told.fleet.kill_cluster(NORTH)
            await told.fleet.until(
                lambda: any(run.state.final for run in context.runs.values()), seconds=WITHIN_S
            )
            for server in pair.servers:
                assert set(server.values(NAME, "A")) == set(ALL[1:])
                assert set(server.values(NAME, "AAAA")) == set(IPV6[1:] if types == "ANY" else IPV6)
                assert [server.query(NAME, kind).answer[0].ttl for kind in ("A", "AAAA")] == [7, 9]
            assert (zone in context.observed.zone_health.refusals.rows) == (types != "ANY")
    finally:
        pair.stop()


@pytest.mark.parametrize("provider", ["route53", "clouddns", "cloudflare", "azure"])
async def test_at_a_provider_both_records_move_and_keep_their_ttl(tmp_path: Path, provider: str) -> None:
    world = make_world(provider, tmp_path)
    await world.start()
    try:
        await world.outside(NAME, "A", 120, *ALL)
        await world.outside(NAME, "AAAA", 90, *IPV6)
        async with story(dual_stack(replace(world.zone, apex="example.test."))) as told:
            await told.lose_north()
        state = await world.open().read([(NAME, "A"), (NAME, "AAAA")], ())
        assert [(held.ttl, held.values) for held in state.record_sets] == [(120, ALL[1:]), (90, IPV6[1:])]
    finally:
        await world.close()
