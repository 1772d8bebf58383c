"""During a rolling upgrade, the leader journals only fields that a standby of the release before can read."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.controller.leading.notes import Note
from failover.execution.runs.outcome import outcome_of
from failover.lab.virtual import run_virtual
from failover.model import api
from failover.model.codec import canonical_json
from failover.model.errors import UsageError
from failover.model.policy import OnShortage, StatedLoad
from tests.controller import test_drill_evidence as evidence
from tests.controller import test_standby_drills as drills
from tests.controller.test_intended_state import ended, start
from tests.controller.test_policy_changes import send
from tests.controller.test_region_loss_in_virtual_time import a_healthy_fleet
from tests.controller.test_slow_api_servers import slow_down
from tests.promises.journal_fields import journal_fields
from tests.support.database_fleet import NORTH, SOUTH, WEST, DatabaseFleet, database_policy, play
from tests.support.fake_fleet import FakeFleet
from tests.support.manifests import a_site
from tests.support.policies import policy
from tests.team_steps.stage import LOCK, step
from tests.volumes.stage import with_volumes

KNOWN = set((Path(__file__).parent / "before-incidents/journal-fields.txt").read_text().split())
ADVICE = {"ApplicationPlan.unknown_capacity", "ObjectRow.replaceable", "Refusal.to_replace"}
OF_STANDBY_DRILLS = {"DrillBegan.standbys", "DrillMeasured.standbys"} | {
    f"DrilledStandby.{name}" for name in ("application", "cluster", "faults", "gaps", "ran")
}
OF_EDITS = {"BaselineReplicas.unedited", "ClusterBaseline.unedited"} | {
    f"UneditedBaseline.{name}" for name in ("derived", "placement", "replicas")
}
OF_LEFT_OUT_APPLICATIONS = {"DrillMeasured.not_tested"} | {
    f"UntestedApplication.{name}" for name in ("application", "reason", "rto_s")
}
OF_STEPS = (
    *("TeamStep.", "StepDefinition.", "JobTemplate.", "StepMove.", "StepJobChange."),
    *("StepDecided.", "StepDone.team_result", "RunNarrowed.", "RunOpened.carried"),
    *("DrilledStep.", "DrillEnded.steps"),
    *("Run.", "StepProgress.", "PhaseTime."),  # the value of `carried`
)
"""The beginnings of the fields that only an application's own steps put into the journal."""
OF_VOLUMES = ("ApplicationPlan.volumes", "VolumeMove.", "VolumeBackup.", "StepDone.backup")
"""Likewise for a workload's `recovery`."""


def add_standby(fleet: FakeFleet, *, upgraded: bool) -> None:
    note = Note(holder="standby", turn=1, heard=(), acting=False, vantages=0, clusters=0)
    peers = fleet.controller.peers
    standby = peers._describe_controller(peers._own_note() if upgraded else note)
    fleet.controller.context.controllers = lambda: [standby]


async def journaled_advice(fleet: FakeFleet) -> set[str]:
    text = canonical_json(await fleet.controller.context.ports.store.entries(after=0, limit=10_000))
    return {name for one in ADVICE if f'"{(name := one.split(".")[1])}":' in text}


def test_every_new_field_is_kept_from_an_older_standby() -> None:
    new = {field for field in journal_fields() - KNOWN if not field.startswith((*OF_STEPS, *OF_VOLUMES))}
    assert new == ADVICE | OF_STANDBY_DRILLS | OF_EDITS | OF_LEFT_OUT_APPLICATIONS


@pytest.mark.parametrize("field", ["steps", "recovery"])
def test_a_policy_with_steps_or_a_recovery_waits_for_the_upgrade(field: str) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        shop, recovery = policy().applications[0], with_volumes().applications[0].workloads[0].recovery
        restored = replace(shop, workloads=(replace(shop.workloads[0], recovery=recovery),))
        with_step = policy(applications=(replace(shop, steps=(LOCK,)) if field == "steps" else restored,))
        add_standby(fleet, upgraded=False)
        with pytest.raises(UsageError, match=f"upgrade standby.*`{field}`"):
            await send(fleet, api.POLICY_CHECK, with_step)
        add_standby(fleet, upgraded=True)
        await send(fleet, api.POLICY_CHECK, with_step)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("field", [{"site": "survivor"}, {"approvers": ["dba"]}, {"during": "standby-lost"}])
