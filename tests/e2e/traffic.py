"""What the clients of rig/inside/clients.py got, read from their log."""

import json
from collections import Counter
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, kw_only=True)
class Request:
    """`at` is when it began, in Unix time. `outcome` is the HTTP status, or the error."""

    at: float
    client: str
    address: str
    outcome: str


@dataclass(frozen=True, kw_only=True)
class Traffic:
    """The requests that began at `since` or later, oldest first."""

    since: float
    requests: tuple[Request, ...]

    @classmethod
    def read(cls, log: Path, since: float) -> Traffic:
        lines = log.read_text().split("\n")[:-1] if log.exists() else []
        requests = sorted((Request(**json.loads(line)) for line in lines), key=lambda request: request.at)
        return cls(since=since, requests=tuple(request for request in requests if request.at >= since))

    def of(self, client: str) -> Traffic:
        return Traffic(since=self.since, requests=tuple(one for one in self.requests if one.client == client))

    @property
    def failed(self) -> list[Request]:
        return [request for request in self.requests if request.outcome != "200"]

    @property
    def failed_for_s(self) -> float:
        """From `since` until the last failed request began."""
        return self.failed[-1].at - self.since if self.failed else 0.0

    @property
    def served_for_s(self) -> float:
        """From the last failed request, or from `since`, until the latest request began."""
        return self.requests[-1].at - self.since - self.failed_for_s if self.requests else 0.0

    @property
    def served_by(self) -> set[str]:
        return {request.address for request in self.requests if request.outcome == "200"}

    def __str__(self) -> str:
        lines = []
        for client in sorted({request.client for request in self.requests}):
            own = self.of(client)
            lines.append(f"{client}: {len(own.failed)} of {len(own.requests)} requests failed")
            if own.failed:
                causes = Counter(f"{request.outcome} at {request.address}" for request in own.failed)
                span = f"from {own.failed[0].at - self.since:.1f} s to {own.failed_for_s:.1f} s"
                lines[-1] += f", {span}: {dict(causes.most_common(3))}"
        return "\n".join(lines) or "no request was sent"
