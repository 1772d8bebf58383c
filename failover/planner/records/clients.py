"""Works out from an application's DNS records which clusters its clients reach, and in what proportion.

For example, weights of 3 for `east` and 1 for `west` give shares of 3/4 and 1/4. The planner uses the shares to check that each
cluster has enough replicas. Baseline replicas, weights and shares are those of normal operation. `held` is a record set as read
from its zone, and `held.resting` remembers the baseline weights of the values that failover has changed.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from fractions import Fraction
from functools import cached_property

from failover.model.dns_names import absolute_name, canonical_value
from failover.model.endpoints import PublishedValues
from failover.model.ids import ClusterName, ZoneName
from failover.model.members import Routing, Weight, WithheldValues
from failover.model.policy import Application
from failover.model.ratios import Exact, quotient, sum_of
from failover.model.record_families import client_parts, has_uneven_families
from failover.model.records import RecordChange, RecordSet, RecordType
from failover.model.values import replace
from failover.model.zones import DNSName, Publish
from failover.planner.clients.estimate import Shares, divisions_by_location
from failover.planner.clients.replica_load import ASSUMED_LOAD, ReplicaLoad
from failover.planner.clients.sizing import usual_load

ClusterWeights = dict[ClusterName, Exact]
Values = PublishedValues


@dataclass(frozen=True)
class Clients:
    """The record sets of one application. `values`: each cluster's record values, by record type.

    All DNS names are assumed to have equally many clients. Under latency routing, clients are divided like the baseline
    replicas.
    """

    names: Mapping[DNSName, RecordSet]
    values: Values
    clusters: Collection[ClusterName]
    known: bool
    """Whether DNS tells where all clients go: the application has DNS names, and each was read from some zone and points into the
    fleet.
    """
    withheld: Mapping[DNSName, frozenset[str]] = field(default_factory=dict)
    """The values that the provider's health checks keep out of the answers. They count only in `observed`."""
    as_observed: bool = False
    standbys: frozenset[ClusterName] = frozenset()
    load: ReplicaLoad = ASSUMED_LOAD
    """The usual load. It decides whether a standby is large enough for a share of the clients."""
    _shares: dict[object, Shares] = field(default_factory=dict, init=False, compare=False, repr=False)
    """Results by their arguments. A plan asks for the same shares several times for each workload."""

    @property
    def observed(self) -> Clients:
        """The same, with the `shares` that name servers really give. Plans aim at the weights, since health checks come and go."""
        return replace(self, as_observed=True) if self.withheld else self

    @property
    def ttl_s(self) -> int:
        """The time over which clients follow a change."""
        return max((held.ttl or name.ttl for name, held in self.names.items()), default=0)

    def after(self, changes: Iterable[tuple[ZoneName | None, RecordChange]]) -> Clients:
        """Returns the state after these record changes, which may send clients to a destination outside the fleet."""
        changed = {(zone, change.after.key): change.after for zone, change in changes}
        if not changed:
            return self
        names = {name: changed.get((name.zone, held.key), held) for name, held in self.names.items()}
        inside = all(
            self._answered_weights(name, held) for name, held in names.items() if held is not self.names[name]
        )
        return replace(self, names=names, known=self.known and inside)

    def shares(self, baseline: Mapping[ClusterName, int]) -> Shares:
        """Returns the share of clients for each cluster in the DNS answers. `baseline`: the baseline replicas."""
        if self.as_observed:
            return self._observed_shares(baseline)
        key = ("now", *baseline.items())
        if (found := self._shares.get(key)) is None:
            found = self._shares[key] = _mean_shares(
                _effective_weights(held, self._answered_weights(name, held), baseline)
                for name, held in self.names.items()
            )
        return dict(found)

    @property
    def by_location(self) -> bool:
        """Whether a name sends each client to the nearest cluster, or to that of its country."""
        return any(held.routing is Routing.LATENCY or held.by_place for held in self.names.values())

    def divisions(
        self, shares: Mapping[ClusterName, Fraction], baseline_shares: Mapping[ClusterName, Fraction]
    ) -> Collection[Mapping[ClusterName, Fraction]]:
        """The ways in which clients may really divide, given these `shares`. Only routing by location leaves that open."""
        return divisions_by_location(shares, baseline_shares) if self.by_location else (shares,)

    def _observed_shares(self, baseline: Mapping[ClusterName, int]) -> Shares:
        """The shares add up to less than 1 if the provider sends more clients than usual to a record outside the fleet."""
        names = {name: held for name, held in self.names.items() if self._answered_weights(name, held)}
        found: dict[ClusterName, Fraction] = {}
        for name, held in names.items():
            served = held.as_served(self.withheld[name]) if name in self.withheld else held
            staying = min(Fraction(1), _share_in_fleet(served) / _share_in_fleet(held))
            weights = _effective_weights(served, self._answered_weights(name, served), baseline)
            for one, share in _mean_shares([weights]).items():
                found[one] = found.get(one, 0) + share * staying / len(names)
        return found

    def staying_in_fleet(self, baseline: Mapping[ClusterName, int]) -> Fraction:
        """The part of the fleet's usual clients that DNS still sends to the fleet. `shares` divides only those.

        If a name has three clusters and one address outside the fleet, the fleet usually gets 3/4 of its clients. Without one
        cluster it gets 2/3, which is 8/9 of the usual. Under routing by location, all of them may stay.
        """
        if self.by_location or not self.known:
            return Fraction(1)
        staying = []
        for name, held in self.names.items():
            inside = sum(self._answered_weights(name, held).values())
            usual = sum(self._baseline_weights(name, held, baseline, ()).values())
            outside = sum(_exact(held.weight_of(value)) if held.weights else 1 for value in held.answered)
            outside -= inside
            # The clients of an outside record that the provider withholds come to the fleet.
            foreign = {member.value for member in held.members if member.foreign}
            if foreign.intersection(self.withheld.get(name, ())) or not 0 < inside < usual:
                return Fraction(1)
            staying.append(quotient(inside, inside + outside) / quotient(usual, usual + outside))
        return max(staying)

    def baseline_shares(
        self, baseline: Mapping[ClusterName, int], beside: Collection[ClusterName] = ()
    ) -> Shares:
        """Returns the baseline shares, when nothing awaits failback. `beside`: clusters without baseline replicas that also get
        clients.

        A routing record that the policy does not list keeps its owner's weight.
        """
        key = (frozenset(beside), *baseline.items())
        if (found := self._shares.get(key)) is None:
            found = self._shares[key] = _mean_shares(
                _effective_weights(held, self._baseline_weights(name, held, baseline, beside), baseline)
                for name, held in self.names.items()
            )
        return dict(found)

    @cached_property
    def listed(self) -> frozenset[ClusterName]:
        """The clusters that the policy lists for any DNS name."""
        return frozenset(one for name in self.names for one in name.clusters)

    @cached_property
    def normally_published(self) -> frozenset[ClusterName]:
        """The clusters that get clients whenever they serve. Excludes standby clusters, and DNS names that publish only one
        cluster.
        """
        return frozenset(
            one
            for name, held in self.names.items()
            for one in (name.clusters if self.known and not _publishes_one(name) else ())
            if self._baseline_weight(name, held, one)
        )

    @cached_property
    def whole(self) -> frozenset[ClusterName]:
        """The clusters that get their full share of some DNS name, as at the end of a failback."""
        return frozenset(
            one
            for name, held in self.names.items()
            for one in self._answered_weights(name, held)
            if not any(rest.value in self.values[name.record_type, one] for rest in held.resting)
        )

    @cached_property
    def secondaries(self) -> frozenset[ClusterName]:
        """The clusters whose secondary record is on. The provider sends clients there if its health check of the primary fails."""
        return frozenset(
            one
            for name, held in self.names.items()
            if held.routing in (Routing.FAILOVER, Routing.SWITCHED)
            for value in held.values
            if held.is_standby(value) and held.weight_of(value)
            for one in self.clusters
            if canonical_value(name.record_type, value) in self.values.get((name.record_type, one), ())
        )

    @cached_property
    def has_raised_standby(self) -> bool:
        """Whether a weighted DNS name sends clients to a routing record whose owner gave it weight 0."""
        weighted = (held for held in self.names.values() if held.routing is Routing.WEIGHTED)
        return any(held.is_standby(value) for held in weighted for value in held.answered)

    def _answered_weights(self, name: DNSName, held: RecordSet) -> ClusterWeights:
        kind, found = name.record_type, ClusterWeights()
        weights = {
            canonical_value(kind, one): _exact(held.weight_of(one)) if held.weights else 1
            for one in held.answered
        }
        for one in dict.fromkeys(self.clusters):
            for value in self.values.get((kind, one), ()):
                if weight := weights.get(value):
                    found[one] = found.get(one, 0) + weight
        return found

    def _baseline_weights(
        self,
        name: DNSName,
        held: RecordSet,
        baseline: Mapping[ClusterName, int],
        beside: Collection[ClusterName],
    ) -> ClusterWeights:
        weights = {
            one: weight
            for one in (self.clusters if held.steered else name.clusters)
            if (baseline.get(one) or one in beside)
            and (weight := self._baseline_weight(name, held, one, raised=one in beside))
        }
        if _publishes_one(name):
            return dict(list(weights.items())[:1])
        if held.steered or not (standbys := self.standbys.intersection(weights).difference(beside)):
            return weights
        # An unpublished standby that is too small for its share is a reserve: its replicas have no clients.
        least = self.load.utilisation * sum(baseline.get(one, 0) for one in weights) / sum(weights.values())
        idle = standbys - self._answered_weights(name, held).keys()
        return {
            one: weight
            for one, weight in weights.items()
            if one not in idle or baseline[one] >= least * weight
        }

    def _baseline_weight(
        self, name: DNSName, held: RecordSet, cluster: ClusterName, *, raised: bool = False
    ) -> Exact:
        """Returns the cluster's baseline weight. With `raised`, a standby record counts with its current weight."""
        values = self.values.of(name, cluster)
        if not held.weights:
            return len(values)
        weights = (
            (held.weight_of(one) if raised else 0)
            if held.is_standby(one)
            else held.baseline_weight(one)
            if one in held.values
            else (0 if held.steered else max(map(held.baseline_weight, held.values)))
            for one in values
        )
        return sum(map(_exact, weights))


