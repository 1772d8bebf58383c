"""A deploy names who deployed last, and whose changes it would take back."""

from failover.lab.virtual import run_virtual
from tests.support.manifests import SiteFleet, a_site


async def notes(site: SiteFleet, actor: str) -> list[str]:
    """What the plan says of earlier deploys."""
    shown = await site.command(verb="plan", actor=actor)
    return [note for note in shown["plan"]["applications"][0]["notes"] if " deployed " in note]


def test_a_deploy_from_an_older_folder_says_whose_changes_it_takes_back() -> None:
    async def story() -> None:
        site = await a_site()
        assert await notes(site, "ada@desk") == []
        await site.deploy(actor="ada@desk")
        await site.write(greeting="good morning", replicas=9)
        assert len(await notes(site, "bob@train")) == 1
        await site.deploy(actor="bob@train")
        assert "bob@train deployed this version at " in (await notes(site, "ada@desk"))[0]

        await site.write(image="nginx:1.30")  # ada's folder, with a change of hers, and without bob's
        last, back = await notes(site, "ada@desk")
        assert "bob@train deployed version " in last
        assert "reverts what bob@train deployed at " in back
        assert back.endswith(" UTC, in ConfigMap/site/pages, Deployment/site/nginx")
        assert len(await notes(site, "bob@train")) == 1, "bob may take back his own"

        await site.write(greeting="good morning", replicas=9, token="bmV3")
        assert len(await notes(site, "ada@desk")) == 1
        await site.fleet.stop()

    run_virtual(story())


def test_a_deploy_warns_of_an_image_that_no_node_can_pull() -> None:
    async def story() -> None:
        site = await a_site()
        for image, count in (("nginx:1.30", 0), ("nginx:2.0180612e+13", 1)):
            await site.write(image=image)
            (part,) = (await site.command(verb="plan"))["plan"]["applications"]
            assert len([note for note in part["notes"] if "image name is invalid" in note]) == count
        await site.fleet.stop()

    run_virtual(story())
