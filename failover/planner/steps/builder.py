"""Builds the steps of which all plans consist: add replicas, move a single writer, change DNS, wait for the old TTL, remove
replicas.

Each planner orders its steps through `needs`, the ids of the steps that must finish first. A step's id says what it does, so
that two plans name the same effect by the same id. A single writer is a workload that must never run in two places.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from functools import partial

from failover.model.autoscaler_names import autoscaler_text, limit_fields
from failover.model.codec import digest
from failover.model.dns_batches import split_changes
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName, StepId, ZoneName
from failover.model.inventory import Autoscaler, WorkloadState
from failover.model.ipv6_steps import IPV6_SUFFIX, follows_ipv4, is_ipv6_step
from failover.model.plan import ApplicationPlan, Shed
from failover.model.policy import WorkloadRef
from failover.model.records import CAPABILITIES, RecordChange, RecordType
from failover.model.steps import (
    ChangeRecordsStep,
    Phase,
    ProveGoneStep,
    ScaleField,
    ScaleStep,
    Step,
    WaitReadyStep,
    WaitStep,
)
from failover.model.values import replace, value_type
from failover.model.zones import DNSName
from failover.planner.fleet_view import FleetView

WAIT_MARGIN_S = 5.0
"""Added to the old TTL before a source is emptied: each resolver counts from its own last answer (I15)."""

TTL_WAIT_REASON = (
    "resolvers may use the old answer for its TTL of {ttl:g} s; the wait adds a margin of {margin:g} s"
)

ReadyTarget = tuple[ClusterName, WorkloadRef, int]


@value_type
class ApplicationSteps:
    """One application's part of a plan with its steps; no steps if it is left out."""

    plan: ApplicationPlan
    steps: tuple[Step, ...] = ()
    starved: Mapping[WorkloadRef, Mapping[ClusterName, int]] = field(default_factory=dict)
    """Clusters that the plan leaves too few replicas for their clients, each with the least that it needs."""
    spares_shed: int = 0
    """The part of `plan.unplaced` that had spare replacements until another application's plan shed them."""

    @property
    def without_room(self) -> int:
        """The replicas for which this plan found no place."""
        return self.plan.unplaced - self.spares_shed


@value_type
class Resize:
    """One workload in one cluster goes from `before` to `after` replicas."""

    cluster: ClusterName
    workload: WorkloadRef
    before: int
    after: int
    reason: str
    autoscaler: Autoscaler | None = None
    """If set, the workload grows by this autoscaler's minimum."""
    needs: tuple[StepId, ...] = ()
    """Steps that only this change waits for, such as those that create the workload."""

    @classmethod
    def of(
        cls, cluster: ClusterName, state: WorkloadState, after: int, reason: str, needs: Iterable[StepId] = ()
    ) -> Resize:
        """The change from the workload's present state."""
        return cls(
            cluster=cluster,
            workload=state.ref,
            before=state.wanted,
            after=after,
            reason=reason,
            autoscaler=state.autoscaler,
            needs=tuple(needs),
        )


