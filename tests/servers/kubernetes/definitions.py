"""Installs an operator's CustomResourceDefinitions."""

from pathlib import Path

import yaml

from tests.servers.process import wait_until

from .controlplane import START_TIMEOUT_S, ControlPlane

DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


def install_definitions(plane: ControlPlane, file: Path) -> None:
    """Create those of a YAML file, and wait until the API server serves their kinds."""
    paths = []
    for one in filter(None, yaml.load_all(file.read_bytes(), Loader=yaml.CSafeLoader)):
        plane.admin.create(DEFINITIONS, one)
        version = next(each["name"] for each in one["spec"]["versions"] if each["storage"])
        paths.append(f"/apis/{one['spec']['group']}/{version}/{one['spec']['names']['plural']}")
    wait_until(
        lambda: all(plane.admin.request("GET", path)[0] == 200 for path in paths),
        what=f"kinds of {file} at {plane.name}",
        timeout_s=START_TIMEOUT_S,
        processes=(),
    )
