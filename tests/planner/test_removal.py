"""A deletion goes backwards, keeps data, lets go of what was adopted, and waits while clients are sent there."""

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import (
    ClusterObjects,
    ContainedObject,
    Listing,
    ObjectAction,
    ObjectRef,
    ObjectState,
    ObjectSyncStatus,
    OwnedObject,
    RemovalFacts,
)
from failover.model.plan import Plan, RunKind
from failover.model.snapshot import NeededObject
from failover.model.steps import ObjectStep
from failover.model.verdict import VerdictKind
from tests.planner.fleet import THREE, World, ref, state
from tests.planner.test_deploy import ALL, NAMESPACE, SHOP, WEB, look, order_of, there

CLAIM = ObjectRef(group="", kind="PersistentVolumeClaim", namespace="shop", name="disk")


def holding(*objects: ContainedObject, **more: Any) -> RemovalFacts:
    """The application's namespace with these objects in it."""
    return RemovalFacts(contents={NAMESPACE: Listing(objects=objects, **more)})


def deployed_world(*more: ObjectState, adopted: Iterable[ObjectRef] = ()) -> World:
    """Three clusters with everything of the application, and no record that sends clients there."""
    world = World()
    adopted = set(adopted)
    for name in THREE:
        world.hold(name, state(ref(), 3))
        found = look(name, *(there(item) for item in ALL), *more)
        rows = tuple(replace(row, adopted=row.ref in adopted) for row in found.owned)
        world.objects[name] = replace(found, owned=rows, removal=holding())
    world.record_sets = []
    return world


def delete(world: World, kind: RunKind = RunKind.DELETION, **more: object) -> Plan:
    return world.plan(kind, by_person=True, applications=(SHOP,), **more)  # type: ignore[arg-type]


def actions(made: Plan, cluster: str = "north") -> dict[str, str]:
    return {
        str(step.object): str(step.action)
        for step in made.steps
        if isinstance(step, ObjectStep) and step.cluster == cluster
    }


def test_it_goes_backwards_through_the_order_of_creation() -> None:
    made = delete(deployed_world())
    for name in THREE:
        assert order_of(made, name) == [str(item) for item in reversed(ALL)]
    assert set(actions(made).values()) == {"delete"}
    assert {step.uid for step in made.steps if isinstance(step, ObjectStep)} == {
        f"uid of {item}" for item in ALL
    }


def test_what_was_adopted_is_let_go_and_a_handover_lets_go_of_all() -> None:
    found = actions(delete(deployed_world(adopted=[WEB])))
    assert found[str(WEB)] == "release"
    assert sorted(found.values()) == ["delete"] * 4 + ["release"]
    assert set(actions(delete(deployed_world(), RunKind.HANDOVER)).values()) == {"release"}


def test_data_stay_unless_a_person_says_so() -> None:
    world = deployed_world(
        there(CLAIM), there(replace(WEB, kind="StatefulSet", name="db"), deletes_claims=True)
    )
    made = delete(world)
    assert not {"PersistentVolumeClaim/shop/disk", "StatefulSet/shop/db"} & actions(made).keys()
    (part,) = made.applications
    assert part.held_back[0].to_override == ("data",)
    assert "PersistentVolumeClaim/shop/disk in" in part.notes[0]
    everything = actions(delete(world, overrides=("data",)))
    assert everything["PersistentVolumeClaim/shop/disk"] == everything["StatefulSet/shop/db"] == "delete"


def test_a_cluster_that_cannot_be_asked_delays_no_other() -> None:
    world = deployed_world()
    world.objects["north"] = replace(world.objects["north"], taken_mono=None, states=())
    world.judge("west", VerdictKind.DOWN)
    made = delete(world)
    assert {step.cluster for step in made.steps if isinstance(step, ObjectStep)} == {"east"}
    rows = [row for part in made.applications for row in part.objects]
    assert {row.cluster for row in rows if row.standing is ObjectSyncStatus.OWED} == {"north", "west"}


