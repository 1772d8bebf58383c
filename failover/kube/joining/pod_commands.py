"""Runs a command in a container and receives its output, as `kubectl exec` does."""

import json
from collections.abc import Callable, Sequence
from urllib.parse import urlencode

import aiohttp

from failover.kube.connection.responses import MissingPermission, error_of_exception
from failover.kube.connection.transport import Transport
from failover.model.errors import Rejected, Unavailable
from failover.model.text import one_line

PROTOCOL = "v4.channel.k8s.io"
OUTPUT, ERRORS, OUTCOME = b"\x01", b"\x02", b"\x03"
"""The first byte of each message."""
ERRORS_KEPT = 500


async def run_in_pod(
    transport: Transport, pod: str, container: str, command: Sequence[str], take: Callable[[bytes], object]
) -> None:
    """Runs `command` in a container, and passes its standard output to `take`. `pod` is the pod's API path. Raises TargetError
    unless the command exits with 0.
    """
    words = [("container", container), ("stdout", "true"), ("stderr", "true")]
    query = urlencode([*words, *(("command", one) for one in command)])
    target, name, errors, outcome = transport.target, pod.rpartition("/")[2], b"", b""
    try:
        async with transport.connection.websocket(f"{pod}/exec?{query}", PROTOCOL) as messages:
            async for message in messages:
                data = message.data if message.type is aiohttp.WSMsgType.BINARY else b""
                if data[:1] == OUTPUT:
                    take(data[1:])
                elif data[:1] == ERRORS:
                    errors = (errors + data[1:])[-ERRORS_KEPT:]
                elif data[:1] == OUTCOME:
                    outcome += data[1:]
    except aiohttp.WSServerHandshakeError as error:
        if error.status == 403:
            raise MissingPermission(
                f"you do not have permission to run a command in pod {name} (pods/exec)", target=target
            ) from None
        raise Unavailable(
            f"cannot start a command in pod {name}: HTTP {error.status}", target=target
        ) from None
    except (TimeoutError, aiohttp.ClientError, ConnectionError, EOFError) as error:
        raise error_of_exception(target, error, write=False) from None
    try:
        status = json.loads(outcome)
    except ValueError:
        raise Unavailable(f"the connection to pod {name} broke", target=target) from None
    if status.get("status") != "Success":
        why = errors.decode(errors="replace").strip() or str(status.get("message"))
        raise Rejected(f"in pod {name}: {one_line(why, ERRORS_KEPT)}", target=target)
