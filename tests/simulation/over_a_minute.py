"""Stories that exceed the limit of one avoidable minute, because automation may not apply the remedy."""

import pytest

BROKEN_PATHS = "87196668-path-recovered"
COLLISION = "640100335-count-that-never-fits"
DELISTED = "261000158-shed-at-a-higher-load"
NO_NAMESPACE = "880720-namespace-of-substitutes-deleted"

SINGLE_WRITER = (
    "ledger lacks capacity until its failback, which only a person starts for a single writer (I57)"
)
OVER_A_MINUTE = {
    BROKEN_PATHS: "without `traffic: adaptive`, only a person fails back",
    COLLISION: SINGLE_WRITER,
    NO_NAMESPACE: "without `traffic: adaptive`, only a person fails back, or moves clients from a cluster whose probe passes",
    "87197364-shed-until-failback": "without `traffic: adaptive`, only a person's failback ends what the estimate has shed for",
}


def expect_over_a_minute(request: pytest.FixtureRequest, story: str) -> None:
    """The rest of the test must fail. Call it right before the last assertion, so that it excuses no other."""
    request.applymarker(pytest.mark.xfail(reason=OVER_A_MINUTE[story], raises=AssertionError, strict=True))