def test_nothing_goes_while_names_send_clients_there() -> None:
    world = World()
    for name in THREE:
        world.hold(name, state(ref(), 3))
        world.objects[name] = look(name, *(there(item) for item in ALL))
    made = delete(world)
    (part,) = made.applications
    assert part.left_out is not None
    assert part.left_out.code == "published"
    assert "remove these records from the policy and the zone first" in part.left_out.sentence
    assert made.is_empty
    assert not delete(world, overrides=("published",)).is_empty
    assert not delete(world, RunKind.HANDOVER).is_empty, "nothing stops there"


def test_a_namespace_goes_after_what_other_applications_have_in_it() -> None:
    world = deployed_world()
    other = replace(WEB, name="pay")
    found = world.objects["north"]
    theirs = OwnedObject(ref=other, uid="uid of pay", application=ApplicationName("pay"), digest="d")
    world.objects["north"] = replace(
        found, states=(*found.states, there(other)), owned=(*found.owned, theirs)
    )
    made = world.plan(RunKind.DELETION, by_person=True, applications=(SHOP, ApplicationName("pay")))
    steps = {
        str(step.object): step
        for step in made.steps
        if isinstance(step, ObjectStep) and step.cluster == "north"
    }
    order = order_of(made, "north")
    assert order.index(str(other)) < order.index("Namespace/shop")
    assert steps[str(other)].needs == steps[str(WEB)].needs


def test_what_another_application_needs_stays_until_that_is_gone() -> None:
    world = deployed_world()
    world.needed = [
        NeededObject(
            cluster=ClusterName("north"),
            object=ALL[1],
            by=ApplicationName("pay"),
            user=replace(WEB, name="pay"),
        )
    ]
    made = delete(world)
    (part,) = made.applications
    assert part.left_out is not None
    assert part.left_out.code == "needed"
    assert part.left_out.sentence.startswith(f"Deployment/shop/pay of pay needs {ALL[1]}: change or delete")
    assert made.is_empty
    assert not delete(world, overrides=("needed",)).is_empty
    assert not delete(world, RunKind.HANDOVER).is_empty, "all of it stays there"


def test_what_is_gone_already_is_only_forgotten() -> None:
    world = deployed_world()
    found = world.objects["north"]
    absent = tuple(ObjectState(ref=one.ref, exists=False) if one.ref == WEB else one for one in found.states)
    world.objects["north"] = ClusterObjects(
        cluster=found.cluster, taken_mono=found.taken_mono, states=absent, owned=found.owned
    )
    rows = {
        row.object: row
        for part in delete(world).applications
        for row in part.objects
        if row.cluster == "north"
    }
    assert (rows[WEB].standing, rows[WEB].action) == (ObjectSyncStatus.MISSING, ObjectAction.DELETE)
    assert rows[WEB].detail == "gone already"
    assert isinstance(found.owned[0], OwnedObject)


THEIRS = ContainedObject(ref=replace(CLAIM, kind="ConfigMap", name="theirs"), uid="theirs")


@pytest.mark.parametrize(
    ("facts", "why"),
    [
        (holding(THEIRS), "contains ConfigMap/shop/theirs"),
        (holding(THEIRS, owners={"theirs": ("a stranger",)}), "contains ConfigMap/shop/theirs"),
        (
            holding(THEIRS, owners={"theirs": (f"uid of {WEB}", "a stranger")}),
            "contains ConfigMap/shop/theirs",
        ),
        (holding(THEIRS, owners={"theirs": ("between",), "between": (f"uid of {WEB}",)}), ""),
        (
            holding(unknown=("failover may not list secrets",)),
            "unknown: failover may not list secrets",
        ),
        (RemovalFacts(), "unknown: .*not be listed"),
    ],
)
def test_a_namespace_goes_only_if_all_in_it_goes_anyway(facts: RemovalFacts, why: str) -> None:
    world = deployed_world()
    world.objects["north"] = replace(world.objects["north"], removal=facts)
    made = delete(world)
    (row,) = (
        row for row in made.applications[0].objects if (row.cluster, row.object) == ("north", NAMESPACE)
    )
    assert re.search(f"{why}$", row.detail)
    assert (bool(row.detail), row.applied, str(NAMESPACE) in actions(made)) == (bool(why), not why, not why)
