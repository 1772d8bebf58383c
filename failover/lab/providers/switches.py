"""The base class for the lab's fakes of global load balancers and routing controls, such as Azure Traffic Manager and AWS ARC.

The code calls such a service a "switch". Its "members" are the pools, endpoints or routing controls that each lead to a
cluster. A `Row` holds the vendor's JSON objects for one DNS name. A fake's name servers return the addresses of the members
that receive traffic.
"""

import time
from abc import abstractmethod
from collections.abc import Callable, Iterable, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any, NamedTuple

from aiohttp import web

from failover.lab.providers.provider_fake import ProviderFake
from failover.lab.providers.shared import Bucket, ServedRecords, ZoneServers

TTL = 5
TOKEN = "lab-switch-token"  # noqa: S105
Row = dict[str, Any]


class MemberSetup(NamedTuple):
    """The initial setup of one pool, endpoint or routing control. `on` says whether it normally receives traffic."""

    name: str
    address: str
    on: bool = True


class SwitchFake(ProviderFake):
    """A fake global load balancer or routing control service.

    * `held`: the vendor's objects, by DNS name.
    * `changes`: the number of changes made.
    * `page_size`: items per page of a list.
    * `fail_after`: this many changes are applied and then answered with a server error.
    * `after_change`: called after each change.
    """

    def __init__(self, apex: str, *, ports: Iterable[int] = (0, 0)) -> None:
        super().__init__(ZoneServers(apex, ports=ports), Bucket(rate=50, burst=1200), time.monotonic)
        self.held: dict[str, Row] = {}
        self.changes, self.fail_after, self.page_size = 0, 0, 100
        self.after_change: Callable[[], None] = lambda: None

    @staticmethod
    @abstractmethod
    def written(name: str, places: Sequence[MemberSetup]) -> Row:
        """Build the vendor's objects for a DNS name whose traffic is shared among `places`. The row includes the key `name`."""

    @staticmethod
    @abstractmethod
    def zone_fields(endpoint: str) -> Row:
        """Return the vendor-specific fields that a policy's DNSZone document needs to use this fake at the URL `endpoint`."""

    @abstractmethod
    def served(self, name: str) -> list[str]:
        """The addresses that receive the traffic of a DNS name."""

    @abstractmethod
    def credentials(self) -> str:
        """The text of a credentials file."""

    def write_credentials(self, path: Path) -> Path:
        """Write the credentials file, readable by its owner only."""
        path.touch(mode=0o600)
        path.write_text(self.credentials())
        return path

    def put(self, *rows: Row) -> None:
        """Create or replace the objects of DNS names, as their owner would."""
        self.held |= {row["name"]: deepcopy(row) for row in rows}
        self.publish()

    def rows(self) -> list[Row]:
        """A copy of the vendor's objects for all DNS names."""
        return deepcopy(list(self.held.values()))

    def publish(self) -> None:
        served = {name: tuple((1.0, (one,)) for one in self.served(name)) for name in self.held}
        self.name_servers.publish(
            {
                (name, "A"): ServedRecords(ttl=TTL, choices=choices)
                for name, choices in served.items()
                if choices
            }
        )

    async def _changed(self, request: web.Request, answer: web.Response) -> web.Response:
        """Counts and publishes a change. Returns `answer`, unless a fault drops or replaces it."""
        self.changes += 1
        self.after_change()
        self.publish()
        if self.faults.lose_answers > 0:
            self.faults.lose_answers -= 1
            await self._drop_connection(request)
        self.fail_after, fails = max(0, self.fail_after - 1), self.fail_after > 0
        return self.broken() if fails else answer
