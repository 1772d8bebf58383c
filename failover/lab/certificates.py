"""Creates the lab's TLS certificates: an authority, and a server certificate for loopback and the lab's names. Valid
for a day.
"""

import datetime
import ssl
from dataclasses import dataclass
from pathlib import Path

from failover.authority import SESSION_KEY_FILE, new_authority, new_session_key, pem_of

VALID = datetime.timedelta(days=1)


@dataclass(frozen=True, slots=True, kw_only=True)
class LabCertificates:
    """Paths of the authority's certificate, and of the server's certificate and key."""

    authority: Path
    certificate: Path
    key: Path

    def server(self) -> ssl.SSLContext:
        """The TLS context of a server."""
        return server_context(self.certificate, self.key)


def server_context(certificate: Path, key: Path) -> ssl.SSLContext:
    """The TLS context of a server of the lab. Most of a lab's CPU is handshakes.

    It takes the curve that a client offers, since asking for another costs a round trip. It issues no session tickets: probes
    never resume a session.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    context.num_tickets = 0
    return context


def write_certificates(folder: Path, addresses: list[str], names: list[str]) -> LabCertificates:
    """Create and write all files. The keys have mode 0600."""
    authority = new_authority("failover lab authority", VALID)
    issued = authority.issue("failover lab", [*names, *addresses], VALID)
    found = LabCertificates(
        authority=folder / "ca.pem", certificate=folder / "server.pem", key=folder / "server.key"
    )
    found.authority.write_bytes(pem_of([authority.certificate]))
    found.certificate.write_bytes(issued["tls.crt"])
    found.key.touch(mode=0o600)
    found.key.write_bytes(issued["tls.key"])
    (folder / SESSION_KEY_FILE).touch(mode=0o600)
    (folder / SESSION_KEY_FILE).write_bytes(new_session_key())
    return found
