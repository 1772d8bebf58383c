"""A client that sends numbers to an application by its DNS name, and prints each acknowledged one as JSON.

`writer.py DNS_NAME [FIRST_NUMBER [ADDRESS]]`. With an address, it is a client whose cached answer never expires.
"""

import itertools
import json
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException

EVERY_S, TIMEOUT_S = 0.5, 5.0


def main(host: str, first_number: str = "1", address: str = "") -> None:
    for number in itertools.count(int(first_number)):
        connection = HTTPConnection(address or host, timeout=TIMEOUT_S)
        with suppress(OSError, HTTPException), closing(connection):
            connection.request("POST", f"/{number}", headers={"Host": host})
            if (answer := connection.getresponse()).status == 200:
                print(
                    json.dumps({"number": number, "region": answer.headers["Region"], "at": time.time()}),
                    flush=True,
                )
        time.sleep(EVERY_S)


if __name__ == "__main__":
    main(*sys.argv[1:])
