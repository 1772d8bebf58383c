"""Builds single steps. A step's id says what it does, so that two plans name the same effect by the same id."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from failover.model.autoscaler_names import autoscaler_text, limit_fields
from failover.model.codec import digest
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName, StepId, ZoneName
from failover.model.inventory import WorkloadState
from failover.model.parts import in_parts
from failover.model.plan import ApplicationPlan, Shed
from failover.model.policy import WorkloadRef
from failover.model.records import CAPABILITIES, RecordChange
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
from failover.planner.fleet_view import FleetView

WAIT_MARGIN_S = 5.0
"""Added to the old TTL before a source is emptied: each resolver counts from its own last answer (I15)."""

ReadyTarget = tuple[ClusterName, WorkloadRef, int]


@dataclass(frozen=True, slots=True, kw_only=True)
class ApplicationSteps:
    """One application's part of a plan with its steps; no steps if it is left out."""

    plan: ApplicationPlan
    steps: tuple[Step, ...] = ()
    starved: Mapping[WorkloadRef, Mapping[ClusterName, int]] = field(default_factory=dict)
    """Clusters that the plan leaves too few replicas for their clients, each with the least that it needs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Builder:
    """Builds the steps of one application."""

    application: ApplicationName

    def scale(
        self,
        cluster: ClusterName,
        workload: WorkloadRef,
        *,
        before: int,
        after: int,
        phase: Phase,
        needs: Iterable[StepId] = (),
        reason: str,
    ) -> ScaleStep:
        """Set a workload's `replicas`."""
        return ScaleStep(
            id=StepId(f"scale:{self.application}:{cluster}:{_text(workload)}:{after}"),
            application=self.application,
            phase=phase,
            cluster=cluster,
            workload=workload,
            before=before,
            after=after,
            needs=tuple(needs),
            reason=reason,
        )

    def shed(self, shed: Shed, *, needs: Iterable[StepId] = (), reason: str) -> ScaleStep:
        """Take replicas from another application. The id holds no number, so it stays the same if less has to be taken."""
        return ScaleStep(
            id=StepId(f"shed:{self.application}:{shed.cluster}:{_text(shed.workload)}:all"),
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
        name = StepId(f"regain:{self.application}:{shed.cluster}:{_text(shed.workload)}:{shed.after}")
        return replace(self.shed(shed, needs=needs, reason=reason), id=name, phase=Phase.RELEASE)

    def scale_minimum(
        self,
        cluster: ClusterName,
        state: WorkloadState,
        *,
        after: int,
        phase: Phase,
        maximum: int | None = None,
        needs: Iterable[StepId] = (),
        reason: str,
    ) -> ScaleStep:
        """Set `minReplicas` of the workload's autoscaler to `after`.

        `maxReplicas` becomes `maximum` if that is given; otherwise it is raised to `after` if it is lower.
        """
        autoscaler = state.autoscaler
        assert autoscaler is not None, "only for workloads with an autoscaler"
        if maximum is None and autoscaler.max_replicas < after:
            maximum = after
        return ScaleStep(
            id=StepId(f"scale-min:{self.application}:{cluster}:{_text(state.ref)}:{after}"),
            application=self.application,
            phase=phase,
            cluster=cluster,
            workload=state.ref,
            field=ScaleField.AUTOSCALER_MIN,
            before=autoscaler.min_replicas,
            after=after,
            autoscaler=autoscaler.name,
            autoscaler_max=maximum,
            autoscaler_max_before=None if maximum is None else autoscaler.max_replicas,
            needs=tuple(needs),
            reason=reason,
        )

    def grow(
        self,
        cluster: ClusterName,
        state: WorkloadState,
        *,
        after: int,
        needs: Iterable[StepId] = (),
        reason: str,
    ) -> tuple[ScaleStep, ...]:
        """Bring a workload up to `after` replicas. If an autoscaler owns them, raise its minimum instead.

        An autoscaler does nothing at 0 replicas: then raise the minimum first, and set the replicas to start it.
        """
        needs = tuple(needs)
        if state.autoscaler is None:
            return (
                self.scale(
                    cluster,
                    state.ref,
                    before=state.wanted,
                    after=after,
                    phase=Phase.CAPACITY,
                    needs=needs,
                    reason=reason,
                ),
            )
        owner = autoscaler_text(state.ref.namespace, state.autoscaler.name)
        least, _ = limit_fields(state.autoscaler.name)
        why = f"{reason}; {owner} owns the replicas, so its {least} is changed instead"
        if state.autoscaler.owner:
            why += f"; {state.autoscaler.owner} made it, and may set it back"
        steps: list[ScaleStep] = []
        if state.autoscaler.min_replicas < after:
            steps.append(
                self.scale_minimum(cluster, state, after=after, phase=Phase.CAPACITY, needs=needs, reason=why)
            )
        if state.wanted == 0 or not steps:
            steps.append(
                self.scale(
                    cluster,
                    state.ref,
                    before=state.wanted,
                    after=after,
                    phase=Phase.CAPACITY,
                    needs=(*needs, *(step.id for step in steps)),
                    reason=f"{reason}; {owner} is inactive at 0 replicas and takes over from there"
                    if state.wanted == 0
                    else reason,
                )
            )
        return tuple(steps)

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
        """Changes the names of one zone atomically if the provider can hold that; otherwise several in sequence, removals last."""
        entry = fleet.policy.zone(zone)
        parts = in_parts(changes, CAPABILITIES[entry.provider], absolute_name(entry.apex))
        steps: list[ChangeRecordsStep] = []
        for number, part in enumerate(parts, start=1):
            counted = f" (part {number} of {len(parts)}: too large for one atomic change)"
            steps.append(
                ChangeRecordsStep(
                    id=StepId(f"records:{self.application}:{zone}:{_short([one.after for one in part])}"),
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
            id=StepId(f"wait:{self.application}:{seconds:g}:{_short(needs)}"),
            application=self.application,
            phase=Phase.DNS_EFFECTIVE,
            seconds=seconds,
            needs=needs,
            reason=reason,
        )

    def prove_gone(
        self, cluster: ClusterName, workload: WorkloadRef, *, needs: Iterable[StepId], reason: str
    ) -> ProveGoneStep:
        """Wait until no replica is left there."""
        return ProveGoneStep(
            id=StepId(f"gone:{self.application}:{cluster}:{_text(workload)}"),
            application=self.application,
            phase=Phase.CAPACITY,
            cluster=cluster,
            workload=workload,
            needs=tuple(needs),
            reason=reason,
        )


def ids(steps: Iterable[Step]) -> tuple[StepId, ...]:
    """The steps' ids, in order."""
    return tuple(step.id for step in steps)


def old_ttl_s(changes: Iterable[RecordChange]) -> float:
    """Seconds for which a resolver may still hold the old answer: the longest of the old TTLs."""
    return float(max((change.before.ttl for change in changes if change.before is not None), default=0))


def _text(workload: WorkloadRef) -> str:
    return str(workload).replace("/", ".")


def _short(value: object) -> str:
    return digest(value)[:10]


def with_their_needs(names: Iterable[StepId], steps: Sequence[Step]) -> set[StepId]:
    """These steps, and all that must be done before them."""
    needs, found, open_ = {one.id: one.needs for one in steps}, set[StepId](), list(names)
    while open_:
        if (name := open_.pop()) not in found:
            found.add(name)
            open_ += needs.get(name, ())
    return found
