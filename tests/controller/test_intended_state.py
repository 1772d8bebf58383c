"""`status` compares the fleet with the policy, and `sync` ends the differences. The twins are the witnesses."""

from dataclasses import replace
from typing import Any

from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.journal import RunState
from failover.model.policy import Mode, Writers
from failover.status.conditions import conditions_of
from failover.status.headline import headline_of
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet, runs
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import a_site, site
from tests.support.policies import NAME, WEB, policy


async def start(fleet: FakeFleet, kind: str, **request: Any) -> dict[str, Any]:
    assert fleet.controller is not None
    return await fleet.controller.command(
        {"verb": "start", "actor": "ada@desk", "kind": kind, "reason": "a test", **request}
    )


async def ended(fleet: FakeFleet) -> None:
    """Until no run is open, and the clusters have been read again."""
    await fleet.until(lambda: all(run.state.final for run in runs(fleet)), seconds=120)
    await fleet.clock.sleep(15)


def told(fleet: FakeFleet) -> tuple[str, dict[str, str]]:
    """The first word of the status, and the severity of each condition that is more than a note."""
    assert fleet.controller is not None
    status = fleet.controller.status()
    found = conditions_of(status, fleet.clock.now().wall.timestamp())
    return headline_of(status, found)[0], {one.code: one.severity for one in found if one.severity != "info"}


def wanted(fleet: FakeFleet) -> list[int]:
    return [count for count, _ in fleet.replicas(WEB).values()]


def test_replicas_of_an_aborted_drain_are_a_difference_and_those_of_people_are_none() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.clusters["north-1"].set_replicas(WEB, 8, "kubectl")
        await ended(fleet)
        assert told(fleet) == ("OK", {})
        for cluster in fleet.clusters.values():
            cluster.ready_s = 10
        run = (await start(fleet, "drain", domain="region/west"))["run"]
        await fleet.until(lambda: sum(wanted(fleet)) == 26, seconds=10)
        await fleet.controller.command({"verb": "abort", "actor": "ada@desk", "run": run, "reason": "no"})
        await ended(fleet)
        await fleet.clock.sleep(15)
        assert told(fleet) == ("WARNING", {"surplus-replicas": "warn"})
        await start(fleet, "sync")
        await ended(fleet)
        assert (wanted(fleet), told(fleet)) == ([8, 6, 6], ("OK", {}))
        assert not (await start(fleet, "sync")).get("run")
        await fleet.stop()

    run_virtual(story())


def test_a_name_that_left_the_policy_is_told_and_pages_for_a_dead_address() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        for kind in ("drain", "failback"):  # these runs write the name
            await start(fleet, kind, domain="region/west", overrides=["not-stable"])
            await ended(fleet)
        (shop,) = policy().applications
        await fleet.controller.in_force.use_policy(
            policy(applications=(replace(shop, dns=()),), generation="fedcba9876543210")
        )
        await fleet.clock.sleep(30)
        assert told(fleet) == ("WARNING", {"name-dropped": "warn"})
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(60)
        word, severities = told(fleet)
        assert (word, severities["dead-address"]) == ("OUTAGE", "page")
        assert len(fleet.addresses("example-test", NAME)) == 3
        await fleet.stop()

    run_virtual(story())


def test_a_sync_closes_no_move() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await start(fleet, "drain", domain="region/west")
        await ended(fleet)
        assert not (await start(fleet, "sync")).get("run")
        assert (wanted(fleet), told(fleet)) == ([9, 9, 0], ("OK", {}))
        await fleet.stop()

    run_virtual(story())


def test_a_published_cluster_without_replicas_pages_until_a_sync_takes_it_out() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.clusters["west-1"].set_replicas(WEB, 0, "kubectl")
        fleet.paths.answers["shop", "west-1"] = Answer.SERVER_ERROR
        await fleet.until(lambda: "dead-address" in fleet.log.pages, seconds=60)
        assert told(fleet)[0] == "OUTAGE"
        await start(fleet, "sync")
        await ended(fleet)
        assert (len(fleet.addresses("example-test", NAME)), wanted(fleet)) == (2, [6, 6, 0])
        assert told(fleet) == ("OK", {})
        await fleet.stop()

    run_virtual(story())


def test_a_lost_region_pages_where_automation_only_recommends() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet(mode=Mode.RECOMMEND)
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: "loss" in fleet.log.pages, seconds=30)
        word, severities = told(fleet)
        assert (word, severities["loss"], runs(fleet)) == ("OUTAGE", "page", [])
        assert "vantage-silent" not in severities, "its vantage died with it"
        await fleet.stop()

    run_virtual(story())


def test_a_prune_is_offered_as_runnable_only_once_the_cluster_has_left_dns() -> None:
    async def story() -> None:
        deployed = await a_site()
        await deployed.deploy()
        fleet, (left, *others) = deployed.fleet, deployed.clusters
        (shop,) = policy().applications
        smaller = replace(
            site(tuple(others), Mode.RECOMMEND, Writers.MANY),
            dns=(replace(shop.dns[0], clusters=tuple(others)),),
        )
        await fleet.controller.in_force.use_policy(
            policy(applications=(smaller,), generation="fedcba9876543210")
        )

        def refusal() -> str:
            return (
                fleet.controller.conditions.fresh_status()
                .get("refused_commands", {})
                .get(f"failover prune site --cluster {left}", "")
            )

        await fleet.until(lambda: f"(to {left})" in refusal(), seconds=60, step=5)
        await start(fleet, "sync", overrides=["capacity-floor"])
        await ended(fleet)
        assert "left-behind" in told(fleet)[1]
        assert not refusal()
        await fleet.stop()

    run_virtual(story())


def test_a_cluster_that_left_the_placement_loses_its_address_when_it_dies() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        (shop,) = policy().applications
        smaller = replace(
            shop,
            workloads=(replace(shop.workloads[0], placement=shop.workloads[0].placement[1:]),),
            dns=(replace(shop.dns[0], clusters=shop.dns[0].clusters[1:]),),
        )
        await fleet.controller.in_force.use_policy(
            policy(applications=(smaller,), generation="fedcba9876543210")
        )
        await fleet.clock.sleep(30)
        assert told(fleet) == ("WARNING", {"name-holds": "warn", "left-behind": "warn"})
        fleet.kill_cluster("north-1")
        await fleet.until(lambda: runs(fleet) and runs(fleet)[-1].state is RunState.DONE, seconds=60)
        assert len(fleet.addresses("example-test", NAME)) == 2
        await fleet.stop()

    run_virtual(story())
