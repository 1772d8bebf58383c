"""A cluster that could not be asked during a deploy gets what it lacks once it is back and stable."""

import re
from typing import Any

from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.support.manifests import SITE, SiteFleet, a_site
from tests.support.policies import SLOW_PROBES

STABLE_S = 10.0


async def deployed_without_north(**values: Any) -> SiteFleet:
    """`site` was deployed while north-1 was down."""
    site = await a_site(**values)
    site.fleet.kill_cluster("north-1")
    await site.fleet.clock.sleep(30)
    await site.deploy()
    assert site.replicas == {"south-1": 3, "west-1": 3}
    return site


def debts(site: SiteFleet) -> list[str]:
    rows = site.fleet.controller.status()["applications"]
    return next([item["sentence"] for item in row["owed"]] for row in rows if row["name"] == SITE)


def test_a_cluster_gets_what_it_lacks_once_it_is_back_and_stable() -> None:
    async def story() -> None:
        site = await deployed_without_north()
        (debt,) = debts(site)
        assert re.search(r"north-1 has not yet received 3 objects of .*site: .* DOWN, .*`stable`", debt)
        site.fleet.revive_cluster("north-1")
        await site.fleet.until(lambda: "if it stays healthy" in debts(site)[0], seconds=60)
        assert site.holds("north-1") is None
        await site.fleet.until(lambda: "north-1" in site.replicas, seconds=STABLE_S + 10)
        await site.fleet.until(lambda: runs(site.fleet)[-1].state.final, seconds=10)
        paid = runs(site.fleet)[-1]
        assert (paid.state, paid.actor) == (RunState.DONE, "automation")
        assert "when ada@desk deployed version" in paid.reason
        assert site.replicas == {"north-1": 0, "south-1": 3, "west-1": 3}
        assert debts(site) == []
        await site.fleet.clock.sleep(60)
        assert runs(site.fleet)[-1].id == paid.id
        await site.fleet.stop()

    run_virtual(story())


def test_nothing_is_paid_during_a_pause_or_after_the_manifests_have_changed() -> None:
    async def story() -> None:
        site = await deployed_without_north()
        await site.fleet.controller.command({**PERSON, "verb": "pause", "reason": "a look"})
        site.fleet.revive_cluster("north-1")
        await site.fleet.clock.sleep(60)
        assert "paused by ada@desk" in debts(site)[0]
        assert site.holds("north-1") is None
        await site.write(greeting="good morning")
        await site.fleet.controller.command({**PERSON, "verb": "resume"})
        await site.fleet.clock.sleep(60)
        assert re.search(r"manifests have changed .*`failover deploy site`", debts(site)[0])
        assert site.holds("north-1") is None
        await site.deploy()
        assert site.holds("north-1")["data"] == {"greeting": "good morning"}
        assert debts(site) == []
        await site.fleet.stop()

    run_virtual(story())


def test_a_rebuilt_cluster_gets_nothing_by_itself() -> None:
    async def story() -> None:
        site = await deployed_without_north()
        site.fleet.clusters["north-1"].uid = "another"
        site.fleet.revive_cluster("north-1")
        await site.fleet.clock.sleep(60)
        await site.fleet.controller.command(
            {**PERSON, "verb": "ack", "target": "cluster/north-1", "identity": True}
        )
        await site.fleet.clock.sleep(60)
        assert re.search(r"identity has changed .*`failover deploy site`", debts(site)[0])
        assert site.holds("north-1") is None
        await site.fleet.stop()

    run_virtual(story())


def test_an_older_version_is_told_and_stays() -> None:
    async def story() -> None:
        site = await a_site()
        await site.deploy()
        site.fleet.kill_cluster("north-1")
        await site.fleet.clock.sleep(30)
        await site.write(greeting="good morning")
        await site.deploy()
        site.fleet.revive_cluster("north-1")
        await site.fleet.clock.sleep(60)
        (debt,) = debts(site)
        assert re.search(r"north-1 \D*newer version of 1 object .*site: run `failover deploy site`", debt)
        assert site.holds("north-1")["data"] == {"greeting": "hello"}
        await site.fleet.stop()

    run_virtual(story())


def test_what_nobody_can_ask_is_remembered_without_a_run() -> None:
    async def story() -> None:
        site = await a_site()
        for name in site.clusters:
            site.fleet.clusters[name].faults.down = True
        await site.fleet.clock.sleep(30)
        answer = await site.deploy()
        assert (answer["run"], answer["owes_more"]) == (None, True)
        assert len(debts(site)) == 3
        assert not (await site.command(verb="plan"))["owes_more"]
        await site.fleet.stop()

    run_virtual(story())


def test_a_cluster_that_falls_silent_during_a_deploy_is_owed_the_rest() -> None:
    async def story() -> None:
        site = await a_site(changes={"timing": SLOW_PROBES})
        started = await site.command(verb="start")
        site.fleet.clusters["north-1"].faults.down = True
        found = site.fleet.controller.context.runs
        await site.fleet.until(lambda: found[started["run"]].state.final, seconds=1800, step=1)
        assert site.holds("south-1")
        assert "north-1 has not yet received" in debts(site)[0]
        site.fleet.clusters["north-1"].faults.down = False
        await site.fleet.until(lambda: not debts(site), seconds=120)
        assert site.holds("north-1")
        await site.fleet.stop()

    run_virtual(story())
