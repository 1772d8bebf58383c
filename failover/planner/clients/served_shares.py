"""Compares the share of clients that a DNS name serves before and after a change, and refuses a change that lowers it (I56).

The planner checks this for a planned move or a manual evacuation, and every run checks it just before each DNS change. Removing
a dead address never lowers the share. Removing a working one does, if a dead one stays: with three addresses, a third of the
clients fail before and half of them afterwards.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import field
from fractions import Fraction

from failover.model.ids import ClusterName, ZoneName
from failover.model.policy import Application, WorkloadRef
from failover.model.reasons import Refusal
from failover.model.records import RecordChange
from failover.model.values import replace, value_type
from failover.planner.clients.latest_probes import LatestProbes
from failover.planner.clients.ready_threshold import MIN_READY_SHARE
from failover.planner.clients.service import Need, service
from failover.planner.records.clients import Clients

CLEARLY_WORSE = Fraction(1, 100)
"""A change is refused if at least this additional share of clients would fail."""
MORE_ERRORS = Fraction(3, 2)
"""Below this ratio, two clusters may have the same fault."""
PROBE_OVERRIDES = frozenset({"dead-endpoint", "not-healthy"})
"""A person who overrides one of these rules says that a cluster serves although its probes fail."""

ReplicaCounts = Mapping[tuple[ClusterName, WorkloadRef], int]
"""Ready replicas. A missing entry is unknown."""


@value_type
class ServedShares:
    """Compares the share of one application's clients that is served before and after a DNS change.

    * `ready`, `ready_after`: the ready replicas now, and once DNS has changed.
    * `after_loss`: the change responds to an outage, so clients also count as failing where too few replicas are ready. Planned
    moves have a separate rule for that, which accepts the baseline replicas.
    * `can_wait`: the check is repeated in a moment, so one failed probe of a cluster that gains clients is enough to refuse.
    * `overrides`: the safety rules that a person has overridden.
    * `failing`: the share of requests that fail in the clusters which serve only some.
    * `failing_checks`: the clusters in which the application's requests were measured to fail.
    * `measured`: the share of requests that fail lately by the application's checks.
    * `ready_share`: a cluster serves all its clients with this share of the replicas that they need.
    """

    application: Application
    clients: Clients
    needs: Mapping[WorkloadRef, Need]
    probes: LatestProbes
    ready: ReplicaCounts
    ready_after: ReplicaCounts
    after_loss: bool
    can_wait: bool = False
    overrides: Collection[str] = ()
    failing: Mapping[ClusterName, Fraction] = field(default_factory=dict)
    failing_checks: Collection[ClusterName] = ()
    measured: Mapping[ClusterName, Fraction] = field(default_factory=dict)
    ready_share: Fraction = MIN_READY_SHARE

    def refusal(self, changes: Iterable[tuple[ZoneName, RecordChange]]) -> Refusal | None:
        """Refuses the first change after which clearly fewer clients of its DNS name are served.

        The clients of an application with a database follow its writer in any case, and probes do not show where that is.
        """
        if self.application.databases:
            return None
        for zone, change in changes:
            names = {
                name: change.before
                for name, held in self.clients.names.items()
                if (name.zone, held.key) == (zone, change.after.key) and change.before is not None
            }
            before = replace(self.clients, names=names)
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
        kept = {place: max(count, self.ready.get(place, 0)) for place, count in self.ready_after.items()}
        found = replace(self, after_loss=True, ready_after=kept)._compare(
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
        return replace(self, ready_share=MIN_READY_SHARE)._compare(
            label, before.observed, after.observed, failing
        )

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
        baseline = next((need.resting for need in self.needs.values()), {})
        had, gets = before.shares(baseline), after.shares(baseline)
        gaining = {name for name, share in gets.items() if share > had.get(name, 0)}
        surely = {
            name for name in gaining if self._fails(name) or (name not in had and self._is_unsteady(name))
        }
        down = sorted(surely.union(filter(self._likely_fails, gaining)))
        serving = gaining.difference(down).union(
            name
            for name in had.keys() - gaining
            if name in self.failing or self._serves(name, unless_down=bool(surely) or name in gets)
        )
        carried_before, carried = (
            self._servable_shares(before, self.ready),
            self._servable_shares(after, self.ready_after),
        )
        carried |= {name: carried.get(name, 1) * (1 - self.measured[name]) for name in lossy}
        served_before = sum(had.get(name, 0) * carried_before.get(name, 1) for name in serving)
        served = sum(gets.get(name, 0) * carried.get(name, 1) for name in serving)
        if served_before - served < CLEARLY_WORSE:
            return None
        down = sorted({*down, *lossy})
        short = sorted(name for name in gaining.difference(down) if carried.get(name, 1) < 1)
        causes = [
            *([f"{', '.join(down)}, where probes fail"] if down else []),
            *([f"{', '.join(short)}, where too few replicas are ready"] if short else []),
        ]
        return Refusal(
            code="capacity-floor",
            sentence=(
                f"an additional {round(100 * (served_before - served))} % of the clients of {label} would fail, because more "
                f"of them would go to {' and to '.join(causes) or 'clusters with too few replicas'}"
            ),
            evidence=(*down, *short),
            application=self.application.name,
            overridable=True,
        )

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
        heeded = not self.failing and PROBE_OVERRIDES.isdisjoint(self.overrides)
        return heeded and self.probes.likely_answers(cluster) is False

    def _is_empty(self, cluster: ClusterName, ready: ReplicaCounts) -> bool:
        needed = (ref for ref, need in self.needs.items() if need.follows_names)
        counts = {ready.get((cluster, one.ref)) for one in self.application.workloads}
        return counts == {0} or any(ready.get((cluster, ref)) == 0 for ref in needed)

    def _serves(self, cluster: ClusterName, *, unless_down: bool = False) -> bool:
        """Whether the cluster passes its probes and is not known to lack replicas. `unless_down`: one vantage that reaches it is
        enough, and so is having no probe results.
        """
        probes = self.probes
        if self._is_empty(cluster, self.ready) or probes.application_fails(cluster, self.application):
            return False
        if unless_down and (probes.is_unseen(cluster) or probes.is_reached_by_some(cluster)):
            return True
        return probes.likely_answers(cluster) is True

    def _servable_shares(self, clients: Clients, ready: ReplicaCounts) -> dict[ClusterName, Fraction]:
        """Return the share of each cluster's clients that its replicas can serve. Clusters whose replicas are unknown are left
        out.
        """
        found = {name: 1 - share for name, share in self.failing.items()}
        for ref, need in self.needs.items() if self.after_loss else ():
            for name, needed in service(clients, need, {}, floor=self.application.floor).needed.items():
                if needed and (name, ref) in ready:
                    found[name] = min(
                        found.get(name, Fraction(1)), ready[name, ref] / (self.ready_share * needed)
                    )
        return found
