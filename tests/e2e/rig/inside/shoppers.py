"""Requests the shop's paths at each region's ingress, about twice a second, and prints each result as a line of JSON.

shoppers.py HOST REGION=ADDRESS...
"""

import http.client
import json
import sys
import time
from contextlib import closing
from itertools import product

PATHS = ("/", "/healthz", "/checkout")


def status_of(address: str, host: str, path: str) -> int:
    """0 without an answer."""
    try:
        with closing(http.client.HTTPConnection(address, timeout=5)) as connection:
            connection.request("GET", path, headers={"Host": host})
            return connection.getresponse().status
    except OSError, http.client.HTTPException:
        return 0


def main(host: str, *regions: str) -> None:
    while True:
        for (region, address), path in product((one.split("=") for one in regions), PATHS):
            print(json.dumps([time.time(), region, path, status_of(address, host, path)]), flush=True)
        time.sleep(0.5)


if __name__ == "__main__":
    main(*sys.argv[1:])
