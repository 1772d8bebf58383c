"""In-memory fakes of the services that receive failover's notifications, such as a pager.

They implement the controller's `Sender` interface and record each message, so that simulations and tests can check who was
paged. A "notifier" is one destination in the policy.
"""

from collections.abc import Callable
from dataclasses import dataclass, field

from failover.model.errors import OutcomeUnknown, TargetError, Unavailable
from failover.model.notifier import Message, MessageEvent, Notifier
from failover.model.ports import Clock
from failover.model.values import value_type


@value_type
class ReceivedPage:
    """A delivered message. `notified`: the message opened a new alert key, so a pager woke somebody. `at`: monotonic seconds."""

    at: float
    notifier: str
    message: Message
    notified: bool


@dataclass(slots=True)
class Receivers:
    """Fake receivers that track open alert keys, as a pager does. `faults`: by notifier, the error for its next messages.

    A message that raises OutcomeUnknown is still delivered.
    """

    clock: Clock
    received: list[ReceivedPage] = field(default_factory=list)
    open: set[tuple[str, str]] = field(default_factory=set)
    """(notifier, key)"""
    faults: dict[str, Callable[[], TargetError | None]] = field(default_factory=dict)
    latency_s: float = 0.05
    cut_off: bool = False
    """If True, every receiver is unreachable."""

    async def send(self, notifier: Notifier, message: Message) -> None:
        await self.clock.sleep(self.latency_s)
        if self.cut_off:
            raise Unavailable("no network")
        self.take(notifier, message)

    async def is_cut_off(self, notifier: Notifier) -> bool:
        return self.cut_off

    def take(self, notifier: Notifier, message: Message) -> None:
        """Receive a message now, and raise the error of the notifier's fault, if any."""
        error = self.faults.get(notifier.name, lambda: None)()
        if error is None or isinstance(error, OutcomeUnknown):
            place = (notifier.name, message.key)
            notified = message.event is MessageEvent.FIRING and place not in self.open
            self.received.append(
                ReceivedPage(
                    at=self.clock.now().mono, notifier=notifier.name, message=message, notified=notified
                )
            )
            (self.open.add if message.event is MessageEvent.FIRING else self.open.discard)(place)
        if error is not None:
            raise error

    async def check(self, notifier: Notifier) -> str:
        return ""

    def pages(self, notifier: str) -> list[str]:
        """Return the alert keys for which this notifier paged somebody, without the fleet's name."""
        woken = (one for one in self.received if one.notified and one.notifier == notifier)
        return [one.message.key.split("/", 2)[2] for one in woken]
