"""A Secret whose files have changed comes from a cluster that has the version deployed last."""

from failover.lab.fakes.objects import parse_api_path
from failover.lab.virtual import run_virtual
from failover.model.codec import canonical_json
from tests.controller.test_debts import deployed_without_north
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.manifests import SITE, TOKEN, a_site


def test_an_incident_creates_the_secret_that_was_deployed_last() -> None:
    async def story() -> None:
        site = await deployed_without_north()
        site.fleet.revive_cluster("north-1")
        await site.write(token="bmV3")
        await site.fleet.clock.sleep(45)
        assert site.holds("north-1") is None, "the manifests have changed"
        site.fleet.kill_cluster("south-1")
        evacuate = {"kind": "evacuation", "domain": "south", "verb": "start", "applications": [SITE]}
        await site.fleet.clock.sleep(20)
        answer = await site.command(**evacuate)
        found = site.fleet.controller.context.runs
        await site.fleet.until(lambda: found[answer["run"]].state.final, seconds=120)
        assert site.replicas["north-1"] + site.replicas["west-1"] == 6
        assert site.replicas["north-1"] > 0
        assert site.holds("north-1", TOKEN)["data"] == {"token": "c2VjcmV0"}
        await site.fleet.controller.persistence.publish()
        kept = [text for _, text in site.fleet.disk.documents.values()]
        kept += [canonical_json(run.plan) for run in runs(site.fleet)]
        assert not any(value in text for text in kept for value in ("c2VjcmV0", "bmV3"))
        await site.fleet.stop()

    run_virtual(story())


def test_a_secret_that_somebody_has_changed_is_not_passed_on() -> None:
    async def story() -> None:
        site = await a_site()
        await site.deploy()
        context = site.fleet.controller.context
        row = next(row for row in context.ledger.rows("west-1") if row.ref.kind == "Secret")
        port = context.ports.clusters["west-1"]
        assert "c2VjcmV0" in await port.read_applied_secret(row, "v1")
        edit = parse_api_path("/api/v1/namespaces/site/secrets/token?fieldManager=kubectl-edit")
        changed = {"data": {"token": "b3RoZXI="}}
        site.fleet.clusters["west-1"].objects.write(edit, "PATCH", "application/merge-patch+json", changed)
        assert await port.read_applied_secret(row, "v1") is None
        await site.fleet.stop()

    run_virtual(story())
