"""The lab's stand-ins of DNS providers, with the edits and readings that only tests need."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from failover.lab.providers.clouddns import CloudDNSFake
from failover.lab.providers.route53 import Route53Fake
from failover.lab.providers.route53_checks import HealthCheck
from failover.lab.providers.route53_records import ChangeBatch, RRSet


class Route53Console(Route53Fake):
    """A test can also remove records, edit health checks and read the shares of members."""

    def remove(self, *rows: Mapping[str, Any]) -> None:
        """Delete record sets in boto3's shape, as their owner would. Raises Invalid."""
        self.rrsets = self._after(ChangeBatch(changes=tuple(("DELETE", RRSet.of(row)) for row in rows)))
        self.publish()

    def put_check(self, row: Mapping[str, Any]) -> str:
        """Create or replace a health check in boto3's shape. Returns its id, a new one if the row has none."""
        number = row.get("Id") or self._free_check_id()
        self.checks[number] = check = HealthCheck.of({"CallerReference": number, **row, "Id": number})
        self._references.add(check.reference)
        self.publish()
        return check.id

    def set_health(self, check: str, *, healthy: bool) -> None:
        """Set the result of a health check's probes, or the state of its alarm or routing control."""
        self.checks[check] = replace(self.checks[check], healthy=healthy)
        self.publish()

    def shares(self, name: str, kind: str = "A") -> dict[str, float]:
        """By set identifier, the share of the answers that the present records and their health give each member."""
        return self._answers().shares((name.rstrip(".") + ".", kind))


class CloudDNSConsole(CloudDNSFake):
    """A test can also read the shares of values."""

    def shares(self, name: str, kind: str = "A") -> dict[str, float]:
        """By value, the share of the answers that contain it, given the present records and their health."""
        records = self._served().get((name.rstrip(".") + ".", kind))
        found: dict[str, float] = {}
        for share, values in records.choices if records else ():
            found |= {value: found.get(value, 0.0) + share for value in values}
        return found
