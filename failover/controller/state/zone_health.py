"""Checks the health of each DNS zone at its name servers and its provider, far less often than its records are read."""

from collections.abc import Callable, Sequence

from failover.controller.ports import Ports
from failover.controller.state.quotas import quota_event
from failover.controller.state.zone_refusals import ZoneRefusals
from failover.model.errors import TargetError
from failover.model.ids import ZoneName
from failover.model.inventory import PermissionProblem
from failover.model.records import Quota, ServerAnswer, ZoneState

SERVERS_EVERY_S = 30.0
HEALTH_EVERY_S = 600.0
HEALTH_AGAIN_S, ZONE_QUIET_S = 60.0, 5.0
"""A zone that changed while it had a warning is checked again once it has been quiet for `ZONE_QUIET_S`, but at most every
`HEALTH_AGAIN_S`: a check lists the whole zone, and runs need the provider's requests."""
NEVER = float("-inf")


class ZoneHealth:
    """The latest answers about every zone."""

    def __init__(self, ports: Ports) -> None:
        self._ports = ports
        self.servers: dict[ZoneName, tuple[ServerAnswer, ...]] = {}
        self.differs_since: dict[ZoneName, dict[str, float]] = {}
        """By name server: since when its answers have continuously differed (monotonic seconds)."""
        self.warnings: dict[ZoneName, tuple[str, ...]] = {}
        """The latest warnings of each zone's `check`, for providers with an API. Obstacles go to `on_check` instead."""
        self.quotas: dict[ZoneName, tuple[Quota, ...]] = {}
        """The latest quotas of such providers; absent if they could not be read."""
        self.refusals = ZoneRefusals()
        self.on_check: Callable[[ZoneName, Sequence[PermissionProblem]], None] = lambda zone, problems: None
        self._asked_servers: dict[ZoneName, float] = {}
        self._asked_health: dict[ZoneName, float] = {}

    async def ask_servers(self, name: ZoneName, state: ZoneState | None) -> list[ServerAnswer]:
        """Checks that all authoritative servers match the primary, and returns the answers whose state has changed.

        Checks often while a server is silent or differs, and rarely otherwise. Servers that were silent during a run are
        checked again here (I15).
        """
        zone = self._ports.zones.get(name)
        before = {answer.server: answer for answer in self.servers.get(name, ())}
        # A server that only the delegation names may be unreachable for us, but not for clients.
        calm = bool(before) and all(
            answer.matches or (answer.delegated and not answer.answered) for answer in before.values()
        )
        now = self._ports.clock.now().mono
        if zone is None or state is None:
            return []
        if not state.record_sets:  # no name is left in which a server could differ
            self.servers.pop(name, None)
            self.differs_since.pop(name, None)
            return []
        if calm and now - self._asked_servers.get(name, NEVER) < SERVERS_EVERY_S:
            return []
        self._asked_servers[name] = now
        try:
            answers = await zone.verify(state.record_sets)
        except TargetError:
            return []  # the zone's error is shown already; the last answers stay
        self.servers[name], since = answers, self.differs_since.get(name, {})
        self.differs_since[name] = {
            one.server: since.get(one.server, now) for one in answers if not one.matches
        }
        return [answer for answer in answers if _state_changed(before.get(answer.server), answer)]

    async def ask_provider(self, name: ZoneName, names: Sequence[tuple[str, str]], changed: float) -> None:
        """Ask a provider's API now and then for quotas, expiring credentials and lame servers.

        Name servers with dynamic updates are checked by `ObstacleChecks` instead: that check sends a test
        update. `changed`: when we last changed the zone (monotonic seconds).
        """
        zone, now = self._ports.zones.get(name), self._ports.clock.now().mono
        if zone is None or not zone.capabilities.http_api or not self._health_is_due(name, now, changed):
            return
        self._asked_health[name] = now
        problems = await zone.check(names)
        self.on_check(name, problems)
        self.warnings[name] = tuple(item.sentence for item in problems if not item.defeats)
        try:
            self.quotas[name] = await zone.quotas()
        except TargetError:
            self.quotas.pop(name, None)  # the check has reported it
        quotas = self.quotas.get(name)
        if quotas != ():  # () means that the provider has no quotas
            self._ports.telemetry.emit(quota_event(name, quotas, self._ports.clock.now().wall))

    async def test_refusal(self, name: ZoneName, names: Sequence[tuple[str, str]]) -> None:
        """Finds out whether a zone that has refused a change accepts updates again."""
        if (zone := self._ports.zones.get(name)) is not None:
            await self.refusals.test(zone, names, self._ports.clock.now().wall)

    def _health_is_due(self, name: ZoneName, now: float, changed: float) -> bool:
        """Whether to check a zone now. It is due sooner after a change that may have ended one of its warnings."""
        asked = self._asked_health.get(name, NEVER)
        if now - asked >= HEALTH_EVERY_S:
            return True
        outdated = bool(self.warnings.get(name)) and changed > asked
        return outdated and now - changed >= ZONE_QUIET_S and now - asked >= HEALTH_AGAIN_S


def _state_changed(was: ServerAnswer | None, answer: ServerAnswer) -> bool:
    """Whether a name server's state has changed. Its first answer counts as a change only if it differs from the primary's."""
    return (was.answered, was.matches) != (answer.answered, answer.matches) if was else not answer.matches
