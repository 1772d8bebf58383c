"""The objects that a team keeps in Git, and the recipes of the guide."""

from pathlib import Path
from typing import Any

GUIDE = Path(__file__).parents[2] / "docs/guides/gitops.md"
Item = dict[str, Any]


def recipe(heading: str) -> str:
    """The first block of code under a heading of the guide."""
    return GUIDE.read_text().split(f"# {heading}\n")[1].split("```")[1].partition("\n")[2]


def item(version: str, kind: str, name: str, **spec: Any) -> Item:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def deployment(name: str, release: int, **spec: Any) -> Item:
    main = {"name": "main", "image": f"app:{release}", "resources": {"requests": {"cpu": "10m"}}}
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [main]}}
    return item("apps/v1", "Deployment", name, selector={"matchLabels": {"app": name}}, template=pod, **spec)


def autoscaler(name: str, **limits: int) -> Item:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
    return item("autoscaling/v2", "HorizontalPodAutoscaler", name, scaleTargetRef=target, **limits)


def release_of(workload: Item) -> int:
    return int(workload["spec"]["template"]["spec"]["containers"][0]["image"].rpartition(":")[2])
