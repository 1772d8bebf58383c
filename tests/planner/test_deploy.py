"""Objects that clusters lack: a deploy brings them and divides the replicas, an incident creates what a target needs."""

from collections.abc import Iterable
from dataclasses import replace

import pytest

from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import (
    ClusterObjects,
    FieldConflict,
    ObjectRef,
    ObjectState,
    ObjectSyncStatus,
    OwnedObject,
    Release,
    WantedObject,
    object_of,
)
from failover.model.plan import Plan, RunKind
from failover.model.plan_request import PlanRequest
from failover.model.steps import ObjectStep, Phase, ScaleStep, WaitReadyStep
from failover.model.verdict import VerdictKind
from failover.planner import plan
from failover.planner.objects.comparison import without_unchanged_rows
from tests.planner.fleet import NOW, REQUESTS, THREE, World, address, left_out, records, ref, state, totals

SHOP = ApplicationName("shop")
NAMESPACE = ObjectRef(group="", kind="Namespace", namespace="", name="shop")
SETTINGS = ObjectRef(group="", kind="ConfigMap", namespace="shop", name="settings")
SERVICE = ObjectRef(group="", kind="Service", namespace="shop", name="web")
INGRESS = ObjectRef(group="networking.k8s.io", kind="Ingress", namespace="shop", name="web")
WEB = object_of(ref())
ALL = (NAMESPACE, SETTINGS, SERVICE, WEB, INGRESS)


def wanted(item: ObjectRef, replicas: int | None = None) -> WantedObject:
    return WantedObject(
        ref=item, api_version="v1", digest=f"digest of {item}", replicas=replicas, requests=REQUESTS
    )


def release(replicas: int | None = 9, clusters: Iterable[str] = THREE) -> Release:
    items = tuple(wanted(item, replicas if item == WEB else None) for item in ALL)
    return Release(application=SHOP, version="v2", clusters={ClusterName(name): items for name in clusters})


def look(cluster: str, *present: ObjectState, ours: bool = True, asked: bool = True) -> ClusterObjects:
    """One look at a cluster, in which all other objects are missing."""
    there = {item.ref: item for item in present}
    absent = [ObjectState(ref=item, exists=False) for item in ALL if item not in there]
    rows = tuple(
        OwnedObject(ref=item.ref, uid=item.uid, application=SHOP, digest=wanted(item.ref).digest)
        for item in present
    )
    return ClusterObjects(
        cluster=ClusterName(cluster),
        taken_mono=NOW.mono - 1 if asked else None,
        states=(*present, *absent) if asked else (),
        owned=rows if ours else (),
    )


def there(item: ObjectRef, **more: object) -> ObjectState:
    return ObjectState(ref=item, exists=True, uid=f"uid of {item}", resource_version="7", differs=(), **more)  # type: ignore[arg-type]


def nowhere() -> World:
    """Three clusters that hold nothing of the application yet."""
    world = World()
    for name in THREE:
        world.hold(name, state(ref(), 0, exists=False))
        world.objects[name] = look(name)
    world.releases = [release()]
    return world


def everywhere(*replicas: int) -> World:
    world = World()
    for name, number in zip(THREE, replicas, strict=True):
        world.hold(name, state(ref(), number))
        world.objects[name] = look(name, *(there(item) for item in ALL))
    world.releases = [release()]
    return world


def deploy(world: World, **more: object) -> Plan:
    return world.plan(RunKind.DEPLOY, by_person=True, **more)  # type: ignore[arg-type]


def order_of(made: Plan, cluster: str) -> list[str]:
    """What the plan does in one cluster, in an order that every step's needs allow."""
    done: list[str] = []
    steps = {step.id: step for step in made.steps}
    left = [step for step in made.steps if getattr(step, "cluster", "") == cluster]
    while left:
        free = [step for step in left if not any(steps[need] in left for need in step.needs)]
        done += [str(step.object) if isinstance(step, ObjectStep) else step.kind for step in free]
        left = [step for step in left if step not in free]
    return done


def test_a_first_deploy_creates_everything_in_order_and_divides_the_replicas() -> None:
    made = deploy(nowhere())
    assert totals(made) == {"east": (0, 3), "north": (0, 3), "west": (0, 3)}
    for name in THREE:
        assert order_of(made, name) == [str(NAMESPACE), "dry-run", *map(str, ALL[1:]), "scale"]
    assert all(not step.uid and not step.force for step in made.steps if isinstance(step, ObjectStep))


def test_a_second_deploy_changes_nothing() -> None:
    made = deploy(everywhere(3, 3, 3))
    assert made.is_empty
    assert {row.standing for part in made.applications for row in part.objects} == {ObjectSyncStatus.SAME}


