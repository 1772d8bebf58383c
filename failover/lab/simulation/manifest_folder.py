"""An in-memory folder with the Kubernetes manifests of the simulated application `shop`.

Faults act as people who publish a new version or remove a file. The simulated controllers read the folder and deploy from it.
"""

from base64 import b64encode
from dataclasses import dataclass, field
from typing import Any

from failover.model.codec import canonical_json
from failover.model.cron_jobs import DUE_ONCE
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifest, Manifests, ObjectRef, Traits, object_of
from failover.model.resources import Resources

from .fleet import REPLICAS, WEB

SHOP = ApplicationName("shop")
NAMESPACE = ObjectRef(group="", kind="Namespace", namespace="", name="shop")
SETTINGS = ObjectRef(group="", kind="ConfigMap", namespace="shop", name="settings")
TOKEN = ObjectRef(group="", kind="Secret", namespace="shop", name="token")
WEB_SERVICE = ObjectRef(group="", kind="Service", namespace="shop", name="web")
WEB_DEPLOYMENT = object_of(WEB)
INVOICES = ObjectRef(group="batch", kind="CronJob", namespace="shop", name="invoices")
"""A CronJob that must be active in only one cluster, which its annotation `DUE_ONCE` requests."""
ANNEX = ObjectRef(group="", kind="Namespace", namespace="", name="annex")
NOTES = ObjectRef(group="", kind="ConfigMap", namespace="annex", name="notes")
"""A second namespace and its one object, which the folder holds only for a while."""
PLURALS = {
    ANNEX: "namespaces",
    NAMESPACE: "namespaces",
    NOTES: "configmaps",
    SETTINGS: "configmaps",
    TOKEN: "secrets",
    WEB_SERVICE: "services",
    WEB_DEPLOYMENT: "deployments",
    INVOICES: "cronjobs",
}
"""All objects of the application, in the order of creation."""
REQUESTS = Resources(cpu_m=100, memory=128 << 20)


@dataclass(slots=True)
class ManifestFolder:
    """The folder as it is now. `version`: grows with every change of contents; `missing`: files that are gone."""

    clusters: tuple[ClusterName, ...]
    seed: int
    version: int = 1
    missing: frozenset[ObjectRef] = frozenset({ANNEX, NOTES})
    ever_missing: set[ObjectRef] = field(default_factory=set)
    missed_by: dict[str, frozenset[ObjectRef]] = field(default_factory=dict)
    """For each controller, the objects whose files were missing when it last read the folder."""

    @property
    def stamp(self) -> tuple[int, frozenset[ObjectRef]]:
        """A value that changes whenever a file changes."""
        return self.version, self.missing

    @property
    def replicas(self) -> int:
        """Replicas over all clusters."""
        return REPLICAS * len(self.clusters)

    def lose(self, ref: ObjectRef) -> None:
        """Remove this object's manifest file from the folder."""
        self.missing |= {ref}
        self.ever_missing.add(ref)

    def secret(self, version: int) -> str:
        """The value of the Secret in one version, as the manifest holds it."""
        return b64encode(f"open-sesame-{self.seed}-{version}".encode()).decode()

    def read(self, holder: str) -> dict[ApplicationName, Manifests]:
        """The manifests as the policy loader gives them to a controller."""
        self.missed_by[holder] = self.missing
        objects = tuple(
            Manifest(
                ref=ref,
                api_version=_api_version(ref),
                body=canonical_json(self._body(ref)),
                replicas=self.replicas if ref == WEB_DEPLOYMENT else None,
                requests=REQUESTS,
                traits=Traits(
                    selected=ref == WEB_DEPLOYMENT and WEB_SERVICE not in self.missing,
                    due_once=ref == INVOICES,
                ),
            )
            for ref in PLURALS
            if ref not in self.missing
        )
        return {SHOP: Manifests(application=SHOP, objects=objects, clusters=self.clusters)}

    def _body(self, ref: ObjectRef) -> dict[str, Any]:
        metadata: dict[str, Any] = {"name": ref.name} | (
            {"namespace": ref.namespace} if ref.namespace else {}
        )
        metadata |= {"annotations": {DUE_ONCE: "true"}} if ref == INVOICES else {}
        return {"apiVersion": _api_version(ref), "kind": ref.kind, "metadata": metadata, **self.contents(ref)}

    def contents(self, ref: ObjectRef) -> dict[str, Any]:
        """The object without its kind and its metadata."""
        labels = {"app": "web"}
        if ref == SETTINGS:
            return {"data": {"release": str(self.version), "level": "info"}}
        if ref == TOKEN:
            return {"type": "Opaque", "data": {"token": self.secret(self.version)}}
        if ref == WEB_SERVICE:
            return {"spec": {"selector": labels, "ports": [{"name": "http", "port": 80, "protocol": "TCP"}]}}
        if ref == INVOICES:
            return {"spec": {"schedule": "0 3 * * *", "concurrencyPolicy": "Forbid"}}
        if ref == WEB_DEPLOYMENT:
            container = {
                "name": "web",
                "image": f"shop/web:{self.version}",
                "resources": {"requests": {"cpu": "100m", "memory": "128Mi"}},
            }
            template = {"metadata": {"labels": labels}, "spec": {"containers": [container]}}
            return {"spec": {"selector": {"matchLabels": labels}, "template": template}}
        return {}


def _api_version(ref: ObjectRef) -> str:
    return f"{ref.group}/v1" if ref.group else "v1"
