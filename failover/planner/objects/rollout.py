"""Rolls a changed version out in waves: one cluster first, then one region at a time, waiting for each rollout.

A wave begins once the previous wave has served clients with the new version for the soak time (I38). A version that only
creates objects goes to all clusters at once.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence

from failover.model.ids import ClusterName, StepId
from failover.model.objects import ObjectAction, ObjectRef, Release
from failover.model.policy import Application, PlacementRule
from failover.model.steps import ObjectStep, Phase, WaitObjectStep, WaitReadyStep
from failover.model.values import replace, value_type
from failover.planner.fleet_view import FleetView
from failover.planner.objects.object_steps import ChainStep, ClusterSteps
from failover.planner.steps.builder import Builder, ReadyTarget

SOAK = "soak"
"""The rule that a person overrides to change every cluster at once."""
SCRAPE_INTERVAL_S = 60.0
"""Prometheus's default."""
TRIAL_MAX_S = 3600.0
"""As for a stated `soak`."""
Steps = Mapping[ClusterName, ClusterSteps]
Waves = list[list[ClusterName]]


@value_type
class WatchedObjects:
    """The objects that show whether a version works in one cluster.

    `running`: all workloads with replicas. `rolling`: those of them that this deploy touches. `objects`: DaemonSets and other
    kinds with a rollout. `needs`: the last steps of the cluster.
    """

    running: tuple[ReadyTarget, ...] = ()
    rolling: tuple[ReadyTarget, ...] = ()
    objects: tuple[ObjectRef, ...] = ()
    daemons: tuple[ObjectRef, ...] = ()
    """DaemonSets that the deploy leaves as they are. A soak observes them too."""
    needs: tuple[StepId, ...] = ()


def first_cluster(
    fleet: FleetView, application: Application, clusters: Iterable[ClusterName]
) -> ClusterName | None:
    """The cluster that tries a version first: one that serves and runs the application, or that its placement prefers."""
    rules = {rule.cluster: rule for workload in application.workloads for rule in workload.placement}

    def order(name: ClusterName) -> tuple[bool, bool, bool, int, str]:
        rule = rules.get(name, PlacementRule(cluster=name))
        return (
            fleet.kind(name).no_longer_serves,
            not _runs(fleet, application, name),
            not rule.weight,
            rule.group,
            name,
        )

    return min(clusters, key=order, default=None)


def waves_of(
    fleet: FleetView,
    application: Application,
    release: Release,
    changed: Sequence[ClusterName],
    lacking: Sequence[ClusterName],
    *,
    one_by_one: bool,
    held: Collection[ClusterName] = (),
) -> Waves:
    """Returns the clusters grouped into waves, or [] if all are deployed at once.

    `changed` clusters have an earlier version; `lacking` clusters only get new objects. `held` clusters are not used to finish
    the soak of an earlier deploy. `one_by_one` gives each later cluster its own wave, because objects are replaced, which
    interrupts service.
    """
    proving = [
        name
        for name in _clusters_awaiting_soak(fleet, application, release, [*changed, *lacking])
        if name not in held
    ]
    if not changed or len(changed) + len(lacking) + len(proving) < 2:
        return []
    if not one_by_one and (not fleet.policy.guards.soak_s or _all_at_once(fleet)):
        return []
    failing = [name for name in (*changed, *lacking) if fleet.kind(name).no_longer_serves]
    failing = failing if proving or not set(changed) <= set(failing) else []
    well = [name for name in (*changed, *lacking) if name not in failing]
    candidates = [name for name in well if name in changed]
    if (
        one_by_one
    ):  # a cluster whose pods fail already loses nothing, and may be the only one to serve afterwards
        candidates = [name for name in candidates if _is_broken(fleet, application, name)] or candidates
    best = first_cluster(fleet, application, candidates)
    first = proving or ([best] if best is not None else [])
    home = fleet.entries[first[0]].region
    rest = sorted(name for name in well if name not in first)
    regions = sorted({fleet.entries[name].region for name in rest}, key=lambda name: (name != home, name))
    later = [*([name for name in rest if fleet.entries[name].region == one] for one in regions), failing]
    return [first, *([[name] for wave in later for name in wave] if one_by_one else filter(None, later))]


def can_disrupt(step: ChainStep) -> bool:
    """Whether a step can harm what runs: it changes or deletes an object, or belongs to a Job."""
    if isinstance(step, ObjectStep):
        return step.object.is_job or bool(step.uid) or step.action is ObjectAction.REPLACE
    return isinstance(step, WaitObjectStep) and step.object.is_job


