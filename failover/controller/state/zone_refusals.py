"""Remembers which DNS zones refuse changes, from the first refusal until the zone accepts. Runs come and go meanwhile."""

from collections.abc import Iterable, Sequence
from datetime import datetime

from failover.model.codec import to_plain
from failover.model.errors import TargetError
from failover.model.ports import DNSZone
from failover.model.text import one_line, without_name
from failover.status.document import Status, ZoneRefusalRow, ZoneRow
from failover.status.of_zone_refusals import names_failing_cluster, needed_by
from failover.status.times import seconds_of

ERROR_MAX = 300
FORGET_AFTER_S = 3600.0
"""For a refusal that hurts no client. Longer than automation waits between two attempts."""


class ZoneRefusals:
    """The refusal of each zone. A zone may refuse only some names, so an accepted change clears only its own application."""

    def __init__(self) -> None:
        self.rows: dict[str, ZoneRefusalRow] = {}

    def restore(self, zones: Iterable[ZoneRow]) -> None:
        """Takes over the refusals in the previous leader's status."""
        self.rows = {one["name"]: one["refusal"] for one in zones if "refusal" in one}

    def note_refused(
        self, zone: str, application: str, error: str, at: datetime, *, is_ipv6: bool = False
    ) -> None:
        """`is_ipv6`: the change held only the AAAA records beside A records."""
        before = self.rows.get(zone)
        error = without_name(without_name(error, zone), f"{zone}, application {application}")
        if is_ipv6:
            error = f"IPv6 clients stay behind, because the AAAA record cannot be changed: {error}"
        self.rows[zone] = {
            "since": before["since"] if before else to_plain(at),
            "last_at": to_plain(at),
            "error": one_line(error, ERROR_MAX),
            "applications": sorted({application, *(before["applications"] if before else ())}),
            "test_fails": bool(before and before["test_fails"]),
            "needed_by": sorted({application, *(needed_by(before) if before else ())}),
        }

    def note_accepted(self, zone: str, application: str) -> None:
        if (row := self.rows.pop(zone, None)) and (
            rest := [one for one in row["applications"] if one != application]
        ):
            self.rows[zone] = {**row, "applications": rest}

    def drop_ended_needs(self, status: Status) -> None:
        """A refusal says nothing about a later failure: the zone may have been repaired, and the next change will tell."""
        for zone in status["zones"] if self.rows and not status["warm_up"] else ():
            if zone["readable"] and (row := self.rows.get(zone["name"])):
                before = needed_by(row)
                left = sorted(
                    one["name"]
                    for one in status["applications"]
                    if one["name"] in before and names_failing_cluster(one)
                )
                if left != before:
                    self.rows[zone["name"]] = {**row, "needed_by": left}

    async def test(self, zone: DNSZone, names: Sequence[tuple[str, str]], now: datetime) -> None:
        """Sends a refusing zone an update that changes nothing. HTTP APIs have none.

        Some servers pass this test and refuse real changes, so a pass ends the refusal only if the test had failed.
        """
        if (row := self.rows.get(zone.name)) is None:
            return
        try:
            problems = () if zone.capabilities.http_api else await zone.check(names)
        except TargetError:
            return
        if self.rows.get(zone.name) is not row:  # a real change was answered meanwhile
            return
        if any(not one.warning for one in problems):
            self.rows[zone.name] = {**row, "test_fails": True}
        elif row["test_fails"] or (
            not needed_by(row) and now.timestamp() - seconds_of(row["last_at"]) > FORGET_AFTER_S
        ):
            del self.rows[zone.name]
