"""The ways in which teams run a database in two regions. Each has a namespace of its name, and begins with its writer in the east."""

import json
from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import Any

import yaml

from tests.e2e.databases import images
from tests.e2e.databases.operators import BUCKET, STORE, STORE_KEY, Item
from tests.e2e.rig.addresses import ZONE
from tests.e2e.rig.region import Region
from tests.e2e.rig.waiting import until

FIRST, SECOND = MEMBERS = ("east", "west")
PLUGIN = "barman-cloud.cloudnative-pg.io"
TRUST = ("host all all all trust", "host replication all all trust")
PARAMETERS = {
    "shared_buffers": "16MB",
    "archive_timeout": "20s",
    "checkpoint_timeout": "30s",  # after a start, `archive_timeout` counts only from the first checkpoint
    "wal_retrieve_retry_interval": "12s",  # each attempt starts barman-cloud twice, and the rig has two cores
}


def item(api: str, kind: str, name: str, **fields: Any) -> Item:
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


@dataclass(frozen=True)
class Topology(ABC):
    name: str

    def member_name(self, region: str) -> str:
        return f"{self.name}-{region}"

    def host(self, region: str) -> str:
        """It leads to the member's leader, also from the other region."""
        return f"{self.member_name(region)}.{ZONE}"

    @abstractmethod
    def leader_labels(self, region: str) -> dict[str, str]:
        """They select the pod of the member's leader."""

    @abstractmethod
    def create(self, region: Region) -> None:
        """Returns when the member runs. The first region's is created first."""

    @abstractmethod
    def database_spec(self) -> Item:
        """The `spec` of its Database in the policy."""

    def apply(self, region: Region, *items: Item) -> None:
        region.kubectl(f"-n {self.name} apply --filename -", given=yaml.safe_dump_all(items))

    def query(self, region: Region, statement: str) -> str:
        """By psql, in the pod of the member's leader."""
        selector = ",".join(f"{key}={value}" for key, value in self.leader_labels(region.name).items())
        (pod,) = until(
            f"the leader of {self.name} in {region.name}",
            lambda: region.get(f"-n {self.name} pods --selector {selector}")["items"],
            every_s=2,
        )
        psql = "psql -XAt -h 127.0.0.1 -U app postgres"
        words = f"-n {self.name} exec -i {pod['metadata']['name']} -c postgres -- {psql}"
        return region.kubectl(words, given=statement)


@dataclass(frozen=True)
class CloudNativePG(Topology):
    """`feed`: `stream`, `plugin`, or `barman` for the operator's built-in one."""

    feed: str

    def leader_labels(self, region: str) -> dict[str, str]:
        return {"cnpg.io/cluster": self.member_name(region), "cnpg.io/instanceRole": "primary"}

    def database_spec(self) -> Item:
        members = [{"cluster": at, "namespace": self.name, "name": self.member_name(at)} for at in MEMBERS]
        return {"driver": "cloudnative-pg", "members": members}

    def create(self, region: Region) -> None:
        name = self.member_name(region.name)
        store = item("barmancloud.cnpg.io/v1", "ObjectStore", "store", spec={"configuration": self._store()})
        self.apply(region, item("v1", "Secret", "store", stringData={"key": STORE_KEY}), store)
        self.apply(region, item("postgresql.cnpg.io/v1", "Cluster", name, spec=self._spec(region.name)))
        region.kubectl(f"-n {self.name} wait --for condition=Ready clusters/{name} --timeout 600s")
        if region.name == FIRST and self.feed != "stream":
            method = (
                {"method": "plugin", "pluginConfiguration": {"name": PLUGIN}} if self.feed == "plugin" else {}
            )
            spec = {"cluster": {"name": name}, **method}
            self.apply(region, item("postgresql.cnpg.io/v1", "Backup", "first", spec=spec))
            completed = "--for jsonpath={.status.phase}=completed --timeout 600s"
            region.kubectl(f"-n {self.name} wait backups/first {completed}")

    def _store(self) -> Item:
        keys = {name: {"name": "store", "key": "key"} for name in ("accessKeyId", "secretAccessKey")}
        return {
            "destinationPath": f"s3://{BUCKET}/",
            "endpointURL": STORE,
            "s3Credentials": keys,
            "wal": {"compression": "gzip"},
            "data": {"compression": "gzip", "immediateCheckpoint": True},
        }

    def _source(self, region: str) -> Item:
        name = self.member_name(region)
        sources = {
            "stream": {
                "connectionParameters": {"host": self.host(region), "user": "copier", "dbname": "postgres"}
            },
            "barman": {"barmanObjectStore": {**self._store(), "serverName": name}},
            "plugin": {
                "plugin": {"name": PLUGIN, "parameters": {"barmanObjectName": "store", "serverName": name}}
            },
        }
        return {"name": name, **sources[self.feed]}

    def _spec(self, region: str) -> Item:
        """The operator's distributed topology."""
        writer, method = self.member_name(FIRST), "pg_basebackup" if self.feed == "stream" else "recovery"
        statements = ["create role copier replication login", "create table writes (number int)"]
        first = {"initdb": {"postInitSQL": [*statements, "grant all on writes to public"]}}
        archives = {
            "stream": {},
            "barman": {"backup": {"barmanObjectStore": self._store()}},
            "plugin": {
                "plugins": [
                    {"name": PLUGIN, "isWALArchiver": True, "parameters": {"barmanObjectName": "store"}}
                ]
            },
        }
        return {
            "instances": 1,
            "imageName": images.POSTGRES,
            "storage": {"size": "1Gi"},
            "smartShutdownTimeout": 5,
            "postgresql": {
                "pg_hba": list(TRUST),
                "parameters": PARAMETERS,
            },
            "bootstrap": first if region == FIRST else {method: {"source": writer}},
            "replica": {"primary": writer, "source": writer},
            "externalClusters": [self._source(at) for at in MEMBERS],
            **archives[self.feed],
        }


