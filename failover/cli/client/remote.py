"""Sends the command line's requests to a fleet's controllers over TLS.

The client first greets all addresses at once with a `hello` request. Each answer says whether that controller is the leader
(`acting`), and whether its journal is unverified (`doubts`), for example after a restore. The client prefers the leader, and
retries a request under the same request ID until the outcome is known or a deadline passes.
"""

import gzip
import http.client
import json
import os
import queue
import secrets
import select
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache
from typing import Any
from urllib.parse import urlencode, urlsplit

from failover.cli import clock, exit_codes
from failover.cli.client.client_file import ClientContext
from failover.cli.client.proxy import ProxyFailure, connection_to, route_to
from failover.cli.client.sign_in import GREETING, NO_ANSWER, describe_error, exchange, own_id_token, tls_for
from failover.cli.client.waiting import print_inventory_wait
from failover.cli.exit_codes import Stop
from failover.cli.refusals import stop_for
from failover.cli.render import print_message
from failover.model import api, api_answers
from failover.model.text import one_line

HELLO_S = 3.0
"""A controller answers `hello` in this time, however busy it is."""
GRACE_S = 0.15
"""How long a read waits for the leader after a standby controller has answered."""
UNVERIFIED_LEADER_WAIT_S = 1.0
"""How long to wait for another leader after one with an unverified journal has answered."""
QUIET_S = 5.0
"""Seconds without an answer after which the client sends `hello` again, to check that the controller is still alive."""
ANSWER_S = 30.0
FIRST_CONTACT_S, NEW_LEADER_S, OUTCOME_S = 3.0, 40.0, 90.0
"""Seconds to keep retrying.

`FIRST_CONTACT_S` applies before any controller has answered, `NEW_LEADER_S` after one has, and `OUTCOME_S` once a request that
changes something may have arrived.
"""
RETRY_DELAY_S = 0.2
MISDIRECTED_MAX = 3
RETRY_STATUSES = (408, 421, 429, 503)


class NoController(Exception):
    """No usable controller answered. `final`: the error to raise if a retry would not help."""

    def __init__(self, sentence: str, *, final: Stop | None = None) -> None:
        self.final = final
        super().__init__(sentence)


@dataclass(frozen=True, slots=True)
class ControllerLink:
    """An open connection to a controller, with its answer to `hello`."""

    url: str
    connection: http.client.HTTPSConnection
    hello: api_answers.Hello


