"""A simulated vantage's requests by name: to the simulated name servers, and then to the cluster of one address."""

from dataclasses import replace

from failover.lab.twins.resolver import TwinResolver
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult, Signal
from failover.probes.by_name import Aim

from .true_state import LATENCY_S, TrueState


class SimClient:
    """Lives as long as its vantage's process. The fault `("clients", application, cluster)` in `paths` fails only its requests."""

    def __init__(self, world: TrueState, vantage: str) -> None:
        self._world, self._vantage = world, vantage
        self._resolver = TwinResolver(world.zones.values(), world.full_policy.fleet.clusters, world.random)

    def ask(self, definition: ProbeDefinition) -> ProbeResult:
        """The result that the vantage reports, after `latency_ms`."""
        world = self._world
        aim = self._resolver.aim(definition, world.mono)
        if not isinstance(aim, Aim):
            return replace(aim, latency_ms=LATENCY_S * 1000)
        subject, outcome, latency_s = aim.request.subject, Outcome.OK, LATENCY_S
        if cluster := world.cluster_at(aim.request.address) or subject.cluster:
            sent = replace(aim.request, subject=replace(subject, cluster=cluster), signal=Signal.DATA_PLANE)
            outcome, latency_s = world.run_probe(self._vantage, sent)
        if outcome is Outcome.OK:
            outcome = Outcome(world.paths.top(("clients", subject.application, cluster), Outcome.OK))
        reported = world.reported_outcome(self._vantage, definition, outcome)
        return aim.completed(ProbeResult(outcome=reported, latency_ms=latency_s * 1000))
