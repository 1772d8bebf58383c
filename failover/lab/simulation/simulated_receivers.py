"""The pager and chat that receive a simulated fleet's notifications. Their failures use separate random numbers, so other faults
are unaffected.
"""

from functools import partial
from random import Random

from failover.lab.fakes.receivers import Receivers
from failover.model.errors import OutcomeUnknown, Rejected, TargetError, Throttled, Unavailable
from failover.model.notifier import Message, Notifier
from failover.model.ports import Clock

from .controller_processes import SimProcess
from .fleet import CHAT, PAGER

FAILING_UNTIL_S = 260.0


def failing_receivers(seed: int, clock: Clock) -> Receivers:
    """Create receivers that each have up to three periods of downtime, broken connections or throttling. The pager may also reject
    messages outright.
    """
    dice = Random(f"receivers/{seed}")  # noqa: S311 - reproducible, not secret
    receivers = Receivers(clock, latency_s=dice.choice((0.05, 0.5, 4.0)))
    kinds = [Unavailable("dead"), OutcomeUnknown("broke off"), Throttled("busy", retry_after_s=20.0)]

    def error_now(times: list[tuple[float, float, TargetError]]) -> TargetError | None:
        now = clock.now().mono
        return next(
            (
                error
                for begins, lasts_s, error in times
                if begins <= now < min(begins + lasts_s, FAILING_UNTIL_S)
            ),
            None,
        )

    for name, errors in ((PAGER, [*kinds, Rejected("refused")]), (CHAT, kinds)):
        times = [
            (dice.uniform(20, 200), dice.uniform(5, 120), dice.choice(errors))
            for _ in range(dice.randint(0, 3))
        ]
        receivers.faults[name] = partial(error_now, times)
    return receivers


class SimSender:
    """Sends one controller process's notifications to the simulated receivers. A frozen process sends its request when it wakes."""

    def __init__(self, receivers: Receivers, process: SimProcess) -> None:
        self._receivers, self._process = receivers, process

    async def send(self, notifier: Notifier, message: Message) -> None:
        await self._process.clock.sleep(self._receivers.latency_s / 2)
        if self._process.cut_off:
            raise Unavailable("no network")
        self._receivers.take(notifier, message)
        await self._process.clock.sleep(self._receivers.latency_s / 2)

    async def is_cut_off(self, notifier: Notifier) -> bool:
        return self._process.cut_off

    async def check(self, notifier: Notifier) -> str:
        return ""
