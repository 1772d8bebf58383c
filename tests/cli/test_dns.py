"""`failover dns`: what a person sees of zones at two providers, without a controller."""

import asyncio
import json
import re
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes, render
from failover.cli.actions.zones import _read_dns_decisions, show_status, show_verification
from failover.cli.directories import Place
from failover.cli.prepare_checks import prepare_checks
from failover.controller.clock import SystemClock
from failover.controller.diagnostics.zone_checks import drift_since
from failover.controller.watches.drift import find_dns_drift
from failover.dnszones.clouddns.zone import CloudDNSZone
from failover.model.changes import EffectResult
from failover.model.errors import Unavailable, UsageError
from failover.model.ids import ApplicationName, Domain, DomainKind, IntentId, StepId, ZoneName
from failover.model.journal import EffectRecorded, Entry, RunClosed, RunOpened, RunState, StepDone
from failover.model.plan import Plan, RunKind
from failover.model.records import RecordChange, RecordSet, RecordType, ServerAnswer, Verification, ZoneState
from failover.model.steps import ChangeRecordsStep, Phase
from failover.policy import load_directory
from failover.store.sqlite import SQLiteStore
from tests.dnszones.conftest import only_loopback  # noqa: F401
from tests.dnszones.worlds import APEX, CloudDNSWorld, Route53World

POLICIES = Path(__file__).parents[2] / "policies"
CLUSTERS = {"shop": ["198.51.100.11", "198.51.100.21"]}


class TwoProviders:
    """The example policies, with their domain at two providers: local imitations of Route 53 and Cloud DNS."""

    def __init__(self, folder: Path, aws: Route53World, google: CloudDNSWorld) -> None:
        self.aws, self.google = aws.fake, google.fake
        self.policies, self.state = folder / "policies", folder / "state"
        self.policies.mkdir()
        for path in POLICIES.glob("*.yaml"):
            if path.name != "dns.yaml":
                (self.policies / path.name).write_text(path.read_text())
        zones = [
            self._zone("aws", aws, hostedZone=aws.zone.hosted_zone),
            self._zone("google", google, project=google.zone.project, managedZone=google.zone.hosted_zone),
        ]
        (self.policies / "dns.yaml").write_text("---\n".join(map(yaml.safe_dump, zones)))
        path = self.policies / "applications.yaml"
        applications = list(yaml.safe_load_all(path.read_text()))
        self.names: list[tuple[str, str, int]] = []
        for item in applications:
            for one in item["spec"].get("dns", []):
                one.pop("zone")
                one["zones"] = ["aws", "google"]
                self.names.append((one["name"] + ".", one.get("type", "A"), int(str(one["ttl"]).rstrip("s"))))
        path.write_text("---\n".join(map(yaml.safe_dump, applications)))

    def _zone(self, name: str, world: Any, **own: str) -> dict[str, Any]:
        zone = world.zone
        spec = {
            "apex": APEX,
            "provider": zone.provider,
            "credentialsFile": zone.credentials_file,
            "endpoint": zone.endpoint,
            "requestsPerSecond": 1000.0,
            "authoritative": [{"address": item.address, "port": item.port} for item in zone.authoritative],
            "timeout": "5s",
            **own,
        }
        return {
            "apiVersion": "failover/v1alpha1",
            "kind": "DNSZone",
            "metadata": {"name": name},
            "spec": spec,
        }

    def publish(self, fake: Any, address: str = "198.51.100.11") -> None:
        for name, kind, ttl in self.names:
            fake.set_records(name, kind, ttl, address if kind == "A" else "west.example.net.")

    async def journal(self, lags: dict[str, float | None] | None = None) -> tuple[str, str]:
        """A run that made a name what it is now, as the journal has it; the name and its type."""
        name, kind, ttl = self.names[0]
        made = RecordSet(name=name, record_type=RecordType(kind), ttl=ttl, values=("198.51.100.11",))
        step = ChangeRecordsStep(
            id=StepId("records:shop"),
            application=ApplicationName("shop"),
            phase=Phase.DNS_CHANGE,
            zone=ZoneName("aws"),
            changes=(RecordChange(before=None, after=made),),
        )
        plan = Plan(
            run_kind=RunKind.REPAIR,
            domain=Domain(kind=DomainKind.REGION, name="eu-west"),
            sources=(),
            policy_generation="g",
            verdicts=(),
            applications=(),
            steps=(step,),
        )
        verification = Verification(
            zone=step.zone,
            servers=tuple(
                ServerAnswer(server=name, answered=True, matches=True, lag_s=lag)
                for name, lag in (lags or {}).items()
            ),
            checked_at=SystemClock().now().wall,
        )
        entries: list[Entry] = [
            RunOpened(plan=plan, actor="a person"),
            EffectRecorded(intent=IntentId("run-1/1"), step=step.id, result=EffectResult.APPLIED),
            *([StepDone(step=step.id, verification=verification)] if lags is not None else []),
            RunClosed(state=RunState.DONE, sentence="done"),
        ]
        store = await SQLiteStore.open(self.state, SystemClock())
        lease = await store.acquire("controller", boot_id="boot", process=1, seconds=30)
        await store.append_batch(lease.epoch, [("run-1", entry) for entry in entries])
        await store.close()
        return name, kind


