"""When the end of a certificate warns, and when it pages."""

from datetime import timedelta

import pytest

from failover.model.expiry import ExpiryStage, expiry_stage


@pytest.mark.parametrize(
    ("left", "life", "level"),
    [
        *(
            (61, 730, ExpiryStage.FAR),
            (60, 730, ExpiryStage.WARNS),
            (15, 730, ExpiryStage.WARNS),
            (14, 730, ExpiryStage.PAGES),
        ),
        *(
            (23, 90, ExpiryStage.FAR),
            (22, 90, ExpiryStage.WARNS),
            (9, 90, ExpiryStage.PAGES),
            (-1, 90, ExpiryStage.PAGES),
        ),
        *((0.3, 1, ExpiryStage.FAR), (0.2, 1, ExpiryStage.WARNS), (0.05, 1, ExpiryStage.PAGES)),
    ],
)
def test_the_days_that_are_left(left: float, life: float, level: ExpiryStage) -> None:
    assert expiry_stage(timedelta(days=left), timedelta(days=life)) is level
