"""Collects the names of a policy's clusters, failure domains and zones, so that references to them can be checked.

Names are also taken from "broken" documents, which failed validation. Otherwise one mistake in the Fleet would make every
application report unknown clusters.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from failover.model.dns_names import absolute_name
from failover.model.ids import ClusterName, Domain, DomainKind
from failover.model.policy import Fleet
from failover.policy.compile import Parsed, compile_fleet
from failover.policy.documents import KINDS
from failover.policy.fields import closest_name, quote_value
from failover.policy.fleet_index import WHOLE_FLEET, FleetIndex, domains_by_name
from failover.policy.marked import MarkedDocument
from failover.policy.placing import resolve_placement

LEVELS = (
    (DomainKind.PROVIDER, "providers"),
    (DomainKind.REGION, "regions"),
    (DomainKind.DATACENTER, "datacenters"),
    (DomainKind.CLUSTER, "clusters"),
)


def describe_unknown_name(what: str, name: str, known: Iterable[str]) -> str:
    """Returns the error message for an unknown name, with the closest known name or else a list of known names."""
    return _unknown_name_message(what, name, tuple(sorted(known)))


@lru_cache(maxsize=256)
def _unknown_name_message(what: str, name: str, names: tuple[str, ...]) -> str:
    """Builds the message for `describe_unknown_name`. Cached, because thousands of applications may name the same removed cluster."""
    if close := closest_name(name, names):
        return f"there is no {what} {quote_value(name)}; did you mean {close!r}?"
    return f"there is no {what} {quote_value(name)} (there are: {', '.join(names[:12]) or 'none'})"


@dataclass(frozen=True, slots=True, kw_only=True)
class KnownNames:
    """Holds the names that a policy defines, and describes references to names that it does not define.

    `index` is None unless the Fleet document is valid. `domains` is None if part of the Fleet could not be read; no domain or
    cluster is then reported as unknown. `called` looks up domains by short or qualified name. `fences` maps each cluster to its
    `fence` setting, or to None if that is unset.

    `zones` maps each zone to its apex, or to "" if its document is invalid. `all_zones` is false if a broken document may
    define a further zone. `providers` maps each valid zone to its DNS provider.
    """

    index: FleetIndex | None
    domains: tuple[Domain, ...] | None
    clusters: frozenset[str] = frozenset()
    zones: dict[str, str] = field(default_factory=dict)
    all_zones: bool = True
    providers: dict[str, str] = field(default_factory=dict)
    fences: dict[str, str | None] = field(default_factory=dict)
    called: dict[str, list[Domain]] = field(default_factory=dict)

    @classmethod
    def of(
        cls, fleet: Parsed | None, zones: Iterable[Parsed], broken: Sequence[MarkedDocument]
    ) -> KnownNames:
        """Collects names from valid and broken documents."""
        domains, zones = _domains(fleet, broken), list(zones)
        named = [marked.get("metadata", "name") for marked in broken if marked.get("kind") == "DNSZone"]
        apexes = {name: "" for name in named if isinstance(name, str)}
        apexes |= {item.document.metadata.name: absolute_name(item.document.spec.apex) for item in zones}
        return cls(
            index=FleetIndex(compile_fleet(fleet)) if fleet is not None else None,
            domains=domains,
            called={WHOLE_FLEET: [Domain(kind=DomainKind.FLEET, name="")]} | domains_by_name(domains or ()),
            clusters=frozenset(one.name for one in domains or () if one.kind is DomainKind.CLUSTER),
            zones=apexes,
            all_zones=all(isinstance(name, str) for name in named)
            and all(marked.get("kind") in tuple(KINDS) for marked in broken),
            providers={item.document.metadata.name: item.document.spec.provider for item in zones},
            fences={one.name: one.fence for _, one in clusters_with_paths(fleet)} if fleet else {},
        )

    @property
    def fleet(self) -> Fleet | None:
        """The fleet, only if its document is valid."""
        return self.index.fleet if self.index is not None else None

    def domain_problem(self, text: str) -> str:
        """Returns an error message if the domain name is unknown or ambiguous, else "". Also "" if the known names are incomplete."""
        if self.domains is None:
            return ""
        found = self.called.get(text, [])
        if not found:
            return describe_unknown_name("domain", text, [str(domain) for domain in self.domains])
        if len(found) > 1:
            return f"{quote_value(text)} may mean {' or '.join(map(str, found))}: write the full name, including the kind"
        return ""

    def cluster_problem(self, name: str) -> str:
        """Returns an error message if the cluster does not exist, else "". Also "" if the known names are incomplete."""
        told = self.domains is None or name in self.clusters
        return "" if told else describe_unknown_name("cluster", name, self.clusters)

    def witness_problem(self, names: Iterable[str]) -> str:
        """Returns an error message if all of these clusters are witnesses (they run a controller but no applications), else ""."""
        found = sorted(names)
        if self.fleet is None or not found or not set(found) <= set(self.fleet.witnesses):
            return ""
        return (
            f"{found[0]} is a witness cluster, which runs no applications: name another "
            f"cluster, or remove {found[0]} from the Fleet's `witnesses`"
        )

    def zone_problem(self, name: str) -> str:
        """Returns an error message if the zone does not exist, else "". Also "" if the known names are incomplete."""
        told = not self.all_zones or name in self.zones
        return "" if told else describe_unknown_name("zone", name, self.zones)


def _domains(fleet: Parsed | None, broken: Sequence[MarkedDocument]) -> tuple[Domain, ...] | None:
    """Returns every failure domain of the fleet, or None if the Fleet is too broken to be sure that the list is complete."""
    if fleet is not None:
        return tuple(compile_fleet(fleet).domains())
    roots = [marked.get("spec") for marked in broken if marked.get("kind") == "Fleet"]
    found = dict.fromkeys(_declared_domains(roots[0])) if roots else {None: None}
    named = tuple(domain for domain in found if domain is not None)
    return named if len(named) == len(found) else None


def _declared_domains(spec: Any) -> Iterator[Domain | None]:
    """Yields the domains in the unvalidated `spec` of a Fleet, and None for each part that cannot be read."""
    nodes = [spec]
    for kind, key in LEVELS:
        below: list[Any] = []
        for node in nodes:
            items = node.get(key) if isinstance(node, dict) else None
            if not isinstance(items, list):
                yield None
                continue
            below += items
        for item in below:
            name = item.get("name") if isinstance(item, dict) else None
            yield Domain(kind=kind, name=name) if isinstance(name, str) else None
        nodes = below


def clusters_with_paths(item: Parsed) -> list[tuple[tuple[str | int, ...], Any]]:
    """Returns each cluster entry of a Fleet with its path in the document."""
    found: list[tuple[tuple[str | int, ...], Any]] = []
    for p, provider in enumerate(item.document.spec.providers):
        for r, region in enumerate(provider.regions):
            for d, datacenter in enumerate(region.datacenters):
                for c, one in enumerate(datacenter.clusters):
                    path = ("spec", "providers", p, "regions", r, "datacenters", d, "clusters", c)
                    found.append((path, one))
    return found


def placement_clusters(spec: Any, known: KnownNames) -> frozenset[ClusterName]:
    """Clusters in which a workload may run. If the fleet cannot be read: only those that are named directly."""
    if known.index is not None:
        first, *others = [resolve_placement(known.index, one).clusters for one in spec.placed] or [
            frozenset()
        ]
        return first.union(*others) if others else first
    return frozenset(
        rule.cluster for one in spec.placed for rule in one.placement if rule.cluster is not None
    )
