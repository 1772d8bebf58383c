"""Two Patroni clusters, of which the second follows the first, and a client that writes and remembers."""

import asyncio
import base64
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import aiohttp

from failover.lab.free_ports import free_ports
from tests.servers.etcd import running_etcd
from tests.servers.process import Process

from . import find_postgresql, packages

NOBODY = 65534
AS_NOBODY = (
    ("setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups") if os.geteuid() == 0 else ()
)
USER, PASSWORD = "failover", "rest-api-secret"
STARTS_WITHIN_S = 180.0
SETTINGS = {
    "ttl": 20,
    "loop_wait": 2,
    "retry_timeout": 5,
    "postgresql": {
        "use_pg_rewind": True,
        "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
        "parameters": {
            "wal_keep_size": "256MB",
            "shared_buffers": "16MB",
            "wal_retrieve_retry_interval": 500,
        },
    },
}


def environment_in(folder: Path) -> dict[str, str]:
    return {"PYTHONPATH": str(folder / "packages"), "HOME": str(folder), "LC_ALL": "C.UTF-8", "no_proxy": "*"}


def unprivileged(name: str, folder: Path, *arguments: str | Path) -> Process:
    """Python with Patroni's packages. PostgreSQL refuses to run as root."""
    command = (*AS_NOBODY, Path(sys.executable).resolve(), *arguments)
    return Process(name, command, folder=folder, environment=environment_in(folder))


