"""The base class of the Cloudflare DNS and Azure DNS fakes: one zone, whose API needs a bearer token."""

import secrets
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from aiohttp import web

from failover.lab.providers.provider_fake import ProviderFake
from failover.lab.providers.shared import Bucket, ZoneServers


class TokenZone(ProviderFake):
    """A fake DNS zone whose API needs a bearer token.

    `limit`: (requests per second, burst). `page_max`: items per page. `fail_after`: this many changes are applied and then
    answered with 500.
    """

    limit: tuple[float, float]
    page_max: int

    def __init__(
        self, apex: str, *, ports: Iterable[int] = (0, 0), rate: float = 0, burst: float = 0
    ) -> None:
        self.apex = apex.rstrip(".").lower()
        bucket = Bucket(rate=rate or self.limit[0], burst=burst or self.limit[1])
        super().__init__(ZoneServers(f"{self.apex}.", ports=ports), bucket, time.monotonic)
        self.token, self.fail_after = secrets.token_urlsafe(30), 0

    def credentials(self) -> str:
        return self.token + "\n"

    def write_credentials(self, path: Path) -> Path:
        """Write the credentials, readable by their owner only."""
        path.touch(mode=0o600)
        path.write_text(self.credentials())
        return path

    async def _apply(self, request: web.Request, change: Callable[[], web.Response]) -> web.Response:
        """Make a change and answer it, as far as the faults allow."""
        if self.faults.drop_changes > 0:
            self.faults.drop_changes -= 1
            await self._drop_connection(request)
        answer = change()
        if answer.status < 400 and self.faults.lose_answers > 0:
            self.faults.lose_answers -= 1
            await self._drop_connection(request)
        if answer.status < 400 and self.fail_after > 0:
            self.fail_after -= 1
            return self.broken()
        return answer
