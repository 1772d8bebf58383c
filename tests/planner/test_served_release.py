"""Releases that another tool delivers: what `survivability` says about a standby, and where clients may return."""

from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Any

import pytest

from failover.cli.render import Format
from failover.cli.views.survivability import show
from failover.controller.drills.readiness import release_refusals, survivability_refusals
from failover.controller.state.images import ImageTracker
from failover.controller.status.survivability import survivability_row
from failover.forecast import survivability
from failover.forecast.outcome import LossOutcome
from failover.model.delivery import Certainty, Delivery, Tool
from failover.model.holds import HoldAbility, ReplicaHolds
from failover.model.ids import DomainKind
from failover.model.plan import Plan, RunKind
from failover.model.policy import Mode
from failover.model.snapshot import Snapshot
from failover.model.verdict import VerdictKind
from failover.model.zones import Publish
from failover.planner.desired.policy_updates import unlisted_workloads
from tests.planner.fleet import (
    EAST,
    NOW,
    THREE,
    WALL,
    WEST,
    World,
    address,
    application,
    dns,
    domain,
    left_out,
    placed,
    records,
    ref,
    state,
    workload,
)


@dataclass(kw_only=True)
class Delivered(World):
    tracker: ImageTracker = field(default_factory=ImageTracker)

    @property
    def snapshot(self) -> Snapshot:
        return replace(super().snapshot, images=dict(self.tracker.histories))

    def read(self, cluster: str, image: str, minutes_ago: float, **changes: Any) -> Delivered:
        seen = self.inventories[cluster]
        web = replace(seen.workloads[0], images=(("web", image),) if image else (), **changes)
        seen = self.inventories[cluster] = replace(seen, workloads=(web,))
        earlier = replace(seen, taken_mono=NOW.mono - 60 * minutes_ago)
        self.tracker.note(self.policy, [earlier], lambda: self.snapshot.away, NOW)
        return self

    def outcome(self, **more: Any) -> LossOutcome:
        return survivability(self.snapshot, self.policy, [domain("west")], **more).outcomes[0]

    def answer(self, **more: Any) -> str:
        found = self.outcome(**more)
        doubt = "uncertain" if found.uncertain else "unproven" if found.unproven else "yes"
        return {False: "NO", None: "unknown", True: doubt}[found.survives]

    def evacuated(self) -> Delivered:
        self.finished(self.lose("west")).judge("west", VerdictKind.HEALTHY)
        return self

    def back(self, **more: Any) -> Plan:
        return self.plan(RunKind.FAILBACK, "west", by_person=True, **more)


def active() -> Delivered:
    world = Delivered()
    for name in THREE:
        world.read(name, f"registry.{name}.example.com/web:1", 600)
    return world


def unread_standby() -> Delivered:
    """West serves, and east stands by without replicas."""
    web = workload(clusters=(*placed("west"), replace(placed("east")[0], group=1)))
    name = dns(publish=Publish.FIRST, clusters=("west", "east"))
    shop = application(workloads=(web,), dns=(name,), survives=DomainKind.REGION, mode=Mode.AUTO)
    world = Delivered(applications=[shop], record_sets=[records(address("west"))])
    world.hold("east", state(ref(), 0)).hold("north")
    return world


def standby() -> Delivered:
    return unread_standby().read("west", "web:1", 600).read("east", "web:1", 600)


def proven() -> Delivered:
    return (
        standby().read("east", "web:1", 500, wanted=1, ready=1).read("east", "web:1", 499, wanted=0, ready=0)
    )


def test_an_unproven_standby_changes_no_exit_code(capsys: pytest.CaptureFixture[str]) -> None:
    world = standby()
    found = replace(survivability(world.snapshot, world.policy, [domain("west")]), witnesses=())
    assert show(survivability_row(found), Format.WIDE) == 0
    assert "region/west unproven" in " ".join(capsys.readouterr().out.split())


def test_a_proof_is_stored_and_holds_for_one_release_in_one_cluster() -> None:
    world, successor = proven(), ImageTracker()
    successor.restore(EAST, world.tracker.dump(EAST))
    assert replace(world, tracker=successor).read("east", "web:1", 1).answer() == "yes"
    assert proven().read("west", "web:2", 90).read("east", "web:2", 90).answer() == "unproven"
    world.inventories["east"] = replace(world.inventories["east"], uid="rebuilt")
    assert world.read("east", "web:1", 1).answer() == "unproven"


def test_a_failed_drill_withdraws_the_proof() -> None:
    world = proven()
    world.tracker.note_drill(EAST, [ref()], "Secret db is missing")
    assert world.read("east", "web:1", 1, wanted=1, ready=1).answer() == "unknown"
    assert "Secret db" in world.outcome().names[0].sentence


