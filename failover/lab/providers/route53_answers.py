"""Choose the records with which the Route 53 fake answers a DNS query.

The `asker` is the DNS client. The source is "How Amazon Route 53 chooses records when health checking is configured" in the
Developer Guide.
"""

from collections.abc import Iterable, Mapping, Sequence

from failover.lab.providers.alias_targets import DUALSTACK, LoadBalancer, balancer_of, plain_host
from failover.lab.providers.route53_checks import HealthCheck, check_passes
from failover.lab.providers.route53_records import RRSet
from failover.lab.providers.shared import RecordKey, ServedRecords, region_distance

ALIAS_TTL = 60
MULTIVALUE_MAX = 8


class ZoneAnswers:
    """The answers of one hosted zone to one DNS client.

    `asker_region` is the client's AWS region, for latency and geoproximity routing. The client's country and network are
    unknown, so geolocation and CIDR routing return the default record, or nothing.
    """

    def __init__(
        self,
        rrsets: Iterable[RRSet],
        checks: Mapping[str, HealthCheck],
        *,
        apex: str,
        hosted_zone: str,
        load_balancers: Mapping[str, LoadBalancer],
        asker_region: str = "",
    ) -> None:
        self._checks, self._hosted_zone = checks, hosted_zone
        self._load_balancers, self._asker_region = load_balancers, asker_region
        self._groups: dict[RecordKey, list[RRSet]] = {}
        for one in rrsets:
            if one.name != apex or one.kind not in ("NS", "SOA"):
                self._groups.setdefault((one.name, one.kind), []).append(one)

    def served(self) -> dict[RecordKey, ServedRecords]:
        """The records of the zone, as its name servers serve them."""
        return {key: found for key in self._groups if (found := self._answer(key)) is not None}

    def targets(self) -> dict[RecordKey, ServedRecords]:
        """Return address records for the registered load balancers, and for every other alias target outside the zone."""
        aliases = (one for group in self._groups.values() for one in group if one.alias)
        hosts = {*self._load_balancers, *(one.alias for one in aliases if not self._is_in_zone_alias(one))}
        return {
            (f"{prefix}{plain_host(host)}.", kind): ServedRecords(ttl=ALIAS_TTL, choices=((1, values),))
            for host in hosts
            for prefix in ("", DUALSTACK)
            for kind in ("A", "AAAA")
            if (values := balancer_of(self._load_balancers, host).values(kind))
        }

    def shares(self, key: RecordKey) -> dict[str, float]:
        """Each served routing record's share of the answers for a DNS name and type, by set identifier."""
        return {one.identifier: share for share, one in self._served_records(self._groups.get(key, []))}

    def _answer(self, key: RecordKey) -> ServedRecords | None:
        chosen = self._served_records(self._groups.get(key, []))
        parts = [(share, found) for share, one in chosen if (found := self._records_of(one)) is not None]
        if not parts:
            return None
        choices = tuple((share * part, values) for share, found in parts for part, values in found.choices)
        if chosen[0][1].routing == "multivalue":
            choices = ((1, tuple(value for _, values in choices for value in values)[:MULTIVALUE_MAX]),)
        return ServedRecords(ttl=min(found.ttl for _, found in parts), choices=choices)

    def _records_of(self, one: RRSet) -> ServedRecords | None:
        if not one.alias:
            return ServedRecords(ttl=one.ttl, choices=((1, one.values),))
        if self._is_in_zone_alias(one):
            return self._answer((one.alias, one.kind))
        values = balancer_of(self._load_balancers, one.alias).values(one.kind)
        return ServedRecords(ttl=ALIAS_TTL, choices=((1, values),)) if values else None

    def _served_records(self, group: Sequence[RRSet]) -> list[tuple[float, RRSet]]:
        """Return (share, record) for each routing record that is served. If all are unhealthy, all count as healthy."""
        if not group:
            return []
        healthy = [one for one in group if self._is_healthy(one)] or list(group)
        match group[0].routing:
            case "weighted" if total := sum(one.weight or 0 for one in healthy):
                return [(one.weight / total, one) for one in healthy if one.weight]
            case "failover":
                healthy = [min(healthy, key=lambda one: one.failover != "PRIMARY")]
            case "latency" | "geoproximity":
                healthy = [min(healthy, key=self._distance)]
            case "geolocation" | "cidr":
                healthy = [one for one in group if "*" in one.place.values()]
        return [(1 / len(healthy), one) for one in healthy]

    def _distance(self, one: RRSet) -> tuple[tuple[int, str], str]:
        region = one.region or str(one.place.get("AWSRegion", ""))
        return region_distance(region, self._asker_region), one.identifier

    def _is_healthy(self, one: RRSet) -> bool:
        if not check_passes(one.check, self._checks):
            return False
        if not one.evaluates_target:
            return True
        if self._is_in_zone_alias(one):
            return any(self._is_healthy(member) for member in self._groups.get((one.alias, one.kind), ()))
        return balancer_of(self._load_balancers, one.alias).healthy

    def _is_in_zone_alias(self, one: RRSet) -> bool:
        return one.alias_zone == self._hosted_zone