def test_a_higher_number_is_placed_and_what_runs_stays() -> None:
    world = everywhere(3, 3, 3)
    world.releases = [release(replicas=15)]
    assert totals(deploy(world)) == {"east": (3, 5), "north": (3, 5), "west": (3, 5)}


def test_a_run_keeps_the_workloads_of_its_plan_and_no_object_that_is_as_it_should_be() -> None:
    world = everywhere(3, 3, 3)
    world.objects["west"] = look("west", *(there(item) for item in ALL if item != ALL[2]))
    made = deploy(world)
    kept = without_unchanged_rows(made)
    assert kept.hash == made.hash
    rows = {(row.cluster, row.object) for part in kept.applications for row in part.objects}
    workloads = {(name, item) for name in THREE for item in ALL if item.workload is not None}
    assert rows == workloads | {("west", ALL[2])}


def test_a_lower_number_takes_from_the_fullest_and_after_the_additions() -> None:
    world = everywhere(6, 3, 3)
    assert totals(deploy(world)) == {"east": (6, 3), "north": (3, 3), "west": (3, 3)}
    (step,) = deploy(world).steps
    assert isinstance(step, ScaleStep)
    assert (step.phase, step.before, step.after) == (Phase.RELEASE, 6, 3)


def test_a_cluster_that_cannot_be_asked_is_owed_and_delays_no_other() -> None:
    world = nowhere()
    world.objects["west"] = look("west", asked=False)
    made = deploy(world)
    (part,) = made.applications
    assert {row.cluster for row in part.objects if row.applied} == {"east", "north"}
    assert any("4 objects is pending" in note for note in part.notes)
    assert totals(made) == {"east": (0, 4), "north": (0, 5)}


def test_what_is_not_ours_is_left_alone_until_a_person_adopts_it() -> None:
    world = everywhere(3, 3, 3)
    world.objects["east"] = look("east", *(there(item) for item in ALL), ours=False)
    made = deploy(world)
    assert made.is_empty
    adopted = [step for step in deploy(world, overrides=("not-ours",)).steps if isinstance(step, ObjectStep)]
    assert {step.object for step in adopted} == set(ALL) - {NAMESPACE}, "a namespace is used, not owned"
    assert all(step.cluster == "east" and step.uid and step.force for step in adopted)


def test_fields_of_another_manager_stay_until_a_person_says_so() -> None:
    world = everywhere(3, 3, 3)
    conflict = FieldConflict(manager="kubectl-edit", field=".data.greeting")
    edited = there(SETTINGS, conflicts=(conflict,))
    world.objects["east"] = look("east", edited, *(there(item) for item in ALL if item != SETTINGS))
    made = deploy(world)
    (row,) = [
        row for part in made.applications for row in part.objects if row.standing is ObjectSyncStatus.CONFLICT
    ]
    assert made.is_empty
    assert row.detail == ".data.greeting belongs to kubectl-edit"
    step, check = deploy(world, overrides=("conflict",)).steps
    assert step.id in check.needs
    assert isinstance(step, ObjectStep)
    assert step.force


def test_what_no_manifest_names_any_more_stays_and_is_told() -> None:
    world = everywhere(3, 3, 3)
    old = ObjectRef(group="", kind="ConfigMap", namespace="shop", name="old")
    world.objects["east"] = look("east", there(old), *(there(item) for item in ALL))
    made = deploy(world)
    assert made.is_empty
    assert [row.object for row in made.applications[0].objects if row.standing is ObjectSyncStatus.EXTRA] == [
        old
    ]


def lost_east() -> World:
    """The east dies. The north joined an hour ago and holds nothing yet; the west has room for two."""
    world = everywhere(6, 0, 6)
    world.hold("north", state(ref(), 0, exists=False))
    world.objects = {"north": look("north")}
    return world.hold("west", state(ref(), 6), room=2)


def test_an_incident_creates_what_a_target_lacks_before_its_replicas() -> None:
    made = lost_east().lose("east")
    after = {cluster: number for cluster, (_, number) in totals(made).items()}
    assert after["north"] + after["west"] == 12
    assert after["north"] >= 4
    assert order_of(made, "north")[:4] == [str(item) for item in ALL[:4]]


def test_a_failback_creates_what_the_region_has_lost_meanwhile() -> None:
    world = everywhere(6, 6, 6)
    world.finished(world.lose("west")).judge("west", VerdictKind.HEALTHY)
    world.hold("west", state(ref(), 0, exists=False))
    world.objects["west"] = look("west")
    made = world.plan(RunKind.FAILBACK, "west", by_person=True)
    assert totals(made)["west"] == (0, 6)
    assert order_of(made, "west")[:4] == [str(item) for item in ALL[:4]]


