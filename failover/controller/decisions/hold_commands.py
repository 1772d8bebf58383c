"""Handles the commands with which operators restrict automation, or lift a restriction.

`pause` stops automation and `resume` restarts it. `cordon` keeps new replicas out of a domain, or stops a vantage from voting,
until `uncordon`. `ack` ends a hold-down, the period in which a flapping cluster receives no replicas.

A pause takes effect before it is journaled, and its end is journaled before it takes effect: if one of the two writes fails,
the person gets an error and automation stays paused.
"""

from datetime import datetime

from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.forecast.witnesses import blind_vantages, cordon_warnings
from failover.health import lift_freeze, release_hold_down
from failover.model import api
from failover.model.codec import to_plain
from failover.model.errors import UsageError
from failover.model.ids import Domain, DomainKind, Subject, VantageName
from failover.model.journal import PersonSaid
from failover.model.operator_state import Pause
from failover.model.policy import Fleet
from failover.model.snapshot import VANTAGE, Cordon
from failover.model.text import without_name
from failover.model.values import replace


def find_domain(fleet: Fleet, text: str) -> Domain:
    """The domain that a person named. Raises UsageError with the domains that exist."""
    found = fleet.find_domains(text)
    if len({tuple(entry.name for entry in fleet.clusters_in(one)) for one in found}) == 1:
        return next(
            (one for one in found if one.kind is DomainKind.REGION), found[0]
        )  # all mean the same clusters
    if found:
        raise UsageError(
            f"{text!r} may mean {' or '.join(str(item) for item in found)}: use the full name, including its kind"
        )
    raise UsageError(
        f"there is no domain {text!r}; there are {', '.join(str(item) for item in fleet.domains())}"
    )


async def complete_release(context: Context, answer: api.Data, at: datetime) -> None:
    """Finish a `resume` or `uncordon` that was journaled at `at`, if a crash kept it from taking effect."""
    state = before = context.operator_state
    if "pause" in answer.get("ended", ()) and state.pause is not None and state.pause.at <= at:
        state = replace(state, pause=None)
    if any(one.target == answer.get("uncordoned") and one.at <= at for one in state.cordons):
        state = state.without_cordon(answer["uncordoned"])
    if state != before:
        await context.save_operator_state(state)


