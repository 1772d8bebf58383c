"""Builds the note about clients who get another release than the cluster that they have left."""

from collections.abc import Iterator

from failover.model.text import join_abbreviated
from failover.status.condition import Condition
from failover.status.document import Status


def other_release_conditions(status: Status) -> Iterator[Condition]:
    """One note for the whole fleet, with one example."""
    found = {
        one["name"]: text
        for one in status["applications"]
        if (desired := one.get("intended")) and (text := desired.get("other_release"))
    }
    if found:
        yield Condition.of(
            "other-release",
            sentence=f"Clients of {join_abbreviated(found, 3)} get another release than in the cluster that "
            f"they left: {next(iter(found.values()))}.",
        )
