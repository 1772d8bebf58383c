"""The entry point of the forecast: makes a dry run for every loss, and adds what no plan shows.

Capacity, placements and rules are those of the current snapshot. A cluster without a recent inventory may run more than is
known, so its loss never counts as survived. It may also have capacity, so a shortage that it could end is unknown.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import combinations
from types import MappingProxyType

from failover.execution.guards.guard_context import GuardContext
from failover.forecast import replicas
from failover.forecast.answers import Findings, answer_for, findings_of, is_touched
from failover.forecast.dry_run import LossDryRun, dry_run, situation_of
from failover.forecast.outcome import IdleWorkload, LossOutcome, Obstacle, Survivability, objective_covers
from failover.forecast.people import SINGLE_WRITER
from failover.forecast.provider_apis import api_outage_risks, provider_notes
from failover.forecast.scheduling_risks import scheduling_risks
from failover.forecast.successors import takeover_obstacles
from failover.forecast.takeover import TakeoverAnswer, Takeovers
from failover.forecast.team_steps import StepFacts
from failover.forecast.witnesses import blind_vantages, witnesses_by_region
from failover.model.fitness import LiveControllerState
from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Policy
from failover.model.snapshot import Snapshot, cordoned_vantages
from failover.model.values import replace
from failover.planner.databases.surviving import lost_writers
from failover.planner.desired.policy_updates import Unlisted
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.obstacles import name_obstacles
from failover.planner.placement.eligibility import last_resorts, target_refusals
from failover.planner.placement.plan_capacity import usable_capacity
from failover.planner.planning import combined_domain

LostDomains = tuple[Domain, ...]
"""The domains that fail at once."""
BATCH_WORKLOADS = 200
"""A batch plans about this many workloads, summed over its losses."""


def losses_of(policy: Policy, domains: Sequence[Domain] = (), *, pairs: bool = False) -> list[LostDomains]:
    """The loss of each of these domains, by default all. `pairs`: also of every two domains of one kind."""
    domains = domains or tuple(policy.fleet.domains())
    both = (two for two in combinations(domains, 2) if two[0].kind is two[1].kind) if pairs else ()
    return [*((domain,) for domain in domains), *both]


def batches_of(policy: Policy, losses: Sequence[LostDomains]) -> list[list[LostDomains]]:
    """Divides the losses, so that each batch takes a short time. Losses of the same clusters stay together."""
    alike: dict[frozenset[ClusterName], list[LostDomains]] = {}
    for loss in losses:
        alike.setdefault(_clusters_of(policy, loss), []).append(loss)
    workloads = sum(len(application.workloads) for application in policy.applications)
    groups, size = list(alike.values()), max(1, BATCH_WORKLOADS // max(1, workloads))
    starts = range(0, max(1, len(groups)), size)
    return [[loss for group in groups[start : start + size] for loss in group] for start in starts]


def _clusters_of(policy: Policy, loss: LostDomains) -> frozenset[ClusterName]:
    return frozenset(entry.name for domain in loss for entry in policy.fleet.clusters_in(domain))


def survivability(
    snapshot: Snapshot,
    policy: Policy,
    losses: Sequence[Domain | LostDomains] = (),
    *,
    situation: GuardContext | None = None,
    controllers: Sequence[LiveControllerState] = (),
    unlisted: Sequence[Unlisted] = (),
    pods_s: Mapping[str, float] = MappingProxyType({}),
    steps: StepFacts | None = None,
) -> Survivability:
    """Forecasts each of these losses, by default that of every domain.

    `situation`: the guards' present facts. `controllers`: the loss of the leader's region is survived only if the next leader
    could act. `unlisted`: the workloads that the policy does not protect. `pods_s`: each application's measured start time.
    `steps`: without them, it is unknown whether an application's own steps could run.
    """
    asked = [loss if isinstance(loss, tuple) else (loss,) for loss in losses] or losses_of(policy)
    steps = steps or StepFacts()
    forecaster = Forecaster(snapshot, policy, situation, controllers, unlisted, pods_s, steps)
    fleet, outcomes = forecaster.fleet, [forecaster.outcome(loss) for loss in asked]
    unable = [
        f"{cluster} cannot serve {application.name}: {cause}"
        for application in policy.applications
        for cluster, cause in last_resorts(fleet, application).items()
        if fleet.carries(cluster)
    ]
    if unable and any(outcome.broken for outcome in outcomes):
        passing = replace(snapshot, services={}, uncovered_names={})
        if_passing = Forecaster(passing, policy, situation, controllers, unlisted, pods_s, steps)
        outcomes = [_blaming_checks(outcome, if_passing) for outcome in outcomes]
    # A witness never receives replicas, so its refusal is no news.
    refusals = (refusal for name, refusal in forecaster.targets.items() if name not in policy.fleet.witnesses)
    return Survivability(
        outcomes=tuple(outcomes),
        unknown=(*(refusal.sentence for refusal in refusals if refusal), *unable),
        witnesses=witnesses_by_region(policy.fleet, forecaster.blind),
        idle=tuple(_idle_workloads(fleet)),
        notes=tuple(provider_notes(fleet)),
        free=forecaster.free,
        promises={one.name: one.survives for one in policy.applications if one.survives is not None},
    )


def _blaming_checks(outcome: LossOutcome, if_passing: Forecaster) -> LossOutcome:
    still_broken = if_passing.outcome(outcome.domains).broken if outcome.broken else ()
    return replace(outcome, broken_by_checks=tuple(one for one in outcome.broken if one not in still_broken))


class Forecaster:
    """Holds what all losses of one snapshot share. Domains with the same clusters share a dry run too."""

    def __init__(
        self,
        snapshot: Snapshot,
        policy: Policy,
        situation: GuardContext | None,
        controllers: Sequence[LiveControllerState],
        unlisted: Sequence[Unlisted],
        pods_s: Mapping[str, float],
        steps: StepFacts,
    ) -> None:
        whole = Domain(kind=DomainKind.FLEET, name=policy.fleet.name)
        # A cluster with old data can serve, once a person has it overwritten.
        nothing = PlanRequest(
            run_kind=RunKind.EVACUATION, domain=whole, sources=(), by_person=True, discards=True
        )
        self.fleet = fleet = view_fleet(snapshot, policy, nothing)
        self.targets = target_refusals(fleet)
        self.blind = blind_vantages(
            policy.fleet, snapshot.judgement, cordoned_vantages(snapshot.cordons), snapshot.now
        )
        capacity = usable_capacity(fleet, ())
        self.free = {cluster: capacity.total(cluster) for cluster in fleet.entries if fleet.fresh(cluster)}
        self._snapshot, self._policy, self._controllers, self._pods_s = snapshot, policy, controllers, pods_s
        self._situation, self._steps = situation_of(snapshot, policy, situation), steps
        self._takeovers, self._risks = Takeovers(fleet, self.targets, unlisted), scheduling_risks(fleet)
        self._runs: dict[frozenset[ClusterName], LossDryRun] = {}

    def outcome(self, domains: LostDomains) -> LossOutcome:
        fleet, domain = self.fleet, combined_domain(domains)
        lost = _clusters_of(self._policy, domains)
        if lost not in self._runs:
            run = dry_run(self._snapshot, self._situation, domain, lost, self.blind)
            self._runs[lost] = replace(run, needs=replicas.capacity_needed(fleet, self._policy, run))
        run, writers = self._runs[lost], tuple(lost_writers(fleet, lost))
        findings = findings_of(fleet, self._policy, run, writers, self._steps)
        whole_region = any(one.kind in (DomainKind.PROVIDER, DomainKind.REGION) for one in domains)
        takeovers = self._takeovers.findings(lost, whole_region=whole_region)
        for obstacle in (
            *(api_outage_risks(fleet, lost) if whole_region else ()),
            *takeover_obstacles(fleet.policy, self._controllers, lost),
            *_unmoved_clients(fleet, lost),
            *_unknown_requests(fleet, lost),
            *_unread_workloads(fleet, lost),
            *(obstacle for finding in takeovers for obstacle in finding.obstacles()),
        ):
            findings[obstacle.application].obstacles.append(obstacle)
        for finding in takeovers:
            for name in finding.applications:
                findings[name].caveats.append(f"{finding.risk.answer.name.lower()}: {finding.sentence}")
        for risk in self._risks:
            if risk.target not in lost and risk.running & lost:
                findings[risk.application].doubts.append(risk.sentence)
        touched = [own for own in findings.values() if is_touched(fleet, own, run)]
        uncertain = [one.sentence for one in takeovers if one.risk.answer is TakeoverAnswer.UNCERTAIN]
        return replace(
            self._totals(domains, run, touched),
            forecasts=tuple(
                answer_for(own, self._policy, run, domains, self._pods_s.get(own.application.name))
                for own in touched
            ),
            databases=writers,
            uncertain=tuple(dict.fromkeys((*uncertain, *(doubt for own in touched for doubt in own.doubts)))),
            unproven=tuple(one.sentence for one in takeovers if one.risk.answer is TakeoverAnswer.UNPROVEN),
        )

    def _totals(self, domains: LostDomains, run: LossDryRun, touched: Sequence[Findings]) -> LossOutcome:
        fleet = self.fleet
        free = {
            name: free for name, free in self.free.items() if name not in run.lost and not self.targets[name]
        }
        taken = replicas.capacity_taken(fleet, (own.part for own in touched if own.part.left_out is None))
        tightest, headroom_percent = replicas.tightest_resource(fleet, free, taken)
        covered = [own for own in touched if objective_covers(own.application, domains)]
        broken = [own for own in covered if own.fails or own.is_refused]
        waiting = sum(own.waiting for own in touched)
        # Replicas that a cluster without an inventory might take count as neither replaced nor unplaced.
        replaced = sum(
            own.part.replaced if own.unread and not own.unplaced else own.part.lost - own.unplaced.total()
            for own in touched
        )
        return LossOutcome(
            domains=domains,
            lost=sum(own.part.lost for own in touched),
            replaced=replaced - waiting,
            unplaced=sum(own.unplaced.total() for own in touched),
            shed=sum(own.shed.total() for own in touched),
            tightest=tightest,
            headroom_percent=headroom_percent,
            waiting=waiting,
            short=tuple(shortfall for own in touched for shortfall in own.short),
            waits=tuple(
                own.application.name for own in touched if any(one.code == SINGLE_WRITER for one in own.waits)
            ),
            refused=tuple(own.application.name for own in touched if own.is_refused),
            unseen=tuple(sorted({cluster for own in touched for cluster in own.unread})),
            promised=tuple(one.name for one in fleet.policy.applications if objective_covers(one, domains)),
            broken=tuple(own.application.name for own in broken),
            broken_by_outage=tuple(own.application.name for own in broken if own.is_refused_by_outage),
            unshown=tuple(
                own.application.name
                for own in covered
                if (own.unread or own.obstacles) and not (own.fails or own.is_refused)
            ),
            witnessed=not any(run.undetected.intersection(own.application.clusters) for own in touched),
            capacity_lost=sum(own.part.capacity_lost for own in touched),
            need_new_nodes=tuple(
                sorted(own.application.name for own in touched if own.part.on_new_nodes and not own.short)
            ),
            names=tuple(obstacle for own in touched for obstacle in own.obstacles),
            clients={own.application.name: own.clients.percents for own in touched if own.clients.percents},
            needs=run.needs,
        )


def _unmoved_clients(fleet: FleetView, lost: Collection[ClusterName]) -> Iterator[Obstacle]:
    """Yields the obstacles of DNS names that would keep clients in the lost clusters."""
    for application in fleet.policy.applications:
        for obstacle in fleet.once(name_obstacles, application):
            if not obstacle.keeps.isdisjoint(lost):
                yield Obstacle(application=application.name, sentence=obstacle.sentence, certain=True)


def _unknown_requests(fleet: FleetView, lost: Collection[ClusterName]) -> Iterator[Obstacle]:
    """Yields the custom workloads in the lost clusters whose resource requests are unknown in another cluster."""
    for application in fleet.policy.applications:
        for workload in application.workloads:
            if workload.requests is not None or workload.ref.api.group == "apps":
                continue
            states = {
                rule.cluster: state
                for rule in workload.placement
                if (state := fleet.state(rule.cluster, workload.ref))
            }
            is_lost = any(state.wanted for cluster, state in states.items() if cluster in lost)
            if is_lost and not all(state.sized for cluster, state in states.items() if cluster not in lost):
                sentence = (
                    f"it is unknown how much capacity {workload.ref} needs: give it `requests` in the policy"
                )
                yield Obstacle(application=application.name, sentence=sentence, certain=False)


def _unread_workloads(fleet: FleetView, lost: Collection[ClusterName]) -> Iterator[Obstacle]:
    """Yields the workloads that the inventory of a lost cluster does not cover, as under a policy that is not in force yet."""
    for cluster in filter(fleet.fresh, sorted(lost)):
        for application in fleet.policy.applications:
            if unread := [
                ref for ref in application.workloads_at(cluster) if not fleet.was_inspected(cluster, ref)
            ]:
                why = fleet.unread(cluster, unread[0]) or "the active policy does not protect it there"
                sentence = f"{unread[0]} was not read in {cluster}: {why}"
                yield Obstacle(application=application.name, sentence=sentence, certain=False)


def _idle_workloads(fleet: FleetView) -> Iterable[IdleWorkload]:
    """Workloads that no cluster runs, as far as every cluster of their placement was read."""
    for application in fleet.policy.applications:
        for workload in application.workloads:
            clusters = [rule.cluster for rule in workload.placement]
            states = [fleet.state(cluster, workload.ref) for cluster in clusters]
            if all(map(fleet.fresh, clusters)) and not any(state and state.wanted for state in states):
                yield IdleWorkload(
                    application=application.name,
                    workload=workload.ref,
                    promised=application.survives is not None,
                )
