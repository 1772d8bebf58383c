"""Ready replicas are read again right before others are removed (I9, I10). Unknown is not ready.

In these stories south carries the ledger and west the shop; both are to be taken away in the north, a second after each begins.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import pytest

from failover.lab.virtual import run_virtual
from failover.model.changes import ScaleChange
from failover.model.errors import Throttled, Unavailable
from failover.model.journal import IntentRecorded, RunState, StepState
from failover.model.policy import PlacementRule, WorkloadRef
from failover.model.steps import WaitReadyStep
from failover.model.verdict import VerdictKind
from tests.support.drains import (
    LEDGER,
    LEDGER_NAME,
    NORTH,
    SOUTH,
    WEST,
    a_second_before,
    answers_no_more,
    at_once,
    ended,
    held_up,
    kind_of,
    loses_its_nodes,
    opened,
    port_of,
    port_of_zone,
    reads,
    run_of,
    started,
    the_last_copy_stays,
    two_applications,
    waits_for,
)
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import WEB


@pytest.mark.parametrize(
    ("befalls", "said"),
    [
        (loses_its_nodes, "fewer replicas than planned are ready in south-1"),
        (answers_no_more, "the number of ready replicas in cluster south-1 is unknown (connection refused)"),
    ],
)
def test_remaining_clusters_are_read_right_before_a_removal(befalls: Any, said: str) -> None:
    """What carries the ledger now is lost a second before the source may go: no probe and no inventory has told it yet."""

    async def story() -> None:
        fleet = two_applications()
        run, over = await a_second_before(fleet)
        befalls(fleet)
        await fleet.until(over, seconds=5)
        assert kind_of(fleet, SOUTH) is VerdictKind.HEALTHY, "nobody has noticed"
        await fleet.clock.sleep(5)
        the_last_copy_stays(fleet)
        await fleet.until(lambda: fleet.replicas(WEB)[NORTH][0] == 0, seconds=60)
        assert run_of(fleet, run).state is RunState.RUNNING, "it is waited for"
        assert waits_for(fleet).startswith(f"ledger in {NORTH}: blocked: {said}"), waits_for(fleet)
        fleet.clusters[SOUTH].faults.down = False
        fleet.clusters[SOUTH].set_nodes(4)
        assert (await ended(fleet, run)).state is RunState.DONE
        assert fleet.replicas(LEDGER)[NORTH][0] == 0
        assert fleet.controller is not None
        assert not fleet.controller.context.blocked_steps.of(run), "what is over keeps nothing back"
        await fleet.stop()

    run_virtual(story())


def test_remaining_clusters_are_read_after_a_slow_source_and_not_before() -> None:
    async def story() -> None:
        fleet = two_applications()
        _, over = await a_second_before(fleet)
        reads(fleet, NORTH, lambda number: fleet.clock.sleep(8))
        await fleet.until(over, seconds=5)
        await fleet.clock.sleep(1.5)
        loses_its_nodes(fleet)
        answers_no_more(fleet)
        await fleet.clock.sleep(20)
        the_last_copy_stays(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_reading_counts_without_an_inventory() -> None:
    async def story() -> None:
        fleet = two_applications()
        _, over = await a_second_before(fleet)
        loses_its_nodes(fleet)

        async def no_list(refs: Sequence[WorkloadRef], **_: float) -> Any:
            raise Unavailable("no list", target=SOUTH)

        port_of(fleet, SOUTH).inventory = no_list
        assert fleet.controller is not None
        del fleet.controller.context.observed.inventories[SOUTH]
        await fleet.until(over, seconds=5)
        await fleet.clock.sleep(5)
        the_last_copy_stays(fleet)
        assert "fewer replicas than planned are ready in south-1" in waits_for(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_throttling_cluster_is_left_alone_and_its_replicas_are_unknown() -> None:
    async def story() -> None:
        fleet = two_applications()
        _, over = await a_second_before(fleet)
        port = port_of(fleet, SOUTH)
        read = port.read_workloads

        async def throttled(number: int) -> None:
            raise Throttled("429 Too Many Requests", target=SOUTH, retry_after_s=30.0)

        asked = reads(fleet, SOUTH, throttled)
        await fleet.until(over, seconds=5)
        await fleet.clock.sleep(20)
        assert len(asked) == 1
        assert "south-1 is unknown (429 Too Many Requests)" in waits_for(fleet)
        port.read_workloads = read
        await fleet.until(lambda: fleet.replicas(LEDGER)[NORTH][0] == 0, seconds=15)
        await fleet.stop()

    run_virtual(story())


def hangs(fleet: FakeFleet) -> Any:
    async def hang(refs: Sequence[WorkloadRef]) -> Any:
        await fleet.clock.sleep(600)

    return hang


def breaks(fleet: FakeFleet) -> Any:
    async def broken(refs: Sequence[WorkloadRef]) -> Any:
        raise KeyError("a defect of ours")

    return broken


@pytest.mark.parametrize("ill", [hangs, breaks])
def test_an_unreadable_cluster_blocks_only_the_applications_that_need_it(
    ill: Callable[[FakeFleet], Any],
) -> None:
    async def story() -> None:
        fleet = two_applications()
        _, over = await a_second_before(fleet)
        port_of(fleet, SOUTH).read_workloads = ill(fleet)
        await fleet.until(over, seconds=5)
        await fleet.until(lambda: fleet.replicas(WEB)[NORTH][0] == 0, seconds=15)
        assert fleet.replicas(LEDGER)[NORTH][0] == 4
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("guards", [{"changes_per_second": 1.0}, {"parallel_per_cluster": 1}])
@pytest.mark.parametrize("ill", [hangs, breaks])
def test_a_blocked_removal_is_retried_after_the_others(
    ill: Callable[[FakeFleet], Any], guards: dict[str, Any]
) -> None:
    async def story() -> None:
        fleet = two_applications()
        fleet.policy = replace(fleet.policy, guards=replace(fleet.policy.guards, **guards))
        _, over = await a_second_before(fleet)
        port_of(fleet, SOUTH).read_workloads = ill(fleet)
        await fleet.until(over, seconds=5)
        await fleet.until(lambda: fleet.replicas(WEB)[NORTH][0] == 0, seconds=15)
        assert fleet.replicas(LEDGER)[NORTH][0] == 4
        await fleet.stop()

    run_virtual(story())


def test_a_slow_reading_of_one_application_does_not_age_anothers() -> None:
    """West keeps the shop's question waiting; meanwhile south, which had answered for the ledger, is lost."""

    async def story() -> None:
        fleet = two_applications()
        await a_second_before(fleet)
        reads(fleet, WEST, lambda number: fleet.clock.sleep(600))
        told = reads(fleet, SOUTH, at_once)

        async def not_now(number: int) -> None:
            raise Unavailable("not now", target=NORTH)

        scaled = held_up(fleet, NORTH, "scale", not_now)
        await fleet.until(lambda: told, seconds=10)
        await fleet.clock.sleep(0.6)
        loses_its_nodes(fleet)
        await fleet.clock.sleep(20)
        assert scaled
        assert max(scaled) < told[0] + 0.6, "it went at once, or not at all"
        await fleet.stop()

    run_virtual(story())


