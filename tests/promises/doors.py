"""The only imports of the product's insides that these tests make. Each is looked up where it may stand, so that the same code
records an old release and reads the present one.
"""

import asyncio
import base64
import contextlib
import importlib
import json
import sqlite3
from collections.abc import AsyncIterator, Coroutine
from contextlib import asynccontextmanager
from datetime import datetime, timedelta
from functools import cache
from pathlib import Path
from typing import Any

from aiohttp import web


def inside(name: str, *modules: str) -> Any:
    """`name` of the first of these modules that has it. Raises LookupError."""
    for module in modules:
        try:
            place = module if module.startswith("tests.") else f"failover.{module}"
            return getattr(importlib.import_module(place), name)
        except ImportError, AttributeError:
            continue
    raise LookupError(
        f"{name} is in none of {', '.join(modules)}: name its new module in tests/promises/doors.py"
    )


@cache
def command_line() -> Any:
    """The tree of commands, as typer builds it, with every command registered."""
    import typer.main

    inside("run", "cli.commands.registry", "cli.commands")
    return typer.main.get_command(inside("app", "cli.app", "cli.frame"))


def rules() -> Any:
    """The safety rules by their codes."""
    return inside("RULES", "execution.guards.rules", "execution.rules")


def metrics_sink() -> Any:
    """A fresh sink with a registry of its own."""
    return inside("MetricsSink", "telemetry")()


def telemetry_event(**fields: Any) -> Any:
    return inside("TelemetryEvent", "model.telemetry")(**fields)


def listeners(controller: Any) -> dict[str, Any]:
    """The applications that the controller's two listeners serve."""
    return {
        "vantages": inside("vantage_app", "web.server")(controller),
        "commands": inside("command_app", "web.server")(controller),
    }


def meaning(folder: Path) -> Any:
    """A policy folder as the product understands it: plain data, the same wherever the folder stands.

    The generation is left out: it is a hash over all values, paths included.
    """
    found = inside("to_plain", "model.codec")(inside("load_directory", "policy")(folder))
    plain = json.loads(json.dumps(found).replace(str(folder.parent), "."))
    return {key: value for key, value in plain.items() if key != "generation"}


def written_again(text: str) -> str:
    """An entry of the journal, read and written anew."""
    entry = inside("from_plain", "model.codec")(inside("Entry", "model.journal"), json.loads(text))
    return str(inside("canonical_json", "model.codec")(entry))


def definition_hash(plain: Any) -> str:
    """The hash of a probe's definition, as the present code has it."""
    return str(
        inside("from_plain", "model.codec")(
            inside("ProbeDefinition", "model.observation"), plain
        ).definition_hash
    )


# -- a controller on a recorded state directory ------------------------------------------------------------------------


def in_virtual_time(story: Coroutine[Any, Any, None]) -> None:
    """Run a story on a virtual clock. What the store does in threads happens at once: time would run away from it."""

    class Loop(inside("VirtualLoop", "lab.virtual")):  # type: ignore[misc]
        def run_in_executor(self, executor: object, function: Any, *arguments: Any) -> Any:
            del executor
            future = self.create_future()
            try:
                future.set_result(function(*arguments))
            except BaseException as error:
                future.set_exception(error)
            return future

    with asyncio.Runner(loop_factory=Loop) as runner:
        runner.run(story)


