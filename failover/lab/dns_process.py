"""The lab's DNS process: runs the API and name servers of each DNS provider, and injects their faults.

`rfc2136` is a primary name server with a secondary. The other providers are the fakes in `lab.providers`; a "switch" among them
is a global load balancer or routing control. Several providers serve the same zone.
"""

import asyncio
import json
import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import dns.name
import dns.tsig

from failover.lab.control import listen
from failover.lab.nameserver import Faults, NameServer, empty_zone
from failover.lab.providers.azure import AzureFake
from failover.lab.providers.checkers import Checkers
from failover.lab.providers.clouddns import CloudDNSFake
from failover.lab.providers.cloudflare import CloudflareFake
from failover.lab.providers.route53 import Route53Fake
from failover.lab.providers.shared import ProviderFaults
from failover.lab.providers.switch_fakes import SWITCH_FAKES
from failover.lab.providers.switches import SwitchFake
from failover.lab.refusals import refusal_line

CHECKED_EVERY_S = 1.0
"""Route 53 checks every 10 s at best. The lab checks more often, to save time."""
ALIAS_TTL = 2

HEALTH_CHECK_TASKS: set[asyncio.Task[None]] = set()
Fake = Route53Fake | CloudDNSFake | CloudflareFake | AzureFake
LabProvider = list[NameServer] | Fake | SwitchFake


async def serve(config: dict[str, Any], control: Path) -> None:
    """Serve until killed.

    Requests on the control socket are one of:

    * `{"server": 0, "faults": {…}}`, with the servers of all providers counted in order
    * `{"provider": 1, "faults": {…}}`
    * `{"provider": 1, "dead": true}`
    * `{"provider": 1, "list_into": FILE}`, which writes the record sets of a fake provider as JSON
    """
    providers = [await _start(config, one) for one in config["providers"]]
    for one, provider in zip(config["providers"], providers, strict=True):
        changed = provider[0] if isinstance(provider, list) else provider
        changed.on_refused = partial(_log_refusal, one["provider"])
    servers = [server for provider in providers for server in _servers(provider)]

    async def switch(request: dict[str, Any]) -> None:
        """Handles one request from the control socket."""
        if "server" in request:
            servers[request["server"]].faults = Faults(**request["faults"])
            return
        provider = providers[request["provider"]]
        if "list_into" in request and not isinstance(provider, list):
            await asyncio.to_thread(Path(request["list_into"]).write_text, json.dumps(provider.rows()))
            return
        dead = bool(request.get("dead"))
        for server in _servers(provider):
            server.faults = Faults(silent=dead)
        if not isinstance(provider, list):
            provider.faults = ProviderFaults(**{"down": dead, **request.get("faults", {})})

    await listen(control, switch)
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    await asyncio.Event().wait()


def _log_refusal(provider: str, said: str, sent: str, stands: str) -> None:
    sys.stdout.write(refusal_line(provider, said, sent, stands) + "\n")
    sys.stdout.flush()


def _servers(provider: LabProvider) -> list[NameServer]:
    return provider if isinstance(provider, list) else provider.name_servers.servers


async def _start(config: dict[str, Any], one: dict[str, Any]) -> LabProvider:
    """Start one provider with the lab's records, and write the credentials file that its clients need."""
    if one["provider"] == "rfc2136":
        return await _start_servers(config, one["ports"])
    if one["provider"] in SWITCH_FAKES:
        return await _start_switch(config, one)
    credentials = Path(one["credentials"])
    fake: Fake
    if one["provider"] == "route53":
        fake = Route53Fake(config["apex"], ports=one["ports"], settle_s=0.1, insync_s=0.5)
    elif one["provider"] == "cloudflare":
        fake = CloudflareFake(config["apex"], ports=one["ports"])
        fake.edge = ""
    elif one["provider"] == "azure":
        fake = AzureFake(config["apex"], ports=one["ports"])
    else:
        fake = CloudDNSFake(config["apex"], ports=one["ports"], settle_s=0.3)
    await fake.start(one["api_port"])
    for record in config["records"]:
        if isinstance(fake, Route53Fake) and config.get("prepare"):
            fake.set_weighted(record["name"], "A", record["ttl"], dict.fromkeys(record["values"], 100))
        else:
            fake.set_records(record["name"], "A", record["ttl"], *record["values"])
    for name, host in config.get("aliases", {}).items():
        fake.set_records(name, "CNAME", ALIAS_TTL, host)
    if one["owner_records"]:
        fake.put(*one["owner_records"])
    if isinstance(fake, Route53Fake):
        for host, address in config["load_balancers"].items():
            fake.set_load_balancer(host, address)
        checking = asyncio.create_task(Checkers(fake, interval_s=CHECKED_EVERY_S).run())
        HEALTH_CHECK_TASKS.add(checking)  # a reference keeps the task alive
    if isinstance(fake, CloudDNSFake):
        fake.name_servers.lag_s = 0.3  # only for changes: the first records are served at once
    credentials.unlink(missing_ok=True)
    fake.write_credentials(credentials)
    return fake


async def _start_switch(config: dict[str, Any], one: dict[str, Any]) -> SwitchFake:
    fake = SWITCH_FAKES[one["provider"]](config["apex"], ports=one["ports"])
    await fake.start(one["api_port"])
    fake.put(*one["owner_records"])
    fake.write_credentials(Path(one["credentials"]))
    return fake


async def _start_servers(config: dict[str, Any], ports: Sequence[int]) -> list[NameServer]:
    key = dns.tsig.Key(dns.name.from_text(config["key_name"]), config["secret"], "hmac-sha256")
    zone = empty_zone(config["apex"], name_servers=("ns1", "ns2"), address="127.0.0.1")
    primary, secondary = (NameServer([zone], keys=[key], address="127.0.0.1", port=port) for port in ports)
    primary.add_secondary(secondary, lag_s=config.get("lag_s", 0.0))
    await primary.start()
    await secondary.start()
    for record in config["records"]:
        primary.set_records(config["apex"], record["name"], "A", record["ttl"], *record["values"])
    for name, host in config.get("aliases", {}).items():
        primary.set_records(config["apex"], name, "CNAME", ALIAS_TTL, host)
    return [primary, secondary]


def main() -> None:
    """Serves the configuration file named on the command line."""
    file = Path(sys.argv[1])
    asyncio.run(serve(json.loads(file.read_text()), file.with_suffix(".sock")))


if __name__ == "__main__":
    main()