@value_type
class Builder:
    """Builds the steps of one application."""

    application: ApplicationName

    def scale(self, row: Resize, phase: Phase, needs: Iterable[StepId] = ()) -> ScaleStep:
        """Set a workload's `replicas`."""
        return ScaleStep(
            id=StepId(f"scale:{self.application}:{row.cluster}:{_workload_id(row.workload)}:{row.after}"),
            application=self.application,
            phase=phase,
            cluster=row.cluster,
            workload=row.workload,
            before=row.before,
            after=row.after,
            needs=(*needs, *row.needs),
            reason=row.reason,
        )

    def shed(self, shed: Shed, *, needs: Iterable[StepId] = (), reason: str) -> ScaleStep:
        """Take replicas from another application. The id holds no number, so it stays the same if less has to be taken."""
        return ScaleStep(
            id=StepId(f"shed:{self.application}:{shed.cluster}:{_workload_id(shed.workload)}:all"),
            application=self.application,
            phase=Phase.SHED,
            cluster=shed.cluster,
            workload=shed.workload,
            before=shed.before,
            after=shed.after,
            owner=shed.owner,
            needs=tuple(needs),
            reason=reason,
        )

    def regain(self, shed: Shed, *, needs: Iterable[StepId] = (), reason: str) -> ScaleStep:
        """Return replicas to the application that gave them up."""
        name = StepId(f"regain:{self.application}:{shed.cluster}:{_workload_id(shed.workload)}:{shed.after}")
        return replace(self.shed(shed, needs=needs, reason=reason), id=name, phase=Phase.RELEASE)

    def scale_minimum(
        self, row: Resize, phase: Phase, needs: Iterable[StepId] = (), *, maximum: int | None = None
    ) -> ScaleStep:
        """Set `minReplicas` of the workload's autoscaler to `row.after`.

        `maxReplicas` becomes `maximum` if that is given; otherwise it is raised to `row.after` if it is lower.
        """
        autoscaler = row.autoscaler
        assert autoscaler is not None, "only for workloads with an autoscaler"
        if maximum is None and autoscaler.max_replicas < row.after:
            maximum = row.after
        return replace(
            self.scale(row, phase, needs),
            id=StepId(f"scale-min:{self.application}:{row.cluster}:{_workload_id(row.workload)}:{row.after}"),
            field=ScaleField.AUTOSCALER_MIN,
            before=autoscaler.min_replicas,
            autoscaler=autoscaler.name,
            autoscaler_max=maximum,
            autoscaler_max_before=None if maximum is None else autoscaler.max_replicas,
        )

    def grow(self, rows: Iterable[Resize], needs: Sequence[StepId] = ()) -> list[ScaleStep]:
        """Add replicas. Where an autoscaler owns them, raise its minimum instead."""
        return [step for row in rows for step in self._grow(row, needs)]

    def _grow(self, row: Resize, needs: Sequence[StepId]) -> list[ScaleStep]:
        """Returns the steps of one scale-up. An autoscaler is inactive at 0 replicas, so the replicas are then set after its
        minimum.
        """
        if (autoscaler := row.autoscaler) is None:
            return [self.scale(row, Phase.CAPACITY, needs)]
        owner = autoscaler_text(row.workload.namespace, autoscaler.name)
        least, _ = limit_fields(autoscaler.name)
        why = f"{row.reason}; {owner} controls the replica count, so the autoscaler's {least} is changed instead"
        if autoscaler.owner:
            why += f"; {autoscaler.owner} created the autoscaler and may revert this change"
        steps: list[ScaleStep] = []
        if autoscaler.min_replicas < row.after:
            steps.append(self.scale_minimum(replace(row, reason=why), Phase.CAPACITY, needs))
        if row.before == 0:
            why = (
                f"{row.reason}; {owner} is inactive at 0 replicas, so the replicas are "
                "set directly and the autoscaler then takes over"
            )
            start = replace(row, reason=why, needs=(*row.needs, *ids(steps)))
            steps.append(self.scale(start, Phase.CAPACITY, needs))
        return steps or [self.scale(row, Phase.CAPACITY, needs)]

    def move_writer(
        self, stops: Iterable[Resize], starts: Iterable[Resize], needs: tuple[StepId, ...]
    ) -> list[Step]:
        """Stop a single writer, prove that its pods are gone, and only then start it elsewhere (I10).

        A writer that is already scaled to 0 needs only the proof.
        """
        steps: list[Step] = []
        proofs: list[StepId] = []
        for row in stops:
            stop = [self.scale(row, Phase.CAPACITY, needs)] if row.before else []
            proof = ProveGoneStep(
                id=StepId(f"gone:{self.application}:{row.cluster}:{_workload_id(row.workload)}"),
                application=self.application,
                phase=Phase.CAPACITY,
                cluster=row.cluster,
                workload=row.workload,
                needs=ids(stop) or needs,
                reason="the workload must never run twice, so its old pods must be gone before the new pods start",
            )
            steps += [*stop, proof]
            proofs.append(proof.id)
        return [*steps, *self.grow(starts, proofs or needs)]

    def release(self, rows: Iterable[Resize], needs: Sequence[StepId]) -> list[ScaleStep]:
        """Remove replicas. `needs`: the steps after which no client depends on them."""
        return [self.scale(row, Phase.RELEASE, needs) for row in rows]

    def wait_ready(
        self,
        name: str,
        targets: Sequence[ReadyTarget],
        *,
        enough: int = 0,
        patience_s: float = 0.0,
        phase: Phase = Phase.CAPACITY,
        needs: Iterable[StepId] = (),
        reason: str,
    ) -> WaitReadyStep:
        """Wait until `enough` of the targets' replicas are ready; by default all. `name` tells the waits of one
        application apart.

        The id holds no ready counts: they change from moment to moment.
        """
        rows = tuple(sorted(targets, key=lambda row: (row[0], str(row[1]))))
        total = sum(row[2] for row in rows)
        enough = enough if enough < total else 0
        return WaitReadyStep(
            id=StepId(f"ready:{self.application}:{name}"),
            application=self.application,
            phase=phase,
            targets=rows,
            share=max(1, 100 * enough // total) if enough else 100,
            enough=enough,
            needs=tuple(needs),
            reason=reason,
            patience_s=patience_s,
        )

    def change_zones(
        self,
        fleet: FleetView,
        changes: Iterable[tuple[ZoneName, RecordChange]],
        needs: Sequence[StepId],
        reason: str,
    ) -> list[Step]:
        """Change DNS records in any zones. No zone waits for another."""
        by_zone: dict[ZoneName, list[RecordChange]] = {}
        for zone, change in changes:
            by_zone.setdefault(zone, []).append(change)
        return [
            step
            for zone, in_zone in by_zone.items()
            for step in self.change_records_in_parts(fleet, zone, tuple(in_zone), needs=needs, reason=reason)
        ]

    def change_records_in_parts(
        self,
        fleet: FleetView,
        zone: ZoneName,
        changes: tuple[RecordChange, ...],
        *,
        traffic_percent: int | None = None,
        needs: Iterable[StepId] = (),
        reason: str,
        adopt: bool = False,
    ) -> tuple[ChangeRecordsStep, ...]:
        """Changes one zone's records in a single atomic step if the provider allows that size, or else in several steps, removals
        last. AAAA records get steps of their own, which the A records' steps do not wait for (see `ipv6_steps.py`).

        `needs` may name earlier IPv6 steps. Only the IPv6 steps wait for those.
        """
        ipv6 = tuple(change for change in changes if self._follows_ipv4(fleet, change))
        others = tuple(change for change in changes if change not in ipv6)
        needs = tuple(needs)
        without_ipv6 = tuple(needed for needed in needs if not is_ipv6_step(needed))
        parts = partial(self._parts, fleet, zone, traffic_percent=traffic_percent, reason=reason, adopt=adopt)
        return (
            *(parts(others, without_ipv6, "") if others or not ipv6 else ()),
            *(parts(ipv6, needs, IPV6_SUFFIX) if ipv6 else ()),
        )

    def _follows_ipv4(self, fleet: FleetView, change: RecordChange) -> bool:
        if change.after.record_type is not RecordType.AAAA:
            return False
        application = fleet.policy.application(self.application)
        own = (name for name in application.dns if absolute_name(name.name) == change.after.name)
        return any(follows_ipv4(application, name) for name in own)

    def _parts(
        self,
        fleet: FleetView,
        zone: ZoneName,
        changes: tuple[RecordChange, ...],
        needs: tuple[StepId, ...],
        id_suffix: str,
        *,
        traffic_percent: int | None,
        reason: str,
        adopt: bool,
    ) -> tuple[ChangeRecordsStep, ...]:
        entry = fleet.policy.zone(zone)
        parts = split_changes(changes, CAPABILITIES[entry.provider], absolute_name(entry.apex))
        steps: list[ChangeRecordsStep] = []
        for number, part in enumerate(parts, start=1):
            counted = f" (part {number} of {len(parts)}: too large for one atomic change)"
            content = _short_digest([change.after for change in part])
            steps.append(
                ChangeRecordsStep(
                    id=StepId(f"records:{self.application}:{zone}:{content}{id_suffix}"),
                    application=self.application,
                    phase=Phase.DNS_CHANGE,
                    zone=zone,
                    changes=part,
                    traffic_percent=traffic_percent,
                    needs=(*needs, *ids(steps[-1:])),
                    reason=reason + (counted if len(parts) > 1 else ""),
                    adopt=adopt,
                    patience_s=entry.patience_s,
                )
            )
        return tuple(steps)

    def wait(self, seconds: float, *, needs: Iterable[StepId], reason: str) -> WaitStep:
        """Wait for some time after the steps in `needs` are done."""
        needs = tuple(needs)
        return WaitStep(
            id=StepId(f"wait:{self.application}:{seconds:g}:{_short_digest(needs)}"),
            application=self.application,
            phase=Phase.DNS_EFFECTIVE,
            seconds=seconds,
            needs=needs,
            reason=reason,
        )

    def wait_for_old_ttl(
        self,
        steps: Sequence[Step],
        *,
        needs: Iterable[StepId] = (),
        then_shrinks: bool = True,
        names: Iterable[DNSName] = (),
        reason: str = TTL_WAIT_REASON,
    ) -> WaitStep:
        """Wait, after `steps` and `needs`, until no resolver holds an answer that the DNS changes among `steps` replaced (I15).

        `then_shrinks`: replicas stop afterwards, so a margin is added. `reason` may use `{ttl}` and `{margin}`.
        `names`: the application's. If the TTL of one was lowered just now, the wait lasts for the earlier one.
        """
        changes = (change for step in steps if isinstance(step, ChangeRecordsStep) for change in step.changes)
        ttl_s = max((change.before.ttl for change in changes if change.before is not None), default=0)
        ttl_s = max([ttl_s, *(name.fading_ttl for name in names)])
        margin_s = WAIT_MARGIN_S if then_shrinks else 0.0
        return self.wait(
            ttl_s + margin_s, needs=(*ids(steps), *needs), reason=reason.format(ttl=ttl_s, margin=margin_s)
        )


def ids(steps: Iterable[Step]) -> tuple[StepId, ...]:
    """The steps' ids, in order."""
    return tuple(step.id for step in steps)


def _workload_id(workload: WorkloadRef) -> str:
    return str(workload).replace("/", ".")


def _short_digest(value: object) -> str:
    return digest(value)[:10]


def with_dependencies(names: Iterable[StepId], steps: Sequence[Step]) -> set[StepId]:
    """These steps, and all that must be done before them."""
    needs, found, open_ = {step.id: step.needs for step in steps}, set[StepId](), list(names)
    while open_:
        if (name := open_.pop()) not in found:
            found.add(name)
            open_ += needs.get(name, ())
    return found
