"""The role that `assess` offers for the lists that an account may not read."""

from failover.cli.assessment.clusters import SeenCluster
from failover.cli.assessment.findings import _forbidden_lists


def offered_role(*resources: str) -> str:
    (finding,) = _forbidden_lists([SeenCluster(context="east", name="east", forbidden=frozenset(resources))])
    return finding.command.removeprefix("kubectl create clusterrole ").split()[0]


def test_the_name_collides_neither_with_the_role_of_the_guide_nor_with_an_earlier_offer() -> None:
    offers = [
        offered_role("nodes"),
        offered_role("nodes", "rollouts.argoproj.io"),
        offered_role("rollouts.argoproj.io"),
    ]
    assert len({"failover-assess", *offers}) == 4
