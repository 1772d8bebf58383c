"""The vantage process with a small controller over TLS: it probes, reports, and continues while the controller is away."""

import asyncio
import re
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from failover.controller.clock import SystemClock
from failover.lab.nameserver import NameServer, empty_zone
from failover.model import zones
from failover.model.bursts import ROUND_PROBES, BurstOrder
from failover.model.checks import Answer
from failover.model.ids import ApplicationName, ClusterName, Subject
from failover.model.kept_connections import KeptOrder
from failover.model.observation import ByName, Observation, Outcome, ProbeKind, Reference, Signal
from failover.model.packed_checks import pack
from failover.model.ports import Clock
from failover.model.probe_options import ProbeHeader, ProbeOptions
from failover.model.rechecks import QUICK_RECHECKS, Look
from failover.model.time import Now
from failover.web import vantage as module
from failover.web.clocks import format_offset
from failover.web.credentials import CredentialFiles, VantageCredentials
from failover.web.server import CLOCKS
from failover.web.vantage import BACKLOG_AGE_MAX_S, BACKLOG_MAX, Vantage, VantageUplink, with_current_age
from tests.probes.servers import HOST, closed_port, raw, site
from tests.probes.test_kept_client import PLACES, SHOP, TARGET
from tests.web.controllers import TOKENS, Served, SmallController, observation, probing, served

PATIENCE_S = 30.0


async def until(true: Callable[[], object]) -> None:
    """Wait for something that will be; the limit is for a broken program only."""
    async with asyncio.timeout(PATIENCE_S):
        while not true():  # noqa: ASYNC110 - what is waited for is somebody else's state
            await asyncio.sleep(0.01)


@asynccontextmanager
async def looking(
    *there: Served,
    name: str = "elsewhere",
    token: str | None = None,
    clock: Clock | None = None,
    secrets: Path | None = None,
) -> AsyncIterator[tuple[Vantage, list[str]]]:
    said: list[str] = []
    made = Vantage(
        name=name,
        controllers=[item.url for item in there],
        credentials=VantageCredentials(
            TOKENS[name] if token is None else token, there[0].certificates.client()
        ),
        clock=clock or SystemClock(),
        secrets_folder=secrets,
        on_event=said.append,
    )
    task = asyncio.ensure_future(made.run())
    try:
        yield made, said
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


@pytest.fixture
def controller() -> SmallController:
    return SmallController(definitions=(probing(closed_port()),), clock=SystemClock())


def heard(controller: SmallController) -> list[Observation]:
    return [item for report in controller.reports for item in report.observations]


async def test_it_pulls_its_list_probes_and_reports_in_its_own_name(controller: SmallController) -> None:
    async with served(controller) as there, looking(there):
        await until(lambda: len(heard(controller)) >= 5)
    seen = heard(controller)
    assert {item.vantage for item in seen} == {"elsewhere"}
    assert {item.outcome for item in seen} == {Outcome.REFUSED}
    assert {item.definition for item in seen} == {controller.definitions[0].definition_hash}
    assert {item.generation for item in seen} == {controller.policy.generation}
    assert [item.sequence for item in seen] == sorted({item.sequence for item in seen})
    assert len({item.boot_id for item in seen}) == 1
    assert all(0 <= item.age_s <= item.started_age_s for item in seen)


async def test_it_abstains_until_the_secret_of_a_probe_arrives(
    controller: SmallController, tmp_path: Path
) -> None:
    options = ProbeOptions(headers=(ProbeHeader(name="X-Key", file="/at/the/controller/key"),))
    async with site() as shop:
        controller.definitions = (replace(probing(shop.port), probe=ProbeKind.HTTP, options=options),)
        async with served(controller) as there, looking(there, secrets=tmp_path) as (_, said):
            await until(lambda: any(one.lacks_secret for one in heard(controller)))
            (tmp_path / "key").touch(0o600)
            (tmp_path / "key").write_text("s3cr3t")
            await until(lambda: heard(controller)[-1].outcome is Outcome.OK)
    assert {one.headers["X-Key"] for one in shop.asked} == {"s3cr3t"}
    assert {one.definition for one in heard(controller)} == {controller.definitions[0].definition_hash}
    assert "s3cr3t" not in repr((controller.reports, said))


async def test_it_remembers_the_highest_journal_head_that_it_was_told(controller: SmallController) -> None:
    async with served(controller) as there, looking(there):
        await until(lambda: any(report.journal_head == 7 for report in controller.reports))
        controller.journal_head = 3
        count = len(controller.reports)
        await until(lambda: len(controller.reports) > count + 3)
    assert controller.reports[-1].journal_head == 7, (
        "a restored journal is noticed by what vantages remember (I28)"
    )


