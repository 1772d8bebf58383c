"""Checks the facts of a message that has no code, without fixing the words between them."""

import re


def mentions(text: str, facts: str) -> bool:
    """Whether one line of the text has the facts in this order. ` ... ` separates them."""
    return re.search(".*".join(map(re.escape, facts.split(" ... "))), text) is not None


def assert_each_mentions(texts: list[str], *facts: str) -> None:
    """There is exactly one text for each entry of `facts`, in this order."""
    assert len(texts) == len(facts), texts
    for text, wanted in zip(texts, facts, strict=True):
        assert mentions(text, wanted), (text, wanted)