class HoldCommands:
    """Handlers for these commands. `verbs` maps each command to its handler."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self.verbs: Verbs = {
            **verb(api.PAUSE, self.pause),
            **verb(api.RESUME, self.resume),
            **verb(api.ACK, self.ack),
            **verb(api.CORDON, self.cordon),
            **verb(api.UNCORDON, self.uncordon),
        }

    async def _journal_command(
        self, name: str, request: api.Said, caller: Caller, answer: api.Data, target: str = ""
    ) -> api.Data:
        """Journals the command, and returns its answer."""
        said = PersonSaid(verb=name, target=target, actor=caller.actor, reason=request.reason)
        await self._context.append([("", said), *caller.receipt(answer)])
        return answer

    async def pause(self, request: api.OnTarget, caller: Caller) -> api.Data:
        """Stop automation. The pause is durable when this returns (I23)."""
        context = self._context
        pause = Pause(by=caller.actor, reason=request.reason, at=context.now().wall)
        await context.save_operator_state(replace(context.operator_state, pause=pause))
        return await self._journal_command("pause", request, caller, {"paused": to_plain(pause)})

    async def resume(self, request: api.OnTarget, caller: Caller) -> api.Data:
        """Let automation act again, now that a person has reviewed why it stopped.

        This ends a pause, a freeze (too many regions failed at once), and the block due to an unverified journal (`doubt`).
        """
        context = self._context
        ended = [
            word
            for word, on in (
                ("pause", context.operator_state.pause),
                ("freeze", context.judgement.freeze),
                ("doubt", context.doubt),
            )
            if on
        ]
        reviewed_head = max(context.journal.head, context.proven_head)
        people = replace(
            context.operator_state,
            pause=None,
            doubt="",
            doubt_resolved_at_head=reviewed_head,
            doubt_resolved_at=context.now().wall
            if context.doubt
            else context.operator_state.doubt_resolved_at,
            patience_from=context.now().wall,
        )
        answer = await self._journal_command("resume", request, caller, {"ended": ended}, ",".join(ended))
        await context.save_operator_state(people)
        context.health = lift_freeze(context.health, context.now())
        context.doubt = ""
        return answer

    async def ack(self, request: api.OnTarget, caller: Caller) -> api.Data:
        """End the hold-downs of one domain or of all, and the wait that follows failed runs.

        With `request.identity`, accept instead that the named cluster was rebuilt and has a new kube-system UID.
        """
        context, target = self._context, request.target
        if request.identity:
            return await self._accept_identity(request, caller)
        fleet = context.policy.fleet
        entries = fleet.clusters_in(find_domain(fleet, target)) if target else ()
        answer = await self._journal_command("ack", request, caller, {"released": target or "all"}, target)
        await context.save_operator_state(replace(context.operator_state, patience_from=context.now().wall))
        if not target:
            context.health = release_hold_down(context.health, None)
        for entry in entries:
            context.health = release_hold_down(context.health, Subject(cluster=entry.name))
        return answer

    async def _accept_identity(self, request: api.OnTarget, caller: Caller) -> api.Data:
        context, domain = self._context, find_domain(self._context.policy.fleet, request.target)
        entries = context.policy.fleet.clusters_in(domain)
        if domain.kind is not DomainKind.CLUSTER or len(entries) != 1:
            raise UsageError(f"--identity takes one cluster; {domain} is not a cluster")
        name, observed = entries[0].name, context.observed
        seen = await observed.read_cluster(context.policy, name)
        uid = seen.uid if seen else observed.identity_mismatches.get(name, "")
        if not uid:
            raise UsageError(f"cannot read {name}: {without_name(observed.inventory_errors[name], name)}")
        if request.uid not in ("", uid):
            raise UsageError(f"the controller's kubeconfig of {name} leads to kube-system UID {uid}")
        if seen and not request.uid:
            raise UsageError(
                f"cluster {name} has the same identity (kube-system UID) as "
                "before, so there is nothing to accept with --identity"
            )
        for other in context.policy.fleet.region_of.keys() - {name}:
            if observed.identities.get(other) == uid:
                raise UsageError(f"the kubeconfig of {name} leads to the member {other}: fix the kubeconfig")
        answer = await self._journal_command(
            "ack", request, caller, {"accepted": uid, "cluster": name}, f"{domain} identity {uid}"
        )
        observed.accept_identity(name, uid)
        return answer

    def _cordon_target(self, text: str) -> str:
        name = text.removeprefix(VANTAGE)
        if any(vantage.name == name for vantage in self._context.policy.fleet.vantages) and (
            text.startswith(VANTAGE) or not self._context.policy.fleet.find_domains(text)
        ):
            return f"{VANTAGE}{name}"
        return str(find_domain(self._context.policy.fleet, text))

    def _cordon_warnings(self, target: str) -> tuple[str, ...]:
        """Describe the losses that become undetectable without this vantage's vote. Empty if `target` is a domain."""
        context = self._context
        if not target.startswith(VANTAGE):
            return ()
        fleet = context.policy.fleet
        blind = blind_vantages(
            fleet, context.judgement, context.operator_state.cordoned_vantages, context.now()
        )
        return cordon_warnings(fleet, blind, VantageName(target.removeprefix(VANTAGE)))

    async def cordon(self, request: api.OnTarget, caller: Caller) -> api.Data:
        """Cordon the target, and warn of losses that can then no longer be detected."""
        context, target = self._context, self._cordon_target(request.target)
        warnings = self._cordon_warnings(target)
        cordon = Cordon(target=target, by=caller.actor, reason=request.reason, at=context.now().wall)
        await context.save_operator_state(context.operator_state.with_cordon(cordon))
        return await self._journal_command(
            "cordon", request, caller, {"cordoned": target, "warnings": list(warnings)}, target
        )

    async def uncordon(self, request: api.OnTarget, caller: Caller) -> api.Data:
        context, target = self._context, self._cordon_target(request.target)
        if all(cordon.target != target for cordon in context.operator_state.cordons):
            raise UsageError(f"{target} is not cordoned")
        answer = await self._journal_command("uncordon", request, caller, {"uncordoned": target}, target)
        await context.save_operator_state(context.operator_state.without_cordon(target))
        return answer
