"""Creates a certificate authority and issues TLS certificates, for an installation or a lab."""

import ipaddress
from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID


@dataclass(frozen=True, slots=True)
class Authority:
    key: ec.EllipticCurvePrivateKey
    certificate: x509.Certificate

    def issue(self, name: str, hosts: Collection[str], life: timedelta) -> dict[str, bytes]:
        """Return a certificate for both server and client use, and its key, as the data of a TLS Secret."""
        key = ec.generate_private_key(ec.SECP256R1())
        uses = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
        builder = _builder(name, key, self.key, life).issuer_name(self.certificate.subject)
        builder = builder.add_extension(x509.SubjectAlternativeName(map(_alternative, hosts)), critical=False)
        signed = builder.add_extension(uses, critical=False).sign(self.key, hashes.SHA256())
        return {"tls.crt": pem_of([signed]), "tls.key": pem_of_key(key)}


def new_authority(name: str, life: timedelta) -> Authority:
    key = ec.generate_private_key(ec.SECP256R1())
    builder = _builder(name, key, key, life, is_ca=True).issuer_name(_name(name))
    usage = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
    return Authority(key, builder.add_extension(usage, critical=True).sign(key, hashes.SHA256()))


def certificates_in(pem: bytes) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(pem)
    except ValueError:
        return []


def pem_of(certificates: Iterable[x509.Certificate]) -> bytes:
    """Return the certificates as sorted PEM, so that the same set always gives the same text."""
    return b"".join(sorted({one.public_bytes(serialization.Encoding.PEM) for one in certificates}))


def has_signed(authority: x509.Certificate, certificate: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def is_good_for(pem: bytes, hosts: Collection[str], left: timedelta) -> bool:
    """Whether the first certificate covers all `hosts` and stays valid for longer than `left`."""
    for found in certificates_in(pem)[:1]:
        named = [
            name
            for one in found.extensions
            if isinstance(one.value, x509.SubjectAlternativeName)
            for name in one.value
        ]
        return (
            all(_alternative(one) in named for one in hosts)
            and found.not_valid_after_utc - datetime.now(UTC) > left
        )
    return False


def _alternative(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


def _builder(
    name: str,
    key: ec.EllipticCurvePrivateKey,
    signer: ec.EllipticCurvePrivateKey,
    life: timedelta,
    *,
    is_ca: bool = False,
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(_name(name))
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - min(life / 100, timedelta(days=1)))
        .not_valid_after(now + life)
        .add_extension(x509.BasicConstraints(ca=is_ca, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False
        )
    )


def pem_of_key(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


SESSION_KEY_FILE = "session.key"
"""The key that signs sessions. Unless an option says otherwise, it lies beside the TLS key."""


def new_session_key() -> bytes:
    """An Ed25519 private key in PEM."""
    return ed25519.Ed25519PrivateKey.generate().private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
