"""The vantage process: fetches its probe list from the controllers, sends the probes, and reports the observations.

Probing continues while a controller is unreachable. The backlog is limited by count and age; dropped observations count as
missing data, never as `down` (I1). Ages use this machine's monotonic clock, so wall clocks do not matter.
"""

import asyncio
import json
import random
import secrets
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import aiohttp

from failover.model.checks import Certificate
from failover.model.codec import DecodeError, canonical_json, from_newer, without_later_fields
from failover.model.connections import why_connection_failed
from failover.model.ids import VantageName
from failover.model.kept_connections import KeptOrder
from failover.model.observation import Observation, Outcome, ProbeDefinition, Signal, VantageReport
from failover.model.packed_checks import PackedChecks, unpack
from failover.model.ports import Clock
from failover.model.text import one_line
from failover.probes import ProberSet, ProbeRunner, SelfCheck
from failover.probes.credentials import secrets_in
from failover.supervision import start_task
from failover.web.clocks import clock_offset, date_header, format_offset, is_skewed, may_be_clock_error
from failover.web.credentials import VantageCredentials
from failover.web.protocol import (
    CHECKS_HEADER,
    DETAIL_MAX,
    LEADER_HEADER,
    NEW_FIELDS_HEADER,
    OBSERVATIONS_PER_REPORT_MAX,
    OPTIONS_HEADER,
    PROBES_PATH,
    REPORT_PATH,
    VANTAGE_HEADER,
    ProbeList,
    ReportReceipt,
)

BACKLOG_MAX = 20_000
BACKLOG_AGE_MAX_S = 300.0
POST_EVERY_S = 0.1
HEARTBEAT_S = 1.0
PULL_EVERY_S = 10.0
REQUEST_TIMEOUT_S = 5.0
RETRY_FIRST_S = 0.2
RETRY_MAX_S = 5.0
LIST_BYTES_MAX = 16 * 1024 * 1024


@dataclass(slots=True, kw_only=True)
class VantageUplink:
    """This vantage's link to one controller.

    `backlog`: unsent observations, each with the monotonic time at which its probe ended. `listed`: the controller's latest
    probe list. `pull`: set to fetch that list again at once. `acted_mono`: when the controller last answered as the leader.
    """

    url: str
    backlog: deque[tuple[float, Observation]] = field(default_factory=lambda: deque(maxlen=BACKLOG_MAX))
    listed: ProbeList | None = None
    pull: asyncio.Event = field(default_factory=asyncio.Event)
    problem: str = ""
    takes_new_fields: bool = False
    acted_mono: float = float("-inf")


