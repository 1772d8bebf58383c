"""Holds the pages on real nodes to the rules of `make outages`."""

from collections.abc import Sequence

from tests.e2e.rig.rig import Notification
from tests.e2e.traffic import Traffic
from tests.support.page_rules import PagerEvent, broken_page_rules


def broken_rules(pages: Sequence[Notification], traffic: Traffic, failing: tuple[float, float]) -> list[str]:
    """For a fault with one cause. `failing`: from when until when the shop failed while its clients were not moved."""
    events = [PagerEvent(one.at, one.event, one.key) for one in pages]
    return list(
        broken_page_rules(events, causes=1, hurt=[one.at for one in traffic.failed], failing=[failing])
    )
