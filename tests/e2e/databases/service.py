"""A database, the application beside it, and a client that writes through that application and remembers each acknowledgement."""

import json
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.e2e import policies
from tests.e2e.databases import images
from tests.e2e.databases.topologies import FIRST, MEMBERS, Topology, item
from tests.e2e.fleet import Fleet
from tests.e2e.rig.addresses import NAME_SERVER, ZONE
from tests.e2e.rig.region import Region
from tests.e2e.rig.waiting import until


@dataclass(frozen=True, kw_only=True)
class Write:
    """`at`: when the application in `region` acknowledged it."""

    number: int
    region: str
    at: float


class Service:
    """The Database, the Application and their namespace all have the topology's name."""

    def __init__(self, fleet: Fleet, topology: Topology) -> None:
        self.fleet, self.topology, self.name = fleet, topology, topology.name
        self._host, self._log = f"{self.name}.{ZONE}", fleet.laptop.home / f"{self.name}-writes.jsonl"

    def set_up(self) -> None:
        """Everything but failover's part."""
        for region in map(self.fleet.regions.__getitem__, MEMBERS):
            region.apply(json.dumps(item("v1", "Namespace", self.name)))
            self._create_application(region)
            self.topology.create(region)
        self._publish(self._host, self.fleet.regions[FIRST].ingress_address())
        client = f"{sys.executable} -m tests.e2e.rig.inside.writer {self._host}"
        self.fleet.laptop.type("sh", given=f"setsid {client} </dev/null >{self._log} 2>&1 &")

    def write_policies(self) -> None:
        rig = self.fleet.rig
        application = {
            "mode": "auto",
            "onShortage": "partial",
            "placement": [{"cluster": name} for name in MEMBERS],
            "workloads": [{"kind": "Deployment", "namespace": self.name, "name": "api"}],
            "probe": {"kind": "http", "port": 80, "serverName": self._host, "path": "/"},
            "dns": [{"name": self._host, "zone": "main", "ttl": "5s"}],
            "databases": [{"name": self.name, "beside": True}],
        }
        policies.add_document(rig, "Database", self.name, self.topology.database_spec())
        file = rig.laptop.home / f"policies/{self.name}.yaml"
        file.rename(file.with_stem(f"{self.name}-database"))
        policies.add_document(rig, "Application", self.name, application)

    def writes(self, since: float = 0.0) -> list[Write]:
        found = (Write(**json.loads(line)) for line in self._log.read_text().split("\n")[:-1])
        return [one for one in found if one.at > since]

    def wait_for_writes(self, region: str, count: int = 10) -> None:
        began = time.time()
        self.fleet.wait_for(
            f"writes of {self.name} in {region}",
            lambda: sum(one.region == region for one in self.writes(began)) >= count,
        )

    def lacking_at(self, region: str) -> list[Write]:
        """The acknowledged writes that this member does not have."""
        acknowledged = self.writes()
        rows = self.topology.query(self.fleet.regions[region], "select number from writes")
        held = set(map(int, rows.split()))
        return [one for one in acknowledged if one.number not in held]

    def status(self) -> Any:
        return self.fleet.laptop.read_json(f"failover database status {self.name} -o json")["databases"][0]

    def _create_application(self, region: Region) -> None:
        labels, source = {"app": "api"}, Path(__file__).with_name("application.py").read_text()
        variables = {"REGION": region.name, "DATABASE": "host=leader user=app dbname=postgres"}
        container = {
            "name": "api",
            "image": images.POSTGRES,
            "command": ["python3", "-c", source],
            "env": [{"name": key, "value": value} for key, value in variables.items()],
            "readinessProbe": {
                "httpGet": {"path": "/alive", "port": 8080},
                "periodSeconds": 3,
                "timeoutSeconds": 3,
            },
        }
        pod = {
            "metadata": {"labels": labels},
            "spec": {"containers": [container], "terminationGracePeriodSeconds": 2},
        }
        deployment = {
            "replicas": int(region.name == FIRST),
            "selector": {"matchLabels": labels},
            "template": pod,
        }
        path = {
            "path": "/",
            "pathType": "Prefix",
            "backend": {"service": {"name": "api", "port": {"number": 8080}}},
        }
        leader = {
            "type": "LoadBalancer",
            "selector": self.topology.leader_labels(region.name),
            "ports": [{"port": 5432}],
        }
        self.topology.apply(
            region,
            item("apps/v1", "Deployment", "api", spec=deployment),
            item("v1", "Service", "api", spec={"selector": labels, "ports": [{"port": 8080}]}),
            item(
                "networking.k8s.io/v1",
                "Ingress",
                "api",
                spec={"rules": [{"host": self._host, "http": {"paths": [path]}}]},
            ),
            item("v1", "Service", "leader", spec=leader),
        )
        (given,) = until(
            f"the address of {self.name} in {region.name}",
            lambda: region.get(f"-n {self.name} service/leader")["status"]["loadBalancer"].get("ingress"),
        )
        self._publish(self.topology.host(region.name), given["ip"])

    def _publish(self, name: str, address: str) -> None:
        update = f"server {NAME_SERVER}\ndelete {name} A\nadd {name} 5 A {address}\nsend\n"
        self.fleet.laptop.type(f"nsupdate -k {self.fleet.rig.hub}/tsig.key", given=update)