class Vantage:
    """One vantage process. `run()` ends only by cancellation."""

    def __init__(
        self,
        *,
        name: str,
        controllers: list[str],
        credentials: VantageCredentials,
        clock: Clock,
        source: str = "",
        secrets_folder: Path | None = None,
        on_event: Any = None,
    ) -> None:
        self._name = VantageName(name)
        self._credentials = credentials
        self._clock = clock
        self._source = source
        self._find_secret = secrets_in(secrets_folder)
        self._boot_id = secrets.token_hex(8)
        self._reports = 0
        self._links = [VantageUplink(url=url.rstrip("/")) for url in controllers]
        self._ahead = timedelta(0)
        """How far our clock is ahead of the controller's."""
        self._journal_head = 0
        self._journal_mark = ""
        self._in_force: ProbeList | None = None
        self._kept: KeptOrder | None = None
        """The drill connections to keep. Taken only from the leader, because a just-restarted controller does not know of the
        drill.
        """
        self._checks: tuple[tuple[PackedChecks, ...], tuple[ProbeDefinition, ...]] = ((), ())
        self._prober: ProberSet | None = None
        self._runner: ProbeRunner | None = None
        self._check: SelfCheck | None = None
        self._check_task: asyncio.Task[None] | None = None
        self._tell = on_event or (lambda sentence: None)

    async def run(self) -> None:
        """Probe and report until cancelled."""
        timeout = aiohttp.ClientTimeout(total=REQUEST_TIMEOUT_S)
        connector = aiohttp.TCPConnector(local_addr=(self._source, 0) if self._source else None)
        session = aiohttp.ClientSession(
            timeout=timeout,
            connector=connector,
            trust_env=False,
            read_bufsize=LIST_BYTES_MAX,
        )
        try:
            async with session, asyncio.TaskGroup() as group:
                for link in self._links:
                    group.create_task(self._pull_forever(session, link))
                    group.create_task(self._post_forever(session, link))
        finally:
            await self._stop()

    async def _stop(self) -> None:
        """Stop probing, and close every connection."""
        if self._runner is not None:
            self._runner.stop()
        if self._check_task is not None:
            self._check_task.cancel()
        if self._prober is not None:
            await self._prober.close()

    # -- pulling -------------------------------------------------------------------------------------------------------

    async def _pull_forever(self, session: aiohttp.ClientSession, link: VantageUplink) -> None:
        delay = RETRY_FIRST_S
        while True:
            try:
                async with self._ask(session, "GET", link.url + PROBES_PATH) as response:
                    if response.status != 200:
                        raise DecodeError(f"HTTP {response.status} from {link.url}")
                    listed: ProbeList = from_newer(ProbeList, json.loads(await response.text()))
            except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
                self._log_if_changed(
                    link, f"cannot pull the probe list from {link.url}: {why_connection_failed(error)}"
                )
                await self._clock.sleep(delay)
                delay = min(delay * 2, RETRY_MAX_S)
                continue
            delay = RETRY_FIRST_S
            self._log_if_changed(link, "")
            link.listed = listed
            link.takes_new_fields = NEW_FIELDS_HEADER in response.headers or bool(
                listed.checks or listed.by_name
            )
            self._kept = listed.kept if listed.acting else self._kept
            self._learn_head(listed.journal_head, listed.journal_mark)
            await self._use_best_list()
            link.pull.clear()
            try:
                async with asyncio.timeout(PULL_EVERY_S):
                    await link.pull.wait()
            except TimeoutError:
                pass

    async def _use_best_list(self) -> None:
        """Uses the leader's probe list, or else any other. Unchanged probes continue without a break."""
        lists = [link.listed for link in self._links if link.listed is not None]
        best = next((item for item in lists if item.acting), lists[0])
        previous, self._in_force = self._in_force, best
        if previous is None or _prober_settings(previous) != _prober_settings(best):
            await self._restart_runner(best)
        elif _checks(previous) != _checks(best):
            self._restart_check(best)
        if self._runner is not None:
            if best.checks != self._checks[0]:
                self._checks = (best.checks, unpack(best.checks))
            self._runner.update(best.definitions + best.by_name + self._checks[1], best.generation)
            self._runner.keep(self._kept)

    async def _restart_runner(self, best: ProbeList) -> None:
        if self._runner is not None:
            self._runner.stop()
        if self._prober is not None:
            await self._prober.close()
        self._prober = ProberSet(
            allow_cidrs=best.allow_cidrs, source=self._source, find_secret=self._find_secret
        )
        self._boot_id = secrets.token_hex(8)  # sequence numbers start again
        self._runner = ProbeRunner(
            vantage=self._name,
            boot_id=self._boot_id,
            prober=self._prober,
            clock=self._clock,
            source_of_random=random.Random(),  # noqa: S311 - jitter, not secrecy
            sink=self._keep,
            jitter=best.jitter,
        )
        self._restart_check(best)

    def _restart_check(self, best: ProbeList) -> None:
        if self._check_task is not None:
            self._check_task.cancel()
        if self._prober is None:
            return
        self._check = SelfCheck(
            references=best.references,
            prober=self._prober,
            clock=self._clock,
            interval_s=best.interval_s,
            timeout_s=best.timeout_s,
        )
        self._check_task = start_task(self._check.run, restart=True)

    def _keep(self, observation: Observation, ended_mono: float) -> None:
        """Queues an observation. A certificate rejected only because of a wrong clock counts as a local fault (I5)."""
        if observation.validity and is_skewed(self._ahead):
            observation = replace(observation, validity=None)
        about_tls = observation.outcome is Outcome.TLS or observation.certificate is Certificate.WRONG
        if about_tls and is_skewed(self._ahead) and may_be_clock_error(observation.detail):
            detail = (
                f"this vantage's clock is {format_offset(self._ahead)} the controller's: {observation.detail}"
            )
            observation = replace(
                observation, outcome=Outcome.LOCAL, answer=None, detail=one_line(detail, DETAIL_MAX)
            )
        for link in self._links:
            if observation.signal.is_for_checks and not (observation.burst or observation.recheck):
                # A controller that lists no checks may be of a release that refuses a report with them.
                if link.listed and (link.listed.checks or link.listed.by_name):
                    link.backlog.append((ended_mono, observation))
            elif link.takes_new_fields:
                link.backlog.append((ended_mono, observation))
            elif not observation.signal.is_for_checks:
                link.backlog.append((ended_mono, without_later_fields(observation)))

    # -- posting -------------------------------------------------------------------------------------------------------

    async def _post_forever(self, session: aiohttp.ClientSession, link: VantageUplink) -> None:
        delay = RETRY_FIRST_S
        last_posted = float("-inf")
        while True:
            await self._clock.sleep(POST_EVERY_S)
            due = self._clock.now().mono - last_posted >= HEARTBEAT_S
            if not due and all(_can_wait(one) for _, one in link.backlog):
                continue
            batch = self._take_batch(link)
            try:
                receipt = await self._post(session, link, batch)
            except (aiohttp.ClientError, OSError, TimeoutError, ValueError) as error:
                # Sequence numbers make it safe to send the same observations again.
                _put_back(link, batch)
                self._log_if_changed(link, f"cannot report to {link.url}: {why_connection_failed(error)}")
                await self._clock.sleep(delay)
                delay = min(delay * 2, RETRY_MAX_S)
                continue
            delay, last_posted = RETRY_FIRST_S, self._clock.now().mono
            self._log_if_changed(link, "")
            self._learn_head(receipt.journal_head, receipt.journal_mark)
            link.acted_mono = last_posted if receipt.acting else float("-inf")
            if self._runner is not None:
                self._runner.look(receipt.looks)
                if receipt.acting:
                    self._runner.burst(receipt.bursts)
            if link.listed is None or (receipt.generation, receipt.acting, receipt.kept) != (
                link.listed.generation,
                link.listed.acting,
                link.listed.kept.version if link.listed.kept else "",
            ):
                link.pull.set()

    def _take_batch(self, link: VantageUplink) -> list[tuple[float, Observation]]:
        now = self._clock.now().mono
        while link.backlog and now - link.backlog[0][0] > BACKLOG_AGE_MAX_S:
            link.backlog.popleft()
        batch, capacity = [], OBSERVATIONS_PER_REPORT_MAX
        while link.backlog and (capacity := capacity - _report_slots(link.backlog[0][1])) >= 0:
            batch.append(link.backlog.popleft())
        return batch

    async def _post(
        self, session: aiohttp.ClientSession, link: VantageUplink, batch: list[tuple[float, Observation]]
    ) -> ReportReceipt:
        now = self._clock.now().mono
        self._reports += 1
        report = VantageReport(
            vantage=self._name,
            boot_id=self._boot_id,
            sequence=self._reports,
            generation=self._in_force.generation if self._in_force else "",
            suspect=self._check.suspect if self._check else "",
            journal_head=self._journal_head,
            journal_mark=self._journal_mark,
        ).with_observations([with_current_age(observation, ended, now) for ended, observation in batch])
        body = canonical_json(report).encode()
        async with self._ask(session, "POST", link.url + REPORT_PATH, body) as response:
            if response.status != 200:
                raise DecodeError(f"HTTP {response.status}: {(await response.text())[:200]}")
            return from_newer(ReportReceipt, json.loads(await response.text()))

    # -- internals -----------------------------------------------------------------------------------------------------

    @asynccontextmanager
    async def _ask(
        self, session: aiohttp.ClientSession, method: str, url: str, body: bytes | None = None
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Sends one request with the current credentials, and measures the clock offset from the response."""
        self._credentials.refresh()
        now = self._clock.now().wall
        headers = {
            "Authorization": self._credentials.authorization,
            VANTAGE_HEADER: self._name,
            CHECKS_HEADER: "1",
            OPTIONS_HEADER: "1",
            "Date": date_header(now),
            "Content-Type": "application/json",
        }
        others = (one for one in self._links if not url.startswith(f"{one.url}/"))
        if any(self._clock.now().mono - one.acted_mono < REQUEST_TIMEOUT_S for one in others):
            headers[LEADER_HEADER] = "1"
        async with session.request(
            method, url, data=body, headers=headers, ssl=self._credentials.tls
        ) as response:
            self._ahead = -clock_offset(response.headers.get("Date", ""), now)
            yield response

    def _learn_head(self, head: int, mark: str) -> None:
        if head > self._journal_head:
            self._journal_head, self._journal_mark = head, mark

    def _log_if_changed(self, link: VantageUplink, sentence: str) -> None:
        sentence = one_line(sentence)
        if may_be_clock_error(sentence):
            sentence += (
                f"; check this machine's clock, which shows {self._clock.now().wall:%Y-%m-%d %H:%M} UTC"
            )
        if sentence != link.problem:
            link.problem = sentence
            self._tell(sentence or f"reporting to {link.url}")


def _prober_settings(listed: ProbeList) -> tuple[object, ...]:
    """The part of a list whose change needs new probers."""
    return (listed.allow_cidrs, listed.jitter)


def _checks(listed: ProbeList) -> tuple[object, ...]:
    """Return the settings of the self-check, in which the vantage tests its own network. A change restarts that check."""
    return (listed.references, listed.interval_s, listed.timeout_s)


def _can_wait(observation: Observation) -> bool:
    """A check that passed waits for the next report, which saves most reports of a large fleet."""
    return observation.signal is Signal.CHECK and observation.outcome.is_success and not observation.recheck


def _report_slots(observation: Observation) -> int:
    """Returns how many report slots an observation takes. A request through DNS takes more, for its DNS name and clusters."""
    return min(2 + len(observation.leads_to) // 16, OBSERVATIONS_PER_REPORT_MAX) if observation.name else 1


def _put_back(link: VantageUplink, batch: list[tuple[float, Observation]]) -> None:
    """Returns an unsent batch to the front of the backlog. Drops the oldest observations if the backlog is full."""
    capacity = BACKLOG_MAX - len(link.backlog)
    link.backlog.extendleft(reversed(batch[max(0, len(batch) - capacity) :]))


def with_current_age(observation: Observation, ended_mono: float, now_mono: float) -> Observation:
    """The observation with its ages at `now_mono`. Its probe ended at `ended_mono`."""
    return observation.older_by(now_mono - ended_mono)