async def test_it_learns_no_journal_head_from_a_standby(controller: SmallController) -> None:
    """A standby can be ahead of the leader, which would then take its own journal for restored."""
    controller.acting = False
    async with served(controller) as there, looking(there):
        await until(lambda: len(controller.reports) > 3)
        assert {report.journal_head for report in controller.reports} == {0}
        controller.acting = True
        await until(lambda: controller.reports[-1].journal_head == 7)


class Ahead(SystemClock):
    """A clock that shows next year."""

    def now(self) -> Now:
        found = super().now()
        return Now(mono=found.mono, wall=found.wall + timedelta(days=365))


async def test_a_vantage_whose_clock_is_a_year_ahead_convicts_nobody(controller: SmallController) -> None:
    """To it every certificate has expired. It says so, and the controller knows whose clock is wrong."""
    async with served(controller) as there, looking(there, clock=Ahead()) as (vantage, _):
        await until(lambda: heard(controller))
        expired = observation(
            10**6, outcome=Outcome.TLS, detail="certificate verify failed: certificate has expired"
        )
        vantage._keep(expired, vantage._clock.now().mono)
        vantage._keep(
            replace(expired, sequence=10**6 + 1, detail="self-signed certificate"), vantage._clock.now().mono
        )
        await until(lambda: any(item.sequence > 10**6 for item in heard(controller)))
        assert there.listener is not None
        (ahead,) = there.app[CLOCKS].values()
    said = {item.sequence - 10**6: item for item in heard(controller) if item.sequence >= 10**6}
    assert [said[number].outcome for number in (0, 1)] == [Outcome.LOCAL, Outcome.TLS]
    assert re.match(r"[^:]*clock is 365 days ahead of the controller's: ", said[0].detail)
    assert format_offset(ahead) == "365 days ahead of"


