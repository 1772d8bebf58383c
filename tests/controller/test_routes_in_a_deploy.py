"""A deploy waits for a gateway's answer, fails with its reason, and goes on in a cluster without a gateway."""

from dataclasses import replace

import pytest

from failover.lab.fakes.objects import parse_api_path
from failover.lab.virtual import run_virtual
from failover.model.journal import RunState
from tests.controller.test_region_loss_in_virtual_time import runs
from tests.support.manifests import SITE, a_site, manifest, manifests
from tests.support.policies import SLOW_PROBES

GROUP, EDGE = "gateway.networking.k8s.io", {"name": "edge"}
ROUTE = manifest("HTTPRoute", "web", {"spec": {"parentRefs": [EDGE]}}, version=f"{GROUP}/v1")
VERSION = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}}}
KIND = {
    "group": GROUP,
    "scope": "Namespaced",
    "names": {"kind": "HTTPRoute", "plural": "httproutes"},
    "versions": [VERSION],
}
REFUSAL = {"type": "Accepted", "status": "False", "reason": "NoMatchingParent", "observedGeneration": 1}


@pytest.mark.parametrize(("answers", "state"), [(True, RunState.PARTIAL), (False, RunState.DONE)])
def test_a_deploy_ends_by_the_gateway_s_late_answer_or_without_one(answers: bool, state: RunState) -> None:
    async def story() -> None:
        site = await a_site(changes={"timing": SLOW_PROBES})
        fleet = site.fleet
        assert fleet.controller is not None
        definition = {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": f"httproutes.{GROUP}"},
            "spec": KIND,
        }
        for world in fleet.clusters.values():
            world.objects.write(
                parse_api_path("/apis/apiextensions.k8s.io/v1/customresourcedefinitions"),
                "POST",
                "",
                definition,
            )
        await site.deploy()
        plain = manifests(site.clusters)[SITE]
        await fleet.controller.in_force.use_manifests({SITE: replace(plain, objects=(*plain.objects, ROUTE))})
        await site.command(verb="start", overrides=["soak"])
        key = (GROUP, "httproutes", "site", "web")
        await fleet.until(lambda: site.holds("north-1", key) is not None, seconds=60)
        await fleet.clock.sleep(10)
        assert not runs(fleet)[-1].state.final
        if answers:
            site.holds("north-1", key)["status"] = {"parents": [{"parentRef": EDGE, "conditions": [REFUSAL]}]}
        await fleet.until(lambda: runs(fleet)[-1].state.final, seconds=15)
        assert runs(fleet)[-1].state is state
        assert ("Gateway edge: NoMatchingParent" in runs(fleet)[-1].sentence) == answers
        await fleet.stop()

    run_virtual(story())
