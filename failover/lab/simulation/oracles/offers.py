"""Checks that the leader would accept each command that `status` or a page offers as runnable (I64)."""

from collections.abc import Iterator, Sequence

from failover.controller.decisions.offered_commands import dry_run, request_of_command
from failover.controller.state.context import Context
from failover.lab.simulation.world import SimulatedWorld
from failover.model.notifier import MessageEvent
from failover.status.condition import Condition
from failover.status.document import Status
from failover.status.suggested_commands import suggest_commands
from failover.status.times import seconds_of

from .base import Oracle, Runs


class OffersWork(Oracle):
    """Tries each command once for each code that offers it, at the moment when the leader has built that status."""

    invariant = "I64"
    about = "a command that is offered as runnable is not refused"

    def __init__(self, world: SimulatedWorld, runs: Runs) -> None:
        super().__init__(world, runs)
        self._tried: dict[str, set[str]] = {}
        """The codes of the conditions that have offered each command."""
        self._pages_read = 0
        world.status_watchers.append(self._see_status)

    def _see_status(self, context: Context, status: Status, conditions: Sequence[Condition]) -> None:
        if not context.leadership.acting(context.now()):
            return
        for code, command in self._new_offers(status, conditions):
            self._tried.setdefault(command, set()).add(code)
            # During a warm-up a command sends probes of its own, which would change the simulation.
            if context.judgement.warm_up is not None:
                self._tried[command].discard(code)
            elif message := request_of_command(command):
                refusals = [str(one) for one in dry_run(context, message)]
                sentence = f"{code} offers `{command}`, which is refused: {'; '.join(refusals)}"
                self.must(not refusals, self.world.mono, sentence)

    def _new_offers(self, status: Status, conditions: Sequence[Condition]) -> Iterator[tuple[str, str]]:
        """Yields (code, command). Of a command with a prerequisite, only the prerequisite can run now."""
        for one in conditions:
            for command in one.commands:
                if one.code not in self._tried.get(command, ()):
                    first = suggest_commands(status, [command], seconds_of(status["at"]))[0]
                    if first.command != command:
                        self._tried.setdefault(command, set())
                    if not first.unless and one.code not in self._tried.get(first.command, ()):
                        yield one.code, first.command
        received = self.world.receivers.received
        pages, self._pages_read = received[self._pages_read :], len(received)
        # A page may arrive late, so a command that it took from a status is judged with that status.
        for page in (one.message for one in pages if one.message.event is MessageEvent.FIRING):
            yield from ((f"the page {page.code}", one) for one in page.commands if one not in self._tried)
