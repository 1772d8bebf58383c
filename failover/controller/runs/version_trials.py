"""Gathers the evidence that a deploy's version serves: the application's value, with fresh requests of the controller."""

import asyncio
from collections.abc import Collection
from functools import partial

from failover.controller.runs.target_checks import RECHECK_AFTER_S, check_now
from failover.controller.state.context import Context
from failover.controller.state.new_names import is_among, new_names
from failover.execution.runs.serving_wait import Proof, ServingTrial, proof_of
from failover.health.checks.first_certificate import (
    around_certificate,
    excused,
    fails_behind_certificate,
    lacks_certificate,
)
from failover.model.checks import CheckFinding, host_of
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.observation import ProbeDefinition, ProbeResult
from failover.model.policy import Application, WorkloadRef
from failover.model.service import FailureCause, ServiceReader, ServiceState
from failover.model.values import replace
from failover.supervision import start_task


class VersionTrial:
    """Follows one version in one cluster from the end of its rollout. Requests run in the background, and delay no abort."""

    def __init__(self, context: Context, application: ApplicationName, cluster: ClusterName) -> None:
        self._context, self._place = context, (application, cluster)
        # The first request waits too: an ingress sends requests to the old pods for a moment longer.
        self._trial = ServingTrial(
            rolled_out_at=context.now().mono + RECHECK_AFTER_S,
            asked=not context.checks_at(application, cluster),
            refused_since=None,
        )
        self._own: CheckFinding | None = None
        self._asked_at = context.now().mono
        self.request: asyncio.Task[None] | None = None

    def proof(self) -> tuple[Proof, str]:
        """What is known now, with the reason."""
        context, now = self._context, self._context.now().mono
        if now - self._asked_at >= RECHECK_AFTER_S and (self.request is None or self.request.done()):
            self._asked_at, self.request = now, start_task(partial(self._ask, now), context.report_defect)
        value = context.services.of(*self._place, self._own)
        failure = value.failure_for(ServiceReader.ROLLOUT)
        # A verdict says only that the application is down, while the controller's own request names the cause.
        verdict_only = failure is not None and failure.cause is FailureCause.APPLICATION_DOWN and self.cause
        reason = ((None if verdict_only else failure) or self._own or value).sentence
        trial, standing = self._trial, context.history.suspensions.get(self._place)
        if standing is not None and standing.active and not standing.percent:
            began_with_it = standing.since >= context.now().wall_of(trial.rolled_out_at)
            trial = replace(trial, suspended=True, lost_clients=began_with_it)
            reason = f"its address is suspended: {standing.sentence}" if began_with_it else reason
        proof = proof_of(value, trial, now)
        unchecked = context.checks.duty(self._place[0]).unchecked
        return proof, unchecked if unchecked and proof is Proof.UNVERIFIABLE else reason

    @property
    def cause(self) -> FailureCause | None:
        """Why the controller's latest request failed."""
        return self._own.cause if self._own else None

    async def _ask(self, now: float) -> None:
        self._own = await check_now(self._context, *self._place, self._send)
        since = (self._trial.refused_since or now) if self._own.state is ServiceState.FAILING else None
        self._trial = replace(self._trial, asked=True, refused_since=since)

    async def _send(self, request: ProbeDefinition) -> ProbeResult:
        """Sends one request. If nothing fails but the certificate of a name that does not exist yet, the result proves nothing."""
        context, probe = self._context, self._context.ports.prober.probe
        result = await probe(request)
        application = next((one for one in context.policy.applications if one.name == self._place[0]), None)
        if application is None or not lacks_certificate(result):
            return result
        names = new_names(context, application)
        if not is_among(request.server_name, names):
            return result
        if detour := around_certificate(request, context.probe_of(Subject(cluster=self._place[1]))):
            behind = await probe(detour)
            if fails_behind_certificate(request, behind):
                return replace(
                    behind, detail=f"{behind.detail or behind.outcome}, apart from the missing certificate"
                )
        # The probe no longer vouches for the names that have clients, so they are asked instead. An inferred check has its own.
        for entry in () if request.inferred else application.dns:
            if self._place[1] in entry.clusters and absolute_name(entry.name) not in names:
                host = host_of(entry.name)
                existing = await probe(replace(request, server_name=host, host=host))
                if existing.outcome.counts_as_failure:
                    return replace(
                        existing,
                        detail=f"{host}, which exists already: {existing.detail or existing.outcome}",
                    )
        return excused(result)


def should_serve(
    context: Context, application: Application, cluster: ClusterName, running: Collection[WorkloadRef]
) -> bool:
    """Whether the cluster has clients, or could take them. `running`: the workloads that were just read with replicas there.

    A standby with only some of the workloads, or beside a copy of the database, is expected to fail its check.
    """
    region_of = context.policy.fleet.region_of
    if application.dns and context.services.of(application.name, cluster).has_clients:
        return True
    if application.dns and not any(cluster in name.clusters for name in application.dns):
        return False
    for use in (one for one in application.databases if one.beside):
        state = context.databases.states(context.now()).get(use.database)
        if state is None or state.writer is None or region_of.get(state.writer) != region_of.get(cluster):
            return False
    return all(
        one.ref in running or context.observed.requested_replicas(cluster, one.ref)
        for one in application.workloads
        if not one.has_single_writer(by_volume=one.ref in context.observed.single_by_volume())
    )
