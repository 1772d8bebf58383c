"""Whatever makes the controller blind is told within a minute, once, with its remedy; and so is its end."""

import re
from collections.abc import Callable
from dataclasses import replace

import pytest

from failover.kube import AccessWarning
from failover.lab.virtual import run_virtual
from failover.model.ids import ClusterName, ZoneName
from failover.model.observation import Reference
from failover.model.reasons import Problem
from tests.controller.test_on_call import said
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.support.fake_fleet import FakeFleet


def alerts(fleet: FakeFleet) -> dict[str, list[str]]:
    """Subjects of the alerts in `status`, by code."""
    found: dict[str, list[str]] = {}
    for item in fleet.controller.status()["alerts"]:
        found.setdefault(item["code"], []).append(item["subject"])
    return found


def alert(fleet: FakeFleet, code: str) -> dict:
    return next(item for item in fleet.controller.status()["alerts"] if item["code"] == code)


def told(fleet: FakeFleet, event: str = "blind") -> list[str]:
    return [line for line in fleet.log.lines if line.split()[1] == event]


Cause = tuple[Callable[[FakeFleet, bool], None], str, str, str]


def revoke(fleet: FakeFleet, on: bool) -> None:
    fleet.clusters[ClusterName("south-1")].faults.revoked = on


def throttle(fleet: FakeFleet, on: bool) -> None:
    fleet.clusters[ClusterName("south-1")].faults.throttle = 10**9 if on else 0


def rebuild(fleet: FakeFleet, on: bool) -> None:
    fleet.clusters[ClusterName("west-1")].uid = "uid-of-another" if on else "uid-west-1"


def reject_key(fleet: FakeFleet, on: bool) -> None:
    next(iter(fleet.zones.values())).primary.faults.rejects_key = on


def stop_primary(fleet: FakeFleet, on: bool) -> None:
    next(iter(fleet.zones.values())).primary.stopped = on


def lose_file(fleet: FakeFleet, on: bool) -> None:
    gone = Problem(file="policies", sentence="the CA bundle /etc/failover/ca.pem does not exist")
    fleet.controller.in_force.source.problems = (gone,) if on else ()


def silence(fleet: FakeFleet, on: bool) -> None:
    fleet.silent = {"elsewhere"} if on else set()


OURS: tuple[Cause, ...] = (
    (revoke, "cluster-unreadable", "south-1", "401 Unauthorized: renew the token"),
    (reject_key, "zone-unreadable", "example-test", "secret for the TSIG key"),
    (lose_file, "policy-refused", "", "/etc/failover/ca.pem does not exist"),
    (silence, "vantage-silent", "elsewhere", "has not reported for"),
)
THEIRS: tuple[Cause, ...] = (
    (throttle, "cluster-unreadable", "south-1", "too many requests"),
    (rebuild, "cluster-replaced", "west-1", "different cluster"),
    (stop_primary, "zone-unreadable", "example-test", "connection refused"),
)


@pytest.mark.parametrize("causes", [OURS, THEIRS], ids=["ours", "theirs"])
def test_each_cause_is_told_within_a_minute_once_with_its_remedy_and_so_is_its_end(
    causes: tuple[Cause, ...],
) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        assert alerts(fleet) == {}
        for switch, *_ in causes:
            switch(fleet, True)
        await fleet.clock.sleep(60)
        since = {}
        for _, code, subject, words in causes:
            found = alert(fleet, code)
            assert found["subject"] == subject
            assert words in found["sentence"]
            assert found["remedy"]
            assert sum(words in line for line in told(fleet)) == 1
            since[code] = found["since"]
        await fleet.clock.sleep(60)
        assert len(told(fleet)) == len(causes), "one alert for one cause, however long it lasts"
        assert {code: alert(fleet, code)["since"] for code in since} == since
        for switch, *_ in causes:
            switch(fleet, False)
        await fleet.until(lambda: alerts(fleet) == {}, seconds=30)
        await fleet.until(lambda: len(told(fleet, "blind.over")) == len(causes), seconds=60)
        assert len(told(fleet)) == len(causes)
        await fleet.stop()

    run_virtual(story())


def test_a_cluster_that_would_not_refuse_a_stale_controller_is_told() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.clusters[ClusterName("south-1")].fence_installed = False
        await fleet.until(lambda: "fence-missing" in alerts(fleet), seconds=100)
        assert alerts(fleet)["fence-missing"] == ["south-1"]
        assert alert(fleet, "fence-missing")["commands"] == ["failover rbac --fence --cluster south-1"]
        fleet.clusters[ClusterName("south-1")].fence_installed = True
        await fleet.until(lambda: alerts(fleet) == {}, seconds=100)
        await fleet.stop()

    run_virtual(story())


