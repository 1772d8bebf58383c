"""Repeats the checks of `validate --live` that find obstacles (`model/obstacles.py`), and remembers their results.

No failover waits for a check, and none begins while a run is under way.
"""

import asyncio
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial

from failover.controller.ports import Ports
from failover.controller.state.observed import NEVER, ObservedFleet, entries_at, zone_names
from failover.model.databases import Driver
from failover.model.errors import TargetError
from failover.model.ids import ClusterName, DatabaseName, ZoneName
from failover.model.inventory import PermissionProblem
from failover.model.policy import FenceMode, Policy
from failover.model.values import value_type
from failover.planner.obstacles import CheckedProblems
from failover.supervision import cancel_and_wait, start_task

CHECK_EVERY_S, RECHECK_S, COMMAND_FRESH_S = 600.0, 60.0, 10.0
"""A check that found a problem is repeated sooner. A command accepts only a recent result without a problem."""
PAUSE_FACTOR = 20.0
"""A cluster gets a dry run for each workload, and an API lists the whole zone. So a large target rests this many times as long as
its check took, whatever the intervals say."""
ANSWER_TIMEOUT_S, COMMAND_PATIENCE_S = 120.0, 5.0
CHECKS_AT_ONCE = 4


@value_type
class _Check:
    at_mono: float = NEVER
    took_s: float = 0.0
    failed: bool = False
    generation: str = ""


class ObstacleChecks:
    """`problems`: the latest answers. A target that cannot be read keeps its last one."""

    def __init__(self, ports: Ports, observed: ObservedFleet) -> None:
        self._ports, self._observed = ports, observed
        self.problems: CheckedProblems = {}
        self._checks: dict[str, _Check] = {}

    def due(self, policy: Policy) -> list[str]:
        """The targets to check in the background."""
        now, due = self._ports.clock.now().mono, []
        for target in self._readable(policy):
            last = self._checks.get(target, _Check())
            kind, _, name = target.partition("/")
            is_outdated = last.generation not in ("", policy.generation)
            if (
                kind == "zone"
                and self._ports.zones[ZoneName(name)].capabilities.http_api
                and not (last.failed or is_outdated)
            ):
                continue  # `ZoneHealth` makes the regular check there, and passes it to `note`
            rest_s = 0.0 if is_outdated else RECHECK_S if last.failed else CHECK_EVERY_S
            if now - last.at_mono >= max(rest_s, PAUSE_FACTOR * last.took_s):
                due.append(target)
        return due

    async def refresh_briefly(self, policy: Policy) -> None:
        """For a forecast or a planned move, so that a repair counts at once. If a target is slow, its last answer stays."""
        now, due = self._ports.clock.now().mono, []
        for target in self._readable(policy):
            last = self._checks.get(target, _Check())
            is_recent = now - last.at_mono < max(COMMAND_FRESH_S, PAUSE_FACTOR * last.took_s)
            if not is_recent or last.failed or last.generation != policy.generation:
                due.append(target)
        if not due:
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(COMMAND_PATIENCE_S):
                await self.refresh(policy, due)

    async def refresh(self, policy: Policy, targets: Iterable[str]) -> None:
        turns = asyncio.Semaphore(CHECKS_AT_ONCE)
        checks = [
            start_task(partial(self._check, policy, target, turns), self._observed.on_defect)
            for target in targets
        ]
        try:
            await asyncio.gather(*checks)
        finally:
            await cancel_and_wait(*checks)

    async def _check(self, policy: Policy, target: str, turns: asyncio.Semaphore) -> None:
        async with turns:
            began = self._ports.clock.now().mono
            # This stays if the check gets no answer, so that a target which hangs is not asked all the time.
            self._checks[target] = _Check(at_mono=began, failed=True, generation=policy.generation)
            with suppress(TimeoutError, TargetError):
                async with asyncio.timeout(ANSWER_TIMEOUT_S):
                    problems = await self._ask(policy, target)
                self.note(policy, target, problems, self._ports.clock.now().mono - began)

    def note(
        self, policy: Policy, target: str, problems: Iterable[PermissionProblem], took_s: float = 0.0
    ) -> None:
        errors = [problem for problem in problems if not problem.warning]
        now = self._ports.clock.now().mono
        self._checks[target] = _Check(
            at_mono=now, took_s=took_s, failed=bool(errors), generation=policy.generation
        )
        known = {**self.problems, target: tuple(problem for problem in errors if problem.defeats)}
        self.problems = {place: defeating for place, defeating in known.items() if defeating}

    def _readable(self, policy: Policy) -> Iterator[str]:
        """Clusters come last, because there may be hundreds of clusters."""
        observed, ports = self._observed, self._ports
        if not ports.may_have_obstacles:
            return
        for zone in policy.zones:
            if zone.name in observed.zones and zone.name in ports.zones:
                yield f"zone/{zone.name}"
        for database in policy.databases:
            # The others have no dry run.
            if (
                database.driver in (Driver.CLOUDNATIVE_PG, Driver.PATRONI)
                and database.name in ports.databases
            ):
                yield f"database/{database.name}"
        used = {cluster for application in policy.applications for cluster in application.clusters}
        yield from (
            f"cluster/{name}" for name in sorted(used) if observed.reads(name) and name in ports.clusters
        )

    async def _ask(self, policy: Policy, target: str) -> Iterable[PermissionProblem]:
        """A policy change may have closed the target meanwhile."""
        kind, _, name = target.partition("/")
        if kind == "zone":
            zone = self._ports.zones.get(ZoneName(name))
            return await zone.check(zone_names(policy.publishers, zone.name)[0]) if zone else ()
        if kind == "database":
            driver = self._ports.databases.get(DatabaseName(name))
            return await driver.check() if driver else ()
        if (cluster := self._ports.clusters.get(ClusterName(name))) is None:
            return ()
        fence = policy.fleet.cluster(cluster.name).fence is FenceMode.POLICY
        return await cluster.check_permissions(entries_at(policy, cluster.name), fence=fence)
