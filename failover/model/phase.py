"""The phases of a run, such as an evacuation. Each step of a plan belongs to a phase, and `failover report` times the phases."""

from enum import StrEnum


class Phase(StrEnum):
    """The phases, in the order of the report.

    After the outage is confirmed (`detect`) and a plan is made (`decide`), a run scales down less important applications
    (`shed`), starts replacement replicas (`capacity`), and moves database primaries (`database`). It then changes DNS
    (`dns-change`), waits until every name server gives the new answer (`dns-effective`), and removes replicas that are no
    longer needed (`release`).
    """

    DETECT = "detect"
    DECIDE = "decide"
    SHED = "shed"
    CAPACITY = "capacity"
    DATABASE = "database"
    DNS_CHANGE = "dns-change"
    DNS_EFFECTIVE = "dns-effective"
    RELEASE = "release"