class Remote:
    """A client for one fleet's controllers. `context` holds their addresses, their CA and the user's token."""

    def __init__(self, context: ClientContext) -> None:
        self.context = context
        self._tls = tls_for(context)
        self._token, self._renews_at = context.token, float("inf") if context.token else 0.0
        self._routes = {url: route_to(url) for url in context.controllers}
        self._line: ControllerLink | None = None
        self._hello: api_answers.Hello | None = None
        self._has_seen_leader = False

    @property
    def hello(self) -> api_answers.Hello:
        """The controller's cached answer to `hello`. Raises Stop."""
        hello: api_answers.Hello = self._hello or self.call(api.HELLO, api.Nothing())
        return hello

    def _sign_in_if_due(self) -> None:
        """Signs a pipeline or pod in, and again after 90 % of the session, which stays in memory. Raises Stop."""
        if time.time() >= self._renews_at:
            signed_in, now = exchange(self.context, own_id_token(self.context)), time.time()
            self._token, self._renews_at = (
                signed_in["session"],
                now + max(1.0, 0.9 * (signed_in["expires"] - now)),
            )

    def answering(self) -> dict[str, api_answers.Hello]:
        """Return the `hello` answer of every reachable controller, by address."""
        self._sign_in_if_due()
        with ThreadPoolExecutor(len(self.context.controllers)) as pool:
            lines = [
                one
                for one in pool.map(self._greet, self.context.controllers)
                if isinstance(one, ControllerLink)
            ]
        for one in lines:
            one.connection.close()
        return {one.url: one.hello for one in lines}

    def only(self, url: str, hello: api_answers.Hello) -> Remote:
        """Return a client for only the controller at `url`, whether leader or standby."""
        found = Remote(replace(self.context, controllers=(url,), token=self._token))
        found._hello = hello
        return found

    def call[Q: api.Request](self, route: api.Route[Q], request: Q, *, patient: bool = True) -> Any:
        """Send a request, with retries, and return the answer. `patient`: wait for a new leader. Raises Stop."""
        self._sign_in_if_due()
        fields = vars(request)
        body = json.dumps(fields).encode() if route.method == "POST" else None
        if len(body or b"") > route.bytes_max:
            raise Stop(
                exit_codes.USAGE,
                f"nothing was sent: the request has {len(body or b'') >> 20} MiB, but a "
                f"controller accepts at most {route.bytes_max >> 20} MiB",
            )
        path = route.path + (f"?{urlencode(fields)}" if fields and body is None else "")
        attempt = _Attempts(route, secrets.token_urlsafe(16))
        try:
            while True:
                found = self._attempt(attempt, path, body)
                if found is not None:
                    return found[0]
                attempt.pause(
                    NEW_LEADER_S if self._hello is not None and patient else FIRST_CONTACT_S, self.context
                )
        except KeyboardInterrupt:
            if attempt.may_have_arrived:
                print_message(f"\n{attempt.unknown('you stopped waiting')}")
            raise

    def _attempt(self, attempt: _Attempts, path: str, body: bytes | None) -> tuple[Any] | None:
        """Send the request once. Returns the answer in a tuple, or None if the caller should retry."""
        route, before = attempt.route, attempt.may_have_arrived
        try:
            line = self._connected(acting=route.leader)
            attempt.may_have_arrived = route.changes
            status, answer = self._exchange(line.connection, line.url, route.method, path, body, attempt)
        except NoController as error:
            attempt.why = str(error)
            if error.final is not None:
                raise (
                    Stop(exit_codes.ERROR, attempt.unknown(str(error))) if before else error.final
                ) from None
            return None
        except NO_ANSWER as error:
            attempt.why = f"the connection ended before the answer: {describe_error(error)}"
            self._disconnect()
            return None
        if status == 200:
            return (answer,)
        attempt.why = one_line(answer.get("error", f"HTTP {status}"))
        if status in RETRY_STATUSES and answer.get("token", True):
            # A leader that loses its lease answers 421 also in the middle of a command.
            begun = status in (421, 503) and answer.get("begun", True)
            attempt.may_have_arrived = before or (route.changes and begun)
            attempt.misdirected += 1
            if (
                begun or attempt.misdirected % MISDIRECTED_MAX == 0
            ):  # a balancer may choose another controller next time
                self._disconnect()
            return None
        if status == 500 or (before and not answer.get("token", True)):
            raise Stop(exit_codes.ERROR, attempt.unknown(attempt.why) if route.changes else attempt.why)
        raise _error_for_response(status, answer, route)

    def _disconnect(self) -> None:
        if self._line is not None:
            self._line.connection.close()
        self._line = None

    def _connected(self, *, acting: bool) -> ControllerLink:
        """Return an open connection, reconnecting if needed. `acting`: require the leader. Raises NoController."""
        if self._line is not None and (
            (acting and not self._line.hello["acting"]) or _is_closed(self._line.connection)
        ):
            self._disconnect()
        if self._line is None:
            line = self._connect_to_best(acting=acting)
            if not line.hello["acting"] and (self._hello is None or self._hello["acting"]):
                leader = (
                    f"it answered before the leader {line.hello['leader']}"
                    if line.hello["leader"] not in ("", line.hello["controller"])
                    else "no controller is the leader"
                )
                print_message(
                    f"connected to standby controller {line.hello['controller']} at {line.url}; {leader}"
                )
            self._line, self._hello = line, line.hello
            self._has_seen_leader |= line.hello["acting"]
        return self._line

    def _connect_to_best(self, *, acting: bool) -> ControllerLink:
        """Connect to the leader. For a read, a standby controller will do. Raises NoController."""
        arrived: queue.Queue[ControllerLink | NoController] = queue.Queue()
        for url in self.context.controllers:
            threading.Thread(
                target=lambda url=url: arrived.put(self._greet(url)), name=GREETING, daemon=True
            ).start()
        standby, failures, until = None, list[NoController](), time.monotonic() + 2 * HELLO_S
        for _ in self.context.controllers:
            try:
                found = arrived.get(timeout=max(0.0, until - time.monotonic()))
            except queue.Empty:
                break
            if isinstance(found, NoController):
                failures.append(found)
                until = min(until, time.monotonic() + 1.0) if found.final else until
            elif found.hello["acting"] and not found.hello.get("doubts"):
                return found
            elif standby is None or _rank(found.hello) > _rank(standby.hello):
                wait_s = (
                    UNVERIFIED_LEADER_WAIT_S if found.hello["acting"] else 2 * HELLO_S if acting else GRACE_S
                )
                standby, until = found, min(until, time.monotonic() + wait_s)
        if standby is not None and (standby.hello["acting"] or not acting):
            return standby
        said = _each_reason_once(failures) or "no answer in time"
        if standby is not None and (why := standby.hello.get("no_store")) and not self._has_seen_leader:
            sentence = f"controller {standby.hello['controller']} {why}"
            raise NoController(sentence, final=Stop(exit_codes.ERROR, f"nothing was changed: {sentence}"))
        if standby is not None:
            self._hello, leader = self._hello or standby.hello, standby.hello["leader"]
            acts = (
                f"the leader {leader} is not reachable at any configured address"
                if leader
                else "no controller is the leader"
            )
            raise NoController(f"{standby.url} is a standby controller, and {acts}")
        finals = [one.final for one in failures if one.final is not None]
        refused = next((one for one in finals if one.code == exit_codes.REFUSED), None)
        raise NoController(
            said, final=refused or (finals[0] if len(finals) == len(self.context.controllers) else None)
        )

    def _greet(self, url: str) -> ControllerLink | NoController:
        """Connect to `url`, send `hello`, and check the fleet's name. A failure is returned, not raised."""
        connection, route = (
            connection_to(url, self._tls, HELLO_S, self.context.server_name),
            self._routes[url],
        )
        try:
            status, answer = self._exchange(connection, url, "GET", api.HELLO.path, None, None)
        except ssl.SSLCertVerificationError as error:
            sentence = f"{route}: its certificate is not trusted ({error.verify_message}); the token was not sent. Check {self.context.ca_source}"
            return NoController(sentence, final=Stop(exit_codes.ERROR, sentence))
        except ProxyFailure as error:
            sentence = f"{url}: {error}"
            return NoController(sentence, final=Stop(exit_codes.ERROR, sentence) if error.final else None)
        except NO_ANSWER as error:
            connection.close()
            return NoController(f"{route}: {describe_error(error)}")
        if (
            status != 200
            or not isinstance(answer, dict)
            or not answer.keys() >= api_answers.Hello.__required_keys__
        ):
            failure = answer if status != 200 else {"error": "this server is not a failover controller"}
            stop = _error_for_response(status, failure, api.HELLO)
            sentence = f"{url}: {stop.sentence}"
            return NoController(sentence, final=None if status >= 500 else Stop(stop.code, sentence))
        hello: api_answers.Hello = answer  # type: ignore[assignment]
        if self.context.fleet not in ("", hello["fleet"]):
            sentence = (
                f"{url} is a controller of fleet {hello['fleet']}, but "
                f"{self.context.fleet_source or f'context {self.context.name}'} is for fleet {self.context.fleet}"
            )
            return NoController(sentence, final=Stop(exit_codes.ERROR, sentence))
        clock.follow(hello["now"])
        connection.sock.settimeout(ANSWER_S)
        return ControllerLink(url, connection, hello)

    def _exchange(
        self,
        connection: http.client.HTTPSConnection,
        url: str,
        method: str,
        path: str,
        body: bytes | None,
        attempt: _Attempts | None,
    ) -> tuple[int, Any]:
        """Send one HTTP request, and return the status and the decoded answer."""
        headers = {
            "Authorization": f"Bearer {self._token}",
            "Content-Type": "application/json",
            "Accept-Encoding": "gzip",
            api.VERSION_HEADER: str(api.API_VERSION),
            api.REQUEST_HEADER: attempt.request_id if attempt else "",
        }
        connection.request(method, urlsplit(url).path.rstrip("/") + path, body, headers)
        while attempt and not select.select([connection.sock], [], [], QUIET_S)[0]:
            alive = self._greet(url)
            if isinstance(alive, NoController) or body is None:
                raise TimeoutError
            alive.connection.close()
            attempt.reset_deadline()
            print_inventory_wait(alive.hello.get("first_readings", 0))
        response = connection.getresponse()
        data = response.read()
        if response.getheader("Content-Type", "").startswith("application/json"):
            return response.status, json.loads(
                gzip.decompress(data) if response.getheader("Content-Encoding") == "gzip" else data
            )
        if response.status > 500:  # a proxy's
            raise http.client.HTTPException(f"HTTP {response.status}")
        return response.status if response.status != 200 else 404, {
            "error": f"HTTP {response.status} {response.reason}: see the log of the controller, or of a proxy in front of it"
        }