def in_waves(
    fleet: FleetView,
    application: Application,
    waves: Waves,
    steps: Steps,
    watched: Mapping[ClusterName, WatchedObjects],
) -> tuple[dict[ClusterName, ClusterSteps], tuple[WaitReadyStep, ...]]:
    """Makes each wave depend on the previous one. Returns the updated steps of each cluster, and the waits between the waves.

    A Helm hook that runs once in the fleet must precede all clusters, so it goes with the first wave that has steps.
    """
    found, waits = dict(steps), list[WaitReadyStep]()
    soak_s = _trial_s(fleet, application)
    earliest: tuple[StepId, ...] | None = None
    for number, wave in enumerate(waves, 1):
        gate = tuple(wait.id for wait in waits[-1:])
        if earliest is None and any(found[name].steps for name in wave):
            earliest = gate
        for name in wave:
            lead = found[name].lead
            gated = (
                replace(step, needs=(*step.needs, *((earliest or ()) if step.id in lead else gate)))
                for step in found[name].steps
            )
            found[name] = replace(found[name], steps=tuple(gated))
        seen = [watched[name] for name in wave]
        how_long = (
            f"serve in {', '.join(wave)} for {soak_s:g} s" if soak_s else f"roll out in {', '.join(wave)}"
        )
        ready = Builder(application=application.name).wait_ready(
            f"wave-{number}",
            [row for one in seen for row in one.running],
            needs=[*gate, *(need for one in seen for need in one.needs)],
            reason=f"the new version must {how_long}",
        )
        objects = tuple(
            (name, ref) for name in wave for ref in (*watched[name].objects, *watched[name].daemons)
        )
        waits.append(
            replace(ready, rollout=True, objects=objects, soak_s=soak_s, deadline_s=ready.deadline_s + soak_s)
        )
    return found, tuple(waits[:-1])


def _trial_s(fleet: FleetView, application: Application) -> float:
    """How long the version must serve in each wave.

    A rate shows a version's errors in full only once its whole range lies after the rollout, and the sample at the end of that
    range has been scraped. With `[2m]` and a scrape each minute, that takes up to three minutes.
    """
    guards = fleet.policy.guards
    if SOAK in fleet.request.overrides:
        return 0.0
    # A rollback returns to a version that has passed, and clients may fail until it arrives.
    if application.metrics is None or guards.states_soak or fleet.request.previous:
        return guards.soak_s
    return min(application.metrics.window_s + SCRAPE_INTERVAL_S, TRIAL_MAX_S)


def last_waits(
    application: Application,
    watched: Mapping[ClusterName, WatchedObjects],
    needs: Mapping[ClusterName, Sequence[StepId]],
    label: str = "rollout",
) -> tuple[WaitReadyStep, ...]:
    """Waits in each of these clusters until the touched objects are rolled out. `needs`: further steps that come first."""
    build = Builder(application=application.name)
    return tuple(
        replace(
            build.wait_ready(
                f"{label}-{name}",
                [(cluster, ref, 0) for cluster, ref, _ in one.rolling],
                phase=Phase.RELEASE,
                needs=(*one.needs, *needs.get(name, ())),
                reason=f"the rollout must complete in {name}",
            ),
            rollout=True,
            objects=tuple((name, ref) for ref in one.objects),
        )
        for name, one in watched.items()
        if one.rolling or one.objects
    )


def closing_waits(
    fleet: FleetView,
    application: Application,
    watched: Mapping[ClusterName, WatchedObjects],
    passed: Collection[ClusterName],
    needs: Sequence[StepId],
) -> tuple[WaitReadyStep, ...]:
    """With `--all-at-once`, a failing check holds no change back. So the clusters whose waits were `passed` are checked at the end."""
    if SOAK not in fleet.request.overrides:
        return ()
    due = {name: watched[name] for name in sorted(passed) if not fleet.kind(name).no_longer_serves}
    return last_waits(application, due, dict.fromkeys(due, needs), "serves")


def describe_waves(
    waves: Waves, waits: Sequence[WaitReadyStep], watched: Mapping[ClusterName, WatchedObjects]
) -> str:
    """Tells the order of the waves."""
    order = ", then ".join(" and ".join(wave) if len(wave) < 4 else f"{len(wave)} clusters" for wave in waves)
    soak_s = waits[0].soak_s
    if not soak_s:
        return f"the new version goes to {order}; each wave starts once the previous wave has rolled out"
    if not any(watched[name].running or watched[name].objects or watched[name].daemons for name in waves[0]):
        fact = f"the application runs nothing in {' and '.join(waves[0])}, so the first wave does not test the new version"
        return (
            f"the new version rolls out to {order}, with a wait of {soak_s:g} s between "
            f"waves (`--all-at-once` skips the wait); {fact}"
        )
    return (
        f"the new version goes to {order}; each wave starts once the previous wave has "
        f"served for {soak_s:g} s (`--all-at-once` does not wait)"
    )


def _clusters_awaiting_soak(
    fleet: FleetView, application: Application, release: Release, others: Collection[ClusterName]
) -> list[ClusterName]:
    """Returns the clusters that got this version from an unsuccessful deploy, where the version must still pass its soak.

    Unreachable clusters are left out, so they delay no other cluster.
    """
    if (application.name, release.version) not in fleet.snapshot.unproven:
        return []
    read = {reading.cluster for reading in fleet.snapshot.objects if reading.taken_mono is not None}
    return [
        cluster
        for cluster in sorted(read.intersection(release.clusters))
        if cluster not in others and fleet.control_is_up(cluster)
        if _runs(fleet, application, cluster) or not application.workloads
    ]


def _all_at_once(fleet: FleetView) -> bool:
    if SOAK in fleet.request.overrides:
        fleet.overrides_used.add(SOAK)
        return True
    return False


def _runs(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    return any((state := fleet.state(cluster, one.ref)) and state.wanted for one in application.workloads)


def _is_broken(fleet: FleetView, application: Application, cluster: ClusterName) -> bool:
    states = (fleet.state(cluster, one.ref) for one in application.workloads)
    return any(state and state.wanted and not state.ready for state in states)
