"""The lab's authoritative name server: UDP and TCP, RFC 2136 updates with TSIG, secondaries, and faults.

It shares no code with the product's adapter (`failover.dnszones`). Both are written from the RFCs, so that they test
each other.
"""

from failover.lab.nameserver.content import ZoneContent, empty_zone
from failover.lab.nameserver.faults import Faults
from failover.lab.nameserver.server import NameServer

__all__ = ["Faults", "NameServer", "ZoneContent", "empty_zone"]
