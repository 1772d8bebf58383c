"""Sends a command to the controller: over TLS from a remote client, or over a Unix socket on the controller's machine.

If no local controller is running, this process does the work itself. It then locks the state directory, so that only one
command at a time makes changes; `beside` means that another command holds that lock. If a controller holds the leader's lease
but does not answer, changes are refused unless the user passes `--take-over`.
"""

import http.client
import json
import select
import socket
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from failover.cli import exit_codes
from failover.cli.client.waiting import print_inventory_wait
from failover.cli.directories import Place, actor
from failover.cli.exit_codes import Stop
from failover.cli.own_fleet import claim_state
from failover.cli.refusals import stop_for
from failover.cli.render import print_message
from failover.cli.state_lock import is_locked_by_other, lock_state, unlock_state
from failover.model.api import APPLY, PLAN, SMALL_BYTES, START, Request, Route
from failover.store.reader import NoStore, has_store, open_reader

SOCKET_NAME = "control.sock"
OPENS_WITHIN_S = 2.0
"""Seconds in which a controller that has just taken the lease opens its socket. Shorter than `FIRST_BYTE_S`, so that a frozen
controller is asked only once.
"""
FIRST_BYTE_S = 3.0
"""Seconds in which a running controller normally answers a ping."""
PING_INTERVAL_S = 5.0
"""Seconds to wait for the answer to a command before the controller is pinged again."""
ANSWER_S = 20.0
"""Seconds from the first byte of an answer to its last."""
MISSED_PINGS_MAX = 3
"""A controller that has received a command is given up after it misses this many pings in a row."""


class _UnixConnection(http.client.HTTPConnection):
    def __init__(self, path: Path, timeout_s: float) -> None:
        super().__init__("localhost", timeout=timeout_s)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self._path))


_NOT_ANSWERING: dict[Path, str] = {}
"""The message printed for each state directory whose controller did not answer. That controller is not asked again."""


class Unreachable(Exception):
    """No controller answers on the socket; `str()` says how."""


class UnansweredCommand(Unreachable):
    """The command was sent, so the controller may have carried it out."""


def message_of[Q: Request](route: Route[Q], request: Q) -> dict[str, Any]:
    """A command as it goes over the socket."""
    return {**vars(request), "verb": route.name, "actor": actor()}


def ask_controller(state: Path, message: dict[str, Any]) -> dict[str, Any]:
    """Send one command over the socket. Raises Unreachable, or Stop with the exit code for its answer.

    A command may take long, because the controller reads every cluster first. Pings tell a busy controller from a frozen one.
    """
    _wait_for_controller(state)
    connection = _UnixConnection(state / SOCKET_NAME, ANSWER_S)
    try:
        path, body, fields = "/v1/commands", json.dumps(message), dict(message)
        verb = fields.pop("verb")
        if len(body) > SMALL_BYTES or verb.startswith("policy-"):
            path, body = f"{path}/{verb}", json.dumps(fields)
        connection.request("POST", path, body, {"Content-Type": "application/json"})
        _wait_for_answer(state, connection)
        response = connection.getresponse()
        data = response.read()
    except (OSError, http.client.HTTPException, Unreachable) as error:
        raise UnansweredCommand(str(error)) from None
    finally:
        connection.close()
    try:
        answer = json.loads(data)
    except ValueError:
        raise Stop(
            exit_codes.ERROR,
            f"the controller is running, but this command failed (HTTP {response.status} {response.reason}); see the "
            "controller's log for the cause.\n"
            "  `failover history` shows whether a run has begun.",
        ) from None
    if response.status == 200:
        return dict(answer)
    raise stop_for(answer)


def _wait_for_answer(state: Path, connection: _UnixConnection) -> None:
    """Wait for the first byte of a command's answer. Raises Unreachable."""
    missed = 0
    while not select.select([connection.sock], [], [], PING_INTERVAL_S)[0]:
        try:
            print_inventory_wait(_ping(state).get("first_readings", 0))
            missed = 0
        except Unreachable:
            missed += 1
            if missed >= MISSED_PINGS_MAX:
                raise


def _wait_for_controller(state: Path) -> None:
    """Ping the controller; one that has just taken the lease gets a moment to open its socket. Raises Unreachable."""
    ends = time.monotonic() + OPENS_WITHIN_S
    while True:
        try:
            _ping(state)
            return
        except Unreachable:
            leader = _leader_of(state)
            if leader is None or leader["released"] or _lease_left(leader) <= 0 or time.monotonic() > ends:
                raise
            if is_locked_by_other(state):  # a command leads, and opens no socket
                raise
        time.sleep(0.2)


def greet_controller(state: Path) -> dict[str, Any] | None:
    """Return the local controller's answer to a ping, or None if no controller answers."""
    with suppress(Unreachable):
        return None if state in _NOT_ANSWERING else _ping(state)
    return None


def _ping(state: Path) -> dict[str, Any]:
    """Return the controller's answer, which an older one leaves empty. An error reply also proves that the controller runs.

    Raises Unreachable.
    """
    connection = _UnixConnection(state / SOCKET_NAME, FIRST_BYTE_S)
    try:
        connection.request("GET", "/")
        answer = connection.getresponse().read()
        with suppress(ValueError, TypeError):
            return dict(json.loads(answer))
        return {}
    except TimeoutError:
        raise Unreachable(f"no response within {FIRST_BYTE_S:g} s") from None
    except (OSError, http.client.HTTPException) as error:
        raise Unreachable(str(error)) from None
    finally:
        connection.close()


