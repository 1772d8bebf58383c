"""gRPC's errors become plain words. Its own text stays in the member's `error`, for logs and JSON."""

from types import SimpleNamespace
from typing import Any, cast

import grpc
import pytest

from failover.controller.leading.standby import Standby
from failover.model.errors import NoQuorum
from failover.store.address import parse_address
from failover.store.etcd.client import Client

CONNECT = "failed to connect to all addresses; last error: UNKNOWN: ipv4:10.77.0.32:2379: Failed to connect to remote host"
UNAVAILABLE = grpc.StatusCode.UNAVAILABLE


class FailingClient(Client):
    """Every call fails with one error, and nothing is sent."""

    def __init__(self, code: grpc.StatusCode, details: str) -> None:
        super().__init__(parse_address("etcd://127.0.0.1:2379/failover", None, None, None))
        self._error = grpc.aio.AioRpcError(code, grpc.aio.Metadata(), grpc.aio.Metadata(), details)

    async def _ask(self, *_arguments: object, **_options: object) -> bytes:
        raise self._error


@pytest.mark.parametrize(
    ("code", "details", "words"),
    [
        (
            UNAVAILABLE,
            f"{CONNECT}: getsockopt(SO_ERROR): No route to host",
            "cannot be reached: there is no route to it",
        ),
        (
            UNAVAILABLE,
            f"{CONNECT}: connect: Network is unreachable (101)",
            "cannot be reached: there is no route to it",
        ),
        (UNAVAILABLE, f"{CONNECT}: getsockopt(SO_ERROR): Connection timed out", "does not answer"),
        (UNAVAILABLE, f"{CONNECT}: getsockopt(SO_ERROR): Connection refused", "refuses connections"),
        (UNAVAILABLE, f"{CONNECT}: words of a later gRPC", "cannot be reached"),
        (
            UNAVAILABLE,
            "errors resolving etcd.test:2379: [field:hostname lookup error]",
            "has a host name that does not resolve",
        ),
        (UNAVAILABLE, "etcdserver: no leader", "has no leader"),
        (UNAVAILABLE, "etcdserver: unhealthy cluster", "etcdserver: unhealthy cluster"),
        (grpc.StatusCode.INTERNAL, "Received RST_STREAM with error code 2", "fails the request (internal)"),
    ],
)
async def test_a_failed_call_is_told_in_plain_words(code: grpc.StatusCode, details: str, words: str) -> None:
    client = FailingClient(code, details)
    try:
        (member,) = await client.members()
        with pytest.raises(NoQuorum) as refused:
            await client.txn([], patience_s=0)
    finally:
        await client.close()
    assert (member.trouble, member.error) == (words, details)
    assert str(refused.value).endswith(f"(127.0.0.1:2379 {words})")


async def test_grpcs_text_is_logged_once_while_the_trouble_lasts() -> None:
    client, logged, rounds = FailingClient(UNAVAILABLE, CONNECT), [], iter(range(2))

    async def sleep(_seconds: float) -> None:
        if next(rounds, None) is None:
            raise EOFError

    context: Any = SimpleNamespace(
        ports=SimpleNamespace(clock=SimpleNamespace(sleep=sleep)),
        store_space=SimpleNamespace(),
        emit_event=lambda name, _sentence, error: logged.append((name, error)),
    )
    with pytest.raises(EOFError):
        await Standby(context, cast(Any, None), cast(Any, None)).watch_members(cast(Any, client))
    await client.close()
    assert logged == [("store.member-error", CONNECT)]
