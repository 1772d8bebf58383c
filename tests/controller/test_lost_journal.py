"""The controller stores a list of the objects that it owns.

If the journal is lost, it recognises them by their labels and offers to adopt them.
"""

import json

from failover.lab.fakes.store import StoreDisk
from failover.lab.virtual import run_virtual
from tests.controller.test_region_loss_in_virtual_time import PERSON
from tests.support.manifests import a_site


def test_after_a_lost_journal_labels_show_what_to_adopt() -> None:
    async def story() -> None:
        site = await a_site()
        await site.deploy()
        fleet = site.fleet
        await fleet.until(lambda: "objects/north-1" in fleet.disk.documents, seconds=120)
        kept = json.loads(fleet.disk.documents["objects/north-1"][1])
        assert [row["ref"]["kind"] for row in kept] == ["Namespace", "ConfigMap", "Secret", "Deployment"]

        await fleet.crash()
        fleet.disk = StoreDisk()
        controller = fleet.boot()
        await site.write()
        await fleet.until(lambda: controller.context.judgement.warm_up is None, seconds=60)
        await controller.command({**PERSON, "verb": "resume"})
        rows = (await site.command(verb="plan"))["plan"]["applications"][0]["objects"]
        told = {row["detail"] for row in rows if row["standing"] == "not-ours"}
        assert len(told) == 1
        assert "not recorded in the journal" in min(told)
        assert "`failover deploy site --adopt`" in min(told)
        await site.deploy(overrides=["not-ours"])
        assert (await site.command(verb="plan"))["empty"]
        assert site.replicas == {"north-1": 2, "south-1": 2, "west-1": 2}
        await fleet.stop()

    run_virtual(story())