async def test_a_new_token_is_taken_from_its_file_without_a_restart(
    controller: SmallController, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("failover.web.credentials.CHECK_EVERY_S", 0.0)
    said: list[str] = []
    file = tmp_path / "token"
    file.touch(mode=0o600)
    file.write_text("token-of-elsewhere\n")
    files = CredentialFiles(file, None, said.append)
    file.write_text("half a")
    files.refresh()
    assert (files.token, len(said)) == ("token-of-elsewhere", 1)
    file.write_text("new-token")
    files.refresh()
    assert files.authorization == "Bearer new-token"
    assert "new-token" not in "".join(said)


async def test_a_new_policy_generation_is_pulled_as_soon_as_a_receipt_tells_of_it(
    controller: SmallController,
) -> None:
    async def hang(reader: asyncio.StreamReader, _: asyncio.StreamWriter) -> None:
        await reader.read()

    async with served(controller) as there, looking(there), raw(hang) as port:
        await until(lambda: heard(controller))
        controller.definitions = (probing(port),)
        controller.policy = replace(controller.policy, generation="fedcba9876543210")
        await until(lambda: any(item.outcome is Outcome.OK for item in heard(controller)))
    last = heard(controller)[-1]
    assert (last.generation, last.definition) == (
        "fedcba9876543210",
        controller.definitions[0].definition_hash,
    )


async def test_what_it_saw_while_the_controller_was_away_is_delivered_with_its_true_age(
    controller: SmallController,
) -> None:
    async with served(controller) as there, looking(there) as (vantage, said):
        await until(lambda: heard(controller))
        await there.stop()
        link = vantage._links[0]
        await until(lambda: len(link.backlog) >= 10 and link.problem)
        backlog = {item.id: ended for ended, item in link.backlog}
        controller.received()
        await there.start()
        await until(lambda: {item.id for item in heard(controller)} >= set(backlog) and not link.problem)
        received = {item.observation.id: item for item in controller.received()}
    for name, ended in backlog.items():
        item = received[name]
        # Both clocks are this machine's, so only what the transport took lies between the two.
        assert ended - 0.001 <= item.measured_mono <= item.received_mono
        assert item.observation.age_s <= item.received_mono - ended + 0.001
    assert max(received[name].observation.age_s for name in backlog) > 0
    assert any("cannot report to" in sentence for sentence in said)
    assert any(sentence.startswith("reporting to") for sentence in said)
    sequences = [item.sequence for item in heard(controller)]
    assert sorted(set(sequences)) == list(range(1, max(sequences) + 1)), "nothing was lost"


async def test_each_of_three_controllers_hears_everything_and_the_acting_ones_list_is_used(
    controller: SmallController,
) -> None:
    standby = SmallController(definitions=(probing(1),), acting=False, clock=SystemClock())
    async with served(controller) as first, served(standby) as second:
        second_vantage_trust = second.certificates
        first.certificates.ca, trusted = second_vantage_trust.ca, second_vantage_trust.ca
        await first.stop()
        await first.start()
        assert trusted is first.certificates.ca
        async with looking(first, second):
            wanted = controller.definitions[0].definition_hash
            await until(lambda: any(item.definition == wanted for item in heard(standby)))
            await until(lambda: any(item.definition == wanted for item in heard(controller)))


async def test_a_wrong_token_is_told_and_nothing_is_probed(controller: SmallController) -> None:
    async with served(controller) as there, looking(there, token="wrong") as (vantage, said):
        await until(lambda: said)
        assert any("HTTP 401" in sentence for sentence in said)
        assert vantage._runner is None
    assert heard(controller) == []


async def test_a_vantage_whose_references_are_silent_says_that_it_suspects_itself(
    controller: SmallController,
) -> None:
    fleet = controller.policy.fleet
    references = tuple(
        Reference(name=name, address="127.0.0.1", port=closed_port()) for name in ("east", "west", "far")
    )
    named = tuple(replace(item, references=references) for item in fleet.vantages)
    controller.policy = replace(controller.policy, fleet=replace(fleet, vantages=named))
    async with served(controller) as there, looking(there):
        await until(lambda: any(report.suspect for report in controller.reports))
    assert re.fullmatch(r"only 0 of 3 reference.*: east, west, far\)", controller.reports[-1].suspect)


async def test_when_it_is_stopped_it_probes_nothing_more(controller: SmallController) -> None:
    async with served(controller) as there:
        async with looking(there) as (vantage, _):
            await until(lambda: heard(controller))
        assert vantage._runner is not None
        assert vantage._runner._series == {}
        assert vantage._check_task is not None
        assert vantage._check_task.cancelling() or vantage._check_task.done()


# -- the backlog -------------------------------------------------------------------------------------------------------


def test_an_age_grows_by_the_time_since_the_probe_ended_and_never_below_zero() -> None:
    made = observation(1, started_age_s=0.5)
    assert (
        with_current_age(made, 100.0, 107.0).age_s,
        with_current_age(made, 100.0, 107.0).started_age_s,
    ) == (7.0, 7.5)
    assert with_current_age(made, 100.0, 99.0).age_s == 0.0


async def test_what_is_too_old_to_be_of_use_is_dropped_and_a_batch_is_bounded() -> None:
    made = Vantage(
        name="elsewhere", controllers=["https://x"], credentials=VantageCredentials("t"), clock=SystemClock()
    )
    link, now = made._links[0], SystemClock().now().mono
    link.backlog.extend((now - BACKLOG_AGE_MAX_S - 1, observation(number)) for number in range(10))
    link.backlog.extend((now, observation(number)) for number in range(100, 5000))
    batch = made._take_batch(link)
    assert [item.sequence for _, item in batch][:2] == [100, 101]
    assert len(batch) == module.OBSERVATIONS_PER_REPORT_MAX


def test_a_full_backlog_drops_the_oldest_and_never_the_newest() -> None:
    link = VantageUplink(url="https://x")
    link.backlog.extend((float(number), observation(number)) for number in range(BACKLOG_MAX))
    batch = [link.backlog.popleft() for _ in range(500)]
    link.backlog.extend(
        (float(number), observation(number)) for number in range(BACKLOG_MAX, BACKLOG_MAX + 300)
    )
    module._put_back(link, batch)
    numbers = [item.sequence for _, item in link.backlog]
    assert numbers == list(range(300, BACKLOG_MAX + 300))


async def test_it_keeps_a_drill_s_connection_until_the_leader_ends_the_order(
    controller: SmallController, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "PULL_EVERY_S", 3600.0)  # only the answer to a report makes it fetch the list
    names = NameServer([empty_zone("example.test", name_servers=("ns1",), address=HOST)])
    await names.start()
    names.set_records("example.test", TARGET.name, "A", 0, HOST)
    asked = ByName(
        name=TARGET.name, resolvers=(zones.ZoneServer(address=HOST, port=names.port),), places=PLACES
    )

    def kept() -> list[Observation]:
        return [item for report in controller.reports for item in report.kept]

    async with site() as ingress:
        request = replace(
            probing(ingress.port),
            subject=Subject(cluster=ClusterName(""), application=TARGET.application),
            signal=Signal.BY_NAME,
            probe=ProbeKind.HTTP,
            address=SHOP,
            timeout_s=PATIENCE_S,
            by_name=asked,
        )
        controller.by_name = (request,)
        async with served(controller) as there, looking(there) as (vantage, _):
            await until(lambda: heard(controller))
            controller.kept = order = KeptOrder(id="first", may_open=True, targets=(TARGET,))
            await until(kept)
            controller.kept, controller.acting = None, False  # it has restarted, and not read its journal yet
            await until(lambda: not vantage._in_force.acting)
            controller.kept, controller.acting = replace(order, may_open=False), True
            await until(lambda: vantage._in_force.acting)
            ingress.status = 503
            await until(lambda: kept()[-1].kept.failed >= 2)
            ((port, _),) = Counter(ingress.peers).most_common(1)
            assert all(count == 1 for one, count in Counter(ingress.peers).items() if one != port)
            connection = ingress.asked[ingress.peers.index(port)]
            controller.kept = None
            await until(lambda: connection.transport is None)
    await names.stop()
    assert kept()[-1].detail == "HTTP 503 at north-1"
    assert not any(item.kept for report in controller.reports for item in report.by_name), (
        "an older controller would count them towards stopAt"
    )


async def test_it_sends_the_inferred_checks_of_its_list_and_reports_them_apart(
    controller: SmallController,
) -> None:
    async with site(status=404) as ingress:
        check = replace(
            probing(ingress.port),
            subject=Subject(cluster=ClusterName("north-1"), application=ApplicationName("shop")),
            signal=Signal.CHECK,
            probe=ProbeKind.HTTP,
            host="shop.example.test",
            inferred=True,
        )
        controller.packed_checks = pack([check])
        async with served(controller) as there, looking(there):
            await until(lambda: any(report.checks for report in controller.reports))
    told = next(one for report in controller.reports for one in report.checks)
    assert (told.subject, told.name, told.answer) == (check.subject, check.host, Answer.NOT_FOUND)
    assert ingress.asked[0].host == check.host
    assert told.latency_ms > 0
    assert all(one.signal is Signal.DATA_PLANE for one in heard(controller)), (
        "an earlier controller would refuse the report"
    )


async def test_a_controller_that_lists_no_checks_gets_no_answers_to_them(controller: SmallController) -> None:
    """During an upgrade the standby may be of a release that refuses the whole report for them."""
    check = replace(probing(closed_port()), signal=Signal.CHECK, probe=ProbeKind.HTTP, inferred=True)
    controller.packed_checks = pack([replace(check, host="shop.example.test")])
    older = SmallController(definitions=controller.definitions, acting=False, clock=SystemClock())
    async with served(controller) as there:
        standby = Served(older, certificates=there.certificates)
        await standby.start()
        async with looking(there, standby):
            await until(lambda: sum(len(one.checks) for one in controller.reports) >= 10 and heard(older))
        await standby.stop()
    assert not any(one.checks for one in older.reports)


async def test_it_obeys_a_look_once_even_from_a_standby(controller: SmallController) -> None:
    async with site() as ingress:
        probe = replace(probing(ingress.port), probe=ProbeKind.HTTP, timeout_s=30.0, rechecked=True)
        controller.definitions, controller.acting = (probe,), False

        def rechecks() -> int:
            return sum(len(report.rechecks) for report in controller.reports)

        async with served(controller) as there, looking(there):
            await until(lambda: heard(controller))
            controller.offered_looks = (Look(id="a/1", cluster=probe.subject.cluster),)
            await until(rechecks)
            reports = len(controller.reports)
            await until(lambda: len(controller.reports) > reports + 10)
    assert 1 <= rechecks() <= QUICK_RECHECKS, "they end at the first pass"


async def test_it_sends_the_bursts_that_the_leader_orders_and_reports_sums_apart_from_votes(
    controller: SmallController,
) -> None:
    async with site(status=503) as ingress:
        subject = Subject(cluster=ClusterName("north-1"), application=ApplicationName("shop"))
        probe = replace(probing(ingress.port), subject=subject, probe=ProbeKind.HTTP, timeout_s=30.0)
        controller.definitions, controller.bursts = (probe,), BurstOrder(targets=(probe.key,))
        async with served(controller) as there, looking(there):
            await until(lambda: any(report.bursts for report in controller.reports))
    told = next(one for report in controller.reports for one in report.bursts)
    assert (told.subject, told.signal, told.status, told.burst) == (subject, Signal.CHECK, 503, ROUND_PROBES)
    assert not any(
        one.burst for report in controller.reports for one in (*report.observations, *report.checks)
    )
