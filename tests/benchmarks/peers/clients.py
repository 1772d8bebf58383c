"""Equal clients for each DNS name. They run inside the rig until their standard input closes.

    clients.py FOLDER CA_FILE NAME,SERVER,PORT,REQUESTS_A_SECOND ...

Each name has twelve caches that honour the TTL and expire in turn, so one run shows the whole spread that a TTL causes.
No request is repeated. FOLDER gets each request in requests.jsonl, and each new DNS answer in answers.jsonl.
"""

import asyncio
import json
import ssl
import sys
import time
from collections import defaultdict
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import TextIO

import dns.asyncquery
import dns.exception
import dns.message

CACHES, TIMEOUT_S, ASK_EVERY_S = 12, 5, 0.25
NEW_CONNECTIONS_PER_S = 3
"""Busier clients reuse connections to save CPU, but only to an address that their cache gives."""


class Clients:
    def __init__(self, described: str, tls: ssl.SSLContext, requests: TextIO, answers: TextIO) -> None:
        self._name, self._server, port, rate = described.split(",")
        self._port, self._per_s = int(port), float(rate)
        self._tls, self._requests, self._answers = tls, requests, answers
        self._addresses: list[str] = []
        self._ttl_s = 0
        self._idle: dict[str, list[tuple[asyncio.StreamReader, asyncio.StreamWriter]]] = defaultdict(list)

    async def run(self) -> None:
        await self._ask()
        began = time.monotonic()
        caches = [(self._addresses, began + number * self._ttl_s / CACHES) for number in range(CACHES)]
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._keep_asking())
            for sent in count():
                await asyncio.sleep(began + sent / self._per_s - time.monotonic())
                caches = [
                    (held, expiry) if expiry > time.monotonic() else (self._addresses, expiry + self._ttl_s)
                    for held, expiry in caches
                ]
                turn, number = divmod(sent, CACHES)
                held = caches[number][0] or [""]
                tasks.create_task(self._request(held[(turn + number) % len(held)]))

    async def _keep_asking(self) -> None:
        while True:
            await asyncio.sleep(ASK_EVERY_S)
            with suppress(dns.exception.Timeout):
                await self._ask()

    async def _ask(self) -> None:
        query = dns.message.make_query(self._name, "A")
        found = (await dns.asyncquery.udp(query, self._server, TIMEOUT_S, self._port)).answer
        addresses = sorted(record.address for records in found for record in records)
        if addresses != self._addresses:
            print(json.dumps([time.time(), self._name, addresses]), file=self._answers, flush=True)
        self._addresses, self._ttl_s = addresses, found[0].ttl if found else self._ttl_s

    async def _request(self, address: str) -> None:
        began = time.time()
        try:
            async with asyncio.timeout(TIMEOUT_S):
                outcome = await self._get(address) if address else "no address"
        except (OSError, EOFError) as error:
            outcome = type(error).__name__
        row = {"at": began, "client": self._name, "address": address, "outcome": outcome}
        print(json.dumps(row), file=self._requests, flush=True)

    async def _get(self, address: str) -> str:
        idle = self._idle[address]
        while idle and idle[-1][0].at_eof():
            idle.pop()[1].transport.abort()
        if idle:
            reader, writer = idle.pop()
        else:
            reader, writer = await asyncio.open_connection(
                address, 443, ssl=self._tls, server_hostname=self._name
            )
        is_reusable = False
        try:
            writer.write(f"GET /work HTTP/1.1\r\nHost: {self._name}\r\n\r\n".encode())
            head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
            is_reusable = "content-length: 0" in head and "connection: close" not in head
            return head.split()[1]
        finally:
            if is_reusable and self._per_s > NEW_CONNECTIONS_PER_S:
                idle.append((reader, writer))
            else:
                writer.transport.abort()


async def _run_all(everyone: list[Clients]) -> None:
    closed = asyncio.Event()
    asyncio.get_running_loop().add_reader(sys.stdin, closed.set)
    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(clients.run()) for clients in everyone]
        await closed.wait()
        for task in tasks:
            task.cancel()


def main(folder: str, ca_file: str, *described: str) -> None:
    tls = ssl.create_default_context(cafile=ca_file)
    with (
        Path(folder, "requests.jsonl").open("w") as requests,
        Path(folder, "answers.jsonl").open("w") as answers,
    ):
        asyncio.run(_run_all([Clients(one, tls, requests, answers) for one in described]))


if __name__ == "__main__":
    main(*sys.argv[1:])
