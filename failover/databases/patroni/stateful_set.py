"""Reads and scales the StatefulSet that runs one Patroni cluster (a *member* of a replicated database).

To keep an old primary from accepting writes, `failover` *fences* it: the StatefulSet is scaled to 0, and its replica count is
saved in an annotation. Lifting the fence restores that count.
"""

import re
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from failover.kube.cluster import KubeCluster
from failover.kube.workloads.delivery import delivery_of
from failover.kube.workloads.objects import selector_text
from failover.model.databases import DatabaseMember
from failover.model.errors import LocalFault, NotFound, Rejected, Unavailable
from failover.model.malformed import why_malformed
from failover.model.permit import Permit

FENCED_REPLICAS = "failover/fenced-replicas"
"""Annotation with the replicas from before the fence."""
EPHEMERAL_VOLUME_KEYS = frozenset(
    ("name", "emptyDir", "ephemeral", "configMap", "secret", "projected", "downwardAPI")
)
OPERATORS = {
    "postgres-operator.crunchydata.com/cluster": "Crunchy's operator",
    "pgv2.percona.com/version": "Percona's operator",
    "stackgres.io/cluster-name": "StackGres",
}
"""Operators, keyed by the label that each puts on its StatefulSets."""
SCALED_DOWN_EXTERNALLY = (
    "the database member's StatefulSet was scaled to 0, but not by failover: scale it up yourself"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class StatefulSet:
    """A member's StatefulSet as read. `pods`: those that have not ended, including terminating ones. `settled`: the StatefulSet
    controller has seen the latest `spec`.
    """

    cluster: KubeCluster
    member: DatabaseMember
    item: dict[str, Any]
    replicas: int
    settled: bool
    pods: tuple[str, ...]

    @property
    def stopped(self) -> bool:
        return self.replicas == 0 and self.settled and not self.pods

    @property
    def is_rolling(self) -> bool:
        """Whether a rolling update is under way."""
        status = self.item.get("status") or {}
        return bool(status.get("currentRevision") != status.get("updateRevision"))

    @property
    def replicas_before_fence(self) -> int:
        """The replica count saved by the fence; 0 if not fenced."""
        text = str((self.item["metadata"].get("annotations") or {}).get(FENCED_REPLICAS, ""))
        return int(text) if re.fullmatch(r"[0-9]{1,4}", text) else 0

    @property
    def erased_by_fence(self) -> str:
        """Why stopping its pods would destroy their data; "" if it would not."""
        spec, name = self.item["spec"], self.member.stateful_set
        if (spec.get("persistentVolumeClaimRetentionPolicy") or {}).get("whenScaled") == "Delete":
            return (
                f"fencing (scaling to 0) would delete the volumes of {name}: set "
                "persistentVolumeClaimRetentionPolicy.whenScaled to Retain"
            )
        volumes = spec.get("template", {}).get("spec", {}).get("volumes") or ()
        if not spec.get("volumeClaimTemplates") and all(
            EPHEMERAL_VOLUME_KEYS.issuperset(one) for one in volumes
        ):
            return f"fencing (scaling to 0) would erase the data of {name}, whose pods have no persistent volume: give them one"
        return ""

    @property
    def operator(self) -> str:
        """The operator that writes Patroni's configuration and these replicas; "" if none shows."""
        metadata = self.item["metadata"]
        labels = metadata.get("labels") or {}
        owners = (f"the operator of its {one.get('kind')}" for one in metadata.get("ownerReferences") or ())
        zalando = labels.get("application") == "spilo" and "team" in labels
        named = (name for label, name in OPERATORS.items() if label in labels)
        return next(named, "Zalando's operator" if zalando else next(owners, ""))

    @property
    def delivered_by(self) -> str:
        """The tool that would put its replicas back; "" if there is none."""
        found = delivery_of(self.item, "replicas")
        return "" if found is None else f"{found.tool} {found.source}".strip()

    async def fence(self, permit: Permit, cluster_uid: str) -> None:
        if why := self.erased_by_fence:
            raise Rejected(f"{self.cluster.name}: {why}", target=self.cluster.name)
        if self.replicas:
            await self._scale(permit, cluster_uid, 0, str(self.replicas))

    async def lift_fence(self, permit: Permit, cluster_uid: str) -> None:
        """Restores the saved replica count. Never guesses, which could omit the pod with the latest writes."""
        if not self.replicas_before_fence:
            raise Rejected(f"{self.cluster.name}: {SCALED_DOWN_EXTERNALLY}", target=self.cluster.name)
        await self._scale(permit, cluster_uid, self.replicas_before_fence, None)

    async def _scale(self, permit: Permit, cluster_uid: str, replicas: int, note: str | None) -> None:
        version = self.item["metadata"]["resourceVersion"]
        body = {
            "metadata": {"resourceVersion": version, "annotations": {FENCED_REPLICAS: note}},
            "spec": {"replicas": replicas},
        }
        await self.cluster.direct.patch(permit, cluster_uid, path_of(self.member), body)


def path_of(member: DatabaseMember) -> str:
    return f"/apis/apps/v1/namespaces/{member.namespace}/statefulsets/{member.stateful_set}"


async def read_stateful_set(cluster: KubeCluster, member: DatabaseMember) -> StatefulSet:
    """Reads the StatefulSet and then its pods. In that order, no new pod is missed when replicas is 0. Raises TargetError."""
    where = f"StatefulSet {member.namespace}/{member.stateful_set}"
    try:
        item = await cluster.direct.get(path_of(member))
    except NotFound:
        raise LocalFault(
            f"cluster {cluster.name} has no {where}: check the database member's `statefulSet` in the policy",
            target=cluster.name,
        ) from None
    try:
        selector = quote(selector_text(item["spec"]["selector"]))
        listed = await cluster.direct.get(
            f"/api/v1/namespaces/{member.namespace}/pods?labelSelector={selector}"
        )
        pods = (
            one["metadata"]["name"]
            for one in listed["items"]
            if (one.get("status") or {}).get("phase") not in ("Succeeded", "Failed")
        )
        return StatefulSet(
            cluster=cluster,
            member=member,
            item=item,
            replicas=int(item["spec"].get("replicas", 1)),
            settled=(item.get("status") or {}).get("observedGeneration", 0) >= item["metadata"]["generation"],
            pods=tuple(sorted(one for one in pods if one.rpartition("-")[0] == member.stateful_set)),
        )
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        sentence = f"{cluster.name}: the {where} cannot be read ({why_malformed(error)})"
        raise Unavailable(sentence, target=cluster.name) from None
