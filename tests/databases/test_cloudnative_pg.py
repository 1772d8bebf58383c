"""The shipped controller and CLI with the real operator and PostgreSQL. Witnesses: kubectl, and a client that writes and remembers.

The tests share one fleet, and each but the last leaves the writer in the north. `pytest -rP` shows the times that they measure.
"""

import itertools
import re
import shlex
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from failover.kube.fence import NEWER_EPOCH
from failover.status.condition import Condition, Severity
from failover.status.conditions import conditions_of
from tests.databases.cloudnative_pg_fleet import (
    MEMBER,
    NORTH,
    ORDERS,
    SOUTH,
    WRITER_NAME,
    PostgresFleet,
    postgres_fleet,
)
from tests.servers.cloudnative_pg.regions import PATIENCE_S

FENCE = r".metadata.annotations.cnpg\.io/fencedInstances"


@pytest.fixture(scope="module")
def fleet(cloudnative_pg_tier: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[PostgresFleet]:
    with postgres_fleet(tmp_path_factory.mktemp("cloudnative-pg")) as found:
        yield found


def now() -> datetime:
    return datetime.now(UTC)


def conditions(status: Any) -> dict[str, Condition]:
    return {one.code: one for one in conditions_of(status, time.time())}


def until_condition(fleet: PostgresFleet, code: str, holds: Callable[[Condition], bool] = bool) -> Condition:
    status = fleet.until(lambda seen: code in (found := conditions(seen)) and holds(found[code]), PATIENCE_S)
    return conditions(status)[code]


def primaries(fleet: PostgresFleet) -> list[str]:
    """Whom each Cluster is told to take for the writer."""
    return [fleet.field(name, ".spec.replica.primary") for name in (NORTH, SOUTH)]


def writers_since(fleet: PostgresFleet, at: datetime) -> list[str]:
    """The members that have acknowledged writes, in turn."""
    return [name for name, _ in itertools.groupby(one.member for one in fleet.client.since(at))]


def until_writes(fleet: PostgresFleet, member: str, count: int = 20) -> None:
    began = now()
    fleet.wait(lambda: len(fleet.client.since(began, member)) >= count, f"writes at {member}")


def fail_back(fleet: PostgresFleet, region: str) -> None:
    """It is refused until the region has been healthy for a while."""

    def passes() -> bool:
        said = fleet.failover("failback", region, "--dry-run", expect=None)
        assert "nothing-to-fail-back" not in said, said
        return "refused" not in said

    fleet.wait(passes, "plan of the failback")
    fleet.failover("failback", region, "--yes")


def move(fleet: PostgresFleet, command: Callable[[], object], source: str, target: str) -> None:
    began = now()
    with (
        fleet.first_seen(source, ".status.demotionToken") as told,
        fleet.first_seen(target, ".spec.replica.promotionToken") as given,
    ):
        until_writes(fleet, source)
        command()
    until_writes(fleet, target)
    assert (writers_since(fleet, began), primaries(fleet)) == ([source, target], [target, target])
    assert fleet.client.lacking_at(target, began) == []
    assert fleet.bind.primary.values(WRITER_NAME, "CNAME") == (f"db.{target}.example.net.",)
    pairs = itertools.pairwise(fleet.client.since(began))
    pauses = [
        f"{pause_s:.1f}" for one, other in pairs if (pause_s := (other.at - one.at).total_seconds()) > 1
    ]
    print(
        f"to {target}: writes paused {' + '.join(pauses)} s, of which we added {(given[0] - told[0]).total_seconds():.1f} s"
    )


def test_validate_passes_with_the_rights_of_rbac_and_names_a_missing_one_and_a_tool(
    fleet: PostgresFleet,
) -> None:
    assert "database orders" not in fleet.failover("validate", "--live")
    admin, path = (
        fleet.planes[SOUTH].admin,
        "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/roles/failover",
    )
    rules = admin.get(path)["rules"]
    admin.patch(path, {"rules": [one for one in rules if one["resources"] != ["pods/proxy"]]})
    try:
        fleet.kubectl(
            NORTH, "label", MEMBER, "team=shop", "--field-manager=argocd-controller"
        ).check_returncode()
        said = fleet.failover("validate", "--live", expect=1)
    finally:
        admin.patch(path, {"rules": rules})
        fleet.kubectl(NORTH, "label", MEMBER, "team-").check_returncode()
    assert "database orders at south-1: does not allow failover to get pods/proxy https:orders-1:8000" in said
    assert "database orders at north-1: Argo CD would revert the role of the Cluster orders" in said


def test_safe_until_is_true_and_young(fleet: PostgresFleet) -> None:
    fleet.until_current(NORTH)
    began, ages = now(), dict[str, float]()

    def sampled(status: dict[str, Any]) -> bool:
        safe = status["databases"][0]["members"][1]["safe_until"]
        ages[safe] = (now() - datetime.fromisoformat(safe)).total_seconds()
        return len(ages) > 8

    fleet.until(sampled, PATIENCE_S)
    assert [
        one for one in fleet.client.lacking_at(SOUTH, began) if one.at < datetime.fromisoformat(max(ages))
    ] == []
    print(f"`safe until` in the status was at most {max(ages.values()):.1f} s old")


def test_a_drain_and_its_failback_lose_nothing_and_a_deploy_between_them_keeps_the_roles(
    fleet: PostgresFleet,
) -> None:
    fleet.failover("deploy", "storage", "--adopt", "--yes")
    fleet.until_current(NORTH)
    move(fleet, lambda: fleet.failover("drain", "north", "--yes"), NORTH, SOUTH)
    assert "failover/" in fleet.field(SOUTH, ".spec.template.metadata.annotations", "deployment/shop")

    fleet.failover("diff", "storage")
    assert "manifests of storage wrongly declare" in fleet.failover("validate", "--live")
    fleet.write_storage(work_mem="5MB")
    fleet.until_loaded()
    fleet.failover("deploy", "storage", "--all-at-once", "--yes")
    assert (fleet.field(SOUTH, ".spec.postgresql.parameters.work_mem"), primaries(fleet)) == (
        "5MB",
        [SOUTH, SOUTH],
    )

    fleet.until_current(SOUTH)
    move(fleet, lambda: fail_back(fleet, "north"), SOUTH, NORTH)
    assert fleet.field(NORTH, ".spec.postgresql.parameters.work_mem") == "5MB"
    fleet.failover("diff", "storage")


@pytest.mark.parametrize("of", [MEMBER, "deployment/shop"])
def test_the_cluster_refuses_an_earlier_leader(fleet: PostgresFleet, of: str) -> None:
    def refusal(epoch: int) -> str:
        patch = ("--type=merge", '--patch={"metadata": {"annotations": {"cnpg.io/fencedInstances": "[]"}}}')
        return fleet.kubectl(
            NORTH,
            "patch",
            of,
            *patch,
            "--dry-run=server",
            f"--field-manager=failover-e{epoch}",
            user="failover",
        ).stderr

    assert (NEWER_EPOCH in refusal(0), refusal(1)) == (True, "")


def test_a_failover_among_the_writers_instances_pages_nobody(fleet: PostgresFleet) -> None:
    fleet.until_current(NORTH)
    north, pages = fleet.regions[NORTH], set[str]()
    before, generation = (
        fleet.field(NORTH, ".status.currentPrimary"),
        fleet.field(NORTH, ".metadata.generation"),
    )
    north.kubelet.crash(before)
    crashed = now()

    def writes_again(status: dict[str, Any]) -> bool:
        pages.update(code for code, one in conditions(status).items() if one.severity is Severity.PAGE)
        safe = status["databases"][0]["members"][1]["safe_until"]
        taken = fleet.client.since(crashed + timedelta(seconds=1), NORTH)
        return bool(taken and safe and datetime.fromisoformat(safe) > taken[0].at)

    try:
        fleet.until(writes_again, PATIENCE_S)
    finally:
        north.kubelet.crashing.clear()
    assert fleet.field(NORTH, ".status.currentPrimary") != before
    assert (pages, fleet.field(NORTH, FENCE), fleet.field(NORTH, ".metadata.generation")) == (
        set(),
        "",
        generation,
    )
    assert writers_since(fleet, crashed) == [NORTH]
    fleet.until_current(NORTH)


@pytest.mark.parametrize("promote", ["person", "when-fenced"])
def test_a_partition_promotes_nothing(fleet: PostgresFleet, promote: str) -> None:
    fleet.write_database(promote=promote)
    fleet.until_loaded()
    fleet.until_current(NORTH)
    began, network = now(), fleet.regions[NORTH].network
    network.cut_pods(cut=True)
    fleet.hide(NORTH, hidden=True)
    try:
        page = until_condition(
            fleet,
            "no-writer",
            lambda one: promote == "person" or "cannot stop the current writer" in one.sentence,
        )
        fleet.wait(
            lambda: fleet.field(SOUTH, ".status.readyReplicas", "deployment/shop") == "4",
            "replicas in the south",
        )
        until_writes(fleet, NORTH, 300)
        assert "--accept-loss" in page.commands[0]
        assert fleet.client.lacking_at(SOUTH, began)
    finally:
        network.cut_pods(cut=False)
        fleet.hide(NORTH, hidden=False)
    fleet.until_current(NORTH)
    assert (writers_since(fleet, began), primaries(fleet), fleet.field(NORTH, FENCE)) == (
        [NORTH],
        [NORTH, NORTH],
        "",
    )
    fleet.wait(
        lambda: all(one.at > now() - timedelta(seconds=2) for one in fleet.client.lacking_at(SOUTH, began)),
        "whole copy",
    )


def clone_anew(fleet: PostgresFleet, writer: str) -> None:
    """Types the commands that `database rejoin` prints, and nothing else."""
    said = fleet.failover("database", "rejoin", ORDERS, "--discard", "--yes", expect=None)
    commands = re.findall(r"(?m)^ +\$ (.*)$", said)
    assert commands, said
    for command in commands[:-1]:
        fleet.shell(command)
    assert "replicates from the primary" in fleet.failover(*shlex.split(commands[-1])[1:])
    fleet.until_current(writer)


def lose_the_north_and_promote(fleet: PostgresFleet) -> None:
    """The north acknowledges writes that the south does not get, and dies. The page's command promotes, and its time must hold."""
    began = now()
    until_writes(fleet, NORTH, 100)
    fleet.regions[NORTH].network.cut_pods(cut=True)
    until_writes(fleet, NORTH, 50)
    fleet.kill_region(NORTH)
    page = until_condition(fleet, "no-writer", lambda one: "may be lost" in one.sentence)
    fleet.failover(*shlex.split(page.commands[0])[1:], "--yes")
    until_writes(fleet, SOUTH)
    lost = fleet.client.lacking_at(SOUTH, began)
    (text,) = re.findall(r"writes after (\S+) UTC may be lost", page.sentence)
    printed = datetime.fromisoformat(f"{lost[0].at.date()}T{text}Z")
    assert len(lost) >= 50
    assert began <= printed <= lost[0].at
    print(
        f"{len(lost)} writes were lost, the first one {(lost[0].at - printed).total_seconds():.1f} s after the printed time"
    )


def test_after_a_death_the_printed_time_holds_and_the_returning_writer_is_fenced(
    fleet: PostgresFleet,
) -> None:
    fleet.write_database()
    fleet.until_loaded()
    fleet.until_current(NORTH)
    began, north = now(), fleet.regions[NORTH]
    lose_the_north_and_promote(fleet)

    north.network.cut_pods(cut=False)
    fleet.revive(NORTH)
    until_writes(fleet, NORTH)
    fleet.hide(NORTH, hidden=False)
    returned = now()
    until_condition(fleet, "copy-diverged", lambda one: "no longer accepts writes" in one.sentence)
    held = now()
    assert (fleet.field(NORTH, FENCE), fleet.client.takes_connections(NORTH)) == ('["*"]', False)
    last = fleet.client.since(began, NORTH)[-1].at
    print(
        f"the old writer took its last write {(last - returned).total_seconds():.1f} s after it could be reached"
    )
    assert "Cluster" not in fleet.failover("sync", "storage", "--yes", expect=None)
    assert fleet.field(NORTH, FENCE) == '["*"]'

    clone_anew(fleet, SOUTH)
    assert fleet.client.since(held, NORTH) == []
    move(fleet, lambda: fail_back(fleet, "north"), SOUTH, NORTH)


def test_when_fenced_promotes_once_a_writer_that_keeps_crashing_is_seen_to_be_stopped(
    fleet: PostgresFleet,
) -> None:
    fleet.write_database(promote="when-fenced")
    fleet.until_loaded()
    fleet.until_current(NORTH)
    north = fleet.regions[NORTH]
    for pod in north.cluster(ORDERS)["status"]["instanceNames"]:
        north.kubelet.crash(pod)
    fleet.kill(f"endpoint-{NORTH}")
    until_writes(fleet, SOUTH)
    promoted = now()
    assert fleet.field(NORTH, FENCE) == '["*"]'
    north.kubelet.crashing.clear()
    path = f"/api/v1/namespaces/shop/pods/https:{fleet.field(NORTH, '.status.currentPrimary')}:8000/proxy/pg/status"
    fleet.wait(
        lambda: '"mightBeUnavailable":true' in fleet.kubectl(NORTH, "get", "--raw", path).stdout,
        "fenced instance",
    )
    until_writes(fleet, SOUTH, 100)
    assert (writers_since(fleet, promoted), fleet.client.takes_connections(NORTH)) == ([SOUTH], False)
