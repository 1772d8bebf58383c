"""Remembers what each zone was last seen to serve, also while it is unreadable: its name servers go on serving that."""

from failover.model.ids import ZoneName
from failover.model.policy import Policy
from failover.model.records import ZoneState
from failover.model.served_records import with_served_records


class ServedZones:
    def __init__(self) -> None:
        self.states: dict[ZoneName, ZoneState] = {}
        self._lowered: dict[tuple[ZoneName, str, str], tuple[int, float]] = {}
        """By zone, name and type: a TTL that was lowered, and until when resolvers may use it (monotonic seconds)."""

    def note(self, state: ZoneState) -> None:
        now, last = state.read_mono, self.states.get(state.zone)
        self._lowered = {key: (ttl, until) for key, (ttl, until) in self._lowered.items() if until > now}
        before = {held.key: held.ttl for held in last.record_sets} if last else {}
        for held in state.record_sets:
            if held.ttl < (ttl := before.get(held.key, 0)):
                key = (state.zone, *held.key)
                earlier_ttl, earlier_until = self._lowered.get(key, (0, now))
                self._lowered[key] = (max(ttl, earlier_ttl), max(now + ttl, earlier_until))
        self.states[state.zone] = state

    def complete(self, policy: Policy) -> Policy:
        """See `with_served_records`."""
        return with_served_records(policy, self.states, {key: ttl for key, (ttl, _) in self._lowered.items()})
