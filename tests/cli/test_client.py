"""How a command waits for its controller: as long as one lives there, and no longer."""

import json
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

from failover.cli.client import sending
from failover.cli.client.sending import SOCKET_NAME, Unreachable, ask_controller
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.model import api

PINGS = 4


@pytest.fixture(autouse=True)
def _impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    """The same waits, only shorter."""
    monkeypatch.setattr(sending, "FIRST_BYTE_S", 0.5)
    monkeypatch.setattr(sending, "PING_INTERVAL_S", 0.05)


class Controller(HTTPServer):
    """A controller that carries out one command: slowly, or not to its end."""

    address_family = socket.AF_UNIX

    def __init__(self, path: Path, *, dies: bool) -> None:
        self.dies = dies
        self.pings = threading.Semaphore(0)
        super().__init__(str(path), Handler)  # type: ignore[arg-type]

    def server_bind(self) -> None:
        self.socket.bind(self.server_address)  # type: ignore[arg-type]

    def process_request(self, request: socket.socket, client_address: object) -> None:  # type: ignore[override]
        threading.Thread(target=self.finish, args=(request, client_address), daemon=True).start()

    def finish(self, request: socket.socket, client_address: object) -> None:
        self.finish_request(request, client_address)  # type: ignore[arg-type]
        self.shutdown_request(request)


class Handler(BaseHTTPRequestHandler):
    server: Controller

    def do_GET(self) -> None:
        self.server.pings.release()
        self.send_error(404)

    def do_POST(self) -> None:
        asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        for _ in range(PINGS):
            self.server.pings.acquire()
        if self.server.dies:
            return
        if asked["verb"] == "defect":
            self.send_error(500)
            return
        body = json.dumps({"did": asked["verb"]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments: object) -> None:
        """Say nothing."""

    def address_string(self) -> str:
        return "here"


@contextmanager
def a_controller(state: Path, *, dies: bool = False) -> Iterator[None]:
    server = Controller(state / SOCKET_NAME, dies=dies)
    thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


def test_a_controller_that_is_busy_is_waited_for_as_long_as_it_answers_anything(tmp_path: Path) -> None:
    with a_controller(tmp_path):
        assert ask_controller(tmp_path, {"verb": "evacuate"}) == {"did": "evacuate"}


def test_one_that_has_only_just_taken_the_lease_is_waited_for(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Nobody listens yet at the first try; the store says who leads, and then the socket is there."""
    with ExitStack() as later:

        def leader(_: Path) -> dict[str, Any]:
            later.enter_context(a_controller(tmp_path))
            return {"released": False, "gone": False, "expires_wall": time.time() + 60}

        monkeypatch.setattr(sending, "_leader_of", leader)
        assert ask_controller(tmp_path, {"verb": "pause"}) == {"did": "pause"}


def test_a_controller_that_dies_in_the_middle_is_waited_for_no_longer(tmp_path: Path) -> None:
    with a_controller(tmp_path, dies=True), pytest.raises(Unreachable):
        ask_controller(tmp_path, {"verb": "evacuate"})


def test_missed_pings_do_not_end_the_wait_for_a_command_that_was_sent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ping, late = sending._ping, iter([False, True, True])

    def slow_ping(state: Path) -> dict[str, Any]:
        if next(late, False):
            raise Unreachable("no response")
        return ping(state)

    monkeypatch.setattr(sending, "_ping", slow_ping)
    with a_controller(tmp_path):
        assert ask_controller(tmp_path, {"verb": "start"}) == {"did": "start"}


def test_a_command_that_may_have_started_advises_no_take_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader = {"holder": "a", "process": 1, "epoch": 1, "gone": False, "expires_wall": time.time() + 60}
    monkeypatch.setattr(sending, "_leader_of", lambda _: leader)
    with a_controller(tmp_path, dies=True), pytest.raises(Stop, match="failover history") as stop:
        sending.command(Place(state=tmp_path, policies=tmp_path), api.START, api.Starting(kind="sync"))
    assert "--take-over" not in stop.value.sentence
    assert stop.value.code == 1


def test_a_command_that_a_dead_controller_received_is_repeated_with_a_warning(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    leader = {"holder": "a", "process": 1, "epoch": 1, "gone": True, "released": False}
    monkeypatch.setattr(sending, "_leader_of", lambda _: leader)
    monkeypatch.setattr("failover.cli.without_controller.run_standalone", lambda *_, **__: {})
    place = Place(state=tmp_path, policies=tmp_path)
    with a_controller(tmp_path, dies=True):
        assert sending.command(place, api.START, api.Starting(kind="sync")) == {"alone": True}
    assert "may already have begun" in capsys.readouterr().err
    sending.command(place, api.START, api.Starting(kind="sync"))
    assert "may already have begun" not in capsys.readouterr().err


def test_a_defect_of_the_controller_is_not_taken_for_silence(tmp_path: Path) -> None:
    with (
        a_controller(tmp_path),
        pytest.raises(Stop, match=r"is running.*failed \(HTTP 500"),
    ):
        ask_controller(tmp_path, {"verb": "defect"})


def test_a_frozen_controller_still_takes_connections_and_answers_nothing(tmp_path: Path) -> None:
    with socket.socket(socket.AF_UNIX) as frozen:
        frozen.bind(str(tmp_path / SOCKET_NAME))
        frozen.listen()
        with pytest.raises(Unreachable, match="no response within"):
            ask_controller(tmp_path, {"verb": "pause"})


def test_a_socket_that_nobody_holds_is_told_at_once(tmp_path: Path) -> None:
    with pytest.raises(Unreachable):
        ask_controller(tmp_path, {"verb": "pause"})
    with socket.socket(socket.AF_UNIX) as gone:
        gone.bind(str(tmp_path / SOCKET_NAME))
    with pytest.raises(Unreachable):
        ask_controller(tmp_path, {"verb": "pause"})
