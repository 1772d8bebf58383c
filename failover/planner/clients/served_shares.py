"""The harm check: compares the requests that fail before and after a change of DNS or weights (I56).

The planner checks this for a planned move or a manual evacuation, and every run checks it just before each change. Removing a
working address does harm if a dead one stays: with three addresses, a third of the clients fail before and half of them
afterwards. Removing a dead one does harm only if the other replicas collapse.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import field
from fractions import Fraction

from failover.model.ids import ClusterName, ZoneName
from failover.model.policy import Application
from failover.model.reasons import Refusal
from failover.model.records import RecordChange
from failover.model.values import replace, value_type
from failover.planner.clients.latest_probes import LatestProbes
from failover.planner.clients.outlook import Outlook, ReplicaCounts, describe_shortage
from failover.planner.clients.replica_load import ReplicaLoad
from failover.planner.records.clients import Clients

CLEARLY_WORSE = Fraction(1, 100)
"""A change is refused if at least this additional share of clients would fail."""
PLANNED_OVERLOAD_MAX = Fraction(1, 20)
"""The same for an overload that a planned move would cause. Its stages and replicas come whole, so it cannot always avoid one."""
MORE_ERRORS = Fraction(3, 2)
"""Below this ratio, two clusters may have the same fault."""
AFTER_RECOVERY = ReplicaLoad(utilisation=Fraction(9, 10))
"""Once an outage is over, nothing justifies loading the other clusters' replicas more than usual, apart from rounding."""
PROBE_OVERRIDES = frozenset({"dead-endpoint", "not-healthy"})
"""A person who overrides one of these rules says that a cluster serves although its probes fail."""


