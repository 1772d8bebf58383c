"""No application has a `probe`. Failing clients page all the same and start no move, and healthy applications page nobody."""

import json
import time
from collections.abc import Iterator

import pytest

from failover.cli import exit_codes as exits
from failover.status.times import seconds_of
from tests.e2e.fleet import Fleet
from tests.e2e.pages import broken_rules
from tests.e2e.shop_faults import (
    SHOP_FAULTS,
    ShopStory,
    application_row,
    break_and_repair,
    wait_until_verified,
)
from tests.e2e.without_probes import NEIGHBOURS, neighbours_serve, without_probes

PAGE_WITHIN_S = 120
QUIET_FOR_S = 100
"""Well beyond the minute for which requests must fail before they page."""


@pytest.fixture(scope="module")
def unprobed_since(fleet: Fleet) -> Iterator[float]:
    """All scenarios of this file share one change of the policy."""
    began = time.time()
    with without_probes(fleet):
        yield began


@pytest.fixture(scope="module", params=SHOP_FAULTS)
def story(request: pytest.FixtureRequest, fleet: Fleet, unprobed_since: float) -> ShopStory:
    found = break_and_repair(fleet, SHOP_FAULTS[request.param])
    traffic = found.failing.traffic
    pages = (
        f"{page.at - traffic.since:.0f} s: {page.event} {page.key}: {page.title}" for page in found.pages
    )
    print(
        traffic,
        f"{found.repaired_at - traffic.since:.0f} s: repaired",
        *pages,
        found.failing.screen,
        sep="\n",
    )
    return found


def test_a_rolling_update_and_applications_that_cannot_be_verified_page_nobody(
    fleet: Fleet, unprobed_since: float
) -> None:
    wait_until_verified(fleet)
    began = time.time()
    for command in ("restart deployment/web", "status deployment/web --timeout 300s"):
        for region in fleet.regions.values():
            region.kubectl(f"-n shop rollout {command}")
    traffic = fleet.wait_until_served(began, for_s=QUIET_FOR_S)
    assert not traffic.failed, traffic
    assert all(neighbours_serve(fleet, region) for region in fleet.regions.values())
    assert fleet.pages(unprobed_since) == []
    print(fleet.laptop.type("failover status --exit-code", exits.DONE))
    services = {one["name"]: one["service"] for one in fleet.status()["applications"]}
    assert services == {"shop": "serving", **dict.fromkeys(NEIGHBOURS, "unverified")}


def test_clients_fail_in_the_broken_regions_only(fleet: Fleet, story: ShopStory) -> None:
    broken = {fleet.regions[name].ingress_address() for name in story.fault.regions}
    assert {request.address for request in story.failing.traffic.of("new").failed} == broken


def test_one_page_comes_within_two_minutes_and_is_resolved_after_the_repair(story: ShopStory) -> None:
    assert [page.event for page in story.pages] == ["firing", "resolved"], story.pages
    firing, resolved = story.pages
    assert firing.at - story.failing.traffic.since <= PAGE_WITHIN_S
    assert "shop" in firing.title
    assert resolved.key == firing.key
    assert resolved.at > story.repaired_at


def test_the_page_is_open_while_clients_fail(story: ShopStory) -> None:
    since = min(seconds_of(one["since"]) for one in application_row(story.failing.status, "shop")["failures"])
    assert broken_rules(story.pages, story.traffic, (since, story.repaired_at)) == []


def test_nothing_moves(story: ShopStory) -> None:
    assert (story.failing.records, story.runs) == (story.records_before, [])


def test_status_says_where_the_shop_fails(story: ShopStory) -> None:
    failing, shop = story.failing, application_row(story.failing.status, "shop")
    assert failing.exit_code == exits.UNHEALTHY
    assert not failing.screen.startswith("OK")
    assert "failing" in failing.screen.lower()
    assert shop["service"] == "failing"
    assert {one["cluster"] for one in shop["clusters"] if one["service"] == "failing"} == {
        *story.fault.regions
    }


def test_a_drill_that_would_send_clients_there_is_refused(story: ShopStory) -> None:
    drill, drain = story.failing.drill, story.failing.drain
    assert drill.exit_code == exits.REFUSED, drill.answer
    if len(story.fault.regions) == 1:
        # An open page alone refuses every drill. It does not refuse the drain that the drill would start.
        assert "failing-check" in json.dumps(drain.answer), drain.answer
        assert drain.answer["expected_outcome"]["state"] != "done"