class _Attempts:
    """The retry state of one request. `why`: the reason for the last failure."""

    def __init__(self, route: api.Route[Any], request_id: str) -> None:
        self.route, self.request_id = route, request_id
        self.may_have_arrived, self.why = False, ""
        self._failing_since: float | None = None
        self._told, self.misdirected = False, 0

    def reset_deadline(self) -> None:
        """Reset the retry deadline: the controller is working, and load balancers may cut idle connections."""
        self._failing_since = None

    def unknown(self, why: str) -> str:
        """Return the message that says that the command may or may not have been carried out."""
        return (
            f"it is not known whether this command was carried out: {why}. If it was, `failover audit show` lists "
            f"request {self.request_id}. If no controller answers, see runbooks/controller-dead.md"
        )

    def pause(self, patience_s: float, context: ClientContext) -> None:
        """Sleep before the next attempt. Raises Stop after the retry deadline."""
        self._failing_since = self._failing_since or time.monotonic()
        failing_s = time.monotonic() - self._failing_since
        if failing_s >= (OUTCOME_S if self.may_have_arrived else patience_s):
            if self.may_have_arrived:
                raise Stop(exit_codes.ERROR, self.unknown(self.why))
            unchanged = "nothing was changed: " if self.route.leader else ""
            raise Stop(
                exit_codes.ERROR,
                f"{unchanged}no controller of {context.name} answers ({self.why}). See runbooks/controller-dead.md",
            )
        if failing_s >= FIRST_CONTACT_S and not self._told:
            print_message(f"{self.why}; trying again")
            self._told = True
        time.sleep(RETRY_DELAY_S)


