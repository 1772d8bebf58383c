"""The drivers read archives and synchronous replication from the settings, in the shapes that the vendors document."""

import json
import socket
from typing import Any

import aiohttp
import pytest

from failover.controller.clock import SystemClock
from failover.databases.aurora_global.lag import metrics_of
from failover.databases.cloudnative_pg.settings import DECODER, CnpgSettings
from failover.databases.patroni import answers
from failover.databases.patroni.driver import MemberAnswers, _repeated_names
from failover.databases.patroni.instances import PatroniClient
from failover.databases.postgres_settings import archive_timeout_s
from failover.model.errors import LocalFault, Unavailable
from failover.model.replication import MemberReport
from tests.databases.patroni_stand_in import StandIn, serving, status
from tests.databases.test_patroni import database
from tests.support.database_fleet import NORTH, SOUTH

STRICT = {"synchronous_mode": "on", "synchronous_mode_strict": True}
BUILT_IN, STREAM = {"barmanObjectStore": {"serverName": "eu"}}, {"connectionParameters": {"host": "eu"}}
PLUGIN = {"plugin": {"name": "barman-cloud.cloudnative-pg.io", "parameters": {"serverName": "eu"}}}


@pytest.mark.parametrize(
    ("value", "seconds"),
    [("5min", 300), (60, 60), ("'20 s'", 20), ("1h", 3600), ("0", None), (None, None), ("5 apples", None)],
)
def test_archive_timeout(value: object, seconds: float | None) -> None:
    assert archive_timeout_s(value) == seconds


def cluster(source: dict[str, Any], ready: int = 1, **postgresql: Any) -> CnpgSettings:
    spec = {
        "replica": {"primary": "eu", "source": "eu"},
        "externalClusters": [{"name": "eu", **source}, {"name": "us", **BUILT_IN}],
        "postgresql": postgresql,
    }
    metadata = {"name": "us", "uid": "1", "resourceVersion": "1"}
    return DECODER.decode(
        json.dumps({"metadata": metadata, "spec": spec, "status": {"readyInstances": ready}})
    )


@pytest.mark.parametrize(
    ("source", "fed"), [(BUILT_IN, True), (PLUGIN, True), (STREAM, False), (STREAM | PLUGIN, False)]
)
def test_the_source_of_a_cluster(source: dict[str, Any], fed: bool) -> None:
    assert cluster(source).is_fed_by_archive is fed


@pytest.mark.parametrize(
    ("synchronous", "ready", "blocked"),
    [
        ({"number": 1}, 1, True),
        ({"number": 1}, 2, False),
        ({"number": 2}, 2, True),
        ({"number": 1, "dataDurability": "preferred"}, 1, False),
    ],
)
def test_a_cluster_without_its_synchronous_standbys(
    synchronous: dict[str, Any], ready: int, blocked: bool
) -> None:
    assert bool(cluster(STREAM, ready, synchronous=synchronous).commit_obstacle) is blocked


def look(config: dict[str, Any], role: str, **more: Any) -> MemberReport:
    statuses = {"one": answers.status_of("one", status(role, **more))}
    return answers.member_state(database({}), NORTH, statuses, config, must_replay=())


@pytest.mark.parametrize(
    ("config", "role", "standbys", "blocked"),
    [
        (STRICT, "standby_leader", [], True),
        (STRICT, "standby_leader", [{"state": "streaming", "sync_state": "async"}], False),
        (STRICT, "primary", [{"state": "streaming", "sync_state": "async"}], True),
        (STRICT, "primary", [{"state": "streaming", "sync_state": "quorum"}], False),
        ({"synchronous_mode": True}, "primary", [], False),
        ({"synchronous_mode_strict": True}, "primary", [], False),
    ],
)
def test_patronis_strict_mode(config: dict[str, Any], role: str, standbys: list[Any], blocked: bool) -> None:
    assert bool(look(config, role, replication=standbys).commit_obstacle) is blocked


def test_patronis_restore_command() -> None:
    config = {
        "standby_cluster": {"restore_command": "wal-g"},
        "postgresql": {"parameters": {"archive_timeout": "60s"}},
    }
    fed = look(config, "standby_leader", replication_state="in archive recovery")
    assert (fed.from_archive, fed.archive_timeout_s, fed.timeline) == (True, 60, 3)
    assert not look(config, "standby_leader", replication_state="streaming").from_archive


@pytest.mark.parametrize(
    ("name", "config", "warnings"), [("one", STRICT, [False]), ("one", {}, [True]), ("two", STRICT, [])]
)
def test_instance_names_that_repeat(name: str, config: dict[str, Any], warnings: list[bool]) -> None:
    other = status("standby_leader", patroni={"version": "4.1.5", "name": name})
    readings = {
        at: MemberAnswers(statuses={"0": answers.status_of("0", one)}, config=config)
        for at, one in ((NORTH, status("primary")), (SOUTH, other))
    }
    assert [one.warning for one in _repeated_names(readings)] == warnings


@pytest.mark.parametrize(
    ("version", "first"),
    [
        ("8.0.mysql_aurora.3.03.1", "Replication"),
        ("5.7.mysql_aurora.2.11.4", "Replication"),
        ("5.7.mysql_aurora.2.12.0", "RPO"),
        ("8.0.mysql_aurora.3.04.0", "RPO"),
        ("16.4", "RPO"),
    ],
)
def test_the_metric_of_auroras_lag(version: str, first: str) -> None:
    assert metrics_of(version)[0] == f"AuroraGlobalDB{first}Lag"


async def test_a_name_that_has_resolved_before_is_unavailable_and_no_fault_of_ours(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    known, lookup = {"pg.example.test"}, socket.getaddrinfo

    def resolve(host: str, *more: Any, **named: Any) -> Any:
        if host not in (*known, "127.0.0.1"):
            raise socket.gaierror(socket.EAI_NONAME, "no such name")
        return lookup("127.0.0.1", *more, **named)

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    monkeypatch.setattr("aiohttp.connector.DefaultResolver", aiohttp.ThreadedResolver)
    async with serving(StandIn()) as stand_in:
        client, url = PatroniClient(database({}), SystemClock()), f"{stand_in.url}/db-0"
        assert (await client.request(url.replace("127.0.0.1", "pg.example.test"), "/patroni")).status == 200
        await client.close()
        client._session = None  # with it goes the cache of names
        known.clear()
        for host, error in (("pg.example.test", Unavailable), ("typo.example.test", LocalFault)):
            with pytest.raises(error, match="resolve"):
                await client.request(url.replace("127.0.0.1", host), "/patroni")
        await client.close()
