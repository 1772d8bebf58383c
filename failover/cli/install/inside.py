"""The program that `failover install` runs in a short-lived pod, for tasks that need the cluster's own network.

Its JSON argument (`order`) lists tasks of three kinds: `reach` tests a TLS connection to a controller or etcd member, `read`
tests access to a cluster's API server, and `replace` replaces a lost etcd member. The pod's termination message has one line
for each problem.
"""

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

from failover.model.connections import why_connection_failed
from failover.model.errors import FailoverError, Unauthorized
from failover.tls_trust import client_context

TLS = Path("/etc/failover/tls")
CONNECT_TIMEOUT_S = 8.0


def how_to_open(host: str, for_whom: str = "") -> str:
    """Return advice on opening a port. An AWS load balancer is internal unless its Service says otherwise."""
    scheme = (
        ", and check that the Service has `aws-load-balancer-scheme: internet-facing` (docs/guides/clouds.md)"
    )
    return f"open that port{for_whom}{scheme if '.elb.' in host else ''}"


async def _check_connection(what: str, host: str, port: int) -> str:
    tls = client_context(cafile=str(TLS / "ca.crt"))
    if (TLS / "tls.key").exists():
        tls.load_cert_chain(TLS / "tls.crt", TLS / "tls.key")
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            (await asyncio.open_connection(host, port, ssl=tls))[1].close()
    except (OSError, TimeoutError) as error:
        why = "no answer" if isinstance(error, TimeoutError) else why_connection_failed(error)
        return (
            f"a pod in this cluster cannot reach {what} at {host}, port {port} "
            f"({why}): {how_to_open(host, ' for this cluster')}"
        )
    return ""


async def _check_api_server(name: str, access: dict[str, Any]) -> str:
    from failover.controller.clock import SystemClock
    from failover.kube.connection.kubeconfig import read_config
    from failover.kube.joining.owner import OwnedCluster
    from failover.model.codec import from_plain
    from failover.model.policy import ClusterAccess

    try:
        cluster = OwnedCluster(read_config(name, from_plain(ClusterAccess, access)), SystemClock())
        try:
            await cluster.uid()
        finally:
            await cluster.close()
    except FailoverError as error:
        remedy = (
            "run `failover join` with that cluster's context to create a new token"
            if isinstance(error, Unauthorized)
            else "allow connections from the controller's cluster to the API server address in the kubeconfig"
        )
        return (
            f"the controller in this cluster cannot read the API server of cluster {name} ({error}): {remedy}"
        )
    return ""


async def _replace_etcd_member(order: dict[str, Any]) -> str:
    from failover.store.address import parse_address
    from failover.store.etcd.members import replace_member

    try:
        await replace_member(
            parse_address(order["store"], TLS / "ca.crt", TLS / "tls.crt", TLS / "tls.key"),
            order["lost"],
            order["new"],
            order["peers"],
        )
    except FailoverError as error:
        return str(error)
    return ""


async def problems(order: dict[str, Any]) -> list[str]:
    """Run the tasks one kind at a time, because the slow imports for `read` would time out the connection tests."""
    found = []
    for kind, attempt in (("reach", _check_connection), ("read", _check_api_server)):
        found += await asyncio.gather(*(attempt(*one) for one in order.get(kind, ())))
    found += [await _replace_etcd_member(one) for one in order.get("replace", ())]
    return [one for one in found if one]


if __name__ == "__main__":
    Path("/dev/termination-log").write_text(
        "\n".join(asyncio.run(problems(json.loads(sys.argv[1]))))[:3500], encoding="utf-8"
    )
