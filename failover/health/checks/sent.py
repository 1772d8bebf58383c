"""Knows which checks the vantages send for one application, and to which of them a result belongs."""

from collections.abc import Iterable
from functools import lru_cache

from failover.health.checks.passes import CheckKey
from failover.model.checks import CheckScope, host_of
from failover.model.ids import ClusterName
from failover.model.observation import ProbeDefinition

LATE_S = 5.0


class SentChecks:
    """Never changes. `at_cluster`: the direct checks that send a request. `by_name`: the requests through DNS, by host."""

    def __init__(self, duty: CheckScope, definitions: Iterable[ProbeDefinition], *, has_probe: bool) -> None:
        self._serving, self._is_down_as_planned = duty.serving, duty.is_down_as_planned
        self.definitions = {
            check_key(host_of(one.name), one.subject.cluster, one.by_name is not None, has_probe): one
            for one in definitions
            if not duty.unchecked and (one.inferred or has_probe)
        }
        self.by_name: dict[str, ProbeDefinition] = {}
        self.at_cluster: dict[ClusterName, list[CheckKey]] = {}
        for key, one in self.definitions.items():
            if key.by_name:
                self.by_name[key.host] = one
            elif not one.certificate_only:
                self.at_cluster.setdefault(key.cluster, []).append(key)

    def definition(self, key: CheckKey) -> ProbeDefinition | None:
        return self.by_name.get(key.host) if key.by_name else self.definitions.get(key)

    def is_relevant(self, key: CheckKey) -> bool:
        """A request by name counts wherever it arrives. A probe does not count in a cluster that is meant to be empty."""
        if key.by_name:
            return bool(self._serving) and not self._is_down_as_planned and key.host in self.by_name
        return key.cluster in self._serving and key in self.definitions

    def fresh_s(self, key: CheckKey) -> float:
        if (definition := self.definition(key)) is None:
            return 0.0
        return max_age_s(definition, len(self._serving) if key.by_name else 1)


@lru_cache(maxsize=4096)
def check_key(host: str, cluster: ClusterName, by_name: bool, has_probe: bool) -> CheckKey:
    return CheckKey(f"{host}/" if host and has_probe and not by_name else host, cluster, by_name)


def max_age_s(definition: ProbeDefinition, addresses: int = 1) -> float:
    """How long an answer counts. Requests by name take the addresses in turn."""
    return (1.5 + (addresses or 1)) * definition.interval_s + definition.timeout_s + LATE_S