def test_a_queued_removal_does_not_use_an_expired_reading() -> None:
    async def story() -> None:
        fleet = two_applications()
        fleet.policy = replace(fleet.policy, guards=replace(fleet.policy.guards, parallel_per_cluster=1))
        await a_second_before(fleet)
        north = port_of(fleet, NORTH)
        scale, sent = north.scale, []

        async def slowly(permit: Any, change: Any) -> Any:
            sent.append(change.workload)
            if len(sent) == 1:
                await fleet.clock.sleep(4)
            return await scale(permit, change)

        north.scale = slowly
        await fleet.until(lambda: sent, seconds=10)
        other, refuge = (WEB, WEST) if sent[0] == LEDGER else (LEDGER, SOUTH)
        await fleet.clock.sleep(0.5)
        fleet.clusters[refuge].set_nodes(0, noticed_s=600)
        await fleet.clock.sleep(12)
        assert len(sent) == 1
        assert fleet.replicas(other)[NORTH][0] == 4, "the last copy stays"
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize(("seconds", "state"), [(4, RunState.DONE), (6, RunState.PARTIAL)])
def test_a_slow_cluster_counts_if_it_answers_within_five_seconds(seconds: float, state: RunState) -> None:
    async def story() -> None:
        fleet = two_applications()
        run, _ = await a_second_before(fleet)
        reads(fleet, SOUTH, lambda number: fleet.clock.sleep(seconds))
        assert (await ended(fleet, run)).state is state
        await fleet.stop()

    run_virtual(story())


