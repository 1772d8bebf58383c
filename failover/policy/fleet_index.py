"""Indexes a fleet's clusters by name, failure domain and label, so that a lookup need not scan the whole fleet."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.policy import ClusterEntry, Fleet, PlacementRule

WHOLE_FLEET = "fleet"
"""The domain of all clusters, as people write it."""


def domains_by_name(domains: Iterable[Domain]) -> dict[str, list[Domain]]:
    """Indexes domains by short name (`eu-west`) and by qualified name (`region/eu-west`)."""
    found: dict[str, list[Domain]] = {}
    for domain in domains:
        found.setdefault(str(domain), []).append(domain)
        found.setdefault(domain.name, []).append(domain)
    return found


@dataclass(frozen=True, slots=True)
class ResolvedPlacement:
    """Where a workload may run: a rule for each cluster, and the clusters' names."""

    rules: tuple[PlacementRule, ...]
    clusters: frozenset[ClusterName]


class FleetIndex:
    """Caches the lookups in `fleet` that thousands of applications repeat. Results keep the fleet's order of clusters.

    `placed` caches the results of `resolve_placement`, which many workloads share.
    """

    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.placed: dict[object, ResolvedPlacement] = {}
        self._order = {entry.name: number for number, entry in enumerate(fleet.clusters)}
        self._chosen: dict[frozenset[ClusterName], tuple[ClusterEntry, ...]] = {}
        self._within: dict[tuple[frozenset[ClusterName], DomainKind], frozenset[str]] = {}
        self._members: dict[Domain, list[ClusterEntry]] = {}
        self._labelled: dict[tuple[str, str], list[ClusterEntry]] = {}
        for entry in fleet.clusters:
            for domain in entry.domains():
                self._members.setdefault(domain, []).append(entry)
            for label in entry.labels:
                self._labelled.setdefault(label, []).append(entry)
        self._called = domains_by_name(self._members)
        whole = Domain(kind=DomainKind.FLEET, name=fleet.name)
        self._members[whole] = list(fleet.clusters)
        self._called.setdefault(WHOLE_FLEET, [whole])

    def named(self, text: str) -> Domain | None:
        """The one domain that `region/eu-west` or `eu-west` means; None if there is none or several."""
        found = self._called.get(text, ())
        return found[0] if len(found) == 1 else None

    def clusters_in(self, domain: Domain | None) -> Iterable[ClusterEntry]:
        """Returns the clusters of a domain. The result is empty if `domain` is None."""
        return self._members.get(domain, ()) if domain is not None else ()

    def clusters_with_labels(self, labels: Mapping[str, str]) -> Iterable[ClusterEntry]:
        """Returns the clusters that have all of these labels. An empty `labels` selects no cluster."""
        fewest = min((self._labelled.get(label, []) for label in labels.items()), key=len, default=[])
        return [entry for entry in fewest if set(labels.items()) <= set(entry.labels)]

    def chosen(self, names: frozenset[ClusterName]) -> tuple[ClusterEntry, ...]:
        """Returns the clusters with these names, ignoring names that are not in the fleet."""
        if names not in self._chosen:
            numbers = sorted(self._order[name] for name in names if name in self._order)
            self._chosen[names] = tuple(self.fleet.clusters[number] for number in numbers)
        return self._chosen[names]

    def domains_of(self, names: frozenset[ClusterName], kind: DomainKind) -> frozenset[str]:
        """Names of the domains of a kind that these clusters lie in."""
        if (names, kind) not in self._within:
            field = "name" if kind is DomainKind.CLUSTER else kind.value
            self._within[names, kind] = frozenset(getattr(entry, field) for entry in self.chosen(names))
        return self._within[names, kind]
