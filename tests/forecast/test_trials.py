"""In a calm simulated fleet, the forecast for a loss equals what that loss then does."""

import pytest

from failover.forecast import answers
from tests.forecast.trials import play_trial


@pytest.mark.parametrize("seed", range(201, 213))
def test_no_promise_is_broken_and_the_commands_help(seed: int) -> None:
    trial = play_trial(seed)
    assert not trial.broken_promises, trial
    assert not trial.useless_commands, trial


def test_a_forecast_that_overlooks_every_wait_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(answers, "waits_of", lambda *_: [])
    assert any(play_trial(seed).broken_promises for seed in range(201, 213))
