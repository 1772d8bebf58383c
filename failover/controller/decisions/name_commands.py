"""The command `dns release`: stops managing a DNS name that was removed from the policy. No DNS record changes."""

from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.model import api
from failover.model.dns_names import absolute_name
from failover.model.dropped_names import RELEASE_VERB, dropped_names, listed_names, subject_of
from failover.model.errors import Refused, UsageError
from failover.model.journal import PersonSaid
from failover.model.reasons import Refusal
from failover.model.records import label_of


class NameCommands:
    """Handles `dns release`. `verbs` maps the command to its handler."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self.verbs: Verbs = verb(api.NAME_RELEASE, self.release)

    async def release(self, request: api.OfName, caller: Caller) -> api.Data:
        """Releases each record set of the name that has left the policy, in every zone. Raises Refused, UsageError."""
        context, name = self._context, absolute_name(request.name)
        if not name:
            raise UsageError("the DNS name is empty")
        dropped = dropped_names(context.policy, context.journal.owned)
        keys = [key for key in dropped if key[1] == name]
        listed = {key: owner for key, owner in listed_names(context.policy).items() if key[1] == name}
        if listed and not keys:
            refusal = Refusal(
                code="still-listed",
                sentence=f"cannot stop managing DNS name {name} while the policy lists it: take it out of the policy first",
                evidence=tuple(
                    f"application {owner} lists {label_of(name, kind)} in zone {zone}"
                    for (zone, _, kind), owner in listed.items()
                ),
            )
            raise Refused([refusal])
        answer = {
            "name": name,
            "released": [{"zone": key[0], "type": key[2], "application": dropped[key]} for key in keys],
        }
        said = [
            PersonSaid(verb=RELEASE_VERB, target=subject_of(key), actor=caller.actor, reason=request.reason)
            for key in keys
        ]
        if said:
            await context.append([*(("", one) for one in said), *caller.receipt(answer)])
        return answer
