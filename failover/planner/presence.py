"""Says whether an application is present in a cluster, was moved away from it, or uses it again without a failback."""

from enum import Enum, auto

from failover.model.ids import ClusterName
from failover.model.ipv6_steps import follows_ipv4
from failover.model.policy import Application
from failover.model.values import replace
from failover.planner.clients.needs import clients_in
from failover.planner.fleet_view import FleetView


class Presence(Enum):
    """An application's relation to a cluster.

    For example, after a drain of `east` the application is `AWAY` from `east`. If its clients are sent there again, it is
    `USED_AGAIN`.
    """

    PRESENT = auto()
    """No move away from the cluster awaits its failback."""
    AWAY = auto()
    USED_AGAIN = auto()

    @classmethod
    def of(cls, *, moved_away: bool, has_clients: bool) -> Presence:
        if not moved_away:
            return cls.PRESENT
        return cls.USED_AGAIN if has_clients else cls.AWAY

    def counts(self, *, has_replicas: bool) -> bool:
        """Whether the cluster takes part in a placement. After a move away, that needs both clients and replicas."""
        return self is Presence.PRESENT or (self is Presence.USED_AGAIN and has_replicas)


def presence_in(fleet: FleetView, application: Application, cluster: ClusterName) -> Presence:
    """For the planner, a cluster has clients again once a DNS name gives it its whole share."""
    moved_away = (cluster, application.name) in fleet.snapshot.away
    return Presence.of(
        moved_away=moved_away,
        has_clients=moved_away and cluster in fleet.once(_clusters_with_full_share, application),
    )


def _clusters_with_full_share(fleet: FleetView, application: Application) -> frozenset[ClusterName]:
    """An AAAA record that a move has left behind does not bring the application back."""
    clients = clients_in(fleet, application)
    names = {name: held for name, held in clients.names.items() if not follows_ipv4(application, name)}
    return (clients if len(names) == len(clients.names) else replace(clients, names=names)).whole
