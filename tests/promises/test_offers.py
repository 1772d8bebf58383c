"""What a release offered is still there: commands, options, policy fields, rule codes, metrics, events, routes, and the lab's parts."""

from pathlib import Path

import pytest

from tests.promises import offers

FORMATS = sorted(path.parent for path in Path(__file__).parent.glob("*/offers"))
LISTS = [(folder, name) for folder in FORMATS for name in offers.OFFERS]

SAID_IN_SOURCES = ("environment",)
"""Found by how the code looks when they are recorded; a name that stands anywhere in it is not gone."""

CHANGED_DEFAULTS = {
    "Application.spec.connectionDrain": (0.0, None),
    "Application.spec.probe.port": (443, None),
    "Cluster.spec.probe.port": (443, None),
    "Fleet.spec.providers[].regions[].datacenters[].clusters[].probe.port": (443, None),
    "Application.spec.resumeCronJobs": ("when-silent", "when-suspended"),
    "Application.spec.steps[].ifLost": ("skip", "later"),
    "Application.spec.traffic": ("after-capacity", None),
}
"""The defaults of policy fields that were changed on purpose, as (before, now). CHANGELOG.md has an upgrade step for each."""


def with_changed_default(line: str) -> str:
    """A recorded line as it must read today."""
    for field, (before, now) in CHANGED_DEFAULTS.items():
        if line == f"{field}: {before!r} by default":
            return f"{field}: {now!r} by default"
    return line


@pytest.mark.parametrize(("folder", "name"), LISTS, ids=[f"{folder.name}-{name}" for folder, name in LISTS])
def test_nothing_that_was_offered_is_gone(folder: Path, name: str) -> None:
    then = list(map(with_changed_default, (folder / "offers" / f"{name}.txt").read_text().splitlines()))
    assert then
    now = [*offers.lines(name), *(offers.written(then) if name in SAID_IN_SOURCES else ())]
    found = offers.broken(then, now)
    assert not found, "\n".join([f"{name}, as release {folder.name!r} had them:", *found])


@pytest.mark.parametrize(
    ("then", "now", "found"),
    [
        (["drain", "drain --yes"], ["drain", "drain --yes", "drain --fast"], []),
        (["drain", "drain --yes"], ["drain"], ["gone: drain --yes"]),
        (
            ["drain"],
            ["drain", "drain --why VALUE", "drain --why: must be given"],
            ["drain --why: must be given"],
        ),
        (["drain --why VALUE", "drain --why: must be given"], ["drain --why VALUE"], []),
        (["a.b", "a.b: must be at most 5"], ["a.b", "a.b: must be at most 6"], []),
        (["a.b", "a.b: must be at most 5"], ["a.b", "a.b: must be at most 4"], ["a.b: must be at most 4"]),
        (["a.b", "a.b: must be at least 5"], ["a.b", "a.b: must be at least 6"], ["a.b: must be at least 6"]),
        (["a.b"], ["a.b", "a.b: must match x"], ["a.b: must match x"]),
        (["a", "a.b"], ["a", "a.b", "a.c", "a.c: must be at most 5"], []),
        (["a", "a.b"], ["a", "a.b", "a.c", "a.c: must be given"], ["a.c: must be given"]),
    ],
)
def test_a_broken_promise_is_named(then: list[str], now: list[str], found: list[str]) -> None:
    told = offers.broken(then, now)
    assert [line.removeprefix("asked for since: ") for line in told] == found