@pytest.fixture
async def providers(tmp_path: Path) -> AsyncIterator[TwoProviders]:
    (tmp_path / "aws").mkdir()
    (tmp_path / "google").mkdir()
    worlds = (Route53World(tmp_path / "aws"), CloudDNSWorld(tmp_path / "google"))
    for world in worlds:
        await world.start()
    made = TwoProviders(tmp_path, *worlds)
    for fake in (made.aws, made.google):
        made.publish(fake)
    yield made
    for world in worlds:
        await world.close()


async def rows_of(
    function: Any, providers: TwoProviders, capsys: pytest.CaptureFixture[str]
) -> tuple[int, list[dict[str, Any]]]:
    """The exit code and the rows of a command, run in a thread because the imitations need this event loop."""
    code = await asyncio.to_thread(
        function, Place(state=providers.state, policies=providers.policies), [], render.Format.JSON
    )
    return code, json.loads(capsys.readouterr().out)


async def test_status_tells_what_each_zone_can_and_where_two_providers_differ(
    providers: TwoProviders, capsys: pytest.CaptureFixture[str]
) -> None:
    code, rows = await rows_of(show_status, providers, capsys)
    assert code == exit_codes.DONE, rows
    assert [(row["zone"], row["provider"]) for row in rows] == [("aws", "route53"), ("google", "clouddns")]
    assert all("weights" in row["can"] and len(row["names"]) == len(providers.names) for row in rows)
    for row in rows:
        sets, requests = row["quotas"]
        assert (sets["what"], sets["limit"], sets["left"]) == (
            "record sets of the zone",
            10_000,
            10_000 - sets["used"],
        )
        assert sets["used"] >= len(providers.names)
        assert requests["what"] == "requests at once"
    await asyncio.to_thread(
        show_status, Place(state=providers.state, policies=providers.policies), [], render.Format.TABLE
    )
    shown = capsys.readouterr().out
    assert "QUOTA LEFT" in shown
    assert "of 10000 record sets of the zone" in shown
    providers.publish(providers.google, "198.51.100.21")
    code, rows = await rows_of(show_status, providers, capsys)
    assert code == exit_codes.UNHEALTHY
    assert any("198.51.100.21 at google" in sentence for sentence in rows[0]["differs"])


@pytest.mark.parametrize("look", [show_status, show_verification])
async def test_what_somebody_edited_is_told_by_the_journal_without_a_controller(
    providers: TwoProviders, capsys: pytest.CaptureFixture[str], look: Any
) -> None:
    """Both providers and every server agree on what was edited: only the journal knows better."""
    code, rows = await rows_of(look, providers, capsys)
    assert code == exit_codes.DONE
    assert all("cannot be read from the journal" in row["drift_unknown"] for row in rows), (
        "no journal is no word that all is well"
    )
    name, kind = await providers.journal()
    code, rows = await rows_of(look, providers, capsys)
    assert (code, [(row["drift"], row["drift_unknown"]) for row in rows]) == (exit_codes.DONE, [([], "")] * 2)
    for fake in (providers.aws, providers.google):
        providers.publish(fake, "198.51.100.21")
    code, rows = await rows_of(look, providers, capsys)
    assert code == exit_codes.UNHEALTHY
    (sentence,) = rows[0]["drift"]
    assert sentence.startswith(f"{name} {kind} ")
    assert re.search(r"198\.51\.100\.21\D*last run wrote 198\.51\.100\.11", sentence)
    await asyncio.to_thread(
        look, Place(state=providers.state, policies=providers.policies), [], render.Format.TABLE
    )
    shown = capsys.readouterr()
    assert f"aws: {sentence}" in shown.out.splitlines()
    assert "as intended" not in shown.out
    for fake in (providers.aws, providers.google):
        providers.publish(fake)
        fake.set_records(name, kind, 3600, "198.51.100.11")
    code, rows = await rows_of(look, providers, capsys)
    assert code == exit_codes.UNHEALTHY
    assert "has a TTL of 3600 s" in rows[0]["drift"][0]


async def test_a_run_that_ends_while_the_zones_are_read_explains_what_differs(
    providers: TwoProviders,
) -> None:
    name, kind = await providers.journal()
    policy, before = (
        load_directory(providers.policies),
        _read_dns_decisions(Place(state=providers.state, policies=providers.policies)),
    )
    made = RecordSet(
        name=name, record_type=RecordType(kind), ttl=providers.names[0][2], values=("198.51.100.11",)
    )
    away = replace(made, values=("198.51.100.21",))
    earlier = replace(before.runs[0].plan.steps[0], changes=(RecordChange(before=None, after=away),))
    run = before.runs[0]
    was = replace(before, runs=(replace(run, plan=replace(run.plan, steps=(earlier,))),))
    now = {ZoneName("aws"): ZoneState(zone=ZoneName("aws"), record_sets=(made,))}
    assert find_dns_drift(policy, was.runs, now), "by the journal that was read before"
    assert not drift_since(
        policy,
        now,
        was,
        lambda: _read_dns_decisions(Place(state=providers.state, policies=providers.policies)),
    )


