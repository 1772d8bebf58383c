"""Groups the clusters' health verdicts into outages, the units that automation plans for.

An outage is a confirmed loss of clusters in one region, one application's failure in one cluster, or a flapping region.
Clusters that are DOWN call for an evacuation. The other cases call for a steering, which moves traffic away but leaves the
cluster's workloads running. A `Judgement` holds the current verdicts of all clusters.
"""

from collections.abc import Collection, Iterable, Iterator
from math import inf

from failover.controller.state.context import Context
from failover.controller.state.new_names import is_unpublished
from failover.controller.state.starting import is_outside_writer_region, starting_clusters
from failover.controller.state.stopped import stops_or_starts
from failover.health.shared_outages import SharedOutages, may_be_chance, shared_outages
from failover.model.dns_names import absolute_name, canonical_value
from failover.model.endpoints import endpoint_values
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind, RegionName, Subject
from failover.model.plan import RunKind
from failover.model.policy import Application, ClusterEntry, Fleet, WorkloadRef
from failover.model.service import VERDICT_CAUSES
from failover.model.suspensions import why_not_adaptive
from failover.model.values import replace, value_type
from failover.model.verdict import IntermittentFailure, Judgement, SignalState, Verdict, VerdictKind
from failover.planner.records.record_changes import values_of

RECONSIDER_S = 10.0
"""The interval between decisions on a flapping region, which may flap for hours after its traffic has moved."""


@value_type
class Outage:
    """Failing clusters (`sources`) of one region that automation may move traffic away from.

    `applications` is set if only those applications fail there. `beside` means that these clusters only lose their traffic,
    while others in the region are evacuated. `failing_percent` is below 100 for flapping clusters, which are never confirmed
    down. They keep their traffic while they are `quiet`, and the `spared` applications are left to suspensions.
    """

    region: RegionName
    run_kind: RunKind
    sources: tuple[ClusterName, ...]
    applications: tuple[ApplicationName, ...] = ()
    beside: bool = False
    failing_percent: int = 100
    quiet: bool = False
    spared: frozenset[ApplicationName] = frozenset()

    @property
    def key(self) -> str:
        names = "+".join(self.sources if self.beside else self.applications)
        return f"{self.region}/{names}" if names else self.region


def domain_of(fleet: Fleet, region: RegionName, sources: tuple[ClusterName, ...]) -> Domain:
    """Return the domain that names the run: the cluster if it is the only one of several in its region to fail, else the region."""
    if len(sources) == 1 and sum(entry.region == region for entry in fleet.clusters) > 1:
        return Domain(kind=DomainKind.CLUSTER, name=sources[0])
    return Domain(kind=DomainKind.REGION, name=region)


def next_outage(judgement: Judgement, fleet: Fleet) -> tuple[Outage, float] | None:
    """The outage that is confirmed next if no probe succeeds, and the seconds until then."""
    failing: dict[RegionName, list[Verdict]] = {}
    for verdict in judgement.verdicts:
        if (
            verdict.kind.no_longer_serves
            and verdict.subject.application is None
            and (region := fleet.region_of.get(verdict.subject.cluster))
        ):
            failing.setdefault(region, []).append(verdict)
    found = []
    for region, verdicts in failing.items():
        down = [verdict for verdict in verdicts if verdict.kind is VerdictKind.DOWN]
        left_s = max(
            inf if verdict.confirming_s is None else verdict.confirm_needed_s - verdict.confirming_s
            for verdict in verdicts
        )
        if 0 < left_s < inf:
            sources = tuple(sorted(verdict.subject.cluster for verdict in down or verdicts))
            found.append(
                (
                    Outage(
                        region=region,
                        run_kind=RunKind.EVACUATION if down else RunKind.STEERING,
                        sources=sources,
                    ),
                    left_s,
                )
            )
    return min(found, key=lambda pair: pair[1], default=None)


