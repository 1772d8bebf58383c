"""Sends requests with a wrong token from one loopback address to a lab's controller, until its standard input closes.

It is a process of its own: in the test's process, its threads would keep the test's own requests from running.
"""

import http.client
import ssl
import sys
import time
from contextlib import closing, suppress
from threading import Thread

from failover.model import api

ADDRESS, CONNECTIONS = "127.0.3.1", 100


def ask_again_and_again(port: int, tls: ssl.SSLContext) -> None:
    connection = http.client.HTTPSConnection(
        "127.0.0.1", port, context=tls, timeout=60, source_address=(ADDRESS, 0)
    )
    while True:
        with suppress(OSError), closing(connection):
            connection.request("GET", api.STATUS.path, headers={"Authorization": "Bearer wrong"})
            connection.getresponse().read()
        time.sleep(0.05)


def main() -> None:
    port, tls = int(sys.argv[1]), ssl.create_default_context(cafile=sys.argv[2])
    for _ in range(CONNECTIONS):
        Thread(target=ask_again_and_again, args=(port, tls), daemon=True).start()
    print("flooding", flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()
