"""Lets a vantage test its own network by probing reference addresses. The vantage does not vote if fewer than two answer."""

import asyncio
from collections.abc import Sequence

from failover.model.ids import ClusterName, Subject
from failover.model.observation import Outcome, ProbeDefinition, ProbeResult, Reference, Signal
from failover.model.ports import Clock, Prober

ANSWERING_MIN = 2


class SelfCheck:
    """Probes a vantage's references at each interval. `suspect` says why the vantage distrusts its network and must not vote, or
    is "".
    """

    def __init__(
        self,
        *,
        references: Sequence[Reference],
        prober: Prober,
        clock: Clock,
        interval_s: float,
        timeout_s: float,
    ) -> None:
        self._definitions = [_reference_probe(item, interval_s, timeout_s) for item in references]
        self._names = [item.name for item in references]
        self._prober = prober
        self._clock = clock
        self._interval_s = interval_s
        self.suspect = ""

    async def check(self) -> str:
        """Ask all references once. With fewer than two references a vantage cannot check itself, and never abstains."""
        if len(self._definitions) < ANSWERING_MIN:
            self.suspect = ""
            return ""
        probes = (self._prober.probe(item) for item in self._definitions)
        results = await asyncio.gather(*probes, return_exceptions=True)
        silent = [
            _describe_failure(name, result)
            for name, result in zip(self._names, results, strict=True)
            if isinstance(result, BaseException) or not result.outcome.is_success
        ]
        answering = len(results) - len(silent)
        self.suspect = (
            ""
            if answering >= ANSWERING_MIN
            else f"only {answering} of {len(results)} reference addresses answer the vantage's "
            f"network check (no answer from: {', '.join(silent)})"
        )
        return self.suspect

    async def run(self) -> None:
        """Check at the probes' interval until cancelled."""
        while True:
            await self.check()
            await self._clock.sleep(self._interval_s)


def _describe_failure(name: str, result: ProbeResult | BaseException) -> str:
    """Returns the name of a failed reference, plus the reason if the fault is local, such as a forbidden address."""
    if isinstance(result, BaseException) or result.outcome is not Outcome.LOCAL:
        return name
    return f"{name}, which was not probed: {result.detail}"


def _reference_probe(item: Reference, interval_s: float, timeout_s: float) -> ProbeDefinition:
    return ProbeDefinition(
        subject=Subject(cluster=ClusterName(f"reference/{item.name}")),
        signal=Signal.DATA_PLANE,
        probe=item.probe,
        address=item.address,
        port=item.port,
        server_name=item.server_name,
        host=item.server_name,
        path=item.path,
        statuses=tuple(range(100, 600)),  # any answer proves that our own path works
        ca_pem=item.ca_pem,
        interval_s=interval_s,
        timeout_s=timeout_s,
    )