async def test_a_provider_that_is_away_is_told_and_the_other_is_shown(
    providers: TwoProviders, capsys: pytest.CaptureFixture[str]
) -> None:
    providers.aws.faults.errors = True
    code, rows = await rows_of(show_status, providers, capsys)
    assert code == exit_codes.UNHEALTHY
    assert rows[0]["names"] == []
    assert any("500" in item["sentence"] for item in rows[0]["problems"])
    assert rows[0]["quotas"] is None, "not asked is not none"
    assert len(rows[1]["names"]) == len(providers.names)
    assert not any(row["differs"] for row in rows), "what was not read is unknown, and differs from nothing"


async def test_a_zone_that_is_well_and_cannot_be_read_now_is_called_unread(
    providers: TwoProviders, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The check found nothing wrong, and a moment later the read failed: that is neither `ok` nor a zone without names."""
    read = CloudDNSZone.read

    async def away(self: CloudDNSZone, names: Any, applications: Any) -> Any:
        if applications:  # the check asks for names only
            raise Unavailable("zone google: Cloud DNS gave no usable answer: ReadTimeout")
        return await read(self, names, applications)

    monkeypatch.setattr(CloudDNSZone, "read", away)
    code, rows = await rows_of(show_status, providers, capsys)
    assert code == exit_codes.UNHEALTHY
    assert [row["unread"] for row in rows] == [
        "",
        "could not be read: zone google: Cloud DNS gave no usable answer: ReadTimeout",
    ]
    assert rows[1]["names"] == []
    assert not any(row["differs"] for row in rows)
    await asyncio.to_thread(
        show_status, Place(state=providers.state, policies=providers.policies), [], render.Format.TABLE
    )
    shown = capsys.readouterr().out.splitlines()
    assert [line.split()[-1] for line in shown[1:3]] == ["ok", "unread"]
    assert "google: could not be read: zone google: Cloud DNS gave no usable answer: ReadTimeout" in shown


async def test_verify_asks_every_server_and_names_the_one_that_lags(
    providers: TwoProviders, capsys: pytest.CaptureFixture[str]
) -> None:
    code, rows = await rows_of(show_verification, providers, capsys)
    assert code == exit_codes.DONE, rows
    assert [len(row["servers"]) for row in rows] == [2, 2]
    providers.google.name_servers.servers[1].faults.frozen_content = True
    providers.publish(providers.google, "198.51.100.21")
    code, rows = await rows_of(show_verification, providers, capsys)
    assert code == exit_codes.UNHEALTHY
    assert [item["matches"] for item in rows[1]["servers"]] == [True, False]


async def test_verify_shows_the_serial_of_each_server_and_how_far_behind_the_last_run_saw_it(
    providers: TwoProviders, capsys: pytest.CaptureFixture[str]
) -> None:
    slow, quick = (
        f"{item.address} port {item.port}" for item in reversed(providers.aws.name_servers.servers)
    )
    await providers.journal(lags={slow: 1.25, quick: None})
    _, (row, other) = await rows_of(show_verification, providers, capsys)
    assert {item["server"]: item["lag_s"] for item in row["servers"]} == {slow: 1.25, quick: None}
    assert all(item["lag_s"] is None for item in other["servers"])
    assert all(
        item["serial"] == providers.aws.name_servers.servers[0].content(APEX).serial
        for item in row["servers"]
    )
    await asyncio.to_thread(
        show_verification, Place(state=providers.state, policies=providers.policies), [], render.Format.TABLE
    )
    header, *lines = capsys.readouterr().out.splitlines()
    assert header.split() == ["ZONE", "SERVER", "ANSWERS", "SERIAL", "LAG", "DETAIL"]
    (line,) = (line for line in lines if line.startswith("aws") and slow in line)
    assert f"{row['servers'][0]['serial']}" in line
    assert "1.25 s" in line


async def test_what_cannot_be_meant_is_said_in_a_sentence(providers: TwoProviders) -> None:
    with pytest.raises(UsageError, match=r"no zone 'azure'.* aws, google"):
        await asyncio.to_thread(
            show_status,
            Place(state=providers.state, policies=providers.policies),
            ["azure"],
            render.Format.JSON,
        )
    with pytest.raises(UsageError, match="there is no zone 'azure'"):
        await asyncio.to_thread(
            prepare_checks, Place(state=providers.state, policies=providers.policies), "azure"
        )