class OutageFinder:
    """Groups verdicts into outages, waiting briefly while more clusters of the same region are starting to fail."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._settling: dict[RegionName, float] = {}
        self._shared: SharedOutages = {}

    def find(self, judgement: Judgement) -> list[Outage]:
        """Return the confirmed outages, followed by the flapping regions."""
        found = self._confirmed_outages(judgement)
        for case in self._flapping(judgement):
            if not any(
                one.region == case.region
                and (not one.applications or case.applications in ((), one.applications))
                for one in found
            ):
                found.append(case)
        return found

    def is_recovering(self, case: Outage) -> bool:
        """Whether the case's application was down everywhere, and has begun to recover since the case was found."""
        context, shared = self._context, filter(None, map(self._shared.get, case.applications))
        return any(context.now().mono < one.until_mono and one.is_ending(context.judgement) for one in shared)

    def _flapping(self, judgement: Judgement) -> Iterator[Outage]:
        context = self._context
        if not (suspects := context.checks.logs.flapping) or judgement.warm_up:
            return
        single = context.observed.single_by_volume()
        for case in self._by_region(judgement.intermittent):
            there = [one for one in context.policy.applications if set(one.clusters) & set(case.sources)]
            spared = frozenset(one.name for one in there if self._can_be_suspended(one, case.sources, single))
            if len(spared) < len(there):
                yield replace(case, spared=spared)
        for application in (one for one in context.policy.applications if one.name in suspects):
            values = (context.services.of(application.name, one) for one in suspects[application.name])
            for case in self._by_region(one.flapping for one in values if one.flapping and one.has_clients):
                if not self._can_be_suspended(application, case.sources, single):
                    yield replace(case, applications=(application.name,))

    def _by_region(self, failures: Iterable[IntermittentFailure]) -> Iterator[Outage]:
        fleet, found = self._context.policy.fleet, dict[RegionName, list[IntermittentFailure]]()
        since = self._context.now().mono - fleet.timing.evidence_max_age_s
        for one in failures:
            if region := fleet.region_of.get(one.cluster):
                found.setdefault(region, []).append(one)
        for region, items in found.items():
            yield Outage(
                region=region,
                run_kind=RunKind.STEERING,
                sources=tuple(sorted(one.cluster for one in items)),
                failing_percent=min(90, *(int(one.percent) // 10 * 10 for one in items)),
                quiet=any(one.ending or len(one.seen_since(since)) < fleet.quorum for one in items),
            )

    def _can_be_suspended(
        self, application: Application, sources: tuple[ClusterName, ...], single: Collection[WorkloadRef]
    ) -> bool:
        """Whether the application asks for it, has checks that can find an outlier, and is in DNS elsewhere."""
        context = self._context
        if why_not_adaptive(application, single):
            return False
        comparable = application.data_probe is not None or context.checks.passes_of(application.name)
        if not comparable or context.checks.duty(application.name).unchecked:
            return False
        return any(one not in sources for one in context.services.published(application.name))

    def _confirmed_outages(self, judgement: Judgement) -> list[Outage]:
        fleet = self._context.policy.fleet
        found: list[Outage] = []
        failing = {
            fleet.region_of.get(verdict.subject.cluster)
            for verdict in judgement.verdicts
            if verdict.kind.no_longer_serves
        }
        if not failing:
            self._settling.clear()
            return found
        for region in fleet.regions():
            if region not in failing:
                self._settling.pop(region, None)
                continue
            entries = [entry for entry in fleet.clusters if entry.region == region]
            found += self._region_outages(region, entries, judgement)
        taken = {cluster for case in found for cluster in case.sources}
        recovering = self._recovering_applications(judgement, taken)
        for verdict in judgement.verdicts:
            subject = verdict.subject
            if subject.application is None or subject.application in recovering or subject.cluster in taken:
                continue
            if (
                verdict.kind.no_longer_serves
                and verdict.confirmed
                and not self._is_on_standby(subject)
                and not self._fails_like_the_others(subject.application, verdict)
            ):
                region = fleet.cluster(subject.cluster).region
                found.append(
                    Outage(
                        region=region,
                        run_kind=RunKind.STEERING,
                        sources=(subject.cluster,),
                        applications=(subject.application,),
                    )
                )
        return found

    def _fails_like_the_others(self, application: ApplicationName, verdict: Verdict) -> bool:
        context = self._context
        others = context.checks.duty(application).serving - {verdict.subject.cluster}
        values = (context.services.of(application, one) for one in others)
        return may_be_chance(verdict, [one.share or 0.0 for one in values if one.cause not in VERDICT_CAUSES])

    def _recovering_applications(self, judgement: Judgement, lost: set[ClusterName]) -> set[ApplicationName]:
        """The applications that were just down in all their clusters, and have begun to recover."""
        policy = self._context.policy
        down = (one.subject for one in judgement.verdicts if one.kind.no_longer_serves)
        failing = {one.application for one in down if one.cluster not in lost}
        in_dns = {
            one.name: [
                verdict
                for cluster in one.clusters
                if cluster not in lost and cluster in policy.fleet.region_of
                if (verdict := judgement.of(Subject(cluster=cluster, application=one.name)))
                if self._is_published(one, cluster)
            ]
            for one in policy.applications
            if one.name in failing
        }
        self._shared = shared_outages(self._shared, in_dns, policy.fleet.timing, self._context.now().mono)
        return {name for name, one in self._shared.items() if one.is_ending(judgement)}

    def _is_on_standby(self, subject: Subject) -> bool:
        """Whether the application is on standby in this cluster, so that a failing probe is expected.

        That is so if the cluster gets none of its traffic, and runs either no replicas or only replicas next to a standby
        database. A stopped application's probe is expected to fail too, and so is the probe until a first deploy has
        published a name.
        """
        policy, observed = self._context.policy, self._context.observed
        application = next((one for one in policy.applications if one.name == subject.application), None)
        refs = application.workloads_at(subject.cluster) if application is not None else ()
        seen = observed.inventories.get(subject.cluster)
        if application is None or not refs or seen is None:
            return False
        runs = any((state := seen.workload(ref)) is None or state.wanted for ref in refs)
        if (application.has_zero_replicas and not runs) or stops_or_starts(self._context, application):
            return True
        if is_unpublished(self._context, application):
            return True
        published = [subject.cluster] if self._is_published(application, subject.cluster) else []
        if subject.cluster in starting_clusters(self._context, application, published):
            return True
        return not published and (
            not runs or is_outside_writer_region(self._context, application, subject.cluster)
        )

    def _is_published(self, application: Application, cluster: ClusterName) -> bool:
        entry = self._context.policy.fleet.cluster(cluster)
        for name in application.dns:
            own = {
                canonical_value(name.record_type, value) for value in endpoint_values(entry, name.record_type)
            }
            zone = self._context.observed.zones.get(name.zone)
            for item in zone.record_sets if zone is not None else ():
                if item.key == (absolute_name(name.name), name.record_type.value) and own & values_of(
                    name, item
                ):
                    return True
        return False

    def _region_outages(
        self, region: RegionName, entries: list[ClusterEntry], judgement: Judgement
    ) -> Iterator[Outage]:
        """Yield a region's outages: an evacuation for clusters that are DOWN, and a steering for others that no longer serve."""
        verdicts = [(entry.name, judgement.of_cluster(entry.name)) for entry in entries]
        gone = [
            (name, item)
            for name, item in verdicts
            if item is not None and item.kind.no_longer_serves and (item.confirmed or item.data_confirmed)
        ]
        if not gone:
            self._settling.pop(region, None)
            return
        if self._awaits_more_verdicts(region, [item for _, item in verdicts if item is not None]):
            return
        lost = sorted(name for name, item in gone if item.kind is VerdictKind.DOWN and item.confirmed)
        rest = sorted(name for name, _ in gone if name not in lost)
        if lost:
            yield Outage(region=region, run_kind=RunKind.EVACUATION, sources=tuple(lost))
        if rest:
            yield Outage(region=region, run_kind=RunKind.STEERING, sources=tuple(rest), beside=bool(lost))

    def _awaits_more_verdicts(self, region: RegionName, verdicts: Iterable[Verdict]) -> bool:
        """Whether to wait a little for further verdicts: the data plane usually fails just before the control plane."""
        timing = self._context.policy.fleet.timing
        falling = [item for item in verdicts if _is_unsettled(item)]
        if not falling:
            return False
        now = self._context.now().mono
        since = self._settling.setdefault(region, now)
        return now - since < timing.interval_s + timing.timeout_s


def _is_unsettled(verdict: Verdict) -> bool:
    """Whether a verdict is about to change: not confirmed yet, or without an agreed control-plane state."""
    if verdict.kind.no_longer_serves:
        if not verdict.confirmed:
            return True
        return verdict.kind is VerdictKind.DATA_PLANE_DOWN and verdict.control.state is not SignalState.UP
    return verdict.first_failure_mono is not None and verdict.kind in (
        VerdictKind.PATH_PROBLEM,
        VerdictKind.UNKNOWN,
    )
