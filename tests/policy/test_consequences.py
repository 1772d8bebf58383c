"""What a change of the policy takes away, and which renames are refused."""

from dataclasses import replace
from typing import Any

import pytest

from failover.model.policy import ClusterAccess, ClusterEntry, Mode, PlacementRule, Policy, WorkloadSelector
from failover.policy.consequences import Consequence, OngoingMove, consequences_of
from tests.policy.facts import assert_each_mentions, mentions
from tests.support.policies import NAME, cluster, policy

BEFORE = policy()
(SHOP,) = BEFORE.applications
NORTH, SOUTH, WEST = BEFORE.fleet.clusters
OURS: Any = {("example-test", "shop", NAME, "A")}
DRAIN = OngoingMove(
    title="drain of region/west", sources=(WEST.name,), stand_ins=(NORTH.name,), applications=(SHOP.name,)
)
ELSEWHERE: dict[str, Any] = {"ipv4": ("203.0.113.9",), "hostname": ""}


def with_clusters(*clusters: ClusterEntry) -> Policy:
    return replace(BEFORE, fleet=replace(BEFORE.fleet, clusters=clusters))


def with_shop(**changes: Any) -> Policy:
    return replace(BEFORE, applications=(replace(SHOP, **changes),))


def codes(found: tuple[Consequence, ...]) -> list[str]:
    return [one.refusal.code if one.refusal else one.code for one in found]


NAMESPACE = WorkloadSelector(template=replace(SHOP.workloads[0], ref=replace(SHOP.workloads[0].ref, name="")))
PLACED_ANEW = (replace(SHOP.workloads[0], placement=(PlacementRule(cluster=NORTH.name),)),)


@pytest.mark.parametrize(
    ("after", "quiet", "touches"),
    [
        (BEFORE, [], 0),
        (with_clusters(NORTH, SOUTH, WEST, cluster("west", 2)), [], 0),
        (with_shop(floor=50), [], 0),
        (with_shop(dns=(replace(SHOP.dns[0], name="SHOP.example.test"),)), [], 0),
        (with_shop(mode=Mode.APPROVE), ["mode-lowered"], 0),
        (with_shop(dns=()), ["name-leaves"], 1),
        (with_shop(workloads=()), ["workload-leaves"], 0),
        (with_shop(workloads=(), placement=SHOP.workloads[0].placement), [], 1),
        (with_shop(workloads=(), selectors=(NAMESPACE,)), [], 0),
        (with_shop(workloads=(), selectors=(NAMESPACE,), ignored_workloads=("w*",)), ["workload-leaves"], 0),
        (with_shop(workloads=PLACED_ANEW), [], 1),
        (policy(applications=()), ["application-leaves", "name-leaves"], 1),
        (policy(applications=(), zones=()), ["application-leaves", "name-leaves", "zone-leaves"], 1),
        (with_clusters(NORTH, SOUTH), ["cluster-leaves"], 1),
        (with_clusters(SOUTH, WEST), ["cluster-leaves"], 1),
        (with_clusters(NORTH, WEST), ["cluster-leaves"], 0),
        (with_clusters(NORTH, SOUTH, cluster("west", 2)), ["cluster-leaves"], 1),
        (with_clusters(NORTH, replace(SOUTH, name="other"), WEST), ["cluster-renamed"], 0),
        (with_clusters(NORTH, SOUTH, replace(WEST, **ELSEWHERE)), [], 1),
        (with_clusters(NORTH, SOUTH, replace(WEST, region="far")), [], 1),
    ],
)
def test_the_consequences_without_and_with_an_open_move(
    after: Policy, quiet: list[str], touches: int
) -> None:
    assert codes(consequences_of(BEFORE, after, (), OURS)) == quiet
    assert codes(consequences_of(BEFORE, after, [DRAIN], OURS)) == [*quiet, *["move-touched"] * touches]


@pytest.mark.parametrize(
    ("after", "owned", "words"),
    [
        (with_shop(dns=()), OURS, "`failover dns release shop.example.test`"),
        (with_shop(dns=()), (), "never written"),
        (policy(applications=(), zones=()), OURS, "zone is also removed"),
    ],
)
def test_a_name_that_leaves_says_whether_it_stays_watched(after: Policy, owned: Any, words: str) -> None:
    (found,) = (one for one in consequences_of(BEFORE, after, (), owned) if one.code == "name-leaves")
    assert words in found.sentence


def test_a_zone_that_leaves_names_what_had_left_the_policy_before() -> None:
    (found,) = consequences_of(policy(applications=()), policy(applications=(), zones=()), (), OURS)
    assert mentions(found.sentence, f"{NAME} ... no longer monitored")


def test_the_name_of_a_renamed_application_needs_an_adoption() -> None:
    after = with_shop(name="store")
    assert codes(consequences_of(BEFORE, after, (), OURS)) == ["application-leaves"]
    strict = replace(after, zones=(replace(after.zones[0], adopt=False),))
    assert codes(consequences_of(BEFORE, strict, (), OURS)) == ["application-leaves", "name-needs-adoption"]


def accessed(file: str, context: str) -> dict[str, Any]:
    return {"access": ClusterAccess(kubeconfig=file, context=context)}


@pytest.mark.parametrize(
    ("old", "new", "evidence"),
    [
        ({}, {"hostname": ""}, "the endpoint 198.51.100.31"),
        ({}, ELSEWHERE | {"hostname": "West-1.example.net."}, "the endpoint west-1.example.net."),
        ({"ipv6": ("2001:db8::1",)}, ELSEWHERE | {"ipv6": ("2001:DB8:0::1",)}, "the endpoint 2001:db8::1"),
        (accessed("a", "west"), ELSEWHERE | accessed("a", "west"), "the context west of a"),
        (accessed("a", "default"), ELSEWHERE | accessed("b", "default"), ""),
        ({"ipv4": NORTH.ipv4}, {"ipv4": NORTH.ipv4, "hostname": ""}, ""),
    ],
)
def test_a_cluster_is_known_by_what_it_alone_has(old: Any, new: Any, evidence: str) -> None:
    before = with_clusters(NORTH, SOUTH, replace(WEST, **old))
    after = with_clusters(NORTH, SOUTH, replace(WEST, name="other", **new))
    refusal = consequences_of(before, after, [DRAIN], ())[0].refusal
    facts = (
        (f"west-1 and other ... {evidence}", "west-1 is a source ... drain of region/west")
        if evidence
        else ()
    )
    assert_each_mentions(list(refusal.evidence) if refusal else [], *facts)


def test_a_move_that_no_failback_can_close_refuses_no_rename() -> None:
    after = with_clusters(replace(NORTH, name="other"), SOUTH, WEST)
    assert codes(consequences_of(BEFORE, after, [DRAIN], ()))[0] == "renamed-in-move"
    for move in (replace(DRAIN, sources=("gone",)), replace(DRAIN, applications=("gone",))):
        assert codes(consequences_of(BEFORE, after, [move], ())) == ["cluster-renamed"]
