"""Checks the `team` field of Applications, which lets an application's team deploy and limits what the team may deploy.

An allowed kind must be built in or include its API group. An allowed namespace gets a warning if another application or the
system uses it too, because the team's pods could read the Secrets there.
"""

from collections.abc import Iterator, Sequence

from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.fields import quote_value
from failover.policy.lint.steps import CONTROLLER_NAMESPACE
from failover.policy.manifests.kinds import KINDS

_SYSTEM_NAMESPACES = (CONTROLLER_NAMESPACE, "kube-system")


def check_teams(applications: Sequence[Parsed]) -> Iterator[Problem]:
    for item in (item for item in applications if item.document.spec.team is not None):
        spec, problem = item.document.spec, item.marked.problem
        for number, kind in enumerate(spec.team.kinds):
            if "." not in kind and kind not in KINDS:
                sentence = f"{quote_value(kind)} is not a built-in kind. Write a custom resource with its group, such as Certificate.cert-manager.io"
                yield problem(("spec", "team", "kinds", number), sentence)
        for number, name in enumerate(spec.team.namespaces):
            users = [
                other.document.metadata.name
                for other in applications
                if other is not item and name in _namespaces(other)
            ]
            if users or name in _SYSTEM_NAMESPACES:
                owner = f"the application {users[0]}" if users else "the system"
                sentence = f"{owner} uses this namespace too, so the team's pods can read its Secrets and use its service accounts"
                yield problem(("spec", "team", "namespaces", number), sentence, warning=True)


def _namespaces(item: Parsed) -> set[str | None]:
    spec = item.document.spec
    return {
        spec.namespace,
        *(workload.namespace for workload in spec.workloads),
        *(template.namespace for template in (*spec.step_templates, *spec.backup_reports)),
        *(spec.team.namespaces if spec.team else ()),
    }
