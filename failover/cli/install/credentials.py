"""Creates and renews each component's Secret, with its trusted CAs, certificate and token. Controllers also share the
key that signs sessions.

A `part` is a component, such as the controller or etcd. A `site` is a cluster of the installation.
"""

import hashlib
from collections.abc import Iterable, Mapping
from datetime import timedelta
from pathlib import Path
from typing import Any

from failover import authority
from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install import ca_file
from failover.cli.install.options import InstallOptions
from failover.cli.install.site import Site, host_and_port
from failover.cli.install.survey import Layout
from failover.model.expiry import WARNS_BEFORE
from failover.rendering.releases import NAMESPACE
from failover.web.tokens import new_token

CERTIFICATE_LIFETIME, RENEWED_BEFORE = timedelta(days=730), WARNS_BEFORE
LOCAL_MEMBER = f"failover-etcd.{NAMESPACE}.svc"


def etcd_host_alias(cluster: str) -> str:
    """Return the chart's host name for an etcd member, which stays the same if its load balancer is replaced."""
    return f"failover-member-{hashlib.sha256(cluster.encode()).hexdigest()[:8]}"


def peer_urls(address: Mapping[str, Any]) -> list[str]:
    return [
        f"https://{etcd_host_alias(address['name'])}:{address['peerPort']}",
        f"https://{host_and_port(address, 'peerPort')}",
    ]


class InstallKeys:
    """Works out which certificates and tokens each component needs, and writes them to the components' Secrets.

    `_held` is each Secret's current content, and `trust` the PEM bundle of the CAs that all components accept. Raises Stop if a
    certificate is needed and this machine lacks the CA's key.
    """

    def __init__(self, layout: Layout, folder: Path, fleet: str, wanted: InstallOptions) -> None:
        self._folder, self._fleet, self._renew = folder, fleet, wanted.renew or wanted.new_ca
        self._held = {
            (site, part): site.secret(part) for site in layout.sites for part in _with_secrets(site)
        }
        self._tokens = {key: held.get("token") or new_token().encode() for key, held in self._held.items()}
        self._session_key = _session_key(self._held.values(), renew=wanted.new_session_key)
        self._authority = ca_file.read_authority(folder)
        self._trusted, leaves = (
            [one for held in self._held.values() for one in authority.certificates_in(held.get(name, b""))]
            for name in ("ca.crt", "tls.crt")
        )
        foreign = bool(self._trusted) and (
            self._authority is None or self._authority.certificate not in self._trusted
        )
        if foreign and not wanted.new_ca:
            self._authority = None
        if foreign and not wanted.new_ca and (needing := self._parts_needing_certificate()):
            raise Stop(
                exit_codes.ERROR,
                f"{needing[0][0].name} needs a new certificate, but the key of the fleet's CA is not in "
                f"{folder / ca_file.FILE}. Nothing was changed.\n"
                "  Copy the key from the machine that installed the fleet. If the key is lost, add "
                "--new-ca: other people's client files, and vantages outside the clusters, then need the "
                "new CA.",
            )
        if self._renew:
            self._trusted = [
                one for one in self._trusted if any(authority.has_signed(one, leaf) for leaf in leaves)
            ]

    @property
    def trust(self) -> bytes:
        return authority.pem_of([*self._trusted, *([self._authority.certificate] if self._authority else [])])

    def token(self, site: Site, part: str) -> str:
        return self._tokens[site, part].decode().strip()

    def news(self, site: Site) -> list[str]:
        """Describe the changes to this cluster's Secrets, for the plan."""
        found = (
            ["new certificates"] if any(one is site for one, _ in self._parts_needing_certificate()) else []
        )
        held_key = self._held.get((site, "controller"), {}).get(authority.SESSION_KEY_FILE)
        if held_key not in (None, self._session_key):
            found.append("new session key, which ends its sessions")
        return found or (
            ["Secrets"]
            if any(self._content(site, part) != self._held[site, part] for part in _with_secrets(site))
            else []
        )

    def make_authority(self) -> bool:
        """Create a CA if one is needed. Returns whether any existing Secret does not trust the CA yet."""
        if self._authority is None and self._parts_needing_certificate():
            self._authority = ca_file.make_authority(self._folder, self._fleet)
        own_authority = self._authority
        return own_authority is not None and any(
            held and own_authority.certificate not in authority.certificates_in(held.get("ca.crt", b""))
            for held in self._held.values()
        )

    def write(self, *, trust_only: bool = False) -> None:
        """Write the Secrets. `trust_only`: keep the old certificates, because some components would reject new ones."""
        needing = [] if trust_only else self._parts_needing_certificate()
        for (site, part), held in self._held.items():
            content = self._content(site, part)
            if (site, part) in needing:
                assert self._authority is not None
                content |= self._authority.issue(f"failover-{part}", _hosts(site, part), CERTIFICATE_LIFETIME)
            if content != held and (held or not trust_only):
                site.write_secret(part, content)
                self._held[site, part] = content

    def _content(self, site: Site, part: str) -> dict[str, bytes]:
        return (
            self._held[site, part]
            | {"ca.crt": self.trust}
            | ({} if part == "etcd" else {"token": self._tokens[site, part]})
            | ({authority.SESSION_KEY_FILE: self._session_key} if part == "controller" else {})
        )

    def _parts_needing_certificate(self) -> list[tuple[Site, str]]:
        return [
            (site, part)
            for (site, part), held in self._held.items()
            if part in ("controller", "etcd")
            and (
                self._renew
                or site.address is None
                or not authority.is_good_for(held.get("tls.crt", b""), _hosts(site, part), RENEWED_BEFORE)
            )
        ]


def _session_key(secrets: Iterable[Mapping[str, bytes]], *, renew: bool) -> bytes:
    """The controllers' common key. If they differ, a replacement was interrupted, and no old key may come back."""
    keys = {secret[authority.SESSION_KEY_FILE] for secret in secrets if authority.SESSION_KEY_FILE in secret}
    return keys.pop() if len(keys) == 1 and not renew else authority.new_session_key()


def _with_secrets(site: Site) -> list[str]:
    """The components that have a Secret. Every controller gets a backup token, so that a later schedule works at once."""
    return [*site.parts, *(["backup"] if "controller" in site.parts else [])]


def _hosts(site: Site, part: str) -> list[str]:
    assert site.address is not None
    return [
        site.address["host"],
        "localhost",
        "127.0.0.1",
        *((etcd_host_alias(site.name), LOCAL_MEMBER) if part == "etcd" else ()),
    ]
