"""Checks, for `failover survivability`, whether a standby controller could carry out the failover if the leader is lost with its
region.

For example, a standby without access to the DNS zone of `shop` could not move its traffic. An `heir` is a standby that may
become the next leader. A controller's `lacks` lists the clusters and zones that it cannot use, and `checked` says whether it
has tested its access.
"""

from collections.abc import Collection, Iterator, Sequence

from failover.forecast.outcome import Obstacle
from failover.model.fitness import CLUSTER, ZONE, LiveControllerState, zone_gaps
from failover.model.ids import ClusterName
from failover.model.policy import Application, Policy
from failover.model.text import join_abbreviated


def takeover_obstacles(
    policy: Policy, controllers: Sequence[LiveControllerState], lost: Collection[ClusterName]
) -> Iterator[Obstacle]:
    """Yields, for each application in the lost clusters, why the next leader would not or might not move it.

    Yields nothing if the fleet has one controller, or if the leader survives the loss.
    """
    left = {entry.region for entry in policy.fleet.clusters if entry.name not in lost}
    gone = set(policy.fleet.regions()) - left
    leader = next((one for one in controllers if one.acting), None)
    if (
        leader is None
        or leader.region not in gone
        or not left  # no cluster could take over, whoever led
        or sum(one.controller for one in policy.fleet.vantages) < 2
    ):
        return
    heirs = _possible_leaders([one for one in controllers if one.region not in gone and not one.barred])
    begins = f"the leading controller {leader.name} would be lost with region {leader.region}, and "
    for application in (one for one in policy.applications if any(name in lost for name in one.clusters)):
        found = [why for heir in heirs if (why := _takeover_obstacle(heir, leader, application, lost))]
        if found or not heirs:
            yield Obstacle(
                application=application.name,
                sentence=begins
                + ("; ".join(why for why, _ in found) or "no other controller could become the leader"),
                certain=len(found) == len(heirs) and all(certain for _, certain in found),
            )


def _possible_leaders(standbys: Sequence[LiveControllerState]) -> list[LiveControllerState]:
    """Returns the standby controllers that may end up leading. A controller steps down for another that can use more DNS zones."""
    return [
        one
        for one in standbys
        if not any(other.checked and zone_gaps(other.lacks) < zone_gaps(one.lacks) for other in standbys)
    ]


def _takeover_obstacle(
    heir: LiveControllerState,
    leader: LiveControllerState,
    application: Application,
    lost: Collection[ClusterName],
) -> tuple[str, bool] | None:
    """Returns (why this controller might not move the application, whether that is certain), or None.

    Access that the leader also lacks is ignored here, because the planner counts that for every loss.
    """
    own = {one.target for one in heir.lacks if one not in leader.lacks} - {
        one.target for one in leader.lacks if one.plain
    }
    providers: dict[tuple[str, str], set[str]] = {}
    for name in application.dns:
        if any(cluster in lost for cluster in name.clusters):
            providers.setdefault((name.name, name.record_type), set()).add(name.zone)
    for zones in providers.values():
        if all((ZONE, zone) in own for zone in zones):
            return f"controller {heir.name} cannot use zone {join_abbreviated(sorted(zones))}", True
    targets = [name for name in application.clusters if name not in lost]
    if unusable := [name for name in targets if (CLUSTER, name) in own]:
        return f"controller {heir.name} cannot use cluster {join_abbreviated(unusable)}", unusable == targets
    return (
        None
        if heir.checked
        else (
            f"standby controller {heir.name} has not yet confirmed its access to the clusters and DNS zones",
            False,
        )
    )
