"""Runs each of a vantage's probes repeatedly at its interval, with jitter, and reports each result as an observation.

A "series" is the repetition of one probe. Each series has its own task, uses monotonic time, and never runs two probes at once.
A "check" is a request that tests an application; after its outcome changes, it runs at its shortest interval (`quickest_s`) for
a while. The outcome `local` blames the vantage instead of the target: a late, stuck or dead prober never counts as `down`
(invariant I1).
"""

import asyncio
import random
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from http import HTTPStatus

from failover.model.bursts import BurstOrder, ProbeKey
from failover.model.checks import Answer
from failover.model.ids import Subject, VantageName
from failover.model.kept_connections import KeptCount, KeptOrder, KeptTarget
from failover.model.observation import (
    Observation,
    Outcome,
    ProbeDefinition,
    ProbeResult,
    Signal,
)
from failover.model.ports import Clock, Prober
from failover.model.rechecks import OVERDUE_S, Look
from failover.model.text import one_line
from failover.model.values import replace
from failover.probes.bursts import BurstSender
from failover.probes.classify import DETAIL_MAX
from failover.probes.kept_client import ADDRESSES_TRIED, Dialer, KeptClient
from failover.probes.rate_caps import RateCaps
from failover.probes.rechecks import RecheckSender
from failover.supervision import Report, log_task_error, start_task

STUCK_MARGIN_S = 1.0
EXPIRY_MARGIN_S = 0.1
ROUNDS_BY_NAME = 3
"""How many timeouts a request through DNS may take: one for each of two rounds of lookups, and one for the request."""
ROUNDS_KEEPALIVE = ROUNDS_BY_NAME + ADDRESSES_TRIED
ROUNDS_INFERRED = 8
"""How many timeouts an inferred check (of an application without a `probe`) may take.

It needs the lookups, and then a TLS handshake, a plain connection and the request for each of two addresses.
"""
FIRST_CHECKS_PER_S = 50.0
"""New checks start immediately, at this rate, so that an application is soon verified."""
QUICK_CHECKS_PER_S = 50.0
"""The rate that the checks with a changed outcome share."""
OUTAGE_INTERVALS, MIN_INTERVAL_SHARE = 12, 0.2
"""For 12 intervals after a failed request through DNS, the next request is sent as soon as the DNS answer expires, but at least a
fifth of an interval after the last. Busy clients recover at that moment, so the measured outage matches theirs.
"""
MAY_BE_NORMAL = (Answer.NOT_FOUND, Answer.WRONG_CERTIFICATE)
"""Answers that a healthy application may always give to an inferred check, so they do not indicate an outage."""

OnObservation = Callable[[Observation, float], None]
"""Receives an observation (with ages 0) and the monotonic second at which its probe ended."""

SAMPLE_S = 0.05
LAG_HISTORY_S = 60.0
LAG_FLOOR_S = 0.25
LAG_SHARE = 0.1


