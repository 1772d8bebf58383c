"""A prober in memory: it returns what a vantage would see of clusters and network paths."""

import random
from collections.abc import Callable
from dataclasses import dataclass, field

from failover.lab.fakes.resolver import InMemoryResolver
from failover.model.checks import Answer, Certificate
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult, Signal
from failover.model.ports import Clock
from failover.model.values import replace
from failover.probes.by_name import AddressedRequest

RESULTS = {
    answer: ProbeResult(outcome=outcome, answer=answer, certificate=certificate, detail=detail)
    for answer, outcome, certificate, detail in (
        (Answer.PASSED, Outcome.OK, Certificate.TRUSTED, ""),
        (Answer.NOT_FOUND, Outcome.WRONG_ANSWER, Certificate.TRUSTED, "HTTP 404"),
        (Answer.SERVER_ERROR, Outcome.SERVER_ERROR, Certificate.TRUSTED, "HTTP 503"),
        (Answer.WRONG_CERTIFICATE, Outcome.TLS, Certificate.WRONG, "its certificate is for other.test"),
        (Answer.NO_ANSWER, Outcome.RESET, Certificate.TRUSTED, "the connection was reset"),
        (Answer.INCONCLUSIVE, Outcome.LOCAL, Certificate.TRUSTED, "HTTP 401"),
    )
}


@dataclass(slots=True)
class PathWorld:
    """The true state that probes find.

    * `data`, `control`: by cluster, an outcome other than ok.
    * `dark`: broken paths, as (vantage, cluster).
    * `errors`: by cluster, the share of data-plane probes that get a server error (a gray failure).
    * `applications`: by application and cluster, an outcome other than ok.
    * `clients`: the same, but only requests by name get it. All probes of the cluster stay fine.
    * `answers`: by application and cluster, what an inferred check gets, also by name.
    * `application_errors`: by application and cluster, the share of requests that get a server error.
    * `uncertified`: by host and cluster, where the ingress shows its default certificate.
    * `no_resolver`: vantages whose resolver is silent.
    """

    data: dict[str, Outcome] = field(default_factory=dict)
    control: dict[str, Outcome] = field(default_factory=dict)
    dark: set[tuple[str, str]] = field(default_factory=set)
    errors: dict[str, float] = field(default_factory=dict)
    applications: dict[tuple[str, str], Outcome] = field(default_factory=dict)
    clients: dict[tuple[str, str], Outcome] = field(default_factory=dict)
    answers: dict[tuple[str, str], Answer] = field(default_factory=dict)
    application_errors: dict[tuple[str, str], float] = field(default_factory=dict)
    uncertified: set[tuple[str, str]] = field(default_factory=set)
    no_resolver: set[str] = field(default_factory=set)

    def kill(self, *clusters: str, outcome: Outcome = Outcome.REFUSED) -> None:
        """Make both planes of these clusters fail."""
        for name in clusters:
            self.data[name] = self.control[name] = outcome

    def revive(self, *clusters: str) -> None:
        for name in clusters:
            self.data.pop(name, None)
            self.control.pop(name, None)


class FakeProber:
    """The Prober port of one vantage on a PathWorld."""

    def __init__(
        self,
        vantage: str,
        world: PathWorld,
        clock: Clock,
        source_of_random: random.Random,
        latency_s: float = 0.02,
        resolver: InMemoryResolver | None = None,
    ) -> None:
        self._resolver = resolver
        self._vantage = vantage
        self._world = world
        self._clock = clock
        self._random = source_of_random
        self._dice_of_checks = random.Random(vantage)
        self._latency_s = latency_s
        self.on_probe: Callable[[ProbeDefinition], None] | None = None

    async def probe(self, definition: ProbeDefinition) -> ProbeResult:
        """Return the outcome after the time that it takes: the whole timeout, or the path's latency."""
        if self.on_probe is not None:
            self.on_probe(definition)
        if definition.by_name is None:
            return await self._send(definition)
        if self._resolver is None or self._vantage in self._world.no_resolver:
            return ProbeResult(outcome=Outcome.LOCAL, detail="the resolver gives no answer")
        aim = self._resolver.aim(definition, self._clock.now().mono)
        return aim.completed(await self._send(aim.request)) if isinstance(aim, AddressedRequest) else aim

    async def _send(self, definition: ProbeDefinition) -> ProbeResult:
        dice = self._dice_of_checks if definition.quickest_s else self._random
        outcome = self._outcome(definition, dice)
        silent = outcome is Outcome.TIMEOUT
        await self._clock.sleep(definition.timeout_s if silent else self._latency_s * dice.uniform(0.5, 1.5))
        place = (definition.server_name, definition.subject.cluster)
        answers = outcome not in (Outcome.TIMEOUT, Outcome.REFUSED)
        if answers and place in self._world.uncertified:
            wrong = RESULTS[Answer.WRONG_CERTIFICATE]
            return wrong if definition.inferred else replace(wrong, answer=None)
        if definition.inferred and outcome is Outcome.OK:
            return RESULTS[self._world.answers.get(definition.subject.key[::-1], Answer.PASSED)]
        return ProbeResult(
            outcome=outcome, latency_ms=1000 * (definition.timeout_s if silent else self._latency_s)
        )

    def _outcome(self, definition: ProbeDefinition, dice: random.Random) -> Outcome:
        subject, world = definition.subject, self._world
        if (self._vantage, subject.cluster) in world.dark:
            return Outcome.TIMEOUT
        if definition.signal is Signal.CONTROL_PLANE:
            return world.control.get(subject.cluster, Outcome.OK)
        if definition.signal is Signal.BY_NAME and subject.key[::-1] in world.clients:
            return world.clients[subject.key[::-1]]
        if subject.application is not None and (subject.application, subject.cluster) in world.applications:
            return world.applications[subject.application, subject.cluster]
        if (share := world.application_errors.get(subject.key[::-1])) and self._random.random() < share:
            return Outcome.SERVER_ERROR
        if dice.random() < world.errors.get(subject.cluster, 0.0):
            return Outcome.SERVER_ERROR
        return world.data.get(subject.cluster, Outcome.OK)
