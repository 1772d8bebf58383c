"""The commands that try something with the controller's own network and credentials, and change no cluster and no published name."""

from collections.abc import Awaitable, Callable
from typing import Any

from failover.controller.live_check import check_live, check_members
from failover.controller.notifications.dispatcher import Dispatcher
from failover.controller.notifications.trial import send_trials
from failover.controller.probe_round import probe_round
from failover.controller.state.context import Context
from failover.controller.zone_checks import Decided, zone_status, zone_verification
from failover.controller.zone_discovery import discover
from failover.controller.zone_preparation import prepare_zone
from failover.controller.zone_selftest import selftest
from failover.model.errors import UsageError
from failover.status.document import Status

Request = dict[str, Any]
HOLD_MAX_S = 240.0


class CheckCommands:
    """Each verb with its method."""

    def __init__(self, context: Context, notifications: Dispatcher, status: Callable[[], Status]) -> None:
        self._context, self._notifications, self._status = context, notifications, status
        self.verbs: dict[str, Callable[[Request], Awaitable[dict[str, Any]]]] = {
            "notify-test": self._notify_test,
            "probe": lambda _: probe_round(context.policy),
            "check-live": self._check_live,
            "zone-status": self._zones,
            "zone-verify": self._zones,
            "zone-discover": lambda request: discover(context.policy, request["zone"]),
            "zone-checks": lambda request: prepare_zone(context.policy, request["zone"]),
            "zone-prepare": lambda request: prepare_zone(context.policy, request["zone"], request["create"]),
            "zone-selftest": lambda request: selftest(context.policy, request["zone"]),
        }

    async def _notify_test(self, request: Request) -> dict[str, Any]:
        """Tests notifiers as the policy names them now."""
        context, ports = self._context, self._context.ports
        if ports.sender is None:
            raise UsageError("this controller sends no notifications")
        await context.releases.read_files()
        name, hold_s = str(request.get("name", "")), min(float(request.get("hold_s", 0)), HOLD_MAX_S)
        results = await send_trials(
            context.policy, ports.sender, ports.clock, name=name, actor=request["actor"], hold_s=hold_s
        )
        for one in results:
            if one["resolved"]:
                self._notifications.passed_test(one["notifier"])
        return {"results": results}

    async def _check_live(self, _: Request) -> dict[str, Any]:
        context = self._context
        found = await check_live(context.policy, self._status(), context.releases.manifests.values())
        replica = context.ports.replica
        return {
            "results": found + (check_members(context.policy, await replica.members()) if replica else [])
        }

    async def _zones(self, request: Request) -> dict[str, Any]:
        context, check = self._context, zone_status if request["verb"] == "zone-status" else zone_verification
        return {
            "results": await check(
                context.policy, request.get("zones", ()), lambda: Decided(runs=context.history.runs)
            )
        }