def exit_if_greeting(code: int) -> None:
    """Ends the process at once while a thread still greets a controller: a normal exit frees OpenSSL under it, and crashes."""
    if any(one.name == GREETING for one in threading.enumerate()):
        for stream in filter(None, (sys.stdout, sys.stderr)):
            with suppress(OSError):
                stream.flush()
        os._exit(code)


def _each_reason_once(failures: list[NoController]) -> str:
    """Joins messages of the form "ADDRESS: REASON", and lists the addresses of equal reasons together."""
    addresses: dict[str, list[str]] = {}
    for one in failures:
        address, _, reason = str(one).partition(": ")
        addresses.setdefault(reason, []).append(address)
    return "; ".join(f"{', '.join(sorted(found))}: {reason}" for reason, found in addresses.items())


def _rank(hello: api_answers.Hello) -> tuple[bool, bool]:
    return hello["acting"], not hello.get("no_store")


def _is_closed(connection: http.client.HTTPSConnection) -> bool:
    """Whether the connection is closed. An idle socket becomes readable only when the peer closes it."""
    return connection.sock is None or bool(select.select([connection.sock], [], [], 0)[0])


def _error_for_response(status: int, answer: dict[str, Any], route: api.Route[Any]) -> Stop:
    if status in (404, 405):
        return Stop(
            exit_codes.ERROR,
            f"the server does not support `{route.name}`: it is older than this client, or is not a failover controller",
        )
    if status == 403 or answer.get("token") is False:
        return exit_codes.RefusedUnchanged(one_line(answer.get("error")))
    return stop_for(answer)


@cache
def remote_of(context: ClientContext) -> Remote:
    """Return the context's cached client, so that a command reuses one connection."""
    return Remote(context)
