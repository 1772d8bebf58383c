"""A controller continues, and then ends, the suspension and the replica holds that a release left."""

import json
from dataclasses import replace
from datetime import datetime
from pathlib import Path

from failover.execution.journal.checkpoint import CHECKPOINT_KEY, state_in_data
from failover.execution.journal.journal_state import JournalState
from failover.kube.holds import held_in
from failover.lab.virtual import VirtualClock, run_virtual
from failover.model.observation import Outcome
from failover.model.records import RecordSet, RecordType
from failover.store.reader import open_reader
from failover.store.sqlite import SQLiteStore
from failover.store.status_reading import entries_in
from tests.controller.test_replica_holds import WORKING, holding
from tests.promises.record_suspension import adaptive_with_holds, world_of
from tests.promises.test_segments import HERE, SUSPENDED, copy_of
from tests.support.adaptive_fleet import ALL
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, WEB


def test_the_checkpoint_and_the_journal_have_the_same_suspension(tmp_path: Path) -> None:
    with open_reader(copy_of(SUSPENDED, tmp_path)) as reader:
        stored, folded = state_in_data(reader.document(CHECKPOINT_KEY)), JournalState()
        folded.apply(entries_in(reader)[: stored.head])
    assert stored == folded
    assert [one.cluster for one in stored.suspensions.values() if one.active] == ["north-1"]


def test_the_address_stays_out_until_the_recovery_and_then_everything_returns(tmp_path: Path) -> None:
    left = json.loads((HERE / "0.4.0/suspended.json").read_text())

    async def story() -> None:
        fleet = FakeFleet(adaptive_with_holds(), clock := VirtualClock(), seed=2)
        await clock.sleep((datetime.fromisoformat(left.pop("at")) - clock.now().wall).total_seconds())
        for name, world in fleet.clusters.items():
            world.add(WEB, left["replicas"][name])
            world.holds = replace(WORKING, held=held_in(left["holds"][name]))
        records = RecordSet(name=NAME, record_type=RecordType.A, ttl=5, values=tuple(left["addresses"]))
        fleet.zones["example-test"].set_records(records)
        fleet.paths.applications["shop", "north-1"] = Outcome.SERVER_ERROR
        store = await SQLiteStore.open(copy_of(SUSPENDED, tmp_path), fleet.clock)
        (stored,) = json.loads((await store.get("incidents"))[1])["incidents"]
        fleet.boot(store)
        fleet.start_vantages()
        await fleet.clock.sleep(90)
        assert holding(fleet)
        assert world_of(fleet) == left
        (incident,) = json.loads((await store.get("incidents"))[1])["incidents"]
        assert (incident["id"], incident["clients"][0]) == (stored["id"], stored["clients"][0])
        assert not [line for line in fleet.log.lines if "unreadable" in line or " defect " in line]

        fleet.paths.applications.clear()
        await fleet.until(lambda: fleet.addresses("example-test", NAME) == ALL, seconds=180, step=1)
        await fleet.until(lambda: not holding(fleet), seconds=900, step=5)
        assert set(fleet.replicas(WEB).values()) == {(6, 6)}
        await fleet.stop()
        await store.close()

    run_virtual(story())
