"""Gives an ingress Traefik's default: it never closes a connection that is in use."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.e2e.fleet import Fleet
from tests.e2e.rig.region import Region


@contextmanager
def endless_connections(fleet: Fleet, region: Region) -> Iterator[None]:
    """Takes the recipe out of this region's Traefik meanwhile."""

    def restart_with(arguments: list[str]) -> None:
        patch = [{"op": "replace", "path": "/spec/template/spec/containers/0/args", "value": arguments}]
        region.kubectl(f"-n traefik patch deployment/traefik --type json --patch '{json.dumps(patch)}'")
        fleet.wait_for("Traefik's restart", lambda: only_pod_has(arguments))
        began, client = time.time(), f"kept-{region.name}"
        fleet.wait_for(
            "the kept connection's return",
            lambda: region.ingress_address() in fleet.traffic(began).of(client).served_by,
        )
        fleet.wait_for(
            "a healthy fleet", lambda: fleet.laptop.attempt("failover status --exit-code").returncode == 0
        )
        fleet.wait_until_served(time.time(), for_s=5)

    def only_pod_has(arguments: list[str]) -> bool:
        return [pod["spec"]["containers"][0]["args"] for pod in region.get("-n traefik pods")["items"]] == [
            arguments
        ]

    before = region.get("-n traefik deployment/traefik")["spec"]["template"]["spec"]["containers"][0]["args"]
    restart_with([argument for argument in before if "keepAliveMaxTime" not in argument])
    try:
        yield
    finally:
        restart_with(before)
