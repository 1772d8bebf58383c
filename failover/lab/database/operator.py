"""A fake CloudNativePG operator for one lab cluster, so that the real database driver can run without PostgreSQL.

The lab's fake database runs in its own process, and has one "member" (primary or standby) per cluster. The operator passes the
Cluster object's settings to that process, and answers status requests as a CloudNativePG pod would.
"""

import asyncio
import base64
import json
from typing import Any

from aiohttp import web

from failover.lab.kubeapi.kinds import CRD_KIND, KINDS, Kind
from failover.lab.kubeapi.objects import ApiError, Object, ObjectStore
from failover.lab.topology import DATABASE, member_name
from failover.model.codec import from_plain
from failover.model.replication import MemberReport, MemberRole

GROUP, FENCED = "postgresql.cnpg.io", "cnpg.io/fencedInstances"
RECONCILE_EVERY_S = 0.25
FIRST_BYTE, BYTES_PER_WRITE = 0x3000000, 200
DEFINITION = {
    "metadata": {"name": f"clusters.{GROUP}"},
    "spec": {
        "group": GROUP,
        "scope": "Namespaced",
        "names": {"kind": "Cluster", "plural": "clusters", "singular": "cluster"},
        "versions": [{"name": "v1", "served": True, "storage": True}],
    },
}


class Operator:
    """The operator of one cluster. `members`: the clusters of all database members, starting with the initial primary. `fake`: the
    path of the fake database's socket.
    """

    def __init__(self, store: ObjectStore, cluster: str, members: list[str], fake: str) -> None:
        self._store, self._cluster, self._fake = store, cluster, fake
        self._members = {member_name(one): one for one in members}
        self._name = member_name(cluster)
        self._pod = f"{self._name}-1"
        self._task: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Creates the Cluster, unless the region has run before."""
        if self._store.peek(CRD_KIND, "", f"clusters.{GROUP}") is None:
            self._store.create(KINDS["", "namespaces"], "", {"metadata": {"name": DATABASE}})
            self._store.create(CRD_KIND, "", DEFINITION)
            while (GROUP, "clusters") not in self._store.kinds():  # noqa: ASYNC110 - it is served after a set time
                await asyncio.sleep(0.02)
            self._create(next(iter(self._members.values())))
        self._task = asyncio.ensure_future(self._keep_reconciling())

    def clone_from(self, writer: str) -> None:
        """Deletes the Cluster and recreates it as a standby database of `writer`, as a person would with kubectl."""
        if self._store.peek(self._kind, DATABASE, self._name) is not None:
            self._store.delete(self._kind, DATABASE, self._name)
        self._create(writer)

    @property
    def _kind(self) -> Kind:
        return self._store.kinds()[GROUP, "clusters"]

    def _create(self, writer: str) -> None:
        source = member_name(writer)
        spec = {
            "instances": 1,
            "smartShutdownTimeout": 0,
            "replica": {"primary": source, "source": source},
            "externalClusters": [{"name": name} for name in self._members],
        }
        self._store.create(self._kind, DATABASE, {"metadata": {"name": self._name}, "spec": spec})

    async def _keep_reconciling(self) -> None:
        while True:
            await self._reconcile()
            await asyncio.sleep(RECONCILE_EVERY_S)

    async def _reconcile(self) -> MemberReport | None:
        """Syncs the Cluster with the fake database and returns the member's state; None while there is no Cluster."""
        if (item := self._store.peek(self._kind, DATABASE, self._name)) is None:
            return None
        metadata, replica = item["metadata"], item["spec"].get("replica") or {}
        writes = replica.get("primary", self._name) == self._name
        settings = {
            "member": self._cluster,
            "uid": metadata["uid"],
            "fenced": "*" in (metadata.get("annotations") or {}).get(FENCED, ""),
            "source": None if writes else self._members.get(replica.get("source", ""), self._cluster),
        }
        look: MemberReport = from_plain(MemberReport, await self._ask(settings))
        if self._store.peek(self._kind, DATABASE, self._name) is item:
            self._store.replace(self._kind, {**item, "status": self._status(look, replica)})
        return look

    async def _ask(self, request: dict[str, Any]) -> Any:
        """Sends one request to the fake database's process, and returns its answer."""
        reader, writer = await asyncio.open_unix_connection(self._fake)
        try:
            writer.write(json.dumps(request).encode() + b"\n")
            return json.loads(await reader.readline())
        finally:
            writer.close()

    def _status(self, look: MemberReport, replica: Object) -> Object:
        """The Cluster's status. Like the real operator, reports a fenced or disconnected member as healthy."""
        status: Object = {
            "phase": "Cluster in healthy state",
            "currentPrimary": self._pod,
            "targetPrimary": self._pod,
            "instanceNames": [self._pod],
        }
        if look.handover is not None:
            token = {"latestCheckpointREDOLocation": _lsn(look.handover.position, less=1)}
            status["demotionToken"] = base64.b64encode(json.dumps(token).encode()).decode()
        if look.role is MemberRole.WRITER and replica.get("promotionToken"):
            status["lastPromotionToken"] = replica["promotionToken"]
        return status

    async def instance_status(self, request: web.Request) -> web.Response:
        """`GET /pg/status` of a pod, through the API server's proxy."""
        pod, look = request.match_info["pod"], await self._reconcile()
        if look is None or (request.match_info["namespace"], pod) != (DATABASE, self._pod):
            raise ApiError(404, "NotFound", f'pods "{pod}" not found')
        if look.role is MemberRole.UNKNOWN:
            return web.Response(status=500, text="failed to connect to PostgreSQL")
        answer: Object = {"isPrimary": look.role is not MemberRole.COPY, "systemID": look.system}
        if look.position is None:
            answer["mightBeUnavailableMaskedError"] = "dial unix: no such file or directory"
        elif look.role is MemberRole.WRITER:
            timeline = int(look.history)
            answer |= {
                "currentLsn": _lsn(look.position),
                "timeLineID": timeline,
                "currentWAL": f"{timeline:08X}{3:016X}",
            }
        else:
            at = _lsn(look.position)
            answer |= {"receivedLsn": at, "replayLsn": at, "isWalReceiverActive": look.streaming}
        return web.json_response(answer)


def _lsn(writes: int, less: int = 0) -> str:
    return "{:X}/{:X}".format(*divmod(FIRST_BYTE + writes * BYTES_PER_WRITE - less, 1 << 32))
