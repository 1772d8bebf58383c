"""When the end of a certificate warns, and when it pages."""

from datetime import timedelta

import pytest

from failover.model.expiry import Ending, ending


@pytest.mark.parametrize(
    ("left", "life", "level"),
    [
        *((61, 730, Ending.FAR), (60, 730, Ending.WARNS), (15, 730, Ending.WARNS), (14, 730, Ending.PAGES)),
        *((23, 90, Ending.FAR), (22, 90, Ending.WARNS), (9, 90, Ending.PAGES), (-1, 90, Ending.PAGES)),
        *((0.3, 1, Ending.FAR), (0.2, 1, Ending.WARNS), (0.05, 1, Ending.PAGES)),
    ],
)
def test_the_days_that_are_left(left: float, life: float, level: Ending) -> None:
    assert ending(timedelta(days=left), timedelta(days=life)) is level
