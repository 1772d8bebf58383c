"""Checks that the image still has everything that failover loads. `rootfs.sh` runs it inside the finished image.

SDKs load most of their modules and API models at the first use, so a file that `prune-packages.sh` removed by mistake would
first be missed during an outage. This program creates a client of every DNS provider, database driver and notifier type
through failover's own code. The credentials are dummies, and nothing is sent: a network call fails the check.

    python3 check.py [PART ...]    # for example `dns/arc`; the default is all parts
"""

# ruff: noqa: T201 - this program reports to the log of the build

import ast
import asyncio
import base64
import inspect
import json
import os
import pkgutil
import ssl
import sys
import time
import traceback
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from functools import partial
from importlib import import_module
from operator import attrgetter
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

import failover
from failover.controller.clock import SystemClock
from failover.databases import OpenDrivers
from failover.dnszones import open_zone
from failover.dnszones.rfc2136.tsig_key import load_key
from failover.dnszones.route53.client import open_account
from failover.dnszones.switches.zone import SwitchZone
from failover.kube.built_in_kinds import GeneratedModels
from failover.model.databases import Database, DatabaseMember, Driver
from failover.model.ids import ClusterName, DatabaseName, ZoneName
from failover.model.notifier import Notifier, NotifierType
from failover.model.records import CAPABILITIES
from failover.model.zones import Zone, ZoneServer
from failover.notifiers.sender import NetworkSender
from failover.policy.cron import zone_of

Check = Callable[[], Awaitable[None]]

NETWORK_EVENTS = (
    "socket.connect",
    "socket.send",
    "socket.getaddrinfo",
    "socket.gethostby",
    "socket.getnameinfo",
)
"""Prefixes of Python's audit events."""
REGION = "us-west-2"
URL = "https://api.invalid"
AWS_CREDENTIALS = "[default]\naws_access_key_id = dummy\naws_secret_access_key = dummy\n"
AWS_CREDENTIAL_SERVICES = ("sts", "sso", "sso-oidc", "signin")
"""botocore itself calls these services to get the credentials of a role or a login."""


def private_file(name: str, text: str) -> str:
    """Writes a file of mode 0600 into the current folder, which is temporary, and returns its path."""
    path = Path(name).absolute()
    path.touch(mode=0o600)
    path.write_text(text)
    return str(path)


def nodes_in(folder_or_file: Path) -> Iterator[ast.AST]:
    files = sorted(folder_or_file.rglob("*.py")) if folder_or_file.is_dir() else [folder_or_file]
    for file in files:
        if file.parts[-2:] != ("shipped", "packing.py"):  # only a checkout has the build backend
            yield from ast.walk(ast.parse(file.read_bytes()))


def source_of(adapter: object) -> Path:
    """The folder of a provider or driver, or the file of a switch: all switches share one folder."""
    file = Path(inspect.getfile(type(adapter)))
    return file if file.parent.name == "switches" else file.parent


# -- DNS providers and switches ----------------------------------------------------------------------------------------


def open_adapter(provider: str, credentials: str) -> Any:
    """The adapter of a zone with these credentials, or the vendor's part of it for a switch."""
    file, server = private_file(provider, credentials), ZoneServer(address="192.0.2.1")
    zone = Zone(
        name=ZoneName(provider),
        apex="example.invalid.",
        provider=provider,
        primary=server,
        authoritative=(server,),
        tsig_key_file=file,
        credentials_file=file,
        endpoint=URL,
        cluster_endpoints=((REGION, URL),),
        hosted_zone="dummy",
        project="dummy",
        subscription="dummy",
        resource_group="dummy",
    )
    adapter = open_zone(zone, mono=time.monotonic)
    return adapter.vendor if isinstance(adapter, SwitchZone) else adapter