def test_a_step_with_a_new_field_waits_for_a_standby_that_knows_only_the_first_ones(
    field: dict[str, Any],
) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        peers, shop = fleet.controller.peers, policy().applications[0]
        standby = peers._describe_controller(replace(peers._own_note(), reads_survivor_steps=False))
        fleet.controller.context.controllers = lambda: [standby]
        await send(fleet, api.POLICY_CHECK, policy(applications=(replace(shop, steps=(LOCK,)),)))
        newer = policy(applications=(replace(shop, steps=(step("copy", "before", **field),)),))
        with pytest.raises(UsageError, match=r"upgrade .* step copy of shop"):
            await send(fleet, api.POLICY_CHECK, newer)
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("upgraded", [False, True])
def test_an_evacuation_with_unknown_capacity(*, upgraded: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        add_standby(fleet, upgraded=upgraded)
        await slow_down(fleet, NORTH, SOUTH)
        fleet.kill_cluster(WEST)
        await fleet.until(lambda: WEST not in fleet.published(), seconds=120, step=1)
        assert await journaled_advice(fleet) == ({"unknown_capacity"} if upgraded else set())

    play(story, database_policy(beside=False, shop={"on_shortage": OnShortage.PARTIAL}))


@pytest.mark.parametrize("upgraded", [False, True])
@pytest.mark.parametrize("field", ["replaceable", "to_replace"])
def test_an_immutable_field_in_the_plan_or_during_the_run(*, field: str, upgraded: bool) -> None:
    async def story() -> None:
        site = await a_site()
        await site.deploy()
        add_standby(site.fleet, upgraded=upgraded)
        context = site.fleet.controller.context
        cluster = context.ports.clusters[site.clusters[-1]]
        compare = cluster.compare_objects

        async def refusing(*given: Any) -> Any:
            refuses = field == "replaceable" or context.open_runs()
            return tuple(
                replace(one, refused="data is immutable", immutable=("data",))
                if refuses and one.ref.name == "pages"
                else one
                for one in await compare(*given)
            )

        cluster.compare_objects = refusing
        await site.write(greeting="again")
        answer = await site.deploy(overrides=["soak"])
        run = context.runs[answer["run"]]
        assert await journaled_advice(site.fleet) == ({field} if upgraded else set())
        assert ("--replace ConfigMap/pages" in outcome_of(run.plan, run).next_command) is upgraded
        await site.fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("upgraded", [False, True])
def test_a_placement_edit_during_a_move(*, upgraded: bool) -> None:
    async def story() -> None:
        fleet = await a_healthy_fleet()
        add_standby(fleet, upgraded=upgraded)
        await start(fleet, "drain", domain="cluster/north-1")
        await ended(fleet)
        (shop,) = policy().applications
        first, *others = shop.workloads[0].placement
        web = replace(
            shop.workloads[0],
            placement=(replace(first, weight=4), *(replace(rule, weight=3) for rule in others)),
        )
        edited = replace(shop, workloads=(web,), load=StatedLoad(utilisation=0.3))
        edit = policy(applications=(edited,), generation="fedcba9876543210")
        await fleet.controller.in_force.use_policy(edit)
        await start(fleet, "failback", domain="cluster/north-1", overrides=["not-stable"])
        text = canonical_json(await fleet.controller.context.ports.store.entries(after=0, limit=10_000))
        assert ('"unedited":' in text) is upgraded
        await fleet.stop()

    run_virtual(story())


def test_a_standby_drill_waits_for_the_upgrade() -> None:
    async def story(fleet: DatabaseFleet) -> None:
        add_standby(fleet, upgraded=False)
        with pytest.raises(UsageError, match="upgrade"):
            await drills.say(fleet, "drill-run")
        assert not drills.records(fleet)
        add_standby(fleet, upgraded=True)
        assert not (await drills.say(fleet, "drill-plan"))["refusals"]

    drills.play(story, drills.with_standby())


@pytest.mark.parametrize("upgraded", [False, True])
def test_a_drill_that_leaves_an_application_out(*, upgraded: bool) -> None:
    async def story(fleet: DatabaseFleet) -> None:
        add_standby(fleet, upgraded=upgraded)
        await evidence.held_away(fleet)
        await evidence.end(fleet)
        text = canonical_json(await fleet.controller.context.ports.store.entries(after=0, limit=10_000))
        assert ('"not_tested":' in text) is upgraded

    evidence.play(story, evidence.with_ledger(evidence.drilled(beside=True)))