@dataclass(frozen=True)
class Patroni(Topology):
    """A StatefulSet without an operator. Patroni keeps its state in ConfigMaps. The second region has two instances."""

    def leader_labels(self, region: str) -> dict[str, str]:
        return {"cluster-name": self.member_name(region), "role": "primary"}

    def database_spec(self) -> Item:
        members = [
            {
                "cluster": at,
                "namespace": self.name,
                "statefulSet": self.member_name(at),
                "host": self.host(at),
            }
            for at in MEMBERS
        ]
        return {"driver": "patroni", "fence": "best-effort", "members": members}

    def create(self, region: Region) -> None:
        name, rbac = self.member_name(region.name), "rbac.authorization.k8s.io"
        rules = [{"apiGroups": [""], "resources": ["configmaps", "pods"], "verbs": ["*"]}]
        role = {"apiGroup": rbac, "kind": "Role", "name": "patroni"}
        self.apply(
            region,
            item(f"{rbac}/v1", "Role", "patroni", rules=rules),
            item(
                f"{rbac}/v1",
                "RoleBinding",
                "patroni",
                roleRef=role,
                subjects=[{"kind": "ServiceAccount", "name": "default"}],
            ),
            item(
                "v1", "ConfigMap", "patroni", data={"patroni.yaml": json.dumps(self._settings(region.name))}
            ),
            item("apps/v1", "StatefulSet", name, spec=self._spec(name)),
        )
        region.kubectl(f"-n {self.name} rollout status statefulset/{name} --timeout 600s")
        if region.name == FIRST:
            self.query(region, "create table writes (number int)")

    def _settings(self, region: str) -> Item:
        postgresql = {
            "use_pg_rewind": True,
            "parameters": {"shared_buffers": "16MB", "wal_keep_size": "256MB"},
        }
        standby = {} if region == FIRST else {"standby_cluster": {"host": self.host(FIRST), "port": 5432}}
        return {
            "scope": self.member_name(region),
            "kubernetes": {"namespace": self.name, "labels": {"application": "patroni"}},
            "restapi": {"listen": "0.0.0.0:8008"},
            "bootstrap": {
                "dcs": {"loop_wait": 3, "postgresql": postgresql, **standby},
                "initdb": ["data-checksums"],
            },
            "postgresql": {
                "listen": "0.0.0.0:5432",
                "data_dir": "/data/postgres",
                "pgpass": "/tmp/pgpass",
                "pg_hba": ["local all all trust", "local replication all trust", *TRUST],
                "basebackup": [{"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": "/tmp"},
                "authentication": {"superuser": {"username": "app"}, "replication": {"username": "copier"}},
            },
        }

    def _spec(self, name: str) -> Item:
        labels, fields = (
            {"application": "patroni", "cluster-name": name},
            {"PATRONI_NAME": "metadata.name", "IP": "status.podIP"},
        )
        container = {
            "name": "postgres",
            "image": images.POSTGRES,
            "command": ["patroni", "/etc/patroni/patroni.yaml"],
            "env": [
                *(
                    {"name": key, "valueFrom": {"fieldRef": {"fieldPath": path}}}
                    for key, path in fields.items()
                ),
                {"name": "PATRONI_RESTAPI_CONNECT_ADDRESS", "value": "$(IP):8008"},
                {"name": "PATRONI_POSTGRESQL_CONNECT_ADDRESS", "value": "$(IP):5432"},
            ],
            "readinessProbe": {
                "httpGet": {"path": "/read-only", "port": 8008},
                "periodSeconds": 3,
                "timeoutSeconds": 3,
            },
            "volumeMounts": [
                {"name": "data", "mountPath": "/data"},
                {"name": "settings", "mountPath": "/etc/patroni"},
            ],
        }
        pod = {
            "securityContext": {"fsGroup": 26, "fsGroupChangePolicy": "OnRootMismatch"},
            "containers": [container],
            "volumes": [{"name": "settings", "configMap": {"name": "patroni"}}],
        }
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        return {
            "replicas": 2 if name == self.member_name(SECOND) else 1,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        }
