"""All faults that random simulations and scripted scenarios can inject. Importing this package fills the table `FAULTS`.

To add one, write a function `(world) -> Undo | None` in the module of its area and put `@fault("name", ...)` above it. It
returns the function that ends the fault, or None if the fault is over at once.
"""

from . import (
    annex,
    clusters,
    controllers,
    databases,
    edits,
    manifests,
    name_servers,
    paths,
    people,
    policies,
    requests,
    routing_records,
    team_steps,
    vantages,
    volumes,
    workloads,
)
from .registry import FAULTS, Fault, fault

__all__ = [
    "FAULTS",
    "Fault",
    "annex",
    "clusters",
    "controllers",
    "databases",
    "edits",
    "fault",
    "manifests",
    "name_servers",
    "paths",
    "people",
    "policies",
    "requests",
    "routing_records",
    "team_steps",
    "vantages",
    "volumes",
    "workloads",
]
