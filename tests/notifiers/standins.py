"""Stand-ins of PagerDuty, Slack and a webhook on one loopback port, with the limits and errors of their API documentation."""

import json
import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

ROUTING_KEY = "0123456789abcdef0123456789abcdef"
SLACK_PATH = "/services/T0000/B0000/s3cr3tS3CR3Ts3cr3t"
SLACK_GONE = {
    "/services/T0/B0/old": (410, "channel_is_archived"),
    "/services/T0/B0/locked": (403, "action_prohibited"),
}
Reply = tuple[int, str, dict[str, str]]


@dataclass(frozen=True)
class Taken:
    at: float
    path: str
    headers: dict[str, str]
    raw: bytes

    @property
    def body(self) -> Any:
        return json.loads(self.raw)


@dataclass
class StandIns:
    """`taken`: accepted requests. `instead`: by path, what writes the answer in place of the stand-in."""

    url: str = ""
    taken: list[Taken] = field(default_factory=list)
    incidents: set[str] = field(default_factory=set)
    pages: list[str] = field(default_factory=list)
    instead: dict[str, Callable[[BaseHTTPRequestHandler], object]] = field(default_factory=dict)

    def at(self, path: str) -> list[Taken]:
        return [one for one in self.taken if one.path == path]

    def reply(self, request: Taken) -> Reply:
        if request.path == "/v2/enqueue":
            return self._pagerduty(request)
        return self._slack(request) if request.path.startswith("/services/") else (204, "", {})

    def _pagerduty(self, request: Taken) -> Reply:
        """512 KB an event, 120 a minute. A trigger for an open key notifies nobody."""
        if sum(request.at - one.at < 60 for one in self.at(request.path)) >= 120:
            return 429, "", {}
        event = request.body
        payload, key, action = event.get("payload", {}), event.get("dedup_key", ""), event.get("event_action")
        if event.get("routing_key") != ROUTING_KEY:
            return 400, "Invalid routing key", {}
        valid = (
            len(request.raw) <= 512_000
            and len(key.encode()) <= 255
            and action in ("trigger", "acknowledge", "resolve")
        )
        if action == "trigger":
            if "timestamp" in payload:  # optional, and Alertmanager sends none
                datetime.fromisoformat(payload["timestamp"])
            valid &= 0 < len(payload.get("summary", "")) <= 1024 and bool(payload.get("source"))
            valid &= payload.get("severity") in ("critical", "error", "warning", "info")
            valid &= all(one["href"].startswith("http") for one in event.get("links", ()))
        if not valid or not key:
            return 400, json.dumps({"status": "invalid event", "message": "Event object is invalid"}), {}
        if action == "trigger" and key not in self.incidents:
            self.pages.append(key)
        (self.incidents.add if action == "trigger" else self.incidents.discard)(key)
        return 202, json.dumps({"status": "success", "message": "Event processed", "dedup_key": key}), {}

    def _slack(self, request: Taken) -> Reply:
        """One message a second, 50 blocks, 150 characters in a header and 3,000 in a section."""
        if request.path != SLACK_PATH:
            return *SLACK_GONE.get(request.path, (404, "no_service")), {}
        if any(request.at - one.at < 1 for one in self.at(request.path)):
            return 429, "rate_limited", {"Retry-After": "1"}
        blocks = request.body.get("blocks", [])
        if not request.body.get("text") and not blocks:
            return 400, "no_text", {}
        texts = [
            (one["type"], text["text"]) for one in blocks for text in one.get("elements") or [one["text"]]
        ]
        if len(blocks) > 50 or not all(
            0 < len(text) <= (150 if kind == "header" else 3000) for kind, text in texts
        ):
            return 400, "invalid_blocks", {}
        return 200, "ok", {}


def write_reply(
    handler: BaseHTTPRequestHandler, status: int, text: str = "", headers: dict[str, str] | None = None
) -> None:
    handler.send_response(status)
    for name, value in {**(headers or {}), "Content-Length": str(len(text.encode()))}.items():
        handler.send_header(name, value)
    handler.end_headers()
    handler.wfile.write(text.encode())


def markup_in(slack_message: Any) -> list[str]:
    """All that Slack would read as a mention or a link."""
    return re.findall(
        r"<[^<>]*>|(?<!\w)@\w+|https?://[^\s<>|]+", json.dumps(slack_message, ensure_ascii=False)
    )


@contextmanager
def running_standins() -> Iterator[StandIns]:
    found = StandIns()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            raw = self.rfile.read(int(self.headers["Content-Length"]))
            request = Taken(
                time.time(), self.path, {name.lower(): value for name, value in self.headers.items()}, raw
            )
            if self.path in found.instead:
                with suppress(OSError):
                    found.instead[self.path](self)
                return
            status, text, headers = found.reply(request)
            if status < 300:
                found.taken.append(request)
            write_reply(self, status, text, headers)

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        found.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield found
        finally:
            server.shutdown()
