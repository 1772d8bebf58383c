"""Picks the address for a "request by name": a request that reaches an application through its DNS name, as a client does.

Caches each DNS answer for its TTL and rotates through its addresses. Does no I/O: a prober resolves names and sends the
request.
"""

from collections import Counter
from collections.abc import Iterator

from failover.model.addresses import is_address
from failover.model.checks import Answer
from failover.model.ids import ClusterName
from failover.model.observation import ByName, Outcome, ProbeDefinition, ProbeResult
from failover.model.text import one_line
from failover.model.values import replace, value_type
from failover.model.zones import ZoneServer
from failover.probes.classify import DETAIL_MAX

RETRY_S = 10.0
"""The delay before another lookup of a cluster's host name that resolved to no address."""
ADDRESSES_KEPT = 64
"""The most addresses remembered per host name. A cloud load balancer resolves to a changing subset of its addresses."""


@value_type
class Resolution:
    """Holds the result of one DNS lookup.

    `aliases` are the targets of CNAMEs, in lower case and without the final dot. `silence` says why the resolver did not
    answer, or is "" if it did.
    """

    addresses: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()
    ttl_s: float = 0.0
    silence: str = ""


@value_type
class _CachedResolution:
    resolution: Resolution = Resolution()
    until_mono: float = float("-inf")
    seen: tuple[str, ...] = ()
    """The addresses of this answer and of earlier ones."""


@value_type
class AddressedRequest:
    """Holds the next request, directed at one address of the DNS answer.

    The subject of `request` names the cluster with that address, or "" if none is known. `leads_to` lists the clusters of all
    addresses in the answer, and `answer_ttl_s` is the time until the answer expires.
    """

    request: ProbeDefinition
    leads_to: tuple[ClusterName, ...]
    answer_ttl_s: float

    def completed(self, result: ProbeResult) -> ProbeResult:
        """Returns the request's result with the reached cluster and the details of the DNS answer added."""
        where = self.request.subject.cluster or self.request.address
        plain = result.outcome.is_success and not result.detail
        detail = "" if plain else f"{result.detail or result.outcome} at {where}"
        return replace(
            result,
            leads_to=self.leads_to,
            reached=self.request.subject.cluster,
            answer_ttl_s=self.answer_ttl_s,
            detail=one_line(detail, DETAIL_MAX),
        )


class NameClient:
    """The DNS cache of one vantage. For each request: resolve the hosts from `lookups`, pass each answer to `cache_answer`, then call
    `aim`.
    """

    def __init__(self) -> None:
        self._cache: dict[tuple[tuple[ZoneServer, ...], str], _CachedResolution] = {}
        self._turns: Counter[tuple[str, str, str]] = Counter()

    def lookups(self, definition: ProbeDefinition, now_mono: float) -> Iterator[list[str]]:
        """Yields two rounds of hosts to resolve: the DNS name, then the clusters' host names if an address matches no cluster yet."""
        asked = by_name_of(definition)

        def expired(*hosts: str) -> list[str]:
            return [one for one in dict.fromkeys(hosts) if self._cached(asked, one).until_mono <= now_mono]

        yield expired(definition.address)
        if not all(self._clusters_by_address(definition).values()):
            yield expired(*(one for place in asked.places for one in place.targets if not is_address(one)))

    def cache_answer(
        self, definition: ProbeDefinition, host: str, resolution: Resolution, now_mono: float
    ) -> None:
        asked = by_name_of(definition)
        keep_s = resolution.ttl_s if resolution.addresses or host == definition.address else RETRY_S
        seen = tuple(dict.fromkeys((*resolution.addresses, *self._cached(asked, host).seen)))
        self._cache[asked.resolvers, host] = _CachedResolution(
            resolution=resolution, until_mono=now_mono + keep_s, seen=seen[:ADDRESSES_KEPT]
        )

    def aim(self, definition: ProbeDefinition, now_mono: float) -> AddressedRequest | ProbeResult:
        """Picks the next cached address in turn, and returns the request for it. Without any address, returns the final result."""
        clusters = self._clusters_by_address(definition)
        cached = self._cached(by_name_of(definition), definition.address)
        if not clusters:
            return _without_address(definition.address, cached)
        self._turns[definition.key] += 1
        address = sorted(clusters)[self._turns[definition.key] % len(clusters)]
        leads_to = tuple(sorted({name for names in clusters.values() for name in names}))
        if definition.has_secrets and not clusters[address]:
            detail = f"not sent: the probe has secrets, and {address} is not the address of a cluster"
            return ProbeResult(outcome=Outcome.LOCAL, detail=detail, leads_to=leads_to)
        subject = replace(definition.subject, cluster=next(iter(clusters[address]), ClusterName("")))
        return AddressedRequest(
            request=replace(definition, address=address, subject=subject, by_name=None),
            leads_to=leads_to,
            answer_ttl_s=cached.until_mono - now_mono,
        )

    def _cached(self, asked: ByName, host: str) -> _CachedResolution:
        return self._cache.get((asked.resolvers, host)) or _CachedResolution()

    def _clusters_by_address(self, definition: ProbeDefinition) -> dict[str, list[ClusterName]]:
        asked = by_name_of(definition)
        answer = self._cached(asked, definition.address).resolution
        targets = [(place.cluster, one) for place in asked.places for one in place.targets]
        return {
            address: [cluster for cluster, one in targets if one == address]
            or [cluster for cluster, one in targets if one in answer.aliases]
            or [
                cluster
                for cluster, one in targets
                if one != definition.address and address in self._cached(asked, one).seen
            ]
            for address in answer.addresses
        }


def by_name_of(definition: ProbeDefinition) -> ByName:
    assert definition.by_name is not None
    return definition.by_name


def _without_address(host: str, cached: _CachedResolution) -> ProbeResult:
    """Returns the result for a DNS name without addresses. A name that never resolved here may be private, so it is not a failure."""
    if cached.resolution.silence:
        outcome, detail = (
            Outcome.LOCAL,
            f"the resolver gives no answer for {host}: {cached.resolution.silence}",
        )
    elif cached.seen:
        outcome, detail = Outcome.WRONG_ANSWER, f"{host} has no address any more"
    else:
        outcome, detail = Outcome.LOCAL, f"host name {host} has never resolved to an address at this vantage"
    answer = Answer.NO_ANSWER if outcome.counts_as_failure else None
    return ProbeResult(outcome=outcome, answer=answer, detail=one_line(detail, DETAIL_MAX))
