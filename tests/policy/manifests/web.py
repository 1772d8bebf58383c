"""An application with manifests beside the example policies."""

import json
from pathlib import Path
from typing import Any

from failover.model.ids import ApplicationName
from failover.model.objects import Manifest
from failover.policy import LoadResult, load
from tests.policy.test_broken_input import copy_of_the_example

WEB = ApplicationName("web")
POLICY = """\
apiVersion: failover/v1alpha1
kind: Application
metadata: {name: web}
spec:
  onShortage: partial
  manifests: web/
  placement: [{domain: region/eu-west, weight: 2}, {cluster: central}]
"""
NGINX = """\
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: nginx, namespace: shop}
spec:
  replicas: 9
  selector: {matchLabels: {app: nginx}}
  template:
    metadata: {labels: {app: nginx}}
    spec:
      containers:
        - name: nginx
          image: nginx:1.29
          resources: {requests: {cpu: 250m, memory: 64Mi}}
"""
CONFIG = """\
apiVersion: v1
kind: ConfigMap
metadata: {name: pages, namespace: shop}
data: {greeting: hello}
"""


def web_at(folder: Path, more: str = "", **files: str) -> Path:
    """The policies with `web` and its manifests. `more`: further lines of its spec. `files`: by name without `.yaml`."""
    copy_of_the_example(folder)
    (folder / "web.yaml").write_text(POLICY + more)
    for name, text in (files or {"nginx": NGINX, "pages": CONFIG}).items():
        write(folder, f"web/{name}.yaml", text)
    return folder


def write(folder: Path, name: str, text: str | bytes) -> None:
    path = folder / name
    path.parent.mkdir(exist_ok=True, parents=True)
    path.write_bytes(text if isinstance(text, bytes) else text.encode())


def objects(folder: Path, result: LoadResult | None = None) -> dict[str, Manifest]:
    """The objects of `web` by name. They have no problem."""
    result = result or load(folder)
    assert not (problems := told(folder, result)), problems
    return {str(one.ref): one for one in result.manifests[WEB].objects}


def warned(folder: Path, result: LoadResult | None = None) -> str:
    """The warnings about `web`, one a line."""
    lines = (str(one).replace(f"{folder}/", "") for one in (result or load(folder)).warnings)
    return "\n".join(line for line in lines if line.startswith("web"))


def thing(kind: str, name: str, version: str = "v1", **fields: Any) -> str:
    """One document. `namespace`, `labels` and `annotations` go into its metadata."""
    metadata = {key: fields.pop(key) for key in ("namespace", "labels", "annotations") if key in fields}
    data = {"apiVersion": version, "kind": kind, "metadata": {"name": name, **metadata}, **fields}
    return f"---\n{json.dumps(data)}\n"


def workload(name: str, kind: str = "Deployment", *, pod: dict[str, Any] | None = None, **spec: Any) -> str:
    """Without a namespace. Its pods have the label `app: NAME`."""
    containers = [{"name": "main", "image": "app:1"}]
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": containers, **(pod or {})}}
    return thing(
        kind, name, "apps/v1", spec={"selector": {"matchLabels": {"app": name}}, "template": template, **spec}
    )


def service(name: str, **spec: Any) -> str:
    return thing("Service", name, spec={"selector": {"app": name}, "ports": [{"port": 80}], **spec})


def job(name: str, **fields: Any) -> str:
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "tool:1"}]}
    return thing("Job", name, "batch/v1", spec={"template": {"spec": pod}}, **fields)


def told(folder: Path, result: LoadResult | None = None) -> list[str]:
    """Problems of the manifests of `web`, with the folder's name taken off."""
    problems = (result or load(folder)).manifest_problems.get(WEB, ())
    return [str(problem).replace(f"{folder}/", "") for problem in problems]