def test_an_answer_that_took_too_long_is_not_used() -> None:
    """South says what is ready, and is lost before that arrives."""

    async def story() -> None:
        fleet = two_applications()
        await a_second_before(fleet)
        port = port_of(fleet, SOUTH)
        read, told = port.read_workloads, []

        async def late(refs: Sequence[WorkloadRef]) -> Any:
            found = await read(refs)
            told.append(fleet.clock.now().mono)
            await fleet.clock.sleep(9)
            return found

        port.read_workloads = late
        await fleet.until(lambda: told, seconds=10)
        await fleet.clock.sleep(0.3)
        loses_its_nodes(fleet)
        await fleet.clock.sleep(40)
        the_last_copy_stays(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_reading_expires_during_a_slow_journal_write() -> None:
    """Every intent takes three seconds to the disk; meanwhile both refuges are lost. The first removal is on its way by then."""

    async def story() -> None:
        fleet = two_applications()
        await a_second_before(fleet)
        assert fleet.controller is not None
        store: Any = fleet.controller.ports.store
        append, appended = store.append_batch, []

        async def slowly(epoch: Any, entries: Any) -> Any:
            changes = [entry.intent.change for _, entry in entries if isinstance(entry, IntentRecorded)]
            if any(isinstance(change, ScaleChange) for change in changes):
                appended.append(fleet.clock.now().mono)
                await fleet.clock.sleep(3)
            return await append(epoch, entries)

        store.append_batch = slowly
        await fleet.until(lambda: appended, seconds=10)
        await fleet.clock.sleep(0.3)
        fleet.clusters[WEST].set_nodes(0, noticed_s=600)
        loses_its_nodes(fleet)
        await fleet.clock.sleep(20)
        kept = [ref for ref in (WEB, LEDGER) if fleet.replicas(ref)[NORTH][0] == 4]
        assert len(kept) == 1, "the second one would have gone six seconds after the question"
        await fleet.stop()

    run_virtual(story())


def test_an_invalid_object_blocks_only_its_own_application() -> None:
    async def story() -> None:
        fleet = two_applications()
        run, _ = await a_second_before(fleet)
        port = port_of(fleet, SOUTH)
        read = port.read_workloads

        async def some(refs: Sequence[WorkloadRef]) -> Any:
            if LEDGER in refs:
                raise Unavailable(f"{LEDGER} cannot be understood", target=SOUTH)
            return await read(refs)

        port.read_workloads = some
        assert (await ended(fleet, run)).state is RunState.PARTIAL
        assert fleet.replicas(LEDGER)[NORTH][0] == 4
        assert fleet.replicas(WEB)[NORTH][0] == 0
        await fleet.stop()

    run_virtual(story())


def test_a_reading_expires_during_the_adapters_own_reads() -> None:
    """The port asks who the cluster is, and for the autoscaler, before its bytes go: that may take as long as it likes."""

    async def story() -> None:
        fleet = two_applications()
        await a_second_before(fleet)
        begun = held_up(fleet, NORTH, "scale", lambda number: fleet.clock.sleep(6.5))
        await fleet.until(lambda: begun, seconds=10)
        await fleet.clock.sleep(0.5)
        loses_its_nodes(fleet)
        await fleet.clock.sleep(30)
        the_last_copy_stays(fleet)
        await fleet.stop()

    run_virtual(story())


def test_a_hanging_cluster_does_not_age_the_other_readings() -> None:
    """The shop's floor is 50 %: west alone carries it. South hangs, and the source takes six seconds to be read."""

    async def story() -> None:
        fleet = two_applications()
        ledger, shop = fleet.policy.applications
        rules = tuple(PlacementRule(cluster=name) for name in (NORTH, SOUTH, WEST))
        wide = replace(
            shop,
            floor=50,
            workloads=(replace(shop.workloads[0], placement=rules),),
            dns=(replace(shop.dns[0], clusters=(NORTH, SOUTH, WEST)),),
        )
        fleet.policy = replace(fleet.policy, applications=(ledger, wide))
        fleet.clusters[SOUTH].add(WEB, 4)
        run, _ = await a_second_before(fleet)
        read = port_of(fleet, SOUTH).read_workloads

        async def hangs_for_the_shop(refs: Sequence[WorkloadRef]) -> Any:
            if WEB in refs:
                await fleet.clock.sleep(600)
            return await read(refs)

        port_of(fleet, SOUTH).read_workloads = hangs_for_the_shop
        reads(fleet, NORTH, lambda number: fleet.clock.sleep(6))
        await fleet.until(lambda: fleet.replicas(WEB)[NORTH][0] == 0, seconds=60)
        assert run_of(fleet, run).state is not RunState.PARTIAL
        await fleet.stop()

    run_virtual(story())


@pytest.mark.parametrize("befalls", [loses_its_nodes, answers_no_more])
def test_a_drain_keeps_its_dns_records_when_the_target_was_just_lost(befalls: Any) -> None:
    """A drain's record change, too, counts on what is ready now and not when the wait for it was over."""

    async def story() -> None:
        fleet = two_applications()
        await opened(fleet)
        zone = port_of_zone(fleet)
        read = zone.read
        lost: list[bool] = []

        async def lost_while_it_is_read(*asked: Any) -> Any:
            found = await read(*asked)
            assert fleet.controller is not None
            waits = [
                run.steps[step.id].state is StepState.DONE
                for run in fleet.controller.context.open_runs()
                for step in run.plan.steps
                if isinstance(step, WaitReadyStep) and step.application == "ledger"
            ]
            if waits and all(waits) and not lost:
                lost.append(True)
                befalls(fleet)
            return found

        zone.read = lost_while_it_is_read
        run = await started(fleet, "drain")
        await fleet.until(lambda: lost, seconds=60)
        await fleet.clock.sleep(5)
        assert len(fleet.addresses("example-test", LEDGER_NAME)) == 2, "the north still serves them"
        assert "blocked: " in waits_for(fleet)
        fleet.clusters[SOUTH].faults.down = False
        fleet.clusters[SOUTH].set_nodes(4)
        assert (await ended(fleet, run)).state is RunState.DONE
        await fleet.stop()

    run_virtual(story())
