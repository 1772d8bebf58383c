"""Finds, for `failover survivability`, why the clusters that take over may not serve although the replicas fit.

An obstacle (`model/obstacles.py`) or KEDA may keep their counts low. A standby may have another release, or one that has never run there. Their registry may
be in the lost region, and a workload that the policy does not protect stays behind.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from enum import Enum, auto

from failover.forecast.outcome import Obstacle
from failover.model.ids import ApplicationName, ClusterName
from failover.model.image_history import RELEASE_TAKES
from failover.model.images import is_registry_in, parse_container_image
from failover.model.inventory import WorkloadState
from failover.model.obstacles import Likelihood
from failover.model.policy import Application, WorkloadRef
from failover.model.text import join_abbreviated, short_duration
from failover.model.values import replace, value_type
from failover.planner.desired.policy_updates import Unlisted
from failover.planner.desired.served_release import (
    DifferenceAge,
    age_of,
    image_differences,
    image_history,
    serving_clusters,
)
from failover.planner.fleet_view import FleetView
from failover.planner.moves.losses import Eligibility, Loss, PlacementRequest, candidates, is_single_writer
from failover.planner.obstacles import ReplicaObstacle, replica_obstacles
from failover.planner.together.groups import groups_of


class TakeoverAnswer(Enum):
    """The best answer that a finding leaves. Only the first two fail a `survives` objective."""

    NO = auto()
    UNKNOWN = auto()
    UNCERTAIN = auto()
    UNPROVEN = auto()


ANSWERS = {
    Likelihood.CERTAIN: TakeoverAnswer.NO,
    Likelihood.UNKNOWN: TakeoverAnswer.UNKNOWN,
    Likelihood.SUSPECTED: TakeoverAnswer.UNCERTAIN,
}


@value_type
class TakeoverRisk:
    """One cause. Its sentence is `before`, the affected applications or workloads, and `after`."""

    answer: TakeoverAnswer
    before: str
    after: str = ""
    region: str = ""
    """It counts only if this whole region is lost."""
    other_release: bool = False


@value_type
class TakeoverFinding:
    risk: TakeoverRisk
    applications: tuple[ApplicationName, ...]
    sentence: str

    def obstacles(self) -> Iterator[Obstacle]:
        """One for each application, if the finding fails a `survives` objective."""
        risk, certain = self.risk, self.risk.answer is TakeoverAnswer.NO
        for name in self.applications if certain or risk.answer is TakeoverAnswer.UNKNOWN else ():
            yield Obstacle(
                application=name, sentence=self.sentence, certain=certain, other_release=risk.other_release
            )


Risks = list[tuple[TakeoverRisk, str]]
"""Each with what its sentence names."""


class Takeovers:
    """Looks at each workload in each cluster once, for all losses."""

    def __init__(self, fleet: FleetView, targets: Eligibility, unlisted: Sequence[Unlisted]) -> None:
        self._fleet = fleet
        self._unlisted = [(fleet.policy.application(one.application), one) for one in unlisted]
        self._risks: list[tuple[PlacementRequest, dict[ClusterName, Risks]]] = []
        self._regions = sorted(set(fleet.policy.fleet.region_of.values()))
        for case in _cases(fleet, targets):
            has_images = any(state.images for _, state in case.candidates.values())
            if has_images or fleet.once(replica_obstacles, case.application):
                found = {
                    name: list(self._risks_in(case, name, state))
                    for name, (_, state) in case.candidates.items()
                }
                self._risks += [(case, found)] * any(found.values())

    def findings(self, lost: Collection[ClusterName], *, whole_region: bool) -> list[TakeoverFinding]:
        """One finding for each cause, however many applications it affects."""
        regions = {"", *(self._fleet.entries[name].region for name in lost if whole_region)}
        found = defaultdict[TakeoverRisk, list[tuple[ApplicationName, str]]](list)
        for application, risk, named in (*self._of_takers(lost), *self._left_behind(lost)):
            if risk.region in regions:
                found[risk].append((application, named))
        return [
            TakeoverFinding(
                risk=risk,
                applications=tuple(dict(rows)),
                sentence=risk.before + _named(risk, [named for _, named in rows]) + risk.after,
            )
            for risk, rows in found.items()
        ]

    def _of_takers(
        self, lost: Collection[ClusterName]
    ) -> Iterator[tuple[ApplicationName, TakeoverRisk, str]]:
        """A later placement group takes only what the first cannot, so its risks are merely uncertain."""
        fleet = self._fleet
        for case, risks in self._risks:
            application, ref = case.application, case.workload.ref
            if not any((state := fleet.state(name, ref)) and state.wanted for name in lost):
                continue
            if ref in fleet.once(_counted_by_cluster, application) and fleet.once(
                serving_clusters, application
            ).difference(lost):
                continue
            groups = {
                name: (not rule.weight, rule.group)
                for name, (rule, _) in case.candidates.items()
                if name not in lost
            }
            first = min(groups.values(), default=None)
            for name, group in groups.items():
                for risk, named in risks[name]:
                    if group == first:
                        yield application.name, risk, named
                    elif risk.answer is not TakeoverAnswer.UNPROVEN:
                        yield application.name, replace(risk, answer=TakeoverAnswer.UNCERTAIN), named

    def _left_behind(
        self, lost: Collection[ClusterName]
    ) -> Iterator[tuple[ApplicationName, TakeoverRisk, str]]:
        """An unprotected workload that a remaining serving cluster has too only loses capacity."""
        for application, one in self._unlisted:
            having = self._fleet.once(serving_clusters, application).intersection(one.clusters)
            if not having.isdisjoint(lost):
                risk = TakeoverRisk(
                    answer=TakeoverAnswer.UNCERTAIN if having.difference(lost) else TakeoverAnswer.UNKNOWN,
                    before="the policy does not protect ",
                    after=", which would stay behind: see `failover policy suggest`, or set `ignoreWorkloads`",
                )
                yield application.name, risk, str(one.ref)

    def _risks_in(
        self, case: PlacementRequest, cluster: ClusterName, state: WorkloadState
    ) -> Iterator[tuple[TakeoverRisk, str]]:
        fleet, application = self._fleet, case.application
        for obstacle in fleet.once(replica_obstacles, application):
            if (obstacle.cluster, obstacle.workload) == (cluster, state.ref):
                yield _risk_of(obstacle), str(state.ref)
        for registry in dict.fromkeys(parse_container_image(image).registry for _, image in state.images):
            for region in (
                one
                for one in self._regions
                if one != fleet.entries[cluster].region and is_registry_in(registry, one)
            ):
                before, after = (
                    f"{cluster} pulls images of ",
                    f" from {registry}, a registry in region {region}",
                )
                yield (
                    TakeoverRisk(answer=TakeoverAnswer.UNKNOWN, before=before, after=after, region=region),
                    application.name,
                )
        if cluster not in fleet.once(serving_clusters, application):
            yield from _standby_risks(fleet, case, cluster, state)


def _cases(fleet: FleetView, targets: Eligibility) -> Iterator[PlacementRequest]:
    """Every workload, with the clusters that could take its replicas."""
    for application in fleet.policy.applications:
        for workload in application.workloads:
            yield PlacementRequest(
                application=application,
                workload=workload,
                loss=Loss(replicas=0, demand=0, kept=0, unknown=False),
                single=is_single_writer(fleet, workload),
                candidates=candidates(fleet, application, workload, targets, {}),
            )


def _named(risk: TakeoverRisk, names: list[str]) -> str:
    return join_abbreviated(dict.fromkeys(names), 1 if risk.other_release else 3)


def _counted_by_cluster(fleet: FleetView, application: Application) -> frozenset[WorkloadRef]:
    """The workloads with `replicas: each`, which no cluster takes over while another serves."""
    return frozenset(ref for group in groups_of(fleet, application) for ref in group.each)


def _risk_of(obstacle: ReplicaObstacle) -> TakeoverRisk:
    before, _, after = obstacle.sentence.partition(str(obstacle.workload))
    return TakeoverRisk(answer=ANSWERS[obstacle.likelihood], before=before, after=after)


def _standby_risks(
    fleet: FleetView, case: PlacementRequest, cluster: ClusterName, state: WorkloadState
) -> Iterator[tuple[TakeoverRisk, str]]:
    application, known = case.application, image_history(fleet, cluster, state.ref)
    if state.autoscaler is not None and state.autoscaler.activation_obstacle:
        after = f" in standby {cluster} before clients arrive: {state.autoscaler.activation_obstacle}"
        yield (
            TakeoverRisk(answer=TakeoverAnswer.UNKNOWN, before="KEDA may stop ", after=after),
            str(state.ref),
        )
    serving = fleet.once(serving_clusters, application)
    alone = replace(application, workloads=(case.workload,))
    for found in image_differences(fleet, alone, cluster, serving):
        if (age := age_of(fleet, found)) is not DifferenceAge.RELEASING:
            lasting = age is DifferenceAge.LASTING
            time = f"over {short_duration(RELEASE_TAKES.total_seconds())}" if lasting else "an unknown time"
            answer = TakeoverAnswer.UNKNOWN if lasting else TakeoverAnswer.UNCERTAIN
            before = f"standby {cluster} has had another release of {application.name} for {time}: "
            yield TakeoverRisk(answer=answer, before=before, other_release=True), str(found)
    is_known = state.images or fleet.is_to_be_created(cluster, state.ref)
    if known is not None and known.drill_failure:
        after = f" in {cluster} failed: {known.drill_failure}"
        yield (
            TakeoverRisk(answer=TakeoverAnswer.UNKNOWN, before="the last standby drill of ", after=after),
            application.name,
        )
    elif is_known and not case.single and not state.runs_images and not (known and known.proven):
        before = f"standby {cluster} was never seen to run its present images of "
        after = ": a Drill with `how: standby` finds a missing Secret or image"
        yield TakeoverRisk(answer=TakeoverAnswer.UNPROVEN, before=before, after=after), application.name