async def reopened(release: Path, state: Path, policies: Path | None = None) -> Any:
    """The shipped controller over a recorded state directory, an hour after it was left. Its clusters and its zone are fakes
    that hold what the real ones held. Runs in virtual time, or on any loop as time goes.
    """
    decode = inside("from_plain", "model.codec")
    policy = inside("load_directory", "policy")(policies or release / "policies")
    with contextlib.closing(sqlite3.connect(state / "failover.db")) as database:
        documents = {
            key: json.loads(value) for key, value in database.execute("SELECT key, value FROM documents")
        }
        (last,) = database.execute("SELECT max(at) FROM journal").fetchone()
    clock = inside("VirtualClock", "lab.virtual")(datetime.fromisoformat(last) + timedelta(hours=1))
    fleet = inside("FakeFleet", "tests.support.fake_fleet", "lab.fleet")(policy, clock, seed=1)
    for name, world in fleet.clusters.items():
        world.uid = documents["identities"][name]
        for item in documents[f"inventory/{name}"]["inventory"]["workloads"]:
            world.add(decode(inside("WorkloadRef", "model.policy"), item["ref"]), item["wanted"])
    for row in json.loads((release / "zones.json").read_text()):
        zone = fleet.zones[row["zone"]]
        record_set = inside("RecordSet", "model.records")
        zone.set_records(*(decode(record_set, item) for item in row["names"]))
        for text in row["fences"]:
            zone.set_fence(inside("FenceRecord", "model.records").parse(text))
    fleet.boot(await inside("SQLiteStore", "store.sqlite").open(state, clock))
    fleet.start_vantages()
    return fleet


async def started_with(release: Path, documents: dict[str, str]) -> None:
    """A controller that finds these documents in its store: it acts, or this raises."""
    policy = inside("load_directory", "policy")(release / "policies")
    clock = inside("VirtualClock", "lab.virtual")()
    fleet = inside("FakeFleet", "tests.support.fake_fleet", "lab.fleet")(policy, clock, seed=1)
    name = policy.fleet.clusters[0].name
    for key, text in documents.items():
        fleet.disk.documents[f"inventory/{name}" if key == "inventory" else key] = (1, text)
    controller = fleet.boot()
    try:
        await fleet.until(lambda: controller.acting, seconds=60)
    except TimeoutError:
        raise AssertionError(f"no controller starts with {documents}") from None
    finally:
        await fleet.stop()


@asynccontextmanager
async def listening(release: Path, state: Path, policies: Path) -> AsyncIterator[dict[str, int]]:
    """Run a controller on a release's saved state, in real time. Yields the ports of its two listeners, which use no TLS."""
    fleet = await reopened(release, state, policies)
    runners, ports = [], {}
    try:
        for name, application in listeners(fleet.controller).items():
            runner = web.AppRunner(application, access_log=None)
            await runner.setup()
            runners.append(runner)
            await web.TCPSite(runner, "127.0.0.1", 0).start()
            ports[name] = runner.addresses[0][1]
        await fleet.until(lambda: fleet.controller.acting, seconds=20)
        yield ports
    finally:
        for runner in runners:
            await runner.cleanup()
        await fleet.stop()


@asynccontextmanager
async def name_servers(release: Path, key_file: Path) -> AsyncIterator[list[int]]:
    """Two name servers that hold what the release's zones held, fences included; their ports. Nothing else is asked or told."""
    server_type = inside("NameServer", "lab.nameserver")
    key = inside("new_key", "lab.nameserver", "tests.support.tsig")()
    zones = json.loads((release / "zones.json").read_text())
    contents = [
        inside("empty_zone", "lab.nameserver")(row["apex"], name_servers=("ns1", "ns2")) for row in zones
    ]
    servers = [server_type(contents, keys=[key]) for _ in range(2)]
    for server in servers:
        await server.start()
    servers[0].add_secondary(servers[1])
    for row in zones:
        for item in row["names"]:
            servers[0].set_records(
                row["apex"], item["name"], item["record_type"], item["ttl"], *item["values"]
            )
        for text in row["fences"]:
            application = dict(word.split("=") for word in text.split())["app"]
            servers[0].set_records(row["apex"], f"_failover-fence.{application}", "TXT", 60, f'"{text}"')
    key_file.touch(mode=0o600)
    secret, name = base64.b64encode(key.secret).decode(), key.name.to_text(omit_final_dot=True)
    key_file.write_text(f'key "{name}" {{ algorithm hmac-sha256; secret "{secret}"; }};\n')
    try:
        yield [server.port for server in servers]
    finally:
        for server in servers:
            await server.stop()