def load_sdk_resources(adapter: Any) -> None:
    """Creates the SDK's client, and looks up each `sdk.…` of the adapter's source, such as `sdk.dns.records`."""
    sdk = adapter._client._open()
    chains = {ast.unparse(node) for node in nodes_in(source_of(adapter)) if isinstance(node, ast.Attribute)}
    used = sorted(chain.removeprefix("sdk.") for chain in chains if chain.startswith("sdk."))
    if not used:
        raise LookupError(f"{source_of(adapter)} has no call of the form `sdk.RESOURCE.METHOD(…)`")
    for chain in used:
        attrgetter(chain.partition("(")[0])(sdk)


async def check_rfc2136(provider: str) -> None:
    secret = base64.b64encode(bytes(32)).decode()
    adapter = open_adapter(provider, f'key "dummy" {{ algorithm hmac-sha256; secret "{secret}"; }};')
    load_key(Path(adapter.entry.tsig_key_file))


async def check_route53(provider: str) -> None:
    open_adapter(provider, AWS_CREDENTIALS)._open()


async def check_arc(provider: str) -> None:
    open_adapter(provider, AWS_CREDENTIALS)._client(REGION)


async def check_accelerator(provider: str) -> None:
    open_adapter(provider, AWS_CREDENTIALS)._client()


async def check_clouddns(provider: str) -> None:
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    account = {
        "client_email": "dummy@example.invalid",
        "token_uri": URL,
        "private_key": key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
    }
    open_adapter(provider, json.dumps(account))._open()


async def check_cloudflare(provider: str) -> None:
    load_sdk_resources(open_adapter(provider, "dummy"))


async def check_azure(provider: str) -> None:
    """Each kind of credentials uses other classes of the SDK."""
    application = {"tenantId": "dummy", "clientId": "dummy"}
    for credentials in (
        {"accessToken": "dummy"},
        application | {"clientSecret": "dummy"},
        application | {"federatedTokenFile": private_file("token", "dummy")},
    ):
        load_sdk_resources(open_adapter(provider, json.dumps(credentials)))


PROVIDER_CHECKS = {
    "rfc2136": check_rfc2136,
    "route53": check_route53,
    "arc": check_arc,
    "global-accelerator": check_accelerator,
    "clouddns": check_clouddns,
    "cloudflare": check_cloudflare,
    "cloudflare-lb": check_cloudflare,
    "azure": check_azure,
    "traffic-manager": check_azure,
}


async def check_provider(provider: str) -> None:
    if provider not in PROVIDER_CHECKS:
        raise LookupError(f"add {provider!r} to PROVIDER_CHECKS in deploy/image/check.py")
    await PROVIDER_CHECKS[provider](provider)


# -- database drivers and notifiers ------------------------------------------------------------------------------------


def load_aurora_clients(driver: Any) -> None:
    """Creates a client for the service of each `region.call("rds", …)` in the driver's source."""
    services = {
        ast.literal_eval(node.args[0])
        for node in nodes_in(source_of(driver))
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == "call"
    }
    if not services:
        raise LookupError(f"{source_of(driver)} has no call of the form `region.call(SERVICE, …)`")
    for service in sorted(services):
        driver._regions[REGION]._client(service)


DRIVER_CLIENTS: dict[str, Callable[[Any], None] | None] = {
    Driver.AURORA_GLOBAL: load_aurora_clients,
    Driver.CLOUDNATIVE_PG: None,
    Driver.PATRONI: None,
}
"""How to load the SDK clients that a driver creates at its first use. None: the driver uses no SDK."""


async def check_driver(kind: Driver) -> None:
    if kind not in DRIVER_CLIENTS:
        raise LookupError(f"add '{kind}' to DRIVER_CLIENTS in deploy/image/check.py")
    database = Database(
        name=DatabaseName("dummy"),
        driver=kind,
        members=(DatabaseMember(cluster=ClusterName("dummy"), region=REGION),),
        credentials_file=private_file("aws", AWS_CREDENTIALS),
    )
    driver = OpenDrivers(SystemClock())._open(database)
    if load_clients := DRIVER_CLIENTS[kind]:
        load_clients(driver)
    await driver.close()


