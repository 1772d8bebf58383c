"""A probe trusts the certificates that clients trust, also those without the extensions that RFC 5280 asks for."""

import ssl
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import aiohttp
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from failover.probes.tls import context_for
from tests.probes.servers import HOST, NAME, site

ROOT = Path(__file__).parents[2]


def bare_certificates(folder: Path) -> tuple[str, ssl.SSLContext]:
    """A CA's certificate, and a server that it has signed. Neither has a key identifier or a key usage."""
    ca_key, server_key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    ca_name, now = x509.Name.from_rfc4514_string("CN=private"), datetime.now(UTC)

    def signed(name: x509.Name, key: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType) -> bytes:
        validity = (now - timedelta(days=1), now + timedelta(days=1))
        builder = x509.CertificateBuilder(
            ca_name, name, key.public_key(), x509.random_serial_number(), *validity
        )
        certificate = builder.add_extension(extension, critical=False).sign(ca_key, hashes.SHA256())
        return certificate.public_bytes(serialization.Encoding.PEM)

    names = x509.SubjectAlternativeName([x509.DNSName(NAME)])
    key_pem = server_key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    pair = folder / "server.pem"
    pair.write_bytes(signed(x509.Name.from_rfc4514_string("CN=shop"), server_key, names) + key_pem)
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(pair)
    return signed(ca_name, ca_key, x509.BasicConstraints(ca=True, path_length=None)).decode(), server


async def test_a_private_ca_needs_no_key_identifiers(tmp_path: Path) -> None:
    ca_pem, server = bare_certificates(tmp_path)
    async with site(server) as shop, aiohttp.ClientSession() as session:

        async def status_with(trust: ssl.SSLContext, name: str = NAME) -> int:
            async with session.get(f"https://{HOST}:{shop.port}/", ssl=trust, server_hostname=name) as answer:
                return answer.status

        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await status_with(ssl.create_default_context(cadata=ca_pem))
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await status_with(context_for(ca_pem), "another.example.net")
        assert await status_with(context_for(ca_pem)) == 200


def test_no_client_uses_pythons_stricter_default() -> None:
    search = ["grep", "-rl", "--include=*.py", "create_default_context", "failover"]
    assert subprocess.check_output(search, cwd=ROOT, text=True).split() == ["failover/tls_trust.py"]
