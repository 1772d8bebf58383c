"""Works out which clusters gain clients by record changes, and whether more clients then reach a cluster that fails its check.

The planner asks before a planned move is allowed, and a run asks again just before it changes DNS.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from fractions import Fraction

from failover.model.dns_names import canonical_value
from failover.model.ids import ClusterName
from failover.model.records import RecordChange, RecordSet
from failover.planner.clients.estimate import Shares
from failover.planner.records.clients import Values


@dataclass(frozen=True, slots=True)
class MovedClients:
    """For each changed DNS name, the share of its clients that each cluster gains (above 0) or loses (below 0).

    A cluster also gains without a change to its own record: if one of three addresses leaves, the other two gain a sixth each.
    """

    names: tuple[Shares, ...]

    @property
    def gaining(self) -> frozenset[ClusterName]:
        return frozenset(one for name in self.names for one, share in name.items() if share > 0)

    @property
    def losing(self) -> frozenset[ClusterName]:
        return frozenset(one for name in self.names for one, share in name.items() if share < 0)

    def sent_to(
        self, failing: Collection[ClusterName], unserved: Collection[ClusterName]
    ) -> list[ClusterName]:
        """Returns the `failing` clusters that gain clients, counting only DNS names whose share of failing clients grows.

        `unserved` lists the clusters whose clients fail already. Moving those clients harms nobody, wherever they go.
        """
        found: set[ClusterName] = set()
        for name in self.names:
            gained = {one: share for one, share in name.items() if share > 0 and one in failing}
            spared = sum(-share for one, share in name.items() if share < 0 and one in unserved)
            if sum(gained.values()) > spared:
                found.update(gained)
        return sorted(found)


def moved_clients(changes: Iterable[RecordChange], values: Values) -> MovedClients:
    """Computes how these record changes shift clients between clusters. `values` gives each cluster's record values.

    A DNS name that had no answer before has no clients to move.
    """
    names = []
    for change in changes:
        if change.before is not None and change.before.answered:
            before, after = _shares(change.before, values), _shares(change.after, values)
            names.append({one: after[one] - before[one] for one in after})
    return MovedClients(tuple(names))


def _shares(held: RecordSet, values: Values) -> Shares:
    shares = {canonical_value(held.record_type, value): share for value, share in held.shares().items()}
    return {
        cluster: sum((shares.get(value, Fraction()) for value in own), Fraction())
        for (record_type, cluster), own in values.items()
        if record_type is held.record_type
    }
