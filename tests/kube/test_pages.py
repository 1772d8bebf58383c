"""Pages of lists: one in each turn of the event loop, and no odd object spoils its page."""

import asyncio

import pytest

from failover.kube.reading.pages import PageDecoder, run_in_own_iteration
from failover.kube.reading.shapes import Pod

PODS = PageDecoder(Pod)


@pytest.mark.parametrize(
    ("odd", "problem"),
    [
        (b'{"spec": {"nodeName": 7}}', "nodeName"),
        (b'{"spec": []}', "spec"),
        (b'{"metadata": {"labels": {"a": "\xff"}}}', "UTF-8"),
    ],
)
def test_an_odd_object_is_decoded_alone_and_told(odd: bytes, problem: str) -> None:
    good = b'{"spec": {"nodeName": "n1", "new": {"in": "a later version"}}}'
    page = PODS.decode(
        b'{"metadata": {"continue": "x"}, "items": [' + good + b", " + odd + b", " + good + b"]}"
    )
    assert [one.spec.node_name for one in page.items if one.spec] == ["n1", "n1"]
    assert [one.text for one in page.odd] == [odd]
    assert problem in page.odd[0].problem
    assert page.more == "x"


@pytest.mark.parametrize(
    "text",
    [
        b"",
        b"<html>",
        b"[]",
        b"{}",
        b'{"items": null}',
        b'{"items": [1]}',
        b'{"items": [{}',
    ],
)
def test_what_is_no_list_of_objects_is_refused(text: bytes) -> None:
    with pytest.raises(ValueError, match=r"."):
        PODS.decode(text)


def test_an_object_of_a_hundred_thousand_levels_is_refused_or_told() -> None:
    """Newer versions of Python go deeper."""
    text = b'{"items": [{"spec": ' + b"[" * 100_000 + b"]" * 100_000 + b"}]}"
    try:
        page = PODS.decode(text)
    except ValueError:
        return
    assert [one.problem for one in page.odd] == ["Expected `object | null`, got `array` - at `$.spec`"]


async def test_each_page_has_a_turn_of_the_loop_for_itself() -> None:
    turn, taken = 0, []

    async def count() -> None:
        nonlocal turn
        while True:
            turn += 1
            await asyncio.sleep(0)

    counting = asyncio.ensure_future(count())
    await asyncio.gather(*(run_in_own_iteration(lambda: taken.append(turn)) for _ in range(5)))
    with pytest.raises(ZeroDivisionError):
        await run_in_own_iteration(lambda: 1 // 0)
    counting.cancel()
    assert [one - taken[0] for one in taken] == [0, 1, 2, 3, 4]
