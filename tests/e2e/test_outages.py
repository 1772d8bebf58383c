"""A region fails in mode `auto`, returns, and is failed back. Each fault is played once, and the tests judge its notes."""

from dataclasses import dataclass

import pytest

from tests.e2e.fleet import REPLICAS, Fleet
from tests.e2e.outages import FAULTS, Failback, Outage, fail_back, lose_region
from tests.e2e.pages import broken_rules
from tests.e2e.rig.rig import REGIONS


@dataclass(frozen=True)
class Story:
    records_before: list[str]
    outage: Outage
    failback: Failback


@pytest.fixture(scope="module", params=FAULTS)
def story(request: pytest.FixtureRequest, fleet: Fleet) -> Story:
    records, fault = fleet.records(), FAULTS[request.param]
    outage = lose_region(fleet, fault)
    print(
        f"{outage.region}: requests failed for {outage.clients_s:.1f} s, and `report` says {outage.reported_s} s. "
        f"They had to end within {outage.allowed_s:.1f} s.\n{outage.traffic}"
    )
    return Story(records, outage, fail_back(fleet, fault, outage))


def test_failures_end_within_the_predicted_time(story: Story) -> None:
    assert story.outage.traffic.of("new").failed, "the fault has hit no client"
    assert story.outage.traffic.failed_for_s <= story.outage.allowed_s


def test_the_other_regions_have_all_clients_and_replicas(story: Story) -> None:
    others = [name for name in REGIONS if name != story.outage.region]
    assert story.outage.published == others
    assert sum(ready for _, ready in story.outage.replicas.values()) == REPLICAS * len(REGIONS)
    assert [story.outage.traffic.of(f"kept-{name}").failed for name in others] == [[], []]


def test_the_report_is_within_a_tenth_of_the_clients_time(story: Story) -> None:
    assert story.outage.reported_s == pytest.approx(story.outage.clients_s, rel=0.1)


def test_one_page_is_sent_and_resolved(story: Story) -> None:
    key = f"incident/{story.outage.region}"
    assert [(page.event, page.key) for page in story.failback.pages] == [("firing", key), ("resolved", key)]


def test_the_page_is_open_while_clients_fail(fleet: Fleet, story: Story) -> None:
    traffic = story.outage.traffic
    unmoved = (traffic.failed[0].at, traffic.failed[-1].at - fleet.ttl_s)
    assert broken_rules(story.failback.pages, traffic, unmoved) == []


def test_return_and_failback_fail_no_request_and_restore_the_start(story: Story) -> None:
    assert not story.failback.traffic.failed, story.failback.traffic
    assert story.failback.replicas == dict.fromkeys(REGIONS, (REPLICAS, REPLICAS))
    assert story.failback.records == story.records_before
