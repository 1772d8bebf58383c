"""Diagnostic commands that use the controller's own network and credentials. They change no cluster and no published DNS name."""

from collections.abc import Awaitable, Callable

from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.diagnostics.issuer_checks import check_issuers
from failover.controller.diagnostics.live_check import check_etcd_members, check_live, check_notifiers
from failover.controller.diagnostics.metrics_checks import check_metrics
from failover.controller.diagnostics.probe_round import probe_round
from failover.controller.diagnostics.zone_checks import JournaledRuns, zone_status, zone_verification
from failover.controller.diagnostics.zone_discovery import discover
from failover.controller.diagnostics.zone_preparation import prepare_zone
from failover.controller.diagnostics.zone_selftest import selftest
from failover.controller.notifications.dispatcher import Dispatcher
from failover.controller.notifications.trial import send_trials
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.model import api
from failover.model.errors import UsageError
from failover.model.values import replace
from failover.paging.messages import with_dashboard_url
from failover.status.document import Status

HOLD_MAX_S = 240.0


class CheckCommands:
    """Handlers for the diagnostic commands. `verbs` maps each command to its handler."""

    def __init__(self, context: Context, notifications: Dispatcher, status: Callable[[], Status]) -> None:
        self._context, self._notifications, self._status = context, notifications, status
        self.verbs: Verbs = {
            **verb(api.NOTIFY_TEST, self.notify_test),
            **verb(api.NOTIFY_TEST_HERE, self.notify_test),
            **verb(api.PROBE, lambda *_: probe_round(context.policy)),
            **verb(api.CHECK_LIVE, self.check_live),
            **verb(api.ZONE_STATUS, lambda request, _: self._zones(zone_status, request)),
            **verb(api.ZONE_VERIFY, lambda request, _: self._zones(zone_verification, request)),
            **verb(
                api.ZONE_DISCOVER, lambda request, _: discover(context.policy, request.zone, context.document)
            ),
            **verb(api.ZONE_CHECKS, lambda request, _: prepare_zone(context.policy, request.zone)),
            **verb(
                api.ZONE_PREPARE,
                lambda request, _: prepare_zone(context.policy, request.zone, request.create),
            ),
            **verb(
                api.ZONE_SELFTEST,
                lambda request, _: selftest(context.policy, request.zone, acting=context.ports.zones),
            ),
        }

    async def notify_test(self, request: api.Trial, caller: Caller) -> api.Data:
        """Send a test alert through the notifiers of the current policy."""
        context, ports = self._context, self._context.ports
        if ports.sender is None:
            raise UsageError("this controller sends no notifications")
        await context.releases.read_files()
        name, hold_s = request.name, min(request.hold_s, HOLD_MAX_S)
        holder = ports.identity.holder
        actor = f"{caller.actor}, through controller {holder}," if ports.shared_store else caller.actor
        policy = replace(
            context.policy, fleet=with_dashboard_url(context.policy.fleet, context.dashboard_url)
        )
        results = await send_trials(policy, ports.sender, ports.clock, name=name, actor=actor, hold_s=hold_s)
        for one in results:
            if one["resolved"] and context.leadership.acting(context.now()):
                self._notifications.passed_test(one["notifier"])
        return {"results": results, "controller": holder}

    async def check_live(self, request: api.Nothing, caller: Caller) -> api.Data:
        """Check the policy against the real fleet, notifiers and etcd members, for `failover validate --live`."""
        context = self._context
        found = await check_live(
            context.policy, self._status(), context.releases.manifests.values(), context.document
        )
        found += await check_metrics(context.policy, context.ports.clock)
        found += await check_issuers(context.policy.issuers, context.policy.issuers)
        if (sender := context.ports.sender) is not None:
            found += await check_notifiers(context.policy, sender)
        if (shared := context.ports.shared_store) is not None:
            found += check_etcd_members(context.policy, await shared.members())
        return {"results": found, "controller": context.ports.identity.holder}

    async def _zones(self, check: Callable[..., Awaitable[object]], request: api.Zones) -> api.Data:
        """Run `check` on the requested DNS zones, and return its results."""
        context = self._context
        return {
            "results": await check(
                context.policy,
                request.zones,
                lambda: JournaledRuns(runs=context.history.runs),
                context.document,
            )
        }