@value_type
class ServedShares:
    """Compares the share of one application's clients that is served before and after a DNS change.

    * `outlook`: the present facts. `ready_after`: the ready replicas once DNS has changed.
    * `after_loss`: the change responds to an outage. Only then do workloads count of which it is unknown whom they serve: a
    planned move holds them to the `floor`.
    * `is_over`: the outage that the change responds to has ended.
    * `must_help`: the change is refused unless fewer requests fail.
    * `can_wait`: the check is repeated in a moment, so one failed probe of a cluster that gains clients is enough to refuse.
    * `overrides`: the safety rules that a person has overridden.
    * `failing_checks`: the clusters in which the application's requests were measured to fail.
    * `measured`: the share of requests that fail lately by the application's checks.
    """

    application: Application
    outlook: Outlook
    probes: LatestProbes
    ready_after: ReplicaCounts
    after_loss: bool
    must_help: bool = False
    is_over: bool = False
    can_wait: bool = False
    overrides: Collection[str] = ()
    failing_checks: Collection[ClusterName] = ()
    measured: Mapping[ClusterName, Fraction] = field(default_factory=dict)

    def refusal(self, changes: Iterable[tuple[ZoneName | None, RecordChange]]) -> Refusal | None:
        """Refuses the first change after which clearly fewer clients of its DNS name are served.

        The clients of an application with a database follow its writer in any case, and probes do not show where that is. Such a
        change is checked only to spare replicas that collapse.
        """
        may_collapse = self.application.load.collapses and self.application.beside is None
        if self.application.databases and not may_collapse:
            return None
        for zone, change in changes:
            if change.after.same_data(change.before):
                continue
            names = {
                name: change.before
                for name, held in self.outlook.clients.names.items()
                if (name.zone, held.key) == (zone, change.after.key) and change.before is not None
            }
            before = replace(self.outlook.clients, names=names)
            after = before.after([(zone, change)])
            label = change.after.label
            if after.known and (
                refusal := self._compare(label, before, after)
                or self._refuse_secondary_removal(label, before, after)
                or self._compare_as_observed(label, before, after)
                or self._compare_with_failing_standby(label, before, after)
            ):
                return refusal
        return None

    def _compare_as_observed(self, label: str, before: Clients, after: Clients) -> Refusal | None:
        """Compares again if the provider withholds clusters that serve. No plan has sized the others for those clients."""
        withheld = (ClusterName(one) for name in before.names for one in before.withheld.get(name, ()))
        serving = sorted(
            one for one in withheld if one in before.clusters and self._serves(one, unless_down=False)
        )
        if not serving:
            return None
        # A run keeps the replicas to which the provider still sends clients.
        kept = {
            place: max(count, self.outlook.ready.get(place, 0)) for place, count in self.ready_after.items()
        }
        found = replace(self, after_loss=True, must_help=False, ready_after=kept)._compare(
            label, before.observed, after.observed
        )
        cause = f"the DNS provider's health checks fail for {', '.join(serving)}"
        return found and replace(found, sentence=f"{found.sentence}; {cause}")

    def _compare_with_failing_standby(self, label: str, before: Clients, after: Clients) -> Refusal | None:
        """Compares again if a cluster joins that fails more requests than those where the clients are by now."""
        if not self.measured:
            return None
        had = before.observed.shares({})
        worst = max((self.measured.get(name, 0) for name in had), default=1)
        joining = after.shares({}).keys() - before.shares({}).keys()
        failing = [name for name in joining if self.measured.get(name, 0) > MORE_ERRORS * worst]
        if not failing:
            return None
        return self._compare(label, before.observed, after.observed, failing)

    def _refuse_secondary_removal(self, label: str, before: Clients, after: Clients) -> Refusal | None:
        """Refuses to switch off a secondary that serves while the primary fails: the provider may have sent all clients there."""
        leaving = sorted(
            name for name in before.secondaries - after.secondaries if self._serves(name, unless_down=True)
        )
        staying = sorted({*after.shares({}), *after.secondaries}) if leaving else []
        if not staying or not all(map(self._fails, staying)):
            return None
        return Refusal(
            code="capacity-floor",
            sentence=(
                f"removing the secondary {', '.join(leaving)} from DNS record {label} is unsafe: probes of the remaining clusters "
                f"{', '.join(staying)} fail, so the provider may have sent all clients to the secondary"
            ),
            evidence=tuple(staying),
            application=self.application.name,
            overridable=True,
        )

    def _compare(
        self, label: str, before: Clients, after: Clients, lossy: Collection[ClusterName] = ()
    ) -> Refusal | None:
        """Return a refusal if there is evidence that clearly fewer clients would be served.

        A cluster that leaves the name counts as serving only if probes show that. A cluster that gains clients counts as serving
        unless probes fail. Clients never move from an unobserved or disputed cluster to a failing one.
        `lossy` clusters fail their `measured` share while idle, so an overload comes on top.
        """
        # A name that divides its clients unlike the others has only a part of the load. The `floor` rule adds them all up.
        has_all_clients = before.shares(self.outlook.baseline) == self.outlook.shares
        needs = {
            ref: need
            for ref, need in self.outlook.needs.items()
            if self.after_loss or need.load.collapses or (need.follows_names and has_all_clients)
        }
        if self.is_over and not lossy:
            needs = {ref: replace(need, load=AFTER_RECOVERY) for ref, need in needs.items()}
        outlook = replace(self.outlook, clients=before, needs=needs, ready=self._counted(self.outlook.ready))
        had, gets = outlook.shares, after.shares(outlook.baseline)
        gaining = {name for name, share in gets.items() if share > had.get(name, 0)}
        unmeasured = gaining - outlook.errors.keys()
        surely_down = {
            name for name in unmeasured if self._fails(name) or (name not in had and self._is_unsteady(name))
        }
        down = surely_down.union(filter(self._likely_fails, unmeasured))
        unserved = down.union(
            name
            for name in had.keys() - gaining - outlook.errors.keys()
            if not self._serves(name, unless_down=bool(surely_down) or name in gets)
        )
        errors = {**outlook.errors, **dict.fromkeys(unserved, Fraction(1))}
        errors |= {name: self.measured[name] for name in lossy}
        outlook = replace(outlook, errors=errors, own_faults={*outlook.own_faults, *unserved, *lossy})
        # Clients whom the provider sends to a record outside the fleet are in neither estimate.
        now, then = outlook.now(), outlook.with_shares(gets, self._counted(self.ready_after))
        harm = (sum(had.values()) - now.failing) - (sum(gets.values()) - then.failing)
        if self.application.load.collapses:
            then = outlook.cautious.with_shares(gets, self._counted(self.ready_after))
        failing = sorted(name for name in gaining if errors.get(name) and name not in outlook.overloaded())
        short = sorted(name for name in gaining.difference(failing) if then.clusters[name].overloaded)
        collapsing = self.application.load.collapses and any(then.clusters[name].collapses for name in short)
        if self.must_help:
            tolerated = Fraction()
        else:
            tolerated = CLEARLY_WORSE if self.after_loss or failing else PLANNED_OVERLOAD_MAX
        if not collapsing and harm < tolerated:
            return None
        causes = [f"more of them would go to {', '.join(failing)}, where probes fail"] if failing else []
        causes += dict.fromkeys(describe_shortage(name, then.clusters[name]) for name in short)
        if harm >= CLEARLY_WORSE:
            effect = f"an additional {round(100 * harm)} % of the clients of {label} would fail"
        elif collapsing:
            effect = f"the clients of {label} would overload replicas that collapse"
        else:
            effect = f"no fewer clients of {label} would fail"
        return Refusal(
            code="capacity-floor",
            sentence=f"{effect}, because {' and '.join(causes) or 'too few replicas are ready'}",
            evidence=(*failing, *short),
            application=self.application.name,
            overridable=True,
        )

    def _counted(self, ready: ReplicaCounts) -> ReplicaCounts:
        """In a planned move the checks say whether a cluster without replicas serves: a request may start them."""
        return ready if self.after_loss else {place: count for place, count in ready.items() if count}

    def _fails(self, cluster: ClusterName) -> bool:
        """Whether the cluster's latest probes fail, and no person has overridden them."""
        if not PROBE_OVERRIDES.isdisjoint(self.overrides):
            return False
        probes = self.probes
        return (
            probes.answers(cluster) is False
            or (self.can_wait and probes.has_just_failed(cluster))
            or (
                self._is_empty(cluster, self.ready_after)
                and (
                    cluster in self.failing_checks
                    or probes.application_lacks_passes(cluster, self.application)
                )
            )
        )

    def _is_unsteady(self, cluster: ClusterName) -> bool:
        """A waiting step is checked again and again, so it would find a moment at which a lossy cluster's newest probe has passed."""
        patient = self.can_wait and not self.after_loss and PROBE_OVERRIDES.isdisjoint(self.overrides)
        return patient and self.probes.has_lately_failed(cluster, self.application)

    def _likely_fails(self, cluster: ClusterName) -> bool:
        """Clients that are known to fail do not wait for the vantages to agree about another cluster."""
        heeded = not self.outlook.errors and PROBE_OVERRIDES.isdisjoint(self.overrides)
        return heeded and self.probes.likely_answers(cluster) is False

    def _is_empty(self, cluster: ClusterName, ready: ReplicaCounts) -> bool:
        needed = (ref for ref, need in self.outlook.needs.items() if need.follows_names)
        counts = {ready.get((cluster, one.ref)) for one in self.application.workloads}
        return counts == {0} or any(ready.get((cluster, ref)) == 0 for ref in needed)

    def _serves(self, cluster: ClusterName, *, unless_down: bool = False) -> bool:
        """Whether the cluster passes its probes and is not known to lack replicas. `unless_down`: one vantage that reaches it is
        enough, and so is having no probe results.
        """
        probes = self.probes
        if self._is_empty(cluster, self.outlook.ready) or probes.application_fails(cluster, self.application):
            return False
        if unless_down and (probes.is_unseen(cluster) or probes.is_reached_by_some(cluster)):
            return True
        return probes.likely_answers(cluster) is True
