"""Pairs whose second version failover has to refuse whole, or can bring only by replacing an object, or that never gets ready."""

from tests.differential.changes import patch
from tests.differential.pair import (
    CLAIM,
    RBAC,
    Item,
    Pair,
    binding,
    rule,
    service,
    settings,
    thing,
    workload,
)


def _selected(app: str) -> list[Item]:
    return [service(selector={"app": app}), workload(app=app)]


def _claim(mode: str) -> Item:
    return thing("v1", "PersistentVolumeClaim", spec={**CLAIM, "accessModes": [mode]})


def _roles() -> list[Item]:
    return [thing(f"{RBAC}/v1", "Role", name, rules=[rule("get")]) for name in ("old", "new")]


def _frozen(value: str) -> Item:
    return settings(a=value) | {"immutable": True}


OLD, NEW = settings(a="1"), settings(a="2")

PAIRS = [
    Pair("selector", _selected("web"), _selected("front"), refused="--replace Deployment/web"),
    Pair(
        "claim",
        [OLD, _claim("ReadWriteOnce")],
        [NEW, _claim("ReadWriteMany")],
        refused="spec.accessModes is immutable",
    ),
    Pair("invalid", [OLD, service()], [NEW, service(ports=[{"port": 0}])], refused="spec.ports[0].port"),
    Pair(
        "conflict",
        [OLD, service()],
        [NEW, service(sessionAffinity="None")],
        meanwhile=[patch("service/web", "operator", {"spec": {"sessionAffinity": "ClientIP"}})],
        refused="belongs to operator",
    ),
    Pair("selector-replaced", _selected("web"), _selected("front"), replace="Deployment/web", anew=True),
    Pair(
        "role-replaced",
        [*_roles(), binding("old", "a")],
        [*_roles(), binding("new", "a")],
        replace="RoleBinding/web",
        anew=True,
    ),
    Pair("frozen-replaced", [_frozen("1")], [_frozen("2")], replace="ConfigMap/web", anew=True),
    Pair(
        "stuck",
        [workload(progressDeadlineSeconds=5)],
        [workload(pod={"schedulerName": "absent"}, progressDeadlineSeconds=5)],
        stuck=True,
    ),
]