def clients_of(
    application: Application,
    record_sets: Mapping[tuple[ZoneName, str, str], RecordSet],
    values: Values,
    clusters: Collection[ClusterName],
    withheld: WithheldValues | None = None,
) -> Clients:
    """Builds an application's `Clients`. `record_sets`: from the zones that were read. `clusters`: those that a DNS name may point
    to.
    """
    keys = {name: (absolute_name(name.name), name.record_type.value) for name in application.dns}
    names = {
        name: held for name, key in keys.items() if (held := record_sets.get((name.zone, *key))) is not None
    }
    found = Clients(names, values, clusters, known=False)
    leading = {
        keys[name] for name, held in names.items() if found._answered_weights(name, replace(held, weights=()))
    }
    own = {
        name: some
        for name, held in names.items()
        if withheld and held.steered and (some := withheld.get((name.zone, held.name)))
    }
    return Clients(
        names,
        values,
        clusters,
        known=bool(keys) and leading == set(keys.values()),
        withheld=own,
        standbys=standbys_of(application),
        load=usual_load(application),
    )


def standbys_of(application: Application) -> frozenset[ClusterName]:
    """The clusters that are in a later placement group, and in no workload's first."""
    first, later = set[ClusterName](), set[ClusterName]()
    for rules in (one.placement for one in application.workloads):
        lowest = min((rule.group for rule in rules), default=0)
        for rule in rules:
            (first if rule.group == lowest else later).add(rule.cluster)
    return frozenset(later - first)


