"""The clients of a lab scenario: HTTPS requests to the addresses that the lab's name server returns, without retries."""

import http.client
import socket
import ssl
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import count
from math import inf
from typing import Any

from failover.lab.processes import LabProcesses
from failover.lab.topology import ZONE, ttl_s
from failover.lab.truth import answers
from failover.tls_trust import client_context

REQUEST_EVERY_S = 0.05
TIMEOUT_S = 2.0
JUDGED_REQUESTS = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class LabRequest:
    """One request. `cluster` is empty if DNS led to none.

    `at`: its end on the monotonic clock, because a fault also breaks the requests that began just before it.
    """

    at: float
    cluster: str
    served: bool


class LabClients:
    """Requests the lab's first application in a thread. Keeps each DNS answer for its TTL, and uses its addresses in turn."""

    def __init__(self, lab: LabProcesses) -> None:
        self.requests: list[LabRequest] = []
        self._lab = lab
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._request_until_stopped, daemon=True)

    def start(self) -> None:
        """Starts the clients, unless they run already."""
        if self._thread.ident is None:
            self._thread.start()

    def stop(self) -> None:
        self._stop.set()
        if self._thread.is_alive():
            self._thread.join()

    def _request_until_stopped(self) -> None:
        lab, application = self._lab.lab, self._lab.lab.applications[0].name
        assert self._lab.certificates is not None
        tls = client_context(cafile=str(self._lab.certificates.authority))
        clusters = {one.address: one for one in lab.clusters}
        addresses: tuple[str, ...] = ()
        expires, turns = 0.0, count()
        while not self._stop.wait(REQUEST_EVERY_S):
            now = time.monotonic()
            if now >= expires or not addresses:
                addresses, expires = answers(self._lab, application) or (), now + ttl_s(lab)
            one = clusters.get(addresses[next(turns) % len(addresses)]) if addresses else None
            served = one is not None and _is_served(
                f"{application}.{ZONE}", one.address, one.endpoint_port, tls
            )
            self.requests.append(
                LabRequest(at=time.monotonic(), cluster=one.name if one else "", served=served)
            )


def _is_served(host: str, address: str, port: int, tls: ssl.SSLContext) -> bool:
    connection = http.client.HTTPConnection(host, port)
    try:
        connection.sock = tls.wrap_socket(
            socket.create_connection((address, port), TIMEOUT_S), server_hostname=host
        )
        connection.request("GET", "/")
        return connection.getresponse().status == http.HTTPStatus.OK
    except OSError, http.client.HTTPException:
        return False
    finally:
        connection.close()


def describe_if_expected(requests: Sequence[LabRequest], expected: dict[str, Any]) -> str | None:
    """Describes the latest requests if they failed exactly in the clusters `fail-in`, and exactly the clusters `served-by`
    served them. Without `served-by`, any cluster may serve.
    """
    latest = requests[-JUDGED_REQUESTS:]
    failed = [one.cluster for one in latest if not one.served]
    serving = {one.cluster for one in latest if one.served}
    if len(latest) < JUDGED_REQUESTS or set(failed) != set(expected.get("fail-in", ())):
        return None
    if serving != set(expected.get("served-by", serving)):
        return None
    if failed:
        return f"{len(failed)} of {len(latest)} requests fail, in {', '.join(sorted(set(failed)))}"
    return f"all requests succeed, in {', '.join(sorted(serving))}"


def failures_by_fault(
    requests: Sequence[LabRequest], faults: Sequence[tuple[float, str]]
) -> list[dict[str, Any]]:
    """Counts the failed requests from each fault's start to the next one's. `faults`: (start, name) in order."""
    rows = []
    for (start, name), (end, _) in zip(faults, [*faults, (inf, "")][1:], strict=True):
        failed = [one.at - start for one in requests if start <= one.at < end and not one.served]
        rows.append({"fault": name, "failed": len(failed), "failed_for_s": round(max(failed, default=0), 1)})
    return rows
