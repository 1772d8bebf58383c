"""Simulates the loss of every failure domain, or pair of them, for `failover survivability`, and reports what could not be
replaced.

Capacity, placements and rules are those of the current snapshot. An unknown or ineligible cluster takes no replicas, and a
cluster where an application fails its check cannot serve that application.

A loss counts as survived only if automation can repair it alone. A lost single writer (a workload that must never run twice)
waits for a person, and a loss that too few vantages would see starts no run. A cluster without a recent inventory may run more
than is known, so its loss never counts as survived. It may also have capacity, so a shortage that it could end is unknown.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import field
from functools import cache, partial
from itertools import combinations

from failover.model.fitness import LiveControllerState
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.policy import Application, OnShortage, Policy, WorkloadRef
from failover.model.snapshot import Snapshot, cordoned_vantages
from failover.model.values import replace, value_type
from failover.planner.databases.surviving import LostWriter, lost_writers
from failover.planner.desired.missing_workloads import uncertain_after_loss
from failover.planner.desired.policy_updates import Unlisted
from failover.planner.fleet_view import FleetView, view_fleet
from failover.planner.moves.losses import Eligibility, Loss, PlacementRequest, candidates, is_single_writer
from failover.planner.placement.adapter import kept_replicas
from failover.planner.placement.eligibility import last_resorts, target_refusals
from failover.planner.placement.engine import problem as joint
from failover.planner.placement.plan_capacity import usable_capacity
from failover.planner.placement.unknown_capacity import unread_targets
from failover.planner.records.record_changes import clusters_behind
from failover.planner.together.loss_simulation import SimulatedLoss, simulate_losses
from failover.planner.what_if.after_a_loss import (
    ClientShares,
    client_shares,
    provider_notes,
    risks_for_loss,
    uncounted_rules,
)
from failover.planner.what_if.successors import takeover_obstacles
from failover.planner.what_if.takeover import TakeoverAnswer, Takeovers
from failover.planner.what_if.unmoved_names import UnmovedName, unmoved_names
from failover.planner.what_if.witnesses import (
    BlindVantages,
    Witnesses,
    blind_vantages,
    loss_is_seen,
    witnesses_by_region,
)


@value_type
class ReplicaShortfall:
    """A workload that would end with `missing` replicas less than it has."""

    application: ApplicationName
    workload: WorkloadRef
    missing: int


@value_type
class LossOutcome:
    """The result of losing one domain, or a pair.

    `lost`, `replaced`, `waiting`, `unplaced` and `shed` count replicas. `waiting`: single writers that fit elsewhere but that
    only a person moves. `tightest`: the resource with the least headroom afterwards, which is `headroom_percent`. `short`:
    workloads that end with fewer replicas. `waits`: applications that wait for a person. `unseen`: clusters without a
    recent inventory: lost ones may run more than is counted, and others may have capacity for replicas that count as neither
    replaced nor unplaced. `broken`: applications that miss their `survives` objective;
    `unshown`: those that cannot be checked because of `unseen`. `witnessed`: enough vantages would see this loss.
    """

    domains: tuple[Domain, ...]
    lost: int
    replaced: int
    unplaced: int
    shed: int
    tightest: str
    headroom_percent: float
    waiting: int = 0
    short: tuple[ReplicaShortfall, ...] = ()
    waits: tuple[ApplicationName, ...] = ()
    unseen: tuple[ClusterName, ...] = ()
    broken: tuple[ApplicationName, ...] = ()
    unshown: tuple[ApplicationName, ...] = ()
    witnessed: bool = True
    capacity_lost: int = 0
    """Replicas of workloads that run in each cluster; they are not replaced, and not among `lost`."""
    need_new_nodes: tuple[ApplicationName, ...] = ()
    """Applications whose survival relies on nodes that clusters add."""
    names: tuple[UnmovedName, ...] = ()
    """DNS names that would keep clients at the lost clusters, or might, and other obstacles to the move."""
    databases: tuple[LostWriter, ...] = ()
    uncertain: tuple[str, ...] = ()
    """Why replicas that were counted as placed may find no node, or may not serve."""
    unproven: tuple[str, ...] = ()
    """Sentences about standbys that would start images which were never seen to run there."""
    clients: ClientShares = field(default_factory=dict)
    """Each cluster's share of the clients after the loss. Filled only on request."""
    broken_by_checks: tuple[ApplicationName, ...] = ()
    """The applications in `broken` that would meet their objective if every check passed."""

    @property
    def survives(self) -> bool | None:
        """Everything is placed again without a person's help and without shedding; None if unknown."""
        if self.unplaced or self.shed or self.waiting or not self.witnessed:
            return False
        if any(one.certain for one in self.names) or not all(one.automatic for one in self.databases):
            return False
        return None if self.unseen or self.names else True


