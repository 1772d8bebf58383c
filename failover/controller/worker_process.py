"""The program of a worker process, and the messages that it exchanges with its controller (`workers.py`).

The controller sends a pickled call, and the worker answers with the pickled result or error. Meanwhile the worker sends an empty
message each second, which tells a slow call from a frozen worker.
"""

import gc
import os
import pickle
import signal
import socket
import threading
import time
import traceback
from typing import BinaryIO, NoReturn

LENGTH_BYTES = 8
"""Each message follows its length."""
HEARTBEAT_EVERY_S = 1.0


def framed(message: bytes) -> bytes:
    return len(message).to_bytes(LENGTH_BYTES) + message


def serve_calls(connection: socket.socket, niceness: int) -> NoReturn:
    """Answers calls until the controller's end of the connection closes, as it does however the controller ends."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ctrl-C is for the controller, which then ends its workers
    gc.freeze()  # a collection would copy the memory that this process shares with the one that forked it
    os.nice(niceness)
    sending, computing = threading.Lock(), threading.Event()

    def send(message: bytes) -> None:
        try:
            with sending:
                connection.sendall(framed(message))
        except OSError:
            os._exit(0)  # the controller is gone, so a call under way is of no use

    def send_heartbeats() -> None:
        while computing.wait():
            send(b"")
            time.sleep(HEARTBEAT_EVERY_S)

    threading.Thread(target=send_heartbeats, name="heartbeat", daemon=True).start()
    with connection.makefile("rb") as calls:
        while call := _next_call(calls):
            computing.set()
            answer = _answer(call)
            computing.clear()
            send(answer)
    os._exit(0)


def _next_call(calls: BinaryIO) -> bytes:
    """Empty once the controller is gone."""
    try:
        return calls.read(int.from_bytes(calls.read(LENGTH_BYTES)))
    except OSError:
        return b""


def _answer(call: bytes) -> bytes:
    """Returns the pickled pair (result, error)."""
    try:
        function, arguments = pickle.loads(call)  # noqa: S301 - only the controller holds the other end
        return pickle.dumps((function(*arguments), None))
    except Exception as error:
        return pickle.dumps((None, _portable(error)))


def _portable(error: Exception) -> Exception:
    """The error with its traceback as a note. One that pickle cannot rebuild becomes a RuntimeError."""
    try:
        copy: Exception = pickle.loads(pickle.dumps(error))  # noqa: S301
    except Exception:
        copy = RuntimeError(f"{type(error).__name__}: {error}")
    copy.add_note("".join(traceback.format_exception(error)))
    return copy