def test_an_incident_changes_no_object_that_exists() -> None:
    world = lost_east()
    settings = there(SETTINGS)
    world.objects["north"] = look("north", settings)
    changed = {step.object for step in world.lose("east").steps if isinstance(step, ObjectStep)}
    assert changed == set(ALL) - {SETTINGS}


def test_a_version_that_is_ready_nowhere_is_created_nowhere() -> None:
    world = lost_east()
    for name in ("east", "west"):
        world.hold(name, state(ref(), 6, ready=0))
    made = world.lose("east")
    assert not any(isinstance(step, ObjectStep) for step in made.steps)


def test_a_look_that_is_old_proves_no_absence() -> None:
    world = lost_east()
    seen = world.objects["north"]
    world.objects["north"] = ClusterObjects(
        cluster=seen.cluster, taken_mono=NOW.mono - 600, states=seen.states
    )
    assert not any(isinstance(step, ObjectStep) for step in world.lose("east").steps)


def test_without_manifests_there_is_nothing_to_deploy() -> None:
    world = everywhere(3, 3, 3)
    world.releases = []
    assert left_out(deploy(world)) == "no-manifests"


def test_an_outage_takes_no_part_in_the_count() -> None:
    world = everywhere(3, 3, 3).judge("east", VerdictKind.DOWN)
    assert totals(deploy(world)) == {"north": (3, 4), "west": (3, 5)}


def test_during_a_move_the_cluster_with_most_of_the_clients_keeps_the_replicas_that_they_need() -> None:
    world = everywhere(3, 7, 6).judge("east", VerdictKind.DOWN)
    shop = world.applications[0]
    world.applications = [replace(shop, dns=(replace(shop.dns[0], weighted=True),))]
    world.record_sets = [replace(records(address("north"), address("west")), weights=(90, 10))]
    served = (replace(wanted(WEB, 9), traits=replace(wanted(WEB).traits, selected=True)),)
    world.releases = [replace(release(), clusters=dict.fromkeys(THREE, served))]
    assert totals(deploy(world)) == {"north": (7, 7), "west": (6, 2)}


def test_a_version_proves_itself_where_it_is_already_unless_that_cluster_cannot_be_asked() -> None:
    """An earlier deploy has brought it to north, and did not come to a good end."""
    world = everywhere(3, 3, 3)
    world.unproven = {(SHOP, "v2")}
    for name in ("east", "west"):
        older = replace(there(SETTINGS), differs=("data",))
        world.objects[name] = look(name, *(older if item == SETTINGS else there(item) for item in ALL))

    def first_waits_for() -> set[str]:
        made = world.plan(RunKind.DEPLOY, by_person=True, applications=(SHOP,))
        waits = [step for step in made.steps if isinstance(step, WaitReadyStep) and step.soak_s]
        return {cluster for cluster, _, _ in waits[0].targets}

    assert first_waits_for() == {"north"}
    world.judge("north", VerdictKind.DOWN)
    assert first_waits_for() == {"east"}


@pytest.mark.parametrize("written", [1, None])
@pytest.mark.parametrize("home", THREE)
def test_a_stopped_single_writer_starts_where_its_volumes_are(home: str, written: int | None) -> None:
    world = everywhere(0, 0, 0)
    for name in THREE:
        stopped = replace(state(ref(), 0), single_writer=True, claims=("data",), has_volumes=name == home)
        world.hold(name, stopped)
    world.releases = [release(written)]
    assert [(step.cluster, step.after) for step in deploy(world).scales] == [(home, 1)]


def test_a_half_drained_cluster_that_has_lost_its_workload_keeps_its_baseline() -> None:
    """The drain has added replacements, and has stopped before the application left."""
    world = everywhere(3, 3, 3)
    drain = world.plan(RunKind.DRAIN, "west", by_person=True)
    world.finished(replace(drain, steps=tuple(one for one in drain.steps if one.phase is Phase.CAPACITY)))
    world.hold("west", state(ref(), 0, exists=False))
    world.objects["west"] = look("west")
    request = PlanRequest(run_kind=RunKind.DEPLOY, domain=drain.domain, sources=(), by_person=True)
    (part,) = plan(replace(world.snapshot, away=frozenset()), world.policy, request).applications
    assert {row.cluster: row.own for row in part.placements} == dict.fromkeys(THREE, 3)
