"""Simulation checks ("oracles") of the controller's DNS changes. Their `see` methods inspect every version of every zone.

A managed record set is never empty (invariant I13), other records stay untouched (I14), and no change is based on a stale read
or counts as done before the name servers serve it (I15).
"""

from failover.lab.fakes.routed_name import OFF_CHECK
from failover.lab.simulation import trace
from failover.lab.simulation.world import SimulatedWorld
from failover.model.journal import StepDone
from failover.model.plan import RunKind
from failover.model.records import RecordSet, RecordType
from failover.model.steps import ChangeRecordsStep, Phase

from .base import DECISION_DELAY_S, Oracle, Runs

MANAGED_NAMES = frozenset({"shop.example.test.", "ledger.example.test."})


class NeverEmpty(Oracle):
    invariant, about = (
        "I13",
        (
            "a managed record set is never empty, and an automatic run removes only the "
            "addresses of clusters that it moves traffic away from"
        ),
    )

    def see(self, event: trace.Event) -> None:
        if isinstance(event, trace.Published):
            found = {item.name: item for item in event.record_sets}
            for name in MANAGED_NAMES:
                self.must(name in found and bool(found[name].values), event.at, f"DNS name {name} is empty")
            for held in event.routed.values():
                on = any(one.weight and one.check != OFF_CHECK for one in held.records)
                self.must(
                    on or not event.by,
                    event.at,
                    f"every routing record of DNS name {held.name} is disabled, but at least one must stay enabled",
                )
        if isinstance(event, trace.Applied) and event.kind == "records" and event.change is not None:
            run = self.runs.of_intent(event.intent)
            if run is None or not run.unplanned:
                return
            for item in event.answers:
                self._check_removals(event, item.before, item.after, event.change.application)

    def _check_removals(
        self, event: trace.Applied, before: RecordSet | None, after: RecordSet, application: str
    ) -> None:
        for value in set(before.values if before else ()) - set(after.values):
            cluster = self.world.cluster_at(value)
            run = self.runs.of_intent(event.intent)
            if cluster is None or run is None:
                continue
            self.must(
                cluster in run.plan.sources,
                event.at,
                f"run {run.id} removes cluster {cluster} from DNS name {after.name}, although the "
                "run is not meant to move traffic away from that cluster",
            )


class OnlyOwnNames(Oracle):
    invariant, about = (
        "I14",
        "only DNS names managed by failover are changed, never NS, SOA or DS records",
    )

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        published = [item for zone in self.world.zones.values() for item in zone.current.record_sets.values()]
        self.own = {*MANAGED_NAMES, *(one.dns.name for one in world.policy.databases if one.dns)}
        self.others = {item.key: item for item in published if item.name not in self.own}

    def see(self, event: trace.Event) -> None:
        if not isinstance(event, trace.Published):
            return
        others = {item.key: item for item in event.record_sets if item.name not in self.own}
        if event.by:
            changed = sorted(
                key for key in {*others, *self.others} if others.get(key) != self.others.get(key)
            )
            self.must(
                not changed,
                event.at,
                f"{event.by} changed the DNS records {changed}, which are not managed by failover",
            )
            kinds = {item.record_type for item in event.record_sets if item.name in MANAGED_NAMES}
            self.must(
                kinds <= {RecordType.A, RecordType.AAAA, RecordType.CNAME},
                event.at,
                f"the managed DNS names have the record types {kinds}, but only A, AAAA and CNAME are allowed",
            )
        self.others = others


class NoStalePlan(Oracle):
    invariant, about = (
        "I15",
        (
            "a DNS change may replace only the value that the controller read, and is done only when the "
            "name servers serve it. A drain must then wait for the old TTL to expire"
        ),
    )
    sees_reads = True

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self.verified_at: dict[tuple[str, str], float] = {}
        self.answered_at: dict[str, float] = {}
        """By zone: when any of its servers was last able to answer."""

    def see(self, event: trace.Event) -> None:
        for zone in self.world.zones.values():
            if any(server.answers for server in zone.servers):
                self.answered_at[zone.zone.name] = event.at
        if isinstance(event, trace.Applied):
            if event.kind == "records":
                assert isinstance(event.expected, tuple)
                assert isinstance(event.seen, tuple)
                same = list(map(_content, event.expected)) == list(map(_content, event.seen))
                self.must(
                    same,
                    event.at,
                    f"change {event.intent} expected to replace the DNS records {event.expected}, but the zone had {event.seen}",
                )
            elif event.kind == "scale":
                self._check_ttl_wait(event)
        if isinstance(event, trace.Journaled) and isinstance(event.entry.entry, StepDone):
            self._check_published(event, event.entry.entry)

    def _check_published(self, event: trace.Journaled, done: StepDone) -> None:
        run = self.runs.by_id.get(event.entry.run)
        step = next((one for one in run.plan.steps if one.id == done.step), None) if run else None
        if run is None or not isinstance(step, ChangeRecordsStep):
            return
        self.verified_at[run.id, step.application] = event.at
        zone = next(one for one in self.world.zones.values() if one.zone.name == step.zone)
        silent_s = event.at - self.answered_at.get(step.zone, float("-inf"))
        self.must(
            silent_s < DECISION_DELAY_S,
            event.at,
            f"step {done.step} is marked done, although no name server of {step.zone} has answered for {silent_s:.1f} s",
        )
        wanted = [change.after for change in step.changes]
        if any(_content(zone.as_planned(zone.current, one)) != _content(one) for one in wanted):
            return  # the zone has changed since the step was verified
        for server in (one for one in zone.servers if one.answers):
            for item in wanted:
                served = _content(zone.as_planned(zone.seen_by(server), item))
                self.must(
                    served == _content(item),
                    event.at,
                    f"step {done.step} is marked done, but name server {server.name} serves {served} instead of the new records",
                )

    def _check_ttl_wait(self, event: trace.Applied) -> None:
        """Check that a drain removes replicas of its source only after the old TTL has passed since the DNS change was
        verified.
        """
        run, step = self.runs.of_intent(event.intent), self.runs.step_of(event.intent)
        if run is None or run.plan.run_kind is not RunKind.DRAIN or event.target not in run.plan.sources:
            return
        if step is None or step.phase is not Phase.RELEASE:
            return  # a single writer stops before it starts elsewhere
        if (run.id, step.application) in self.verified_at:
            waited = event.at - self.verified_at[run.id, step.application]
            self.must(
                waited >= self.world.ttl_s(step.application),
                event.at,
                f"run {run.id} scales down replicas in cluster {event.target} {waited:.1f} s "
                "after its DNS change, before the TTL has expired",
            )


def _content(item: RecordSet | None) -> tuple[object, ...]:
    """The record set's values, with their weights if it has any."""
    if item is None:
        return ()
    return tuple(zip(item.values, item.weights, strict=True)) if item.weights else tuple(sorted(item.values))


DNS = (NeverEmpty, OnlyOwnNames, NoStalePlan)