def test_a_standby_is_stale_only_after_a_release_has_had_its_time() -> None:
    assert proven().read("west", "web:2", 20).answer() == "yes"
    assert proven().read("east", "web:2", 20).answer() == "unproven"
    paused = proven().read("west", "web:2", 300, pods=6, updated=1)
    assert paused.answer() == "yes"
    assert paused.read("west", "web:2", 5, updated=6).answer() == "yes"
    stale = proven().read("west", "web:2", 40).read("west", "web:3", 1).outcome()
    assert stale.unshown == ("shop",)
    assert "web:1 in east, but web:3 in west" in stale.names[0].sentence
    assert any(survivability_refusals(stale, ["shop"]))


@pytest.mark.parametrize(("written_h", "answer"), [(0, "uncertain"), (2, "unknown")])
def test_a_first_read_dates_a_difference_by_the_field_managers(written_h: int, answer: str) -> None:
    world = unread_standby()
    for name, image in (("west", "web:2"), ("east", "web:1")):
        world.read(name, image, 0, template_written_at=WALL - timedelta(hours=written_h))
    assert world.answer() == answer


def test_a_canary_region_and_unknown_images_are_no_finding() -> None:
    assert active().read("north", "web:2", 300).answer() == "yes"
    assert proven().read("west", "", 300).answer() == "yes"


@pytest.mark.parametrize(
    ("tool", "evidence", "ability", "answer"),
    [
        (Tool.ARGO_CD, Certainty.NAMED, HoldAbility.OFF, "NO"),
        (Tool.ARGO_CD, Certainty.NAMED, HoldAbility.UNKNOWN, "unknown"),
        (Tool.ARGO_CD, Certainty.NAMED, HoldAbility.WORKS, "yes"),
        (Tool.FLUX_KUSTOMIZE, Certainty.HIDDEN, HoldAbility.OFF, "uncertain"),
        (Tool.HELM, Certainty.NAMED, HoldAbility.OFF, "uncertain"),
    ],
)
def test_a_reverted_count(tool: Tool, evidence: Certainty, ability: HoldAbility, answer: str) -> None:
    delivery = Delivery(tool=tool, source="shop", evidence=evidence)
    world = proven().read("east", "web:1", 1, delivery=delivery).read("west", "web:1", 1, delivery=delivery)
    holds = ReplicaHolds(ability=ability, resources=("deployments.apps",))
    world.inventories["east"] = replace(world.inventories["east"], holds=holds)
    assert world.answer() == answer


def test_a_registry_is_lost_with_its_region_and_not_with_a_cluster() -> None:
    world = active().read("east", "registry.west.example.com/web:1", 300)
    outcomes = survivability(world.snapshot, world.policy).outcomes
    assert [str(one.domains[0]) for one in outcomes if one.survives is None] == ["region/west"]


def test_an_unprotected_workload_stays_behind() -> None:
    listings = {(name, "Deployment", "shop"): frozenset({"web", "api"}) for name in (EAST, WEST)}
    unlisted = unlisted_workloads(proven().policy, listings)
    assert "shop/api" in proven().outcome(unlisted=unlisted).names[0].sentence
    assert active().answer(unlisted=unlisted) == "uncertain"


def test_a_loss_moves_clients_to_a_stale_standby_and_the_failback_ends_that() -> None:
    world = proven().read("west", "web:2", 300)
    (part,) = world.lose("west").applications
    assert part.records
    assert any("web:1 in east, but web:2 in west" in one for one in part.notes)
    assert not left_out(world.evacuated().back())


def test_a_failback_stops_once_no_serving_cluster_has_its_release() -> None:
    world = active().evacuated().read("east", "web:2", 2)
    assert not left_out(world.back())
    assert left_out(world.read("north", "web:2", 1).back()) == "version"
    assert not world.back().steps
    forced = world.back(overrides=("version",))
    assert forced.steps
    assert forced.overridden == ("version",)
    assert left_out(world.read("west", "web:2", 1, pods=7, updated=1).back()) == "version", "old pods answer"
    assert not left_out(world.read("west", "web:2", 0, pods=6, updated=6).back())


def test_a_canary_returns_but_not_a_release_that_clients_never_had() -> None:
    assert not left_out(active().read("west", "web:2", 300).evacuated().back())
    assert left_out(active().evacuated().read("west", "web:2", 1).back()) == "version"


@pytest.mark.parametrize(("updated", "refused"), [(("east",), False), (("east", "north"), True)])
def test_no_drill_begins_whose_failback_would_stop(updated: tuple[str, ...], refused: bool) -> None:
    world = active()
    for name in updated:
        world.read(name, "web:2", 5)
    drain = world.plan(RunKind.DRAIN, "west", by_person=True)
    assert any(release_refusals(world.snapshot, world.policy, drain)) == refused


def test_an_old_release_is_better_than_none() -> None:
    world = proven().evacuated().read("east", "web:2", 5)
    assert left_out(world.back()) == "version"
    assert not left_out(world.read("east", "web:2", 1, ready=0).back())
