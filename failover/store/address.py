"""Parses the address of a store on etcd, and saves it in the state directory. Uses only the standard library."""

import ipaddress
import json
import re
from dataclasses import asdict, dataclass
from pathlib import Path

from failover.model.errors import StoreUnavailable, UsageError

SCHEME = "etcd://"
ADDRESS_FILE = "etcd.json"
_ENDPOINT = re.compile(r"(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9_.-]+):([0-9]{1,5})")


@dataclass(frozen=True, slots=True, kw_only=True)
class EtcdAddress:
    """The endpoints and key prefix of a store on etcd. `ca`, `certificate`, `key`: absolute paths of PEM files, or ""."""

    endpoints: tuple[str, ...]
    prefix: str
    ca: str = ""
    certificate: str = ""
    key: str = ""

    def __str__(self) -> str:
        return f"{SCHEME}{','.join(self.endpoints)}/{self.prefix}"


def parse_address(
    url: str, ca: Path | None = None, certificate: Path | None = None, key: Path | None = None
) -> EtcdAddress:
    """Parses `etcd://HOST:PORT,.../PREFIX` and its TLS options. Raises UsageError."""
    hosts, _, prefix = url.removeprefix(SCHEME).partition("/")
    found = [_ENDPOINT.fullmatch(one.strip()) for one in hosts.split(",")]
    endpoints = [one for one in found if one and 0 < int(one[2]) < 65536]
    if (
        not url.startswith(SCHEME)
        or len(endpoints) < len(found)
        or not re.fullmatch(r"[\w./-]{1,200}", prefix := prefix.strip("/"))
    ):
        raise UsageError(
            f"invalid store address {url!r}: expected {SCHEME}HOST:PORT,HOST:PORT,HOST:PORT/PREFIX"
        )
    if (certificate is None) != (key is None) or (key and not ca):
        raise UsageError("--store-cert and --store-key must be used together, and require --store-ca")
    if ca is None and not all(_is_loopback(one[1]) for one in endpoints):
        raise UsageError(
            "etcd on another machine needs TLS, because anyone who can write to etcd can move traffic: pass --store-ca"
        )
    files = {
        name: str(path.absolute())
        for name, path in (("ca", ca), ("certificate", certificate), ("key", key))
        if path
    }
    return EtcdAddress(endpoints=tuple(dict.fromkeys(one[0] for one in endpoints)), prefix=prefix, **files)


def _is_loopback(host: str) -> bool:
    try:
        return host == "localhost" or ipaddress.ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return False


def saved_address(state: Path) -> EtcdAddress | None:
    """Returns the address last given to `failover run`, or None. Raises StoreError."""
    try:
        data = json.loads((state / ADDRESS_FILE).read_bytes())
        return EtcdAddress(
            endpoints=tuple(data["endpoints"]),
            **{name: data[name] for name in ("prefix", "ca", "certificate", "key")},
        )
    except FileNotFoundError, NotADirectoryError:
        return None
    except (OSError, ValueError, TypeError, KeyError) as error:
        raise StoreUnavailable(
            f"{state / ADDRESS_FILE} cannot be read ({error}): remove it, and start `failover run --store`"
        ) from None


def save_address(state: Path, address: EtcdAddress) -> None:
    """Saves the address in the state directory. Raises OSError."""
    state.mkdir(mode=0o700, parents=True, exist_ok=True)
    (draft := state / f".{ADDRESS_FILE}").write_text(json.dumps(asdict(address)))
    draft.replace(state / ADDRESS_FILE)
