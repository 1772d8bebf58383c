"""Three regions that serve a shop by HTTPS, with failover installed as docs/guides/installation.md says, and clients."""

import json
import shlex
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import trustme

from tests.e2e import policies
from tests.e2e.rig.addresses import NAME_SERVER, ZONE
from tests.e2e.rig.images import IMAGE
from tests.e2e.rig.region import INGRESS_SERVICE
from tests.e2e.rig.rig import Notification, Rig, running_rig
from tests.e2e.rig.waiting import RigError, until
from tests.e2e.traffic import Traffic

SHOP = f"shop.{ZONE}"
SHOP_OBJECTS = Path(__file__).with_name("shop.yaml")
REPLICAS = 2
"""In each region, as in shop.yaml."""
FLEET_TIMING = {"stable": "20s", "holdDown": {"changes": 100}}
"""By default a failback waits for 30 minutes, and a region that fails twice in a row is held down."""
CHART_VALUES = {
    "controller": {"env": [{"name": "SSL_CERT_FILE", "value": "/etc/failover/files/shop-ca.pem"}]}
}
"""The vantages trust the shop's CA as they would a public one, so that a check needs no `caFile`."""


class Fleet:
    """Apart from `status`, `leader` and `runs`, its methods ask kubectl, the name server, the clients or the receiver."""

    def __init__(self, rig: Rig, *, profile: str = "balanced", ttl_s: int = 10, witness: str = "") -> None:
        self.rig, self.laptop = rig, rig.laptop
        self.regions = {name: region for name, region in rig.regions.items() if name != witness}
        self.profile, self.ttl_s = profile, ttl_s
        self.broken_at: dict[str, float] = {}
        self._log = rig.laptop.home / "requests.jsonl"

    def set_up(self) -> None:
        self.serve_clients()
        self._install_failover()
        self.wait_until_calm()

    def serve_clients(self) -> None:
        """The fleet before failover comes."""
        self._start_shop()
        self._start_clients()
        self.wait_until_served(time.time(), for_s=2)

    def status(self) -> Any:
        return self.laptop.read_json("failover status -o json")

    def leader(self) -> str:
        """The region of the controller that leads."""
        return str(self.status()["leader"]["holder"].partition("-")[0])

    def runs(self) -> list[str]:
        return [run["id"] for run in self.laptop.read_json("failover history -o json")]

    def replicas(self, *regions: str) -> dict[str, tuple[int, int]]:
        """The wanted and the ready replicas of the shop, by default in all regions."""
        found = {name: self.regions[name].get("-n shop deployment/web") for name in regions or self.regions}
        return {
            name: (one["spec"]["replicas"], one["status"].get("readyReplicas", 0))
            for name, one in found.items()
        }

    def records(self) -> list[str]:
        """The shop's A records at BIND, with their TTL."""
        return sorted(self.laptop.type(f"dig +noall +answer @{NAME_SERVER} {SHOP} A").splitlines())

    def traffic(self, since: float) -> Traffic:
        return Traffic.read(self._log, since)

    def pages(self, since: float) -> list[Notification]:
        """The pages, and the messages that resolve them."""
        return [one for one in self.rig.notifications() if one.at >= since and one.severity == "page"]

    def published(self) -> list[str]:
        return self.rig.published(SHOP)

    def publish(self, name: str) -> None:
        """Gives a DNS name the address of each region's ingress, as its owner would."""
        added = "".join(
            f"add {name} {self.ttl_s} A {one.ingress_address()}\n" for one in self.regions.values()
        )
        self.laptop.type(f"nsupdate -k {self.rig.hub}/tsig.key", given=f"server {NAME_SERVER}\n{added}send\n")

    def wait_for[Found](self, what: str, find: Callable[[], Found | None]) -> Found:
        """Like `until`, and its error shows the status and the clients' counts."""
        began = time.time()
        try:
            return until(what, find, every_s=3)
        except RigError as error:
            status = self.laptop.attempt("failover status -o wide")
            raise RigError(f"{error}\n{self.traffic(began)}\n{status.stdout}{status.stderr}") from None

    def wait_until_served(self, since: float, for_s: float) -> Traffic:
        """Waits until each client's requests have succeeded for that long, and returns all requests."""

        def served() -> Traffic | None:
            traffic = self.traffic(since)
            clients = ("new", *(f"kept-{name}" for name in self.regions))
            return traffic if all(traffic.of(client).served_for_s >= for_s for client in clients) else None

        return self.wait_for(f"{for_s:.0f} s without a failed request", served)

    def wait_until_calm(self, *, with_standbys: bool = False) -> None:
        """Waits until every region serves its kept connection, no page is open, and failover sees nothing wrong.

        `with_standbys`: the status may note that an application runs nothing in a cluster.
        """
        began = time.time()
        addresses = {f"kept-{name}": region.ingress_address() for name, region in self.regions.items()}

        def is_calm() -> bool:
            traffic = self.traffic(began)
            if any(address not in traffic.of(client).served_by for client, address in addresses.items()):
                return False
            if "firing" in {page.key: page.event for page in self.pages(0)}.values():
                return False
            status = self.status()
            others = [
                one
                for one in status["conditions"]
                if not (with_standbys and (one["code"], one["severity"]) == ("loss", "info"))
            ]
            healthy = all(cluster["verdict"] == "HEALTHY" for cluster in status["clusters"])
            return healthy and not status["warm_up"] and not others

        self.wait_for("a calm fleet", is_calm)

    def fail_back(self, region: str) -> None:
        """Types the failback as soon as failover accepts it, and waits for a calm fleet."""
        line = f"failover failback region/{region} --reason 'it is back'"

        def is_accepted() -> bool:
            done = self.laptop.attempt(f"{line} --dry-run -o json")
            if "held-down" in done.stdout and "not-healthy" not in done.stdout:
                self.laptop.attempt(f"failover ack {region}")  # as `status` offers after repeated failures
            return bool(done.stdout) and json.loads(done.stdout)["expected_outcome"]["state"] == "done"

        self.wait_for(f"a failback to {region} to be allowed", is_accepted)
        self.laptop.type(f"{line} --yes")
        self.wait_until_calm()

    def _start_shop(self) -> None:
        """What the user has before failover comes: the application, its certificate and its DNS records."""
        authority = trustme.CA()
        self.laptop.write("shop-ca.pem", authority.cert_pem.bytes().decode())
        for name in ("shop", "other"):
            issued = authority.issue_cert(f"{name}.{ZONE}")
            self.laptop.write(f"{name}.crt", issued.cert_chain_pems[0].bytes().decode())
            self.laptop.write(f"{name}.key", issued.private_key_pem.bytes().decode(), 0o600)
        for region in self.regions.values():
            region.apply(SHOP_OBJECTS.read_text())
            region.kubectl("-n shop create secret tls web-tls --cert shop.crt --key shop.key")
        for region in self.regions.values():
            region.kubectl("-n shop rollout status deployment/web --timeout 300s")
            region.kubectl(
                "-n shop wait ingress/web --for jsonpath={.status.loadBalancer.ingress[0].ip} --timeout 300s"
            )
        self.publish(SHOP)

    def _install_failover(self) -> None:
        contexts = " ".join(self.regions)
        self.laptop.type(f"env SSL_CERT_FILE=shop-ca.pem failover init {contexts} --fleet prod")
        # `init` writes this probe only if it has passed at every region's Ingress.
        derived = policies.spec_of(self.rig, "shop")["probe"]
        self.laptop.type(f"failover join {contexts} --endpoint {INGRESS_SERVICE}")
        policies.add_zone(self.rig)
        policies.add_pager(self.rig)
        policies.change_spec(self.rig, "fleet", profile=self.profile, timing=FLEET_TIMING)
        policies.change_spec(
            self.rig,
            "shop",
            mode="auto",
            traffic="after-capacity",  # The scenarios are about confirmed moves; the benchmark `peers` plays `adaptive`.
            dns=[{"name": SHOP, "zone": "main", "ttl": f"{self.ttl_s}s"}],
            probe={**derived, "caFile": "../shop-ca.pem"},
            rto="3m",
        )
        for name, how in (("monthly", "region"), ("weekly", "traffic")):
            policies.add_document(
                self.rig, "Drill", name, {"domains": ["region/west"], "how": how, "hold": "10s"}
            )
        self.laptop.write("values.yaml", json.dumps(CHART_VALUES))
        options = f"--image {IMAGE} --values values.yaml {policies.REFERENCE_OPTIONS}"
        print(self.laptop.type(f"failover install {contexts} {options} --yes"))
        self.laptop.type("failover dns adopt main --yes")

    def _start_clients(self) -> None:
        addresses = [f"{name}={region.ingress_address()}" for name, region in self.regions.items()]
        words = [
            sys.executable,
            "-m",
            "tests.e2e.rig.inside.clients",
            str(self._log),
            SHOP,
            "shop-ca.pem",
            *addresses,
        ]
        self.laptop.type("sh", given=f"setsid {shlex.join(words)} </dev/null >clients.log 2>&1 &")


@contextmanager
def running_fleet(folder: Path, *, profile: str = "balanced", ttl_s: int = 10) -> Iterator[Fleet]:
    with running_rig(folder) as rig:
        fleet = Fleet(rig, profile=profile, ttl_s=ttl_s)
        fleet.set_up()
        yield fleet
