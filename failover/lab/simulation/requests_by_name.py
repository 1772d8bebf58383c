"""Simulates the requests with which a vantage checks an application as a client would.

A request goes either directly to one cluster, or "by name": the vantage resolves the application's DNS name at the simulated
name servers, and asks the cluster that the answer points to.
"""

from failover.lab.fakes.resolver import InMemoryResolver
from failover.model.ids import ClusterName
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult, Signal
from failover.model.values import replace
from failover.probes.by_name import AddressedRequest

from .fleet import MAIN_WORKLOADS
from .true_state import LATENCY_S, TrueState


class SimClient:
    """A vantage's client, which lives as long as the vantage's process.

    The fault `("clients", application, cluster)` in `paths` fails only this class's requests, not health probes.
    """

    def __init__(self, world: TrueState, vantage: str) -> None:
        self._world, self._vantage = world, vantage
        dice = world.random if world.policy.measures_clients else world.dice_of_checks
        self._resolver = InMemoryResolver(world.zones.values(), world.full_policy.fleet.clusters, dice)

    def ask(self, definition: ProbeDefinition) -> ProbeResult:
        """Simulate one request, and return the result that the vantage reports. The caller lets the result's `latency_ms` pass."""
        if definition.by_name is None:
            return self._request(definition, definition.subject.cluster)
        aim = self._resolver.aim(definition, self._world.mono)
        if not isinstance(aim, AddressedRequest):
            return replace(aim, latency_ms=LATENCY_S * 1000)
        cluster = self._world.cluster_at(aim.request.address) or aim.request.subject.cluster
        return aim.completed(self._request(definition, cluster))

    def _request(self, definition: ProbeDefinition, cluster: ClusterName) -> ProbeResult:
        """Simulate a request to this cluster. It fails if a fault affects it, or if the application has no ready replica there."""
        world, application = self._world, definition.subject.application
        outcome, latency_s = Outcome.OK, LATENCY_S
        if cluster:
            subject = replace(definition.subject, cluster=cluster)
            sent = replace(definition, subject=subject, signal=Signal.DATA_PLANE)
            outcome, latency_s = world.run_probe(self._vantage, sent)
        if outcome is Outcome.OK and world.paths:
            outcome = Outcome(world.paths.top(("clients", application, cluster), Outcome.OK))
        main = MAIN_WORKLOADS.get(application) if application and cluster else None
        if outcome is Outcome.OK and main is not None and not world.ready(cluster, main):
            outcome = Outcome.SERVER_ERROR
        reported = world.reported_outcome(self._vantage, definition, outcome)
        return ProbeResult(outcome=reported, latency_ms=latency_s * 1000)
