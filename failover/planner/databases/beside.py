"""Restricts the placement and DNS names of an application with `beside: true` to the region of its database's writer (primary).

For example, while the writer is in `east`, DNS sends the clients of `shop` only to that region. Clusters elsewhere become
standby clusters, which normally run only the replicas that the policy keeps warm. The restriction is a rewritten copy of the
policy, which the rest of the planner then follows.
"""

from collections.abc import Collection, Mapping
from enum import Enum

from failover.model.ids import ClusterName, DatabaseName, RegionName
from failover.model.policy import Application, Fleet, PlacementRule, Policy
from failover.model.snapshot import Snapshot
from failover.model.values import replace
from failover.planner.databases.situation import DatabaseSituation, WriterDecision

STANDBY_GROUPS = 10
"""Added to a standby cluster's placement group, so that it comes after every group of the writer's region."""
WITHOUT_DATABASE_S = 366 * 86400.0
"""Replaces `movesOnAfter` while the database has no writer: replicas that crash for that reason would crash elsewhere too."""


class StandbyReplicaLimit(Enum):
    """The replicas that a cluster outside the writer's region may take."""

    WARM = "those that the policy keeps warm"
    NONE = "no replacement replicas, because no client would reach them"
    ANY = "any, since the writer may move there"


def with_writers(
    policy: Policy,
    snapshot: Snapshot,
    decisions: Mapping[DatabaseName, WriterDecision],
    *,
    writers: Mapping[DatabaseName, ClusterName | None],
    standbys: StandbyReplicaLimit = StandbyReplicaLimit.WARM,
) -> Policy:
    """Return the policy with each application's placement and DNS names restricted according to these writers."""
    applications = []
    for one in policy.applications:
        for use in (use for use in one.databases if use.database in decisions):
            found = decisions[use.database].situation
            writer = writers[use.database]
            if use.beside:
                region = policy.fleet.region_of[writer or _likely_writer(one, found, snapshot)]
                one = restrict_to_region(one, policy.fleet, region, standbys)
            if not found.writes(found.state.writer):
                one = replace(one, moves_on_after_s=WITHOUT_DATABASE_S)
            if regions := unfenced_regions(found, writer):
                one = _without_regions(one, policy.fleet, regions)
        applications.append(one)
    return replace(policy, applications=tuple(applications))


def unfenced_regions(found: DatabaseSituation, writer: ClusterName | None) -> set[RegionName]:
    """Return the regions where a replaced primary may still accept writes. They get no clients of the database's applications."""
    region_of = found.policy.fleet.region_of
    regions = {region_of[name] for name in found.state.unfenced(found.now)}
    return regions - {region_of[writer]} if writer is not None else regions


def _likely_writer(application: Application, found: DatabaseSituation, snapshot: Snapshot) -> ClusterName:
    """Guess the writer when none is known, so that the application stays where it runs. A new application starts at the first
    member.
    """
    region_of, refs = found.policy.fleet.region_of, {one.ref for one in application.workloads}

    def replicas(member: ClusterName) -> int:
        there = (one for one in snapshot.inventories if region_of.get(one.cluster) == region_of[member])
        return sum(state.wanted for one in there for state in one.workloads if state.ref in refs)

    return max(found.database.clusters, key=replicas)


def restrict_to_region(
    application: Application,
    fleet: Fleet,
    region: RegionName,
    standbys: StandbyReplicaLimit = StandbyReplicaLimit.WARM,
) -> Application:
    """Return the application with its placement and DNS names restricted to `region`, where the writer is."""
    home = {entry.name for entry in fleet.clusters if entry.region == region}
    warm = {
        rule.cluster
        for one in (application.workloads if application.together else ())
        for rule in one.placement
        if one.standby or rule.min_replicas
    }

    def placed(rules: tuple[PlacementRule, ...], standby: int) -> tuple[PlacementRule, ...]:
        """Return the placement rules with each cluster outside the region made a standby; unchanged if none is inside."""

        def as_standby(rule: PlacementRule) -> PlacementRule:
            kept = max(standby, rule.cluster in warm) if standbys is StandbyReplicaLimit.WARM else 0
            most = rule.max_replicas if standbys is StandbyReplicaLimit.ANY else max(rule.min_replicas, kept)
            return replace(rule, group=rule.group + STANDBY_GROUPS, max_replicas=most)

        if home.isdisjoint(rule.cluster for rule in rules):
            return rules
        return tuple(rule if rule.cluster in home else as_standby(rule) for rule in rules)

    return replace(
        application,
        workloads=tuple(
            replace(one, placement=placed(one.placement, one.standby)) for one in application.workloads
        ),
        placement=placed(application.placement, 0),
        dns=tuple(
            replace(
                name,
                clusters=tuple(
                    one for one in name.clusters if one in home or standbys is StandbyReplicaLimit.ANY
                ),
            )
            for name in application.dns
        ),
        failback_steps=(100,),
    )


def _without_regions(application: Application, fleet: Fleet, regions: Collection[RegionName]) -> Application:
    names = (
        replace(name, clusters=tuple(one for one in name.clusters if fleet.region_of[one] not in regions))
        for name in application.dns
    )
    return replace(application, dns=tuple(names))
