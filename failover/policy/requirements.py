"""Rules that an application must meet when it is added or changed, although an earlier release accepted it without them.

A stricter rule must never stop a controller, a failover or a rollback, nor a change to another application. So the loader only
warns of an unmet requirement, and lists it in `LoadResult.unmet`. Whoever takes a change compares it with what was accepted
before, and refuses the rest:

| Who | Accepted before |
|---|---|
| `policy push`, and so `policy rollback` | every revision that the store keeps |
| `app deploy` | the team's push in force. `app rollback` is not checked. |
| `validate` | the controller's policy, if it was pushed |
| `deploy`, if the controller reads a folder | the last two deployed versions |

To add a requirement, list its function in `REQUIREMENTS`. A cluster's (`LoadResult.unmet_clusters`) is refused by `policy push`,
`validate` and a first `install`, unless that cluster missed it before.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifests
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.lint.known_names import clusters_with_paths
from failover.policy.lint.probes import missing_port_problems
from failover.policy.manifests.jobs import unscoped_job_problems, unsuspended_template_problems

StricterRule = Callable[[Parsed, Manifests | None], Iterable[Problem]]
"""Takes an Application document and its manifests in effect, and yields the errors."""


def _probe_port_problems(item: Parsed, _: Manifests | None) -> Iterator[Problem]:
    return missing_port_problems(item, ("spec", "probe"), item.document.spec.probe)


REQUIREMENTS: tuple[StricterRule, ...] = (
    _probe_port_problems,
    unscoped_job_problems,
    unsuspended_template_problems,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Unmet:
    """The requirements that one application misses. An application with the same `spec` and `objects` is unchanged."""

    problems: tuple[Problem, ...]
    spec: Mapping[str, Any]
    objects: frozenset[tuple[str, int | None, str]]


UnmetByApplication = Mapping[ApplicationName, Unmet]
UnmetByCluster = Mapping[ClusterName, Problem]


def unmet_requirements(
    applications: Iterable[Parsed], manifests: Mapping[ApplicationName, Manifests]
) -> UnmetByApplication:
    unmet = {}
    for item in applications:
        name = ApplicationName(item.document.metadata.name)
        own = manifests.get(name)
        if problems := tuple(problem for check in REQUIREMENTS for problem in check(item, own)):
            objects = frozenset(_contents(own) if own is not None else ())
            unmet[name] = Unmet(problems=problems, spec=item.marked.get("spec"), objects=objects)
    return unmet


def unmet_by_clusters(fleets: Iterable[Parsed]) -> UnmetByCluster:
    unmet = {}
    for item in fleets:
        for path, cluster in clusters_with_paths(item):
            for problem in missing_port_problems(item, (*path, "probe"), cluster.probe):
                unmet[ClusterName(cluster.name)] = problem
    return unmet


def added_clusters(unmet: UnmetByCluster, accepted: UnmetByCluster) -> UnmetByCluster:
    return {name: problem for name, problem in unmet.items() if name not in accepted}


def _contents(manifests: Manifests) -> Iterator[tuple[str, int | None, str]]:
    """Yields (object, replicas, body). Clusters are left out, because a cluster that joins changes no application."""
    for item in manifests.objects:
        # A pushed Secret has only a digest, and a Namespace may come from another application's manifests.
        is_comparable = not item.secret and item.ref.kind != "Namespace"
        bodies = (item.body, *(body for _, body in item.varied)) if is_comparable else ("",)
        yield from ((str(item.ref), item.replicas, body) for body in bodies)


def added_or_changed(unmet: UnmetByApplication, accepted: UnmetByApplication) -> UnmetByApplication:
    """Returns `unmet` without the applications that stood in an accepted policy just as they stand now.

    An application that met every requirement there is not spared: the change of the policy is what breaks one.
    """
    return {
        name: now
        for name, now in unmet.items()
        if (then := accepted.get(name)) is None or (then.spec, then.objects) != (now.spec, now.objects)
    }


def problems_in(unmet: UnmetByApplication) -> list[Problem]:
    return [problem for application in unmet.values() for problem in application.problems]
