"""Knows which vantages share a region with a cluster. They bypass its network, and see the other regions through it."""

from collections.abc import Mapping
from dataclasses import field

from failover.model.ids import ClusterName
from failover.model.policy import Fleet
from failover.model.values import value_type


@value_type
class VantagePlaces:
    """`inside` has only the clusters that also have a quorum of vantages outside."""

    quorum: int = 1
    inside: Mapping[ClusterName, frozenset[str]] = field(default_factory=dict)
    region_of_vantage: Mapping[str, str] = field(default_factory=dict)
    region_of_cluster: Mapping[ClusterName, str] = field(default_factory=dict)

    @staticmethod
    def of(fleet: Fleet) -> VantagePlaces:
        inside = {
            entry.name: frozenset[str](one.name for one in fleet.vantages if one.region == entry.region)
            for entry in fleet.clusters
            if len(fleet.outside_vantages(entry.region)) >= fleet.quorum
        }
        return VantagePlaces(
            quorum=fleet.quorum,
            inside=inside,
            region_of_vantage={vantage.name: vantage.region for vantage in fleet.vantages},
            region_of_cluster=fleet.region_of,
        )

    def is_inside(self, vantage: str, cluster: ClusterName) -> bool:
        return vantage in self.inside.get(cluster, ())

    def agree(self, cluster: ClusterName, has_failed: Mapping[str, bool]) -> bool:
        """Whether a quorum has seen failures, and no outside vantage has seen only passes."""
        return sum(has_failed.values()) >= self.quorum and all(
            failed or self.is_inside(vantage, cluster) for vantage, failed in has_failed.items()
        )