async def check_notifier(kind: NotifierType) -> None:
    """apprise imports all its plugins for the first URL. The other types are HTTP requests of failover itself."""
    notifier = Notifier(name="dummy", type=kind, url=URL)
    if kind is NotifierType.APPRISE:
        notifier = replace(notifier, url="mailtos://dummy:dummy@example.invalid")
    await NetworkSender(SystemClock()).check(notifier)


# -- everything else that is loaded late -------------------------------------------------------------------------------


async def check_aws_credentials() -> None:
    from botocore.config import Config

    _, account = open_account(private_file("aws", AWS_CREDENTIALS), "", Config())
    for service in AWS_CREDENTIAL_SERVICES:
        account.client(service, region_name=REGION)


async def check_imports() -> None:
    """Imports each module of failover, and runs the import statements inside its functions too."""
    for module in pkgutil.walk_packages(failover.__path__, "failover."):
        if not module.name.endswith(".__main__"):
            import_module(module.name)
    for node in nodes_in(Path(failover.__path__[0])):
        if isinstance(node, ast.Import):
            for alias in node.names:
                import_module(alias.name)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            __import__(node.module, fromlist=[alias.name for alias in node.names])


async def check_kubernetes_models() -> None:
    if "Deployment" not in GeneratedModels().kinds("apps/v1"):
        raise LookupError("the package `kubernetes` has no model of a Deployment")


async def check_time_zones() -> None:
    zone_of("Europe/Berlin")


async def check_certificate_authorities() -> None:
    if not ssl.create_default_context().get_ca_certs():
        raise LookupError("the system trusts no certificate authority")


def parts() -> dict[str, Check]:
    """All checks by name. The lists are failover's own, so a new provider fails the build until it has a check."""
    return {
        **{f"dns/{name}": partial(check_provider, name) for name in CAPABILITIES},
        **{f"database/{kind}": partial(check_driver, kind) for kind in Driver if kind is not Driver.MANUAL},
        **{f"notifier/{kind}": partial(check_notifier, kind) for kind in NotifierType},
        "aws-credentials": check_aws_credentials,
        "kubernetes-models": check_kubernetes_models,
        "time-zones": check_time_zones,
        "certificate-authorities": check_certificate_authorities,
        "imports": check_imports,
    }


def forbid_network() -> list[str]:
    """Makes every network call of this process fail. Returns the list of attempts, because an SDK may swallow the error."""
    attempts: list[str] = []

    def refuse(event: str, _: tuple[Any, ...]) -> None:
        if event.startswith(NETWORK_EVENTS):
            attempts.append(event)
            raise PermissionError(f"the check of the image allows no network call ({event})")

    sys.addaudithook(refuse)
    return attempts


def run(checks: dict[str, Check]) -> int:
    """Prints a line for each check, and a traceback for each failure. Returns the exit code."""
    attempts, failed = forbid_network(), False
    with TemporaryDirectory() as folder:
        os.chdir(folder)
        # The SDKs would read the builder's own credentials, profiles and proxies.
        os.environ.clear()
        os.environ.update(HOME=folder, AWS_EC2_METADATA_DISABLED="true")
        for name, check in checks.items():
            attempts.clear()
            try:
                with asyncio.Runner() as runner:
                    runner.get_loop().run_until_complete(check())
                if attempts:
                    raise PermissionError(f"it tried a network call ({attempts[0]})")
            except Exception as error:  # Each SDK has errors of its own for a missing file.
                # `print_exc` would import the broken package again, and fail.
                traceback.print_tb(error.__traceback__)
                print(f"FAILED {name}: {error}", flush=True)
                failed = True
            else:
                print(f"ok {name}", flush=True)
    return int(failed)


if __name__ == "__main__":
    known = parts()
    if unknown := [name for name in sys.argv[1:] if name not in known]:
        sys.exit(f"{unknown[0]} is unknown; use one of {', '.join(known)}")
    sys.exit(run({name: known[name] for name in sys.argv[1:] or known}))