def _share_in_fleet(held: RecordSet) -> Fraction:
    shares = held.shares()
    return 1 - sum((shares.get(one.value, Fraction()) for one in held.members if one.foreign), Fraction())


def _publishes_one(name: DNSName) -> bool:
    return name.publish is Publish.FIRST or name.record_type is RecordType.CNAME


def _exact(weight: Weight) -> Exact:
    return weight if isinstance(weight, int) else Fraction(weight)


def _effective_weights(
    held: RecordSet, weights: ClusterWeights, baseline: Mapping[ClusterName, int]
) -> ClusterWeights:
    if held.routing is Routing.LATENCY and any(baseline.get(one) for one in weights):
        return {one: baseline.get(one, 0) for one in weights}
    if has_uneven_families(held.members):  # the values of a steered name are cluster names
        plain = {str(one): part if isinstance(part, int) else float(part) for one, part in weights.items()}
        return {ClusterName(one): part for one, part in client_parts(held.members, plain).items()}
    return weights


def _mean_shares(by_name: Iterable[ClusterWeights]) -> Shares:
    some, parts = [weights for weights in by_name if weights], defaultdict[ClusterName, list[Fraction]](list)
    for weights in some:
        whole = sum(weights.values()) * len(some)
        for one, weight in weights.items():
            parts[one].append(quotient(weight, whole))
    return {one: sum_of(own) if len(own) > 1 else own[0] for one, own in parts.items()}
