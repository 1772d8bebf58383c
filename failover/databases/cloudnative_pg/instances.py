"""Reads PostgreSQL's actual role and WAL position from the pods (instances) of a CloudNativePG Cluster.

The answers come from CloudNativePG's instance manager in each pod. Its errors may contain a password and are never quoted.
"""

import asyncio
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

import msgspec

from failover.databases.cloudnative_pg.settings import CnpgSettings, CnpgShape, parse_lsn
from failover.kube.connection.transport import ApiResponse
from failover.kube.database_roles import STATUS_PORT
from failover.kube.direct import DirectRequests, proxy_name, proxy_path
from failover.model.errors import Unavailable
from failover.model.replication import MemberRole

NO_SERVER = ("no such file or directory", "connection refused")
"""Socket errors that show PostgreSQL has stopped. A server that is only shutting down may still serve open connections."""
TIMELINE_DIGITS = 8
"""A WAL file name begins with this many digits of timeline."""


class PgStatus(CnpgShape):
    is_primary: bool
    system: str = msgspec.field(name="systemID", default="")
    session: str = msgspec.field(name="sessionID", default="")
    checkpoint_timeline: int = msgspec.field(name="timeLineID", default=0)
    log_file: str = msgspec.field(name="currentWAL", default="")
    current_lsn: str = ""
    received_lsn: str = ""
    replay_lsn: str = ""
    is_wal_receiver_active: bool = False
    pending_restart: bool = False
    might_be_unavailable_masked_error: str = ""


DECODER = msgspec.json.Decoder(PgStatus)


@dataclass(frozen=True, slots=True, kw_only=True)
class Instance:
    """The observed state of one PostgreSQL instance.

    `role`: `stopped` if the instance manager finds no server, or the pod is gone. `refuses`: nothing listens in the pod.
    `is_down`: the pod reports that PostgreSQL does not serve.
    """

    role: MemberRole = MemberRole.UNKNOWN
    detail: str = ""
    refuses: bool = False
    is_down: bool = False
    system: str = ""
    history: str = ""
    position: int | None = None
    received: int | None = None
    streaming: bool = False
    just_promoted: bool = False
    awaits_restart: bool = False


async def ask_instance(api: DirectRequests, namespace: str, pod: str, within_s: float) -> Instance:
    """Reads one instance's status through the API server's pod proxy. Raises LocalFault."""
    path = proxy_path(namespace, proxy_name("https", quote(pod, safe=""), STATUS_PORT), "/pg/status")
    try:
        answer = await api.read_from_pod(path, timeout_s=within_s)
    except Unavailable:
        return Instance(detail=f"the database instance {pod} does not answer")
    if answer.status != 200:
        return _from_error_response(pod, answer)
    try:
        return _from_status(pod, DECODER.decode(answer.body))
    except msgspec.MsgspecError, ValueError:
        return Instance(detail=f"the status of the database instance {pod} cannot be read")


def _from_error_response(pod: str, answer: ApiResponse) -> Instance:
    if answer.status == 404 and f'pods \\"{pod}\\" not found'.encode() in answer.body:
        return Instance(role=MemberRole.STOPPED, detail=f"the database pod {pod} does not exist")
    if answer.status == 503 and b"connection refused" in answer.body:
        return Instance(detail=f"its instance {pod} refuses connections", refuses=True)
    if answer.status == 500:
        return Instance(detail=f"PostgreSQL in pod {pod} does not answer", is_down=True)
    return Instance(
        detail=f"the API server cannot reach the database instance {pod} at port {STATUS_PORT} ({answer.status})"
    )


def _from_status(pod: str, status: PgStatus) -> Instance:
    """Interprets a status response. A stopped server still reports `isPrimary`, so only a WAL position proves that it runs."""
    if status.is_primary and status.current_lsn:
        timeline = int(status.log_file[:TIMELINE_DIGITS], 16)
        return Instance(
            role=MemberRole.WRITER,
            system=status.system,
            history=f"{pod}/{timeline}/{status.session}",
            position=parse_lsn(status.current_lsn),
            just_promoted=status.checkpoint_timeline != timeline,
            awaits_restart=status.pending_restart,
        )
    if not status.is_primary and status.replay_lsn:
        return Instance(
            role=MemberRole.COPY,
            system=status.system,
            position=parse_lsn(status.replay_lsn),
            received=parse_lsn(status.received_lsn),
            streaming=status.is_wal_receiver_active,
            awaits_restart=status.pending_restart,
        )
    if any(words in status.might_be_unavailable_masked_error for words in NO_SERVER):
        return Instance(role=MemberRole.STOPPED, detail=f"PostgreSQL in pod {pod} is stopped")
    return Instance(detail=f"PostgreSQL in pod {pod} is starting or stopping", is_down=True)


async def ask_all_instances(
    api: DirectRequests, namespace: str, settings: CnpgSettings, within_s: float
) -> Instance:
    """Queries all instances and returns the most active: writer, then unknown, standby, stopped. Raises TargetError."""
    selector = quote(f"cnpg.io/cluster={settings.metadata.name},cnpg.io/podRole=instance")
    listed = await api.get(f"/api/v1/namespaces/{namespace}/pods?labelSelector={selector}")
    try:
        pods = {one["metadata"]["name"]: one for one in listed["items"]}
        placed = {name for name, one in pods.items() if one["spec"].get("nodeName")}
        ended = {name for name, one in pods.items() if _has_ended(one)}
    except KeyError, TypeError, AttributeError:
        return Instance(detail="its pods cannot be read")
    names = sorted(placed | {*settings.status.instance_names, settings.status.current_primary} - {*pods, ""})
    asked = await asyncio.gather(*(ask_instance(api, namespace, name, within_s) for name in names))
    # A kubelet that is cut off tells an old state, and a network policy may refuse connections. Together they are proof.
    running = [one for name, one in zip(names, asked, strict=True) if not (one.refuses and name in ended)]
    order = (MemberRole.WRITER, MemberRole.UNKNOWN, MemberRole.COPY, MemberRole.STOPPED)
    return min(running, key=lambda one: order.index(one.role), default=Instance(role=MemberRole.STOPPED))


def _has_ended(pod: dict[str, Any]) -> bool:
    """Whether its kubelet says that the container of PostgreSQL does not run. It reads the fence when it starts again."""
    containers = (pod.get("status") or {}).get("containerStatuses") or ()
    return any(
        one["name"] == "postgres" and {"waiting", "terminated"} & one["state"].keys() for one in containers
    )