class LagMeter:
    """Measures the prober's event loop lag. A probe without an answer during a lag gets the outcome `local`.

    Sleeps for short times, and records how much longer each sleep took.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._lags: deque[tuple[float, float]] = deque()

    async def run(self) -> None:
        """Measure until cancelled."""
        while True:
            before = self._clock.now().mono
            await self._clock.sleep(SAMPLE_S)
            after = self._clock.now().mono
            lag = after - before - SAMPLE_S
            if lag > LAG_FLOOR_S / 5:
                self._lags.append((after, lag))
            while self._lags and self._lags[0][0] < after - LAG_HISTORY_S:
                self._lags.popleft()

    def worst(self, since_mono: float) -> float:
        """The longest lag in seconds of the sleeps that ended after `since_mono`."""
        if not self._lags:
            return 0.0
        return max((lag for ended, lag in self._lags if ended >= since_mono), default=0.0)

    def explains_failure(self, started_mono: float, timeout_s: float) -> bool:
        """Whether event loop lag explains a failure: since `started_mono`, the lag exceeded both 250 ms and 10 % of the timeout."""
        return self.worst(started_mono) > max(LAG_FLOOR_S, LAG_SHARE * timeout_s)


class ProbeRunner:
    """Runs all probe series of one vantage, and passes their observations to `sink`.

    `boot_id` and a sequence number let the controller recognise repeated observations. `meter` enables measuring the event
    loop's lag, which a virtual clock does not have. While `gives_way()` is true, probes start one at a time, so that TLS
    handshakes leave CPU for the other work of a busy loop.
    """

    def __init__(
        self,
        *,
        vantage: VantageName,
        boot_id: str,
        prober: Prober,
        clock: Clock,
        source_of_random: random.Random,
        sink: OnObservation,
        jitter: float = 0.1,
        meter: bool = True,
        report: Report = log_task_error,
        gives_way: Callable[[], bool] = bool,
    ) -> None:
        self._gives_way, self._turn = gives_way, asyncio.Lock()
        self._report = report
        self._vantage = vantage
        self._boot_id = boot_id
        self._prober = prober
        self._clock = clock
        self._random = source_of_random
        self._dice_of_checks = random.Random(f"{vantage}/{boot_id}")  # noqa: S311 - jitter, not secrecy
        """A separate random generator for checks, so that they do not shift the probes of a seeded simulation."""
        self._sink = sink
        self._jitter = jitter
        self._sequence = 0
        self._generation = ""
        self._series: dict[tuple[str, str, str], tuple[ProbeDefinition, asyncio.Task[None]]] = {}
        self._order: KeptOrder | None = None
        self._kept: dict[tuple[str, ...], asyncio.Task[None]] = {}
        self.lag = LagMeter(clock)
        self._lag_task: asyncio.Task[None] | None = None
        self._meter = meter
        self._quick: set[ProbeKey] = set()
        """The checks whose outcome has changed lately."""
        self._caps = RateCaps(clock)
        self._bursts = BurstSender(
            clock=clock,
            listed=self._listed,
            send=self._send,
            emit=lambda definition, result, count, began: self._emit(
                definition, "", result, began, burst=count
            ),
            report=report,
            caps=self._caps,
            must_wait=lambda key: self._rechecks.delays_burst(key),
        )
        self._rechecks = RecheckSender(
            clock=clock,
            listed=self._listed,
            send=self._send,
            emit=lambda definition, result, started: self._emit(
                definition, definition.definition_hash, result, started, recheck=True
            ),
            report=report,
            caps=self._caps,
        )
        self._rechecked: dict[tuple[str, str], list[ProbeDefinition]] = {}
        """By cluster and application: the requests that are rechecked."""

    def _listed(self, key: ProbeKey) -> ProbeDefinition | None:
        return self._series[key][0] if key in self._series else None

    def update(self, definitions: Iterable[ProbeDefinition], generation: str) -> None:
        """Run exactly these probes from now on. An unchanged series continues without a break."""
        self._generation = generation
        if self._lag_task is None and self._meter:
            self._lag_task = start_task(self.lag.run, self._report, restart=True)
        wanted = {definition.key: definition for definition in definitions}
        self._rechecked = {}
        for definition in wanted.values():
            if definition.rechecked:
                self._rechecked.setdefault(definition.subject.key, []).append(definition)
        for key, (definition, task) in list(self._series.items()):
            if wanted.get(key) != definition:
                task.cancel()
                del self._series[key]
                self._quick.discard(key)
        new = [definition for key, definition in wanted.items() if key not in self._series]
        spread_s = len(new) / FIRST_CHECKS_PER_S
        for definition in new:
            run = partial(self._run_series, definition, spread_s)
            self._series[definition.key] = (definition, start_task(run, self._report, restart=True))

    def keep(self, order: KeptOrder | None) -> None:
        """Holds open exactly the keep-alive connections that a drill requests in `order`. Call `update` first to define their
        requests.

        A connection stays open when its request definition changes, because a new connection would miss the drill's traffic
        move.
        """
        if order == self._order or not isinstance(dialer := self._prober, Dialer):
            return
        self._order = order
        wanted = {(order.id, *one.key): one for one in order.targets} if order else {}
        for key in self._kept.keys() - wanted.keys():
            self._kept.pop(key).cancel()
        for key, target in wanted.items():
            series = self._series.get((target.name, target.application, Signal.BY_NAME.value))
            if order is not None and series is not None and key not in self._kept:
                run = partial(self._run_keepalive, dialer, series[0], target, order.id)
                self._kept[key] = start_task(run, self._report)

    def burst(self, order: BurstOrder | None) -> None:
        """Repeats the ordered probes quickly, for the next few seconds."""
        self._bursts.follow(order)

    def look(self, looks: Iterable[Look]) -> None:
        """Rechecks these endpoints now, unless it has done so for the same look."""
        for look in looks:
            self._rechecks.look(look, self._rechecked.get((look.cluster, look.application), ()))

    def stop(self) -> None:
        """Cancel every series."""
        self.keep(None)
        self._bursts.stop()
        self._rechecks.stop()
        for _, task in self._series.values():
            task.cancel()
        self._series.clear()
        if self._lag_task is not None:
            self._lag_task.cancel()
            self._lag_task = None

    async def _run_series(self, definition: ProbeDefinition, spread_s: float) -> None:
        """Sends one probe repeatedly until cancelled. `spread_s`: the time over which the first requests of new checks are spread."""
        digest, dice = definition.definition_hash, self._random
        first_s = definition.interval_s
        if definition.quickest_s:
            dice, first_s = self._dice_of_checks, min(first_s, spread_s)
        next_at = self._clock.now().mono + dice.uniform(0, first_s)
        outage_until = quick_until = float("-inf")
        last: Outcome | None = None
        result = ProbeResult(outcome=Outcome.LOCAL)
        while True:
            await self._clock.sleep(next_at - self._clock.now().mono)
            if self._gives_way():
                async with self._turn:
                    await asyncio.sleep(0)  # an idle loop is back at once
            started = self._clock.now().mono
            if self._rechecked and result.outcome.is_success:
                result = await self._send_and_recheck(definition, result.latency_ms / 1000)
            else:
                result = await self._send(definition)
            self._emit(definition, digest, result, started)
            # An overloaded vantage gets `local` outcomes, and must not answer them with more requests.
            if definition.quickest_s and result.outcome is not Outcome.LOCAL:
                if last not in (None, result.outcome):
                    quick_until = started + OUTAGE_INTERVALS * definition.quickest_s
                last = result.outcome
            every_s = self._interval_s(definition, quick=started < quick_until)
            step = every_s * dice.uniform(1 - self._jitter, 1 + self._jitter)
            if definition.quickest_s:
                next_at = max(next_at, started)  # a late check does not bring the next one closer
            elif result.outcome.counts_as_failure and result.answer not in MAY_BE_NORMAL:
                outage_until = started + OUTAGE_INTERVALS * definition.interval_s
            if result.answer_ttl_s is not None and started < outage_until:
                step = min(
                    step,
                    max(result.answer_ttl_s + EXPIRY_MARGIN_S, MIN_INTERVAL_SHARE * definition.interval_s),
                )
            # After a stall the series continues from now, without a burst of late probes.
            next_at = max(next_at + step, self._clock.now().mono)

    def _interval_s(self, definition: ProbeDefinition, *, quick: bool) -> float:
        if not quick:
            if self._quick:
                self._quick.discard(definition.key)
            return definition.interval_s
        self._quick.add(definition.key)
        return min(definition.interval_s, max(definition.quickest_s, len(self._quick) / QUICK_CHECKS_PER_S))

    async def _send_and_recheck(self, definition: ProbeDefinition, usual_s: float) -> ProbeResult:
        loop, started = asyncio.get_running_loop(), self._clock.now().mono

        def recheck_unless_lagging() -> None:
            if not self.lag.explains_failure(started - definition.interval_s, definition.timeout_s):
                self._rechecks.begin(definition)

        overdue = loop.call_later(OVERDUE_S + 2 * usual_s, recheck_unless_lagging)
        try:
            result = await self._send(definition)
        finally:
            overdue.cancel()
        if result.outcome.counts_as_failure:
            self._rechecks.begin(definition)
        return result

    async def _send(self, definition: ProbeDefinition) -> ProbeResult:
        started = self._clock.now().mono
        rounds = ROUNDS_INFERRED if definition.inferred else ROUNDS_BY_NAME if definition.by_name else 1
        if not definition.by_name:
            self._caps.count(definition, definition.subject.cluster)
        result = await _probe_with_timeout(
            partial(self._prober.probe, definition), rounds * definition.timeout_s
        )
        if definition.by_name:
            self._caps.count(definition, result.reached)
        if definition.signal.is_for_checks and (lag_s := self.lag.worst(started)):
            result = replace(result, latency_ms=max(0.0, result.latency_ms - 1000 * lag_s))
        return self._discount_if_lagging(definition, result, started)

    async def _run_keepalive(
        self, dialer: Dialer, definition: ProbeDefinition, target: KeptTarget, order: str
    ) -> None:
        """Sends requests on a drill's keep-alive connection. The first is sent immediately, because the drill waits for it."""
        client, digest = KeptClient(dialer, definition, target, order), definition.definition_hash
        about = replace(definition, subject=Subject(cluster=target.cluster, application=target.application))
        try:
            while True:
                started = self._clock.now().mono
                ask = partial(client.ask, may_open=self._order is not None and self._order.may_open)
                result = await _probe_with_timeout(ask, ROUNDS_KEEPALIVE * definition.timeout_s)
                result = client.counted(self._discount_if_lagging(definition, result, started))
                self._emit(about, digest, result, started, client.count)
                await self._clock.sleep(started + definition.interval_s - self._clock.now().mono)
        finally:
            await client.close()

    def _discount_if_lagging(
        self, definition: ProbeDefinition, result: ProbeResult, started: float
    ) -> ProbeResult:
        """Lag explains a missing answer, or the server's complaint about a slow request, but no other status."""
        if not (
            result.outcome.counts_as_failure
            and result.status in (0, HTTPStatus.REQUEST_TIMEOUT)
            and self.lag.explains_failure(started, definition.timeout_s)
        ):
            return result
        detail = (
            f"the probe failed ({result.outcome}) while the vantage's own event loop lagged, "
            "so the failure does not count against the probed address"
        )
        return replace(result, outcome=Outcome.LOCAL, detail=detail)

    def _emit(
        self,
        definition: ProbeDefinition,
        digest: str,
        result: ProbeResult,
        started: float,
        kept: KeptCount | None = None,
        burst: int = 0,
        recheck: bool = False,
    ) -> None:
        self._sequence += 1
        ended = self._clock.now().mono
        self._sink(
            Observation(
                vantage=self._vantage,
                boot_id=self._boot_id,
                sequence=self._sequence,
                subject=definition.subject,
                signal=Signal.CHECK if burst or recheck else definition.signal,
                outcome=result.outcome,
                age_s=0.0,
                started_age_s=ended - started,
                latency_ms=result.latency_ms,
                generation=self._generation,
                definition=digest,
                detail=result.detail,
                partly=result.partly,
                failed_addresses=result.failed_addresses,
                unjudged_addresses=result.unjudged_addresses,
                no_such_name=result.no_such_name,
                name=definition.name,
                reached=result.reached,
                answer_ttl_s=result.answer_ttl_s,
                answer=result.answer,
                certificate=result.certificate,
                status=result.status,
                validity=result.validity,
                lacks_secret=result.lacks_secret,
                challenged=result.challenged,
                leads_to=result.leads_to,
                kept=kept,
                burst=burst,
                recheck=recheck,
            ),
            ended,
        )


async def _probe_with_timeout(probe: Callable[[], Awaitable[ProbeResult]], limit_s: float) -> ProbeResult:
    """Runs a probe with a time limit. A crashed or stuck prober gives the outcome `local`, and the series continues."""
    try:
        async with asyncio.timeout(limit_s + STUCK_MARGIN_S):
            return await probe()
    except TimeoutError:
        return ProbeResult(
            outcome=Outcome.LOCAL, detail="the probing code did not return a result within its own time limit"
        )
    except Exception as error:
        detail = one_line(
            f"the prober failed with an internal error: {type(error).__name__}: {error}", DETAIL_MAX
        )
        return ProbeResult(outcome=Outcome.LOCAL, detail=detail)