class Instance:
    """One Patroni, and the PostgreSQL that it starts."""

    def __init__(self, scope: str, number: int, folder: Path, etcd: str, settings: dict[str, Any]) -> None:
        name, (api, self.port) = f"{scope}-{number}", free_ports(2)
        self.url, self.data = f"http://127.0.0.1:{api}", folder / name
        config = {
            "scope": scope,
            "name": name,
            "etcd3": {"hosts": etcd},
            "watchdog": {"mode": "off"},
            "restapi": {
                "listen": f"127.0.0.1:{api}",
                "connect_address": f"127.0.0.1:{api}",
                "authentication": {"username": USER, "password": PASSWORD},
            },
            "bootstrap": {"dcs": settings, "initdb": [{"encoding": "UTF8"}, "data-checksums", "no-sync"]},
            "postgresql": {
                "listen": f"127.0.0.1:{self.port}",
                "connect_address": f"127.0.0.1:{self.port}",
                "data_dir": str(self.data),
                "bin_dir": str(find_postgresql()),
                "pgpass": str(folder / f"{name}.pgpass"),
                "basebackup": [{"checkpoint": "fast"}, "no-sync"],
                "parameters": {"unix_socket_directories": str(folder)},
                "authentication": {
                    "superuser": {"username": "postgres", "password": "unused"},
                    "replication": {"username": "replicator", "password": "unused"},
                },
            },
        }
        (folder / f"{name}.yaml").write_text(json.dumps(config))
        self.process = unprivileged(name, folder, "-m", "patroni", f"{name}.yaml")

    def kill(self) -> None:
        """As a loss of power. PostgreSQL has a session of its own, and the reaper does not know it."""
        self.process.kill()
        with suppress(OSError, ValueError):
            postmaster = int((self.data / "postmaster.pid").read_text().partition("\n")[0])
            if Path(f"/proc/{postmaster}/cwd").resolve() == self.data.resolve():
                os.kill(postmaster, signal.SIGSTOP)
                children = Path(f"/proc/{postmaster}/task/{postmaster}/children")
                for pid in (*map(int, children.read_text().split() if children.exists() else ()), postmaster):
                    with suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
                (self.data / "postmaster.pid").unlink()

    async def shell(self, command: str) -> None:
        """Runs a command line on its machine, as its user, with the variables that `database rejoin` asks for."""
        variables = {
            **environment_in(self.data.parent),
            "PATH": f"{find_postgresql()}:{os.defpath}",
            "PATRONICTL_CONFIG_FILE": f"{self.data}.yaml",
            "PGDATA": str(self.data),
            "PGUSER": "replicator",
        }
        patronictl = f"patronictl() {{ {Path(sys.executable).resolve()} -c 'from patroni.ctl import ctl; ctl()' \"$@\"; }}"
        words = [*AS_NOBODY, "bash", "-c", f"{patronictl}; {command}"]
        done = await asyncio.to_thread(
            subprocess.run,
            words,
            env=variables,
            cwd=self.data.parent,
            capture_output=True,
            text=True,
            timeout=STARTS_WITHIN_S,
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"

    async def answers(self, path: str) -> bool:
        with suppress(aiohttp.ClientError, TimeoutError):
            async with aiohttp.request(
                "GET", self.url + path, timeout=aiohttp.ClientTimeout(total=3)
            ) as answer:
                return answer.status == 200
        return False


class Site:
    """One Patroni cluster. `port` leads to its leader, as a Service does. While `flows` is clear, no log passes there."""

    def __init__(self, instances: list[Instance]) -> None:
        self.instances, (self.port,) = instances, free_ports(1)
        self.flows = asyncio.Event()
        self.flows.set()
        self._relays: set[asyncio.Task[Any]] = set()

    async def leader(self) -> Instance | None:
        return next(iter([one for one in self.instances if await one.answers("/leader")]), None)

    async def relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def pump(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
            try:
                while data := await source.read(1 << 16):
                    await self.flows.wait()
                    sink.write(data)
                    await sink.drain()
            finally:
                sink.close()

        task = asyncio.current_task()
        assert task is not None
        self._relays.add(task)
        with suppress(OSError, asyncio.CancelledError):
            if (leader := await self.leader()) is not None:
                back, forth = await asyncio.open_connection("127.0.0.1", leader.port)
                await asyncio.gather(pump(reader, forth), pump(back, writer))
        writer.close()

    def start(self) -> None:
        for one in self.instances:
            one.process.start()

    def kill(self) -> None:
        """What is stalled on its way is lost."""
        for one in self.instances:
            one.kill()
        for task in self._relays:
            task.cancel()
        self.flows.set()

    async def ask(self, method: str, path: str, body: Any = None) -> Any:
        """As the database's owner."""
        headers = {"Authorization": "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()}
        async with aiohttp.request(
            method, self.instances[0].url + path, json=body, headers=headers
        ) as answer:
            assert answer.status == 200, await answer.text()
            return await answer.text()

    async def rows(self) -> set[int]:
        leader, programs = await self.leader(), find_postgresql()
        assert leader is not None
        assert programs is not None
        target = f"host=127.0.0.1 port={leader.port} user=postgres"
        command = [programs / "psql", "-XAt", "-c", "select number from writes", target]
        done = await asyncio.to_thread(subprocess.run, command, capture_output=True, check=True, timeout=30)
        return set(map(int, done.stdout.split()))


class Sites:
    def __init__(self, folder: Path, north: Site, south: Site) -> None:
        self.folder, self.north, self.south = folder, north, south
        ports = (str(one.port) for one in (*north.instances, *south.instances))
        self.client = unprivileged("client", folder, "client.py", *ports)

    def acknowledged(self) -> dict[int, datetime]:
        whole = self.client.log_path.read_text().rpartition("\n")[0]
        rows = (line.split() for line in whole.splitlines() if line.startswith("acknowledged"))
        return {int(number): datetime.fromtimestamp(float(at), UTC) for _, number, at in rows}

    async def lost(self, site: Site) -> list[datetime]:
        """The times of the acknowledged writes that this site lacks."""
        acknowledged, rows = self.acknowledged(), await site.rows()
        return [at for number, at in acknowledged.items() if number not in rows]

    async def written(self, count: int) -> None:
        """Returns after so many more writes."""
        before = len(self.acknowledged())
        await until(lambda: asyncio.sleep(0, len(self.acknowledged()) >= before + count))


async def until(check: Callable[..., Any], *arguments: Any) -> None:
    async with asyncio.timeout(STARTS_WITHIN_S):
        while not await check(*arguments):  # noqa: ASYNC110 - it asks another process
            await asyncio.sleep(0.25)


def _print_logs(folder: Path) -> None:
    for path in sorted(folder.glob("*-?.log")):
        lines = (line for line in path.read_text().splitlines() if "no action" not in line)
        print(f"-- {path.name}", *list(lines)[-80:], sep="\n")


@asynccontextmanager
async def running_sites(*, instances: int = 1, standby: dict[str, Any] | None = None) -> AsyncIterator[Sites]:
    """`instances`: in the north. `standby`: further settings of the south's `standby_cluster`."""
    async with AsyncExitStack() as stack:
        # Not under pytest's folder, which only its owner may enter.
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="patroni-")))
        shutil.copytree(packages(), folder / "packages")
        shutil.copy(Path(__file__).with_name("client.py"), folder)
        if os.geteuid() == 0:
            os.chown(folder, NOBODY, NOBODY)
        (etcd,) = stack.enter_context(running_etcd(folder, 1)).address("").endpoints
        north = Site([Instance("north", number, folder, etcd, SETTINGS) for number in range(instances)])
        follows = {
            **SETTINGS,
            "standby_cluster": {"host": "127.0.0.1", "port": north.port, **(standby or {})},
        }
        sites = Sites(folder, north, Site([Instance("south", 0, folder, etcd, follows)]))
        stack.callback(_print_logs, folder)
        for site in (sites.north, sites.south):
            stack.callback((await asyncio.start_server(site.relay, "127.0.0.1", site.port)).close)
            stack.callback(site.kill)
            site.start()
            for one in site.instances:
                await until(one.answers, "/read-only")
        stack.callback(sites.client.kill)
        sites.client.start()
        await sites.written(5)
        yield sites
