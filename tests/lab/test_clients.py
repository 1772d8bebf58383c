"""A scenario's step `wait-clients` passes only on what the clients really got."""

from failover.lab.clients import LabRequest, describe_if_expected, failures_by_fault


def requests_to(*clusters: str, failing: str = "") -> list[LabRequest]:
    return [LabRequest(at=at, cluster=one, served=one != failing) for at, one in enumerate(clusters * 30)]


def test_clients_have_moved_only_when_exactly_the_named_clusters_serve_every_request() -> None:
    moved = {"served-by": ["north", "south"]}
    assert describe_if_expected(requests_to("north", "south"), moved)
    assert not describe_if_expected(requests_to("north", "south")[:4], moved)
    assert not describe_if_expected(requests_to("north"), moved)
    assert not describe_if_expected(requests_to("north", "south", "west"), moved)
    assert not describe_if_expected(requests_to("north", "south", "west", failing="west"), moved)


def test_a_fault_counts_only_if_clients_meet_it_in_the_named_cluster() -> None:
    broken = {"fail-in": ["west"]}
    assert describe_if_expected(requests_to("north", "west", failing="west"), broken)
    assert not describe_if_expected(requests_to("north", "west"), broken)
    assert not describe_if_expected(requests_to("north", "west", failing="north"), broken)


def test_a_failed_request_belongs_to_the_latest_fault_before_it() -> None:
    requests = requests_to("north", "west", failing="west")
    rows = failures_by_fault(requests, [(10, "first"), (20, "second"), (60, "harmless")])
    assert [(row["failed"], row["failed_for_s"]) for row in rows] == [(5, 9), (20, 39), (0, 0)]
    assert failures_by_fault(requests, []) == []
