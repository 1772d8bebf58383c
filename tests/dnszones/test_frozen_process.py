"""A process that was frozen finds its timeouts over, and the answers unread."""

import asyncio
import socketserver
import threading
import time

import dns.message
import pytest

from failover.dnszones.wire.tcp import NoDnsAnswer, open_connection

TIMEOUT_S = 0.2


class Answering(socketserver.StreamRequestHandler):
    """Answers every question at once, but for those about `silent.test`."""

    def handle(self) -> None:
        while size := int.from_bytes(self.rfile.read(2), "big"):
            question = dns.message.from_wire(self.rfile.read(size))
            if question.question[0].name.to_text() != "silent.test.":
                wire = dns.message.make_response(question).to_wire()
                self.wfile.write(len(wire).to_bytes(2, "big") + wire)


async def ask_beside_a_freeze(port: int, first: str) -> tuple[object, object]:
    """What became of a question that was open during a freeze, and of one that was sent right after it."""
    connection = await open_connection("127.0.0.1", port, timeout_s=2)
    try:
        before = asyncio.ensure_future(
            connection.exchange(dns.message.make_query(first, "SOA", id=1), timeout_s=TIMEOUT_S)
        )
        await asyncio.sleep(0)
        after = connection.exchange(
            dns.message.make_query("change.test", "SOA", id=2),
            timeout_s=TIMEOUT_S,
            before_send=lambda: time.sleep(1.0),
        )
        answers = await asyncio.gather(before, after, return_exceptions=True)
        return answers[0], answers[1]
    finally:
        await connection.close()


@pytest.fixture
def port() -> object:
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Answering) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.05}, daemon=True).start()
        yield server.server_address[1]
        server.shutdown()


def test_answers_that_came_during_a_freeze_are_read(port: int) -> None:
    answers = asyncio.run(ask_beside_a_freeze(port, "known.test"))
    assert all(isinstance(answer, dns.message.Message) for answer in answers), answers


def test_a_server_that_stays_silent_is_not_waited_for_for_ever(port: int) -> None:
    before, _ = asyncio.run(ask_beside_a_freeze(port, "silent.test"))
    assert isinstance(before, NoDnsAnswer)
