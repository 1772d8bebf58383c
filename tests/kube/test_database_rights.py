"""The rights that `join` and `rbac` grant for databases, and members that an application would scale."""

from dataclasses import replace

import pytest
import yaml

from failover.controller.diagnostics.database_checks import scaled_members
from failover.kube.permissions.rbac import manifest
from failover.model.databases import DatabaseMember, Driver
from failover.model.rbac import RbacPermission, rules_of
from tests.support.database_fleet import NORTH, SOUTH, database_policy
from tests.support.policies import WEB

MEMBER = DatabaseMember(cluster=NORTH, namespace="data", name="orders", stateful_set="db")
ELSEWHERE = DatabaseMember(cluster=SOUTH, namespace="data", name="other", stateful_set="other")
ASKED: dict[str, RbacPermission] = {
    "role": ("patch", "postgresql.cnpg.io", "clusters", "", "data", "orders"),
    "position": ("get", "", "pods", "proxy", "data", "https:orders-3:8000"),
    "stop": ("patch", "apps", "statefulsets", "", "data", "db"),
    "config": ("patch", "", "pods", "proxy", "data", "http:db-0:8008"),
    "restart": ("patch", "apps", "deployments", "", WEB.namespace, WEB.name),
    "another Cluster": ("patch", "postgresql.cnpg.io", "clusters", "", "data", "other"),
    "another port": ("get", "", "pods", "proxy", "data", "https:orders-3:9187"),
    "another StatefulSet": ("patch", "apps", "statefulsets", "", "data", "other"),
}


@pytest.mark.parametrize(
    ("driver", "urls", "restart", "granted"),
    [
        (Driver.CLOUDNATIVE_PG, (), False, ["role", "position"]),
        (Driver.PATRONI, (), False, ["stop", "config"]),
        (Driver.PATRONI, ("http://db.example.net:8008",), False, ["stop"]),
        (Driver.AURORA_GLOBAL, (), True, ["restart"]),
    ],
)
def test_rights_name_the_members_and_workloads_of_that_cluster(
    driver: Driver, urls: tuple[str, ...], restart: bool, granted: list[str]
) -> None:
    policy = database_policy(driver=driver, restart=restart)
    database = replace(policy.databases[0], members=(replace(MEMBER, urls=urls), ELSEWHERE))
    documents = yaml.safe_load_all(
        manifest(replace(policy, databases=(database,)), fence=False, cluster=NORTH)
    )
    rules = [
        (one["metadata"].get("namespace"), rule) for one in documents for rule in rules_of(one.get("rules"))
    ]

    def allowed(right: RbacPermission) -> bool:
        return any(rule.allows(right) for namespace, rule in rules if namespace in (None, right[4]))

    assert [name for name, right in ASKED.items() if allowed(right)] == granted


@pytest.mark.parametrize(("name", "named"), [("db", ["database orders at north-1"]), ("cache", [])])
def test_validate_live_names_a_member_that_is_a_workload(name: str, named: list[str]) -> None:
    policy = database_policy(driver=Driver.PATRONI)
    (shop,) = policy.applications
    ref = replace(WEB, object_kind="StatefulSet", namespace="data", name=name)
    policy = replace(
        policy,
        applications=(replace(shop, workloads=(replace(shop.workloads[0], ref=ref),)),),
        databases=(replace(policy.databases[0], members=(MEMBER, ELSEWHERE)),),
    )
    assert [one.target for one in scaled_members(policy)] == named