def command[Q: Request](
    place: Place,
    route: Route[Q],
    request: Q,
    *,
    read_only: bool = False,
    keeps_turn: bool = False,
    after: int = 0,
) -> dict[str, Any]:
    """Carry out a command. With a controller this returns at once; without one, when its run is over.

    `read_only`: the command changes nothing, so it needs no lease. `keeps_turn`: the state directory stays locked until the
    caller calls `unlock_state`. `after`: the run's progress is shown from this journal entry on. The answer has the key `alone`
    if this process did the work.
    """
    if place.remote is not None:
        from failover.cli.client.remote import remote_of

        return dict(remote_of(place.remote).call(route, request))
    if (
        route.bytes_max > SMALL_BYTES
        and (size := len(json.dumps(vars(request)))) > route.bytes_max
        and route is not APPLY
    ):
        raise Stop(
            exit_codes.USAGE,
            f"nothing was sent: the request has {size >> 20} MiB, but a controller accepts at most {route.bytes_max >> 20} MiB",
        )
    brief, trouble, sent = route in (START, APPLY), "", False
    if place.state not in _NOT_ANSWERING:
        try:
            return ask_controller(place.state, {**message_of(route, request), "brief": brief})
        except Unreachable as error:
            trouble, sent = str(error), isinstance(error, UnansweredCommand) and route is not PLAN
    beside = is_locked_by_other(place.state) if read_only else not lock_state(place.state)
    try:
        leader = _leader_of(place.state)
        if not read_only and not place.take_over:
            _refuse_if_lease_held(leader, trouble, beside=beside, sent=sent)
        why = _why_without_controller(leader, read_only=read_only, beside=beside)
        if _NOT_ANSWERING.get(place.state) != why:
            print_message(why)
        _NOT_ANSWERING[place.state] = why
        if sent and not read_only:
            print_message("the controller may already have begun this command; check `failover history`")
        if not place.is_pushed:
            claim_state(place.state, place.fleet)
        from failover.cli.without_controller import run_standalone
        from failover.controller.state.caller import Caller

        unled = not beside and (leader is None or _lease_left(leader) <= 0)
        caller = Caller(actor=actor(), brief=brief, unled=unled)
        return {**run_standalone(place, route, request, caller, after=after), "alone": True}
    finally:
        if not keeps_turn:
            unlock_state(place.state)


def _leader_of(state: Path) -> dict[str, Any] | None:
    if not has_store(state):
        return None
    try:
        with open_reader(state) as reader:
            return reader.leader()
    except NoStore as error:
        raise Stop(exit_codes.ERROR, str(error)) from None


def _lease_left(leader: dict[str, Any]) -> float:
    """Seconds for which the holder of the lease may still act."""
    return 0.0 if leader["gone"] else max(0.0, leader["expires_wall"] - time.time())


def _describe_leader(leader: dict[str, Any]) -> str:
    return f"{leader['holder']} (process {leader['process']}, epoch {leader['epoch']})"


def _refuse_if_lease_held(leader: dict[str, Any] | None, trouble: str, *, beside: bool, sent: bool) -> None:
    """Raise Stop if a controller holds the lease, or another command is running (`beside`). `sent`: it may have this command."""
    left = _lease_left(leader) if leader is not None else 0.0
    if beside:
        process = f" (process {leader['process']})" if leader is not None and left > 0 else ""
        raise Stop(
            exit_codes.REFUSED,
            f"another command{process} is in progress, and without a controller only one command can run at a "
            "time. Nothing was changed.\n"
            "  Retry when the other command has ended (`failover history`). If you cannot wait, stop the other "
            "command with Ctrl-C or add --take-over.",
        )
    if leader is not None and left > 0 and sent:
        raise Stop(
            exit_codes.ERROR,
            f"the command was sent to controller {_describe_leader(leader)}, which is still the leader but has not answered "
            f"({trouble}).\n  It may be carrying out the command. Check `failover history` before you repeat it.",
        )
    if leader is not None and left > 0:
        raise Stop(
            exit_codes.REFUSED,
            f"controller {_describe_leader(leader)} holds the lease for {left:.0f} s more, so it is still the "
            f"leader, but it does not answer{f' ({trouble})' if trouble else ''}.\n"
            "  It may only be busy, so try again first. If it stays silent:\n"
            "  Stop that controller or cut it off from the network, then repeat this command with --take-over.",
        )


def _why_without_controller(leader: dict[str, Any] | None, *, read_only: bool, beside: bool) -> str:
    """Why this process does the work of a controller, as one sentence."""
    if beside:
        word = (
            "this command is read-only"
            if read_only
            else "this command takes over from the other command (--take-over)"
        )
        return f"no controller is running, and another command is in progress: {word}"
    if leader is None or leader["released"]:
        return "no controller is running: this command does the work itself"
    if leader["gone"]:
        return f"controller {_describe_leader(leader)} is dead: this command does the work itself"
    if _lease_left(leader) <= 0:
        return (
            f"controller {_describe_leader(leader)} does not answer and its leader "
            "lease has expired: this command does the work itself"
        )
    word = (
        "this command is read-only, so it continues without the controller"
        if read_only
        else "this command takes over as leader (--take-over)"
    )
    return f"controller {_describe_leader(leader)} holds the lease as leader but does not answer: {word}"