def test_a_dead_region_is_one_cause_and_its_verdict_tells_it() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.kill_cluster("north-1")
        await fleet.clock.sleep(60)
        assert told(fleet) == []
        assert "down" in alerts(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_reading_that_fails_now_and_then_is_no_alert() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        for _ in range(4):
            throttle(fleet, True)
            await fleet.clock.sleep(9)
            throttle(fleet, False)
            await fleet.clock.sleep(21)
        assert told(fleet) == []
        await fleet.stop()

    run_virtual(story())


def test_an_identity_service_that_fails_is_one_alert_and_one_page() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.log.pages.clear()
        for world in fleet.clusters.values():
            world.faults.revoked = True
        await fleet.clock.sleep(60)
        assert alerts(fleet) == {"cluster-unreadable": ["north-1"]}
        found = alert(fleet, "cluster-unreadable")
        assert found["also"] == ["south-1", "west-1"]
        assert found["sentence"].endswith("applies to south-1, west-1")
        assert len(told(fleet)) == 1
        assert fleet.log.pages == ["blind"]
        fleet.clusters[ClusterName("north-1")].faults.revoked = False
        await fleet.clock.sleep(30)
        assert alerts(fleet) == {"cluster-unreadable": ["south-1"]}
        assert told(fleet, "blind.over") == []
        await fleet.stop()

    run_virtual(story())


def test_the_same_trouble_another_day_is_another_alert() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        revoke(fleet, True)
        await fleet.clock.sleep(300)
        fleet.clusters[ClusterName("west-1")].faults.revoked = True
        await fleet.clock.sleep(60)
        assert alerts(fleet) == {"cluster-unreadable": ["south-1", "west-1"]}
        assert len(told(fleet)) == 2
        await fleet.stop()

    run_virtual(story())


def test_a_file_that_is_gone_is_one_alert_while_what_it_said_is_still_in_use() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        sentence = (
            "the kubeconfig /etc/failover/kubeconfig.yaml cannot be read; what it said before stays in use"
        )
        fleet.controller.ports.access_warnings = tuple(
            AccessWarning(
                code="kubeconfig-unreadable",
                cluster=name,
                sentence=f"cluster {name}: {sentence}",
                remedy="Mend it.",
            )
            for name in fleet.clusters
        )
        fleet.controller.ports.unreadable_keys = {
            ZoneName("example-test"): "the key file tsig.key cannot be read"
        }
        await fleet.clock.sleep(60)
        assert alerts(fleet) == {"kubeconfig-unreadable": ["north-1"], "key-unreadable": ["example-test"]}
        assert alert(fleet, "kubeconfig-unreadable")["also"] == ["south-1", "west-1"]
        assert len(told(fleet)) == 2
        revoke(fleet, True)
        await fleet.clock.sleep(60)
        assert alert(fleet, "kubeconfig-unreadable")["also"] == ["west-1"], (
            "what cannot be read at all is told as that"
        )
        assert alerts(fleet)["cluster-unreadable"] == ["south-1"]
        await fleet.stop()

    run_virtual(story())


def test_two_silent_vantages_warn_because_a_loss_could_not_be_seen() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await said(fleet, "cordon", target="vantage/elsewhere", reason="upgrade")
        await fleet.clock.sleep(30)
        assert alerts(fleet)["vantage-cordoned"] == ["elsewhere"]
        assert alert(fleet, "vantage-cordoned")["commands"] == ["failover uncordon vantage/elsewhere"]
        assert "loss-unseen" not in alerts(fleet)
        await said(fleet, "cordon", target="vantage/v-north")
        await fleet.until(lambda: "loss-unseen" in alerts(fleet), seconds=60)
        found = alert(fleet, "loss-unseen")
        assert not found["page"]
        assert "of south or west would go undetected" in found["sentence"]
        assert found["commands"] == [
            "failover uncordon vantage/elsewhere",
            "failover uncordon vantage/v-north",
        ]
        await said(fleet, "uncordon", target="vantage/v-north")
        await fleet.until(lambda: "loss-unseen" not in alerts(fleet), seconds=30)
        await fleet.stop()

    run_virtual(story())


def test_a_vantage_that_reports_and_never_votes_is_told() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        fleet.cut_off = {"elsewhere"}
        await fleet.until(lambda: "vantage-voteless" in alerts(fleet), seconds=60)
        assert alerts(fleet)["vantage-voteless"] == ["elsewhere"]
        assert "vantage's own side" in alert(fleet, "vantage-voteless")["sentence"]
        assert "vantage-silent" not in alerts(fleet)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(
    ("addresses", "words"),
    [
        (("10.1.1.1", "192.0.2.1", "192.0.2.2"), "at-0 (10.1.1.1 is a private"),
        (("192.0.2.1",), "at-0 (a vantage requires 2"),
    ],
)
def test_a_reference_that_is_never_asked_is_told(addresses: tuple[str, ...], words: str) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        references = tuple(
            Reference(name=f"at-{number}", address=address, port=53)
            for number, address in enumerate(addresses)
        )
        vantages = tuple(
            replace(item, references=references) if item.name == "elsewhere" else item
            for item in fleet.policy.fleet.vantages
        )
        changed = replace(
            fleet.policy, fleet=replace(fleet.policy.fleet, vantages=vantages), generation="next"
        )
        await fleet.controller.in_force.use_policy(changed)
        await fleet.until(lambda: "reference-unasked" in alerts(fleet), seconds=60)
        assert words in alert(fleet, "reference-unasked")["sentence"]
        await fleet.stop()

    run_virtual(story())


def test_a_policy_without_a_file_that_was_there_says_what_left_with_it() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        await fleet.controller.in_force.use_policy(replace(fleet.policy, applications=(), generation="next"))
        assert any(line.endswith("removed from the policy: application shop") for line in fleet.log.lines)
        await fleet.stop()

    run_virtual(story())


def test_a_cordon_says_what_is_lost_by_it_and_is_obeyed() -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        answer = await said(fleet, "cordon", target="vantage/elsewhere", reason="upgrade")
        assert answer["cordoned"] == "vantage/elsewhere"
        (narrow,) = answer["warnings"]
        assert re.search(r"north, south or west .* all remaining vantages", narrow)
        (lost,) = (await said(fleet, "cordon", target="v-north"))["warnings"]
        assert "of south or west would go undetected: only 2 vantages" in lost
        assert fleet.controller.context.operator_state.cordoned_vantages == {"elsewhere", "v-north"}
        assert (await said(fleet, "cordon", target="region/north"))["warnings"] == []
        found = await said(fleet, "survivability")
        assert not found["holds"]
        assert "of south or west would go undetected" in found["unseen_losses"][0]
        await fleet.stop()

    run_virtual(story())
