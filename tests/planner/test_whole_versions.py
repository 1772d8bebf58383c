"""A cluster gets a version whole or not at all, and in an order in which pods find what governs and serves them."""

from dataclasses import replace

import pytest

from failover.execution.runs.outcome import outcome_of
from failover.model.ids import ClusterName
from failover.model.journal import RunState
from failover.model.objects import (
    FieldConflict,
    ObjectAction,
    ObjectRef,
    ObjectState,
    Progress,
    Readiness,
    Traits,
    WebhookRole,
)
from failover.model.plan import Plan
from failover.model.steps import ObjectStep, ScaleStep
from tests.planner.fleet import THREE, World
from tests.planner.test_deploy import (
    ALL,
    NAMESPACE,
    SERVICE,
    SETTINGS,
    WEB,
    deploy,
    everywhere,
    look,
    lost_east,
    nowhere,
    order_of,
    there,
    wanted,
)

CHANGED = replace(there(SERVICE), differs=("spec.selector",))
IMMUTABLE = replace(
    there(WEB), differs=None, refused="spec.selector is immutable", immutable=("spec.selector",)
)
POLICY = ObjectRef(group="networking.k8s.io", kind="NetworkPolicy", namespace="shop", name="closed")
HOOK = ObjectRef(
    group="admissionregistration.k8s.io", kind="ValidatingWebhookConfiguration", namespace="", name="shop"
)


def with_states(world: World, cluster: str, *states: ObjectState) -> World:
    special = {state.ref: state for state in states}
    world.objects[cluster] = look(cluster, *(special.get(item) or there(item) for item in ALL))
    return world


def changed_clusters(made: Plan) -> set[str]:
    return {step.cluster for step in made.steps if isinstance(step, ObjectStep | ScaleStep)}


def with_object(world: World, more: ObjectRef, web: Traits | None = None) -> World:
    """The release with one more object, which every cluster lacks."""
    (release,) = world.releases
    items = [
        replace(one, traits=web) if web and one.ref == WEB else one
        for one in release.clusters[ClusterName("east")]
    ]
    ordered = tuple(sorted((*items, wanted(more)), key=lambda one: one.ref.rank))
    world.releases = [replace(release, clusters=dict.fromkeys(release.clusters, ordered))]
    for name, seen in world.objects.items():
        world.objects[name] = replace(
            seen, states=(*seen.states, ObjectState(ref=more, exists=False, differs=()))
        )
    return world


@pytest.mark.parametrize(
    "obstacle",
    [
        IMMUTABLE,
        there(SETTINGS, conflicts=(FieldConflict(manager="operator", field="data.colour"),)),
        there(SETTINGS, readiness=Readiness(progress=Progress.TERMINATING, detail="it is being deleted")),
    ],
)
@pytest.mark.parametrize(
    ("cluster", "reached"), [("east", set()), ("north", {"east"}), ("west", {"east", "north"})]
)
def test_one_obstacle_holds_the_version_back_there_and_in_later_clusters(
    obstacle: ObjectState, cluster: str, reached: set[str]
) -> None:
    world = everywhere(3, 3, 3)
    for name in THREE:
        with_states(world, name, CHANGED, *([obstacle] if name == cluster else []))
    made = deploy(world)
    assert changed_clusters(made) == reached
    assert outcome_of(made).state is (RunState.PARTIAL if reached else RunState.REFUSED)
    assert changed_clusters(deploy(world, overrides=("soak",))) == set(THREE) - {cluster}


def test_a_replaced_workload_gets_its_replicas_back_and_its_service_follows_it() -> None:
    world = everywhere(3, 3, 3)
    for name in THREE:
        with_states(world, name, CHANGED, IMMUTABLE)
    assert f"--replace Deployment/{WEB.name}" in outcome_of(deploy(world)).next_command
    made = deploy(world, replace=(f"deployment/{WEB.name}",))
    replaced = [
        step for step in made.steps if isinstance(step, ObjectStep) and step.action is ObjectAction.REPLACE
    ]
    assert sorted((step.cluster, step.object) for step in replaced) == [(name, WEB) for name in sorted(THREE)]
    assert {(step.before, step.after) for step in made.scales} == {(0, 3)}
    order = order_of(made, "east")
    assert order.index("dry-run") < order.index(str(WEB)) < order.index(str(SERVICE))


def test_an_object_with_data_is_never_replaced() -> None:
    world = with_states(everywhere(3, 3, 3), "east", replace(IMMUTABLE, deletes_claims=True))
    assert "--replace" not in outcome_of(deploy(world)).next_command
    assert deploy(world, replace=(f"Deployment/{WEB.name}",)).is_empty


def test_labels_of_a_namespace_that_exists_are_set_only_by_adoption() -> None:
    world = everywhere(3, 3, 3)
    seen = with_states(world, "east", replace(there(NAMESPACE), differs=("metadata.labels.team",))).objects[
        "east"
    ]
    world.objects["east"] = replace(seen, owned=seen.owned[1:])
    outcome = outcome_of(deploy(world))
    assert outcome.state is RunState.DONE
    assert "--adopt` adopts it and sets the fields metadata.labels.team" in outcome.warnings[0].sentence
    (step,) = deploy(world, overrides=("not-ours",)).steps
    assert isinstance(step, ObjectStep)
    assert (step.object, step.force) == (NAMESPACE, True)


def test_what_governs_pods_comes_before_them_also_in_an_incident() -> None:
    first, incident = deploy(with_object(nowhere(), POLICY)), with_object(lost_east(), POLICY).lose("east")
    for order in (order_of(first, "north"), order_of(incident, "north")):
        assert order.index(str(POLICY)) < order.index(str(WEB)) < order.index("scale")


def test_a_webhook_is_registered_once_its_server_runs() -> None:
    made = deploy(with_object(nowhere(), HOOK, Traits(webhook=WebhookRole.SERVER, serves=(HOOK,))))
    (registration,) = (
        step
        for step in made.steps
        if isinstance(step, ObjectStep) and (step.cluster, step.object) == ("east", HOOK)
    )
    (wait,) = (made.by_id[need] for need in registration.needs)
    assert wait.kind == "wait-ready"
    assert any(isinstance(made.by_id[need], ScaleStep) for need in wait.needs)
