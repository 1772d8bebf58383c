"""Reads the built-in Kubernetes kinds and their fields from the generated models of the `kubernetes` package.

Importing that package takes a second and 80 MiB, so it is imported on first use. Only `validate` needs it.
"""

import importlib
from collections.abc import Mapping
from functools import cache
from typing import Any


class GeneratedModels:
    """Implements `BuiltInKinds` for manifest validation."""

    def kinds(self, api_version: str) -> Mapping[str, str]:
        """The model of each kind that can be created in this API; empty for an API that the package does not know."""
        return _kinds(api_version)

    def fields(self, model: str) -> Mapping[str, str]:
        """The type of each field, by its name in JSON; empty for a type that is no model."""
        return _fields(model)


@cache
def _client() -> Any:
    return importlib.import_module("kubernetes.client")


@cache
def _kinds(api_version: str) -> Mapping[str, str]:
    """The package has a class for each API, such as `AppsV1Api`, with a method such as `create_namespaced_daemon_set` for each
    kind. A model is called `V1DaemonSet`, or `CoreV1Event` where two APIs have that name.
    """
    group, _, version = api_version.rpartition("/")
    prefix = "".join(part.capitalize() for part in (group or "core").removesuffix(".k8s.io").split("."))
    api = getattr(_client(), f"{prefix}{version.capitalize()}Api", None) if version.islower() else None
    created = {
        name.removeprefix("create_").removeprefix("namespaced_").replace("_", "")
        for name in dir(api)
        if name.startswith("create_")
    }
    return {
        model.removeprefix(start): model
        for start in (version.capitalize(), f"{prefix}{version.capitalize()}")
        for model in dir(_client().models)
        if model.startswith(start) and model.removeprefix(start).lower() in created
    }


@cache
def _fields(model: str) -> Mapping[str, str]:
    found: Any = getattr(_client().models, model, None)
    return {
        key: found.openapi_types[name].replace("List[", "list[").replace("Dict[", "dict[")
        for name, key in getattr(found, "attribute_map", {}).items()
    }
