"""Merges separate Cluster documents into the Fleet's tree of providers, regions and datacenters, so other code sees one tree.

`failover join` writes such documents, hence "joined" clusters. A merged cluster's validation problems are reported in its own
file, and its relative paths are resolved from that file. A "marked" document is parsed YAML that remembers the line and column
of each value.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of, path_of
from failover.policy.documents import FleetDocument, JoinedClusterDocument
from failover.policy.fleet_document import ClusterDocument, Datacenter, Provider, Region
from failover.policy.marked import MarkedDocument, Path_

Level = tuple[str, type[Provider] | type[Region] | type[Datacenter], str]
"""The name and kind of a domain, and the field that lists its children."""


@dataclass(slots=True)
class MarkedTree(MarkedDocument):
    """The Fleet document with source positions for merged clusters. `origins` maps a path in the tree to its Cluster document."""

    origins: dict[Path_, MarkedDocument] = field(default_factory=dict)

    def _origin(self, path: Path_) -> tuple[MarkedDocument, Path_] | None:
        """Returns the Cluster document that a path in the tree came from and the path in that document, or None."""
        for length in range(len(path), 0, -1):
            if path[:length] in self.origins:
                found, rest = self.origins[path[:length]], path[length:]
                return found, ("metadata", "name") if rest == ("name",) else ("spec", *rest)
        return None

    def place(self, path: Path_, *, key: bool = False) -> tuple[int, int]:
        found = self._origin(path)
        return found[0].place(found[1], key=key) if found else MarkedDocument.place(self, path, key=key)

    def problem(self, path: Path_, sentence: str, *, key: bool = False, warning: bool = False) -> Problem:
        found = self._origin(path)
        if found is None:
            return MarkedDocument.problem(self, path, sentence, key=key, warning=warning)
        return found[0].problem(found[1], sentence, key=key, warning=warning)


def with_joined_clusters(parsed: Sequence[Parsed]) -> list[Parsed]:
    """Returns the documents with every Cluster merged into the Fleet's tree. Changes nothing if there is no Fleet or no Cluster."""
    joined, fleets = documents_of(parsed, JoinedClusterDocument), documents_of(parsed, FleetDocument)
    if not joined or not fleets:
        return list(parsed)
    first = fleets[0]
    return [_merge_into_fleet(item, joined) if item is first else item for item in parsed]


def _merge_into_fleet(fleet: Parsed, joined: Iterable[Parsed]) -> Parsed:
    """Returns a copy of the Fleet document that also contains the `joined` clusters and their allowed probe ranges."""
    marked, spec = fleet.marked, fleet.document.spec
    origins: dict[Path_, MarkedDocument] = {}
    providers = list(spec.providers)
    for item in sorted(joined, key=lambda one: str(one.document.metadata.name)):
        providers = _insert_cluster(providers, _levels(item), item, ("spec", "providers"), origins)
    tree = MarkedTree(
        source=marked.source,
        data=marked.data,
        spot=marked.spot,
        holes=marked.holes,
        partial=marked.partial,
        echoes=marked.echoes,
        origins=origins,
    )
    ranges = dict.fromkeys(spec.probes.allow_cidrs)
    for item in joined:
        ranges |= dict.fromkeys(item.document.spec.probes.allow_cidrs)
    probes = spec.probes.model_copy(update={"allow_cidrs": list(ranges)})
    whole = spec.model_copy(update={"providers": providers, "probes": probes})
    document = fleet.document.model_copy(update={"spec": whole})
    return replace(fleet, document=document, marked=tree)


def _levels(item: Parsed) -> list[Level]:
    """Returns the provider, region and datacenter under which a Cluster document belongs in the tree."""
    spec = item.document.spec
    return [
        (spec.provider, Provider, "regions"),
        (spec.region, Region, "datacenters"),
        (spec.datacenter or spec.region, Datacenter, "clusters"),
    ]


def _insert_cluster(
    nodes: list[Any],
    levels: Sequence[Level],
    item: Parsed,
    place: Path_,
    origins: dict[Path_, MarkedDocument],
) -> list[Any]:
    """Returns one level of the tree with the cluster inserted below the matching node. Creates the node if it is missing."""
    (name, kind, below), *deeper = levels
    at = next((number for number, node in enumerate(nodes) if node.name == name), len(nodes))
    empty: dict[str, Any] = {"name": name, below: []}
    node = nodes[at] if at < len(nodes) else kind.model_construct(None, **empty)
    if at == len(nodes):
        origins[*place, at] = item.marked
    inner, inside = list(getattr(node, below)), (*place, at, below)
    if deeper:
        inner = _insert_cluster(inner, deeper, item, inside, origins)
    else:
        origins[*inside, len(inner)] = item.marked
        inner.append(_cluster_document(item))
    return [*nodes[:at], node.model_copy(update={below: inner}), *nodes[at + 1 :]]


def _cluster_document(item: Parsed) -> ClusterDocument:
    """Converts a Cluster document to an entry of the Fleet's tree, and makes its file paths absolute."""
    spec = item.document.spec
    access = spec.access.model_copy(update={"kubeconfig": path_of(item, spec.access.kubeconfig)})
    probe = spec.probe.with_paths(lambda text: path_of(item, text))
    facts = {name: getattr(spec, name) for name in ClusterDocument.model_fields if name != "name"}
    if (source := spec.prometheus) is not None:
        facts["prometheus"] = source.with_paths(lambda text: path_of(item, text))
    return ClusterDocument.model_construct(
        name=item.document.metadata.name, **facts | {"access": access, "probe": probe}
    )
