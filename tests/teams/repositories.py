"""A platform's folder and teams' repositories, and the controller's review of a push without a controller."""

import shutil
from pathlib import Path
from typing import Any

import yaml

from failover.model.errors import Refused
from failover.policy import load
from failover.policy.bundle import Bundle, bundle_of
from failover.policy.confinement import load_bundle
from failover.policy.teams.push import TeamPush
from failover.policy.teams.repository import find_application, read_push
from failover.policy.teams.review import AcceptedPush, accept, team_named
from failover.rendering import RENDERER

Data = dict[str, Any]
KEY = b"key"
FLEET = """
apiVersion: failover/v1alpha1
kind: Fleet
metadata: {name: test}
spec:
  vantages: [{name: here, controller: true}]
  providers:
    - name: cloud
      regions:
        - {name: north, datacenters: [{name: n, clusters: [{name: north-1, endpoint: {ipv4: [192.0.2.1]}, access: {kubeconfig: k, context: n}}]}]}
        - {name: south, datacenters: [{name: s, clusters: [{name: south-1, endpoint: {ipv4: [192.0.2.2]}, access: {kubeconfig: k, context: s}}]}]}
---
apiVersion: failover/v1alpha1
kind: DNSZone
metadata: {name: example}
spec: {apex: example.test, provider: rfc2136, primary: {address: 192.0.2.53}, authoritative: [{address: 192.0.2.53}], tsigKeyFile: key}
"""


def application(name: str, **spec: Any) -> Data:
    return {
        "apiVersion": "failover/v1alpha1",
        "kind": "Application",
        "metadata": {"name": name},
        "spec": spec,
    }


def an_object(kind: str, version: str = "v1", name: str = "web", **fields: Any) -> Data:
    return {
        "apiVersion": version,
        "kind": kind,
        **fields,
        "metadata": {"name": name, **fields.get("metadata", {})},
    }


def pod(container: Data | None = None, **fields: Any) -> Data:
    requests = {"requests": {"cpu": "10m", "memory": "16Mi"}}
    return {
        "containers": [{"name": "web", "image": "web:1", "resources": requests, **(container or {})}],
        **fields,
    }


def deployment(spec: Data | None = None, name: str = "web", **metadata: Any) -> Data:
    template = {"metadata": {"labels": {"app": name}}, "spec": spec or pod()}
    body = {"replicas": 3, "selector": {"matchLabels": {"app": name}}, "template": template}
    return an_object("Deployment", "apps/v1", name, metadata=metadata, spec=body)


def cron_job(name: str, spec: Data | None = None, *, suspend: bool = True, **metadata: Any) -> Data:
    job = {"spec": {"template": {"spec": {"restartPolicy": "Never", **(spec or pod())}}}}
    body = {"schedule": "0 0 1 1 *", "suspend": suspend, "jobTemplate": job}
    return an_object("CronJob", "batch/v1", name, metadata=metadata, spec=body)


def ingress(*hosts: str, **spec: Any) -> Data:
    return an_object(
        "Ingress", "networking.k8s.io/v1", spec={"rules": [{"host": host} for host in hosts], **spec}
    )


def write(file: Path, *documents: Data) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(yaml.safe_dump_all(documents, sort_keys=False))


def write_repository(folder: Path, name: str, *objects: Data, **spec: Any) -> None:
    write(folder / "failover.yaml", application(name, **{"manifests": "k8s", **spec}))
    write(folder / "k8s/objects.yaml", *objects)


def platform(folder: Path, team: Data | None = None, *objects: Data, **spec: Any) -> Bundle:
    """`alpha` is the team's. `beta` has a DNS name, an Ingress, and objects in the namespace `shared`. `objects`: the platform's, for alpha."""
    folder /= "platform"
    shutil.rmtree(folder, ignore_errors=True)
    usual: Data = {"onShortage": "partial", "placement": [{"domain": "fleet"}]}
    own = {
        "dns": [{"name": "alpha.example.test", "zone": "example"}],
        "team": {"namespaces": ["alpha"], **(team or {})},
    }
    if objects:
        write(folder / "alpha/objects.yaml", *objects)
        own |= {"manifests": "alpha", "namespace": "alpha"}
    write(folder / "alpha.yaml", application("alpha", **usual | own | spec))
    dns = [{"name": "beta.example.test", "zone": "example"}]
    write(folder / "beta.yaml", application("beta", **usual, manifests="beta", namespace="shared", dns=dns))
    write(
        folder / "beta/objects.yaml",
        deployment(name="beta"),
        an_object("Secret", name="beta"),
        ingress("api.example.test"),
    )
    (folder / "fleet.yaml").write_text(FLEET)
    return bundle_of(load(folder, elsewhere=True), folder, KEY)


def sent(bundle: Bundle, folder: Path, *objects: Data, **spec: Any) -> TeamPush:
    write_repository(folder / "team", "alpha", *(objects or [deployment()]), **spec)
    return read_push(
        find_application(folder / "team"), team_named(load_bundle(bundle), "alpha"), RENDERER.render
    )[0]


def review(bundle: Bundle, push: TeamPush) -> AcceptedPush:
    return accept(bundle, team_named(load_bundle(bundle), push.application), push, key=KEY, load=load_bundle)


def refused_at(bundle: Bundle, folder: Path, *objects: Data, **spec: Any) -> list[tuple[str, str]]:
    """Returns each problem with the text of the line that it points to; nothing if the push is accepted."""
    try:
        review(bundle, sent(bundle, folder, *objects, **spec))
    except Refused as error:
        (refusal,) = error.refusals
        places = ((problem, *problem.split(":")[:2]) for problem in refusal.evidence)
        return [
            (problem, (folder / "team" / file).read_text().splitlines()[int(line) - 1])
            for problem, file, line in places
        ]
    return []