@value_type
class IdleWorkload:
    """A workload that has no replica in any cluster. `promised`: its application has a `survives` objective."""

    application: ApplicationName
    workload: WorkloadRef
    promised: bool


@value_type
class Survivability:
    """Holds the outcomes of all simulated losses, widest domains first.

    `unknown` says why some clusters cannot take replicas. `witnesses` lists the vantages that would detect each region's loss.
    `idle` lists the workloads that lose nothing because they run nowhere.
    """

    outcomes: tuple[LossOutcome, ...]
    unknown: tuple[str, ...] = ()
    witnesses: tuple[Witnesses, ...] = ()
    idle: tuple[IdleWorkload, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def broken(self) -> tuple[tuple[ApplicationName, Domain], ...]:
        """Each application that misses its `survives` objective, with the domain whose loss it would not survive."""
        return tuple((name, item.domains[0]) for item in self.outcomes for name in item.broken)

    @property
    def broken_by_checks(self) -> frozenset[tuple[ApplicationName, Domain]]:
        """The entries of `broken` whose objective would be met if every check passed."""
        return frozenset((name, item.domains[0]) for item in self.outcomes for name in item.broken_by_checks)

    @property
    def unshown(self) -> tuple[tuple[ApplicationName, Domain], ...]:
        """Each application whose `survives` objective cannot be checked, with the domain concerned."""
        return tuple((name, item.domains[0]) for item in self.outcomes for name in item.unshown)


def survivability(
    snapshot: Snapshot,
    policy: Policy,
    domains: Sequence[Domain] = (),
    *,
    pairs: bool = False,
    clients: bool = False,
    controllers: Sequence[LiveControllerState] = (),
    unlisted: Sequence[Unlisted] = (),
) -> Survivability:
    """Simulates the loss of each of these domains, by default all. `pairs`: also of every two domains of one kind.

    `controllers`: the loss of the leader's region is survived only if the next leader could act. `clients`: also work out each
    cluster's share of the clients afterwards. `unlisted`: the workloads that the policy does not protect.
    """
    nothing = PlanRequest(
        run_kind=RunKind.EVACUATION,
        domain=Domain(kind=DomainKind.FLEET, name=policy.fleet.name),
        sources=(),
        by_person=True,
    )
    fleet = view_fleet(snapshot, policy, nothing)
    asked: list[tuple[Domain, ...]] = [(domain,) for domain in (domains or tuple(policy.fleet.domains()))]
    if pairs:
        asked += [two for two in combinations([item[0] for item in asked], 2) if two[0].kind is two[1].kind]
    causes = {
        (application.name, name): cause
        for application in policy.applications
        for name, cause in last_resorts(fleet, application).items()
        if fleet.carries(name)
    }
    found = _survivability(replace(fleet, unable=frozenset(causes)), asked, controllers, unlisted)
    found = _with_details(fleet, found, clients=clients)
    if not causes:
        return found
    passing = _survivability(fleet, asked, controllers, unlisted) if found.broken else found
    return replace(
        found,
        outcomes=tuple(
            replace(one, broken_by_checks=tuple(name for name in one.broken if name not in other.broken))
            for one, other in zip(found.outcomes, passing.outcomes, strict=True)
        ),
        unknown=(
            *found.unknown,
            *(f"{cluster} cannot serve {name}: {cause}" for (name, cluster), cause in causes.items()),
        ),
    )


def _with_details(fleet: FleetView, found: Survivability, *, clients: bool) -> Survivability:
    doubts, shares = uncounted_rules(fleet), cache(partial(client_shares, fleet))

    def detailed(one: LossOutcome) -> LossOutcome:
        lost = frozenset(
            entry.name for domain in one.domains for entry in fleet.policy.fleet.clusters_in(domain)
        )
        return replace(
            one,
            uncertain=(*one.uncertain, *risks_for_loss(doubts, lost)),
            clients=shares(lost) if clients else {},
        )

    outcomes = tuple(map(detailed, found.outcomes)) if doubts or clients else found.outcomes
    return replace(found, outcomes=outcomes, notes=tuple(provider_notes(fleet)))


def _survivability(
    fleet: FleetView,
    asked: Sequence[tuple[Domain, ...]],
    controllers: Sequence[LiveControllerState],
    unlisted: Sequence[Unlisted],
) -> Survivability:
    snapshot, policy = fleet.snapshot, fleet.policy
    targets = target_refusals(fleet)
    blind = blind_vantages(
        policy.fleet, snapshot.judgement, cordoned_vantages(snapshot.cordons), snapshot.now
    )
    witnesses = witnesses_by_region(policy.fleet, blind)
    cases = {case.key: case for case in _placement_requests(fleet, targets)}
    unknown = tuple(f"{refusal.sentence}" for refusal in targets.values() if refusal is not None)
    takeovers = Takeovers(fleet, cases.values(), unlisted)
    if not cases:
        outcomes = [_with_obstacles(fleet, _empty_outcome(item), controllers, takeovers) for item in asked]
        return Survivability(outcomes=tuple(outcomes), unknown=unknown, witnesses=witnesses)
    free, losses = usable_capacity(fleet, ()), [_site_group(item, policy) for item in asked]
    found = simulate_losses(fleet, cases, free, targets, losses)
    outcomes = [
        _with_obstacles(fleet, _outcome(fleet, item, one, cases, blind), controllers, takeovers)
        for item, one in zip(asked, found, strict=True)
    ]
    if any(entry.assumed_free for entry in policy.fleet.clusters):
        with free.existing_nodes_only():
            without = simulate_losses(fleet, cases, free, targets, losses)
        outcomes = [
            _with_new_nodes(outcome, {*one.on_new_nodes, *dict(other.survival.victims)}, cases)
            for outcome, one, other in zip(outcomes, found, without, strict=True)
        ]
    return Survivability(
        outcomes=tuple(outcomes), unknown=unknown, witnesses=witnesses, idle=tuple(_idle_workloads(fleet))
    )


def _with_obstacles(
    fleet: FleetView, outcome: LossOutcome, controllers: Sequence[LiveControllerState], takeovers: Takeovers
) -> LossOutcome:
    """Adds the DNS names that might not move, the clusters that might not take over, the databases that lose their writer,
    and the objectives that these break or make uncertain.
    """
    lost = {entry.name for domain in outcome.domains for entry in fleet.policy.fleet.clusters_in(domain)}
    whole = any(domain.kind in (DomainKind.PROVIDER, DomainKind.REGION) for domain in outcome.domains)
    names = (
        *unmoved_names(fleet, lost, whole_region=whole),
        *takeover_obstacles(fleet.policy, controllers, lost),
    )
    names += (
        *_unknown_request_warnings(fleet, lost),
        *uncertain_after_loss(fleet, lost),
        *_sent_to_failing_cluster(fleet, lost),
    )
    found = takeovers.findings(lost, whole_region=whole)
    names += tuple(name for one in found for name in one.obstacles())
    outcome = replace(
        outcome,
        uncertain=tuple(one.sentence for one in found if one.risk.answer is TakeoverAnswer.UNCERTAIN),
        unproven=tuple(one.sentence for one in found if one.risk.answer is TakeoverAnswer.UNPROVEN),
    )
    databases = tuple(lost_writers(fleet, lost))
    if not names and not databases:
        return outcome
    promised = [one.name for one in fleet.policy.applications if objective_covers(one, outcome.domains)]
    broken = {*outcome.broken, *(one.application for one in names if one.certain)}
    broken |= {name for one in databases if not one.automatic for name in one.applications}
    unshown = {*outcome.unshown, *(one.application for one in names)} - broken
    return replace(
        outcome,
        names=names,
        databases=databases,
        broken=tuple(name for name in promised if name in broken),
        unshown=tuple(name for name in promised if name in unshown),
    )


def _sent_to_failing_cluster(fleet: FleetView, lost: Collection[ClusterName]) -> Iterable[UnmovedName]:
    """Yields the DNS names whose clients would go from the lost clusters to a cluster that cannot serve the application.

    That happens if the DNS name already points to such a cluster, or has no other cluster left.
    """
    concerned = {name for name, _ in fleet.unable}
    for application in (one for one in fleet.policy.applications if one.name in concerned):
        causes = last_resorts(fleet, application)
        for name in (one for one in application.dns if one.zone in fleet.zones):
            published = clusters_behind(fleet, name)
            left = [one for one in name.clusters if one not in lost and fleet.carries(one)]
            unable = [one for one in left if (application.name, one) in fleet.unable]
            for cluster in unable if published.intersection(lost) else ():
                if cluster in published or unable == left:
                    sentence = (
                        f"clients of application {application.name} would go to cluster "
                        f"{cluster}, which cannot serve them: {causes[cluster]}"
                    )
                    yield UnmovedName(application=application.name, sentence=sentence, certain=True)


def _unknown_request_warnings(fleet: FleetView, lost: Collection[ClusterName]) -> Iterable[UnmovedName]:
    """Yields a warning for each workload in the lost clusters whose resource requests are unknown."""
    for application in fleet.policy.applications:
        for one in (
            one for one in application.workloads if one.requests is None and one.ref.api.group != "apps"
        ):
            states = {
                rule.cluster: state for rule in one.placement if (state := fleet.state(rule.cluster, one.ref))
            }
            others = [state for name, state in states.items() if name not in lost]
            if any(states[name].wanted for name in states.keys() & lost) and not all(
                state.sized for state in others
            ):
                sentence = (
                    f"it is unknown how much capacity {one.ref} needs: give it `requests` in the policy"
                )
                yield UnmovedName(application=application.name, sentence=sentence, certain=False)


def _with_new_nodes(
    outcome: LossOutcome, relying: Iterable[str], cases: Mapping[str, PlacementRequest]
) -> LossOutcome:
    """Names the applications that survive with workloads `relying` on the nodes that clusters create."""
    short = {cases[key].application.name for key in relying} - {one.application for one in outcome.short}
    return replace(outcome, need_new_nodes=tuple(sorted(short)))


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


def _placement_requests(fleet: FleetView, targets: Eligibility) -> Iterable[PlacementRequest]:
    for application in fleet.policy.applications:
        for workload in application.workloads:
            yield PlacementRequest(
                application=application,
                workload=workload,
                loss=Loss(replicas=0, demand=0, kept=0, unknown=False),
                single=is_single_writer(fleet, workload),
                candidates=candidates(fleet, application, workload, targets, {}),
            )


def _site_group(domains: tuple[Domain, ...], policy: Policy) -> joint.SiteGroup:
    sites: dict[ClusterName, None] = {}
    for domain in domains:
        sites |= dict.fromkeys(entry.name for entry in policy.fleet.clusters_in(domain))
    kind = str(domains[0].kind)
    return joint.SiteGroup(kind=kind, name="+".join(domain.name for domain in domains), sites=tuple(sites))


def _empty_outcome(domains: tuple[Domain, ...]) -> LossOutcome:
    return LossOutcome(
        domains=domains, lost=0, replaced=0, unplaced=0, shed=0, tightest="", headroom_percent=100.0
    )


def _outcome(
    fleet: FleetView,
    domains: tuple[Domain, ...],
    surveyed: SimulatedLoss,
    cases: Mapping[str, PlacementRequest],
    blind: BlindVantages,
) -> LossOutcome:
    """Converts one simulated loss into an outcome, and finds the `survives` objectives that it breaks."""
    found = surveyed.survival
    sites = frozenset(ClusterName(site) for site in found.domain.sites)
    waits = _apps_with_lost_writer(fleet, sites, cases)
    unread = unread_targets(fleet, fleet.entries.keys() - sites if found.victims else ())
    victims = (cases[key].application for key, _ in found.victims)
    undecided = {one.name for one in victims if _may_be_harmed(fleet, one, unread, unread)} - waits
    short = tuple(
        ReplicaShortfall(
            application=cases[key].application.name, workload=cases[key].workload.ref, missing=missing
        )
        for key, missing in found.victims
        if cases[key].application.name not in undecided
    )
    certain = sum(one.missing for one in short) if undecided else found.unplaced + found.shed
    waiting = _count_waiting_replicas(found, waits, cases)
    unseen = _without_recent_inventory(fleet, sites)
    regions = {entry.region for entry in fleet.policy.fleet.clusters if entry.name in sites}
    witnessed = loss_is_seen(fleet.policy.fleet, regions, blind)
    harmed = {item.application for item in short} | waits
    if not witnessed:
        harmed |= {one.name for one in fleet.policy.applications if sites.intersection(one.clusters)}
    promised = [one for one in fleet.policy.applications if objective_covers(one, domains)]
    return LossOutcome(
        domains=domains,
        lost=found.lost,
        replaced=found.replaced - waiting,
        unplaced=min(found.unplaced, certain),
        shed=min(found.shed, max(0, certain - found.unplaced)),
        tightest=found.tightest,
        headroom_percent=round(100 * found.headroom, 1),
        waiting=waiting,
        short=short,
        waits=tuple(one.name for one in fleet.policy.applications if one.name in waits),
        unseen=_without_recent_inventory(fleet, sites | unread) if undecided else unseen,
        broken=tuple(one.name for one in promised if one.name in harmed),
        unshown=tuple(
            one.name
            for one in promised
            if one.name not in harmed
            and (one.name in undecided or _may_be_harmed(fleet, one, sites, frozenset(unseen)))
        ),
        witnessed=witnessed,
        capacity_lost=surveyed.capacity_lost,
    )


def _apps_with_lost_writer(
    fleet: FleetView, sites: frozenset[ClusterName], cases: Mapping[str, PlacementRequest]
) -> frozenset[ApplicationName]:
    """Applications with a single writer there. A run moves the rest of them and leaves the writer to a person."""
    return frozenset(
        case.application.name
        for case in cases.values()
        if case.single
        and any(
            rule.cluster in sites and kept_replicas(fleet, case, rule.cluster, survey=True)
            for rule in case.workload.placement
        )
    )


def _count_waiting_replicas(
    found: joint.Survival, waits: frozenset[ApplicationName], cases: Mapping[str, PlacementRequest]
) -> int:
    """Counts the lost single-writer replicas that would fit elsewhere."""
    missing = dict(found.victims)
    return sum(
        max(0, lost - missing.get(key, 0))
        for key, lost in found.losses
        if cases[key].single and cases[key].application.name in waits
    )


def _without_recent_inventory(fleet: FleetView, sites: frozenset[ClusterName]) -> tuple[ClusterName, ...]:
    """Clusters that may run something and have no recent inventory."""
    named = {cluster for application in fleet.policy.applications for cluster in application.clusters}
    return tuple(sorted(cluster for cluster in sites & named if not fleet.fresh(cluster)))


def _may_be_harmed(
    fleet: FleetView, application: Application, sites: frozenset[ClusterName], unseen: frozenset[ClusterName]
) -> bool:
    """Whether replicas missing from the inventory could belong to this application, take capacity that it needs, or make it shed
    replicas.
    """
    if not unseen:
        return False
    return bool(sites.intersection(application.clusters)) or any(
        other.tier < application.tier
        and other.on_shortage is OnShortage.SHED
        and unseen.intersection(other.clusters)
        for other in fleet.policy.applications
    )


def objective_covers(application: Application, domains: tuple[Domain, ...]) -> bool:
    """Whether the application's `survives` objective covers this loss: one domain, of that kind or a smaller one."""
    if application.survives is None or len(domains) != 1:
        return False
    levels = list(DomainKind)
    return levels.index(domains[0].kind) >= levels.index(application.survives)
