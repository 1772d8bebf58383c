"""Sets up a lab with an etcd member and a controller in each region: ports, relays and the launcher for etcd.

A "relay" is a TCP forwarder on loopback. Traffic to etcd goes through relays, so that the lab can add the latency between
regions.
"""

import os
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

PREFIX = "lab"


@dataclass(frozen=True, slots=True, kw_only=True)
class LabSite:
    """The ports of one region's controller and etcd member.

    `peer_relay`: the port by which other etcd members reach this one. `routes`: the ports by which the controller reaches each
    member, the local one first. `member`: the etcd member's name, if it is not the region's.
    """

    region: str
    listen: int
    client: int
    peer: int
    peer_relay: int
    routes: tuple[int, ...]
    member: str = ""

    def store(self, prefix: str = PREFIX) -> str:
        return f"etcd://{','.join(f'127.0.0.1:{port}' for port in self.routes)}/{prefix}"


def sites_of(regions: tuple[str, ...], ports: list[int]) -> tuple[LabSite, ...]:
    """Assigns ports to each region, removing `ports_needed` of them from `ports`."""
    return tuple(
        LabSite(
            region=region,
            listen=ports.pop(),
            client=ports.pop(),
            peer=ports.pop(),
            peer_relay=ports.pop(),
            routes=tuple(ports.pop() for _ in regions),
        )
        for region in regions
    )


def ports_needed(regions: int) -> int:
    return regions * (4 + regions)


def find_etcd() -> str | None:
    """Finds the etcd binary on the PATH, or where `make kube-servers` puts it."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "failover" / "kubernetes"
    return shutil.which("etcd") or next(
        (str(one) for one in sorted(cache.glob("*/etcd"), reverse=True)), None
    )


def member_arguments(site: LabSite, sites: tuple[LabSite, ...], data: Path) -> list[str]:
    cluster = ",".join(f"{peer.member or peer.region}=http://127.0.0.1:{peer.peer_relay}" for peer in sites)
    return [
        *(
            "--name",
            site.member or site.region,
            "--data-dir",
            str(data),
            "--initial-cluster",
            cluster,
            "--log-level",
            "error",
        ),
        *(
            "--listen-client-urls",
            f"http://127.0.0.1:{site.client}",
            "--advertise-client-urls",
            f"http://127.0.0.1:{site.client}",
        ),
        *(
            "--listen-peer-urls",
            f"http://127.0.0.1:{site.peer}",
            "--initial-advertise-peer-urls",
            f"http://127.0.0.1:{site.peer_relay}",
        ),
    ]


def routes_of(site: LabSite, sites: tuple[LabSite, ...], distance_s: float) -> list[str]:
    """Returns the arguments of the relay from one controller to each etcd member, as `PORT:MEMBER_PORT:DELAY`. `distance_s` is the
    round-trip time to another region.
    """
    members = [site, *(one for one in sites if one is not site)]
    return [
        f"{port}:{one.client}:{0 if one is site else distance_s / 2}"
        for port, one in zip(site.routes, members, strict=True)
    ]


def main() -> None:
    """Replaces this process with etcd."""
    os.execv(sys.argv[1], sys.argv[1:])  # noqa: S606
