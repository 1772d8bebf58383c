"""The pauses between the attempts of automation's jobs."""

import pytest

from failover.controller.automation.attempts import Attempts


@pytest.mark.parametrize(
    ("attempts", "opens_at", "expected"),
    [
        (Attempts(after_attempt=(2, 8)), (), [0, 2, 6, 14, 22]),
        (Attempts(after_run=(5, 300)), (2, 8, 18), [0, 1, 2, 7, 8, 18]),
        (Attempts(after_attempt=(5, 5), after_run=(30, 30)), (10,), [0, 5, 10]),
    ],
    ids=["doubles up to the limit", "a refused fence is tried at once", "a retry waits for both pauses"],
)
def test_pending_work_is_tried_at_these_seconds(
    attempts: Attempts, opens_at: tuple[int, ...], expected: list[int]
) -> None:
    tried = []
    for second in range(30):
        if attempts.allows("shop", second):
            tried.append(second)
            attempts.note_attempt(["shop"], second)
            attempts.note_run(["shop"] if second in opens_at else [])
    assert tried == expected


def test_work_that_ended_and_came_back_is_tried_at_once() -> None:
    attempts = Attempts(after_attempt=(30, 30))
    attempts.note_attempt(["shop", "blog"], 0)
    attempts.keep_only(["blog"])
    assert (attempts.allows("shop", 1), attempts.allows("blog", 1)) == (True, False)
