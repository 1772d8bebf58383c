"""Parses the certificates and keys of a kubeconfig, tolerating comments, wrapped lines and encodings with a byte order mark.

Clusters with the same certificates share a TLS context: a hundred default contexts would take 196 MB.
"""

import contextlib
import os
import re
import ssl
import tempfile
from functools import lru_cache
from pathlib import Path

from failover.kube.connection.config import CERTIFICATE, Lifetime
from failover.model.errors import LocalFault
from failover.policy.text import NotText, decode_text
from failover.tls_trust import client_context

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")
_KEY = re.compile(r"-----BEGIN ([A-Z0-9 ]*)PRIVATE KEY-----.+?-----END \1PRIVATE KEY-----", re.DOTALL)


def text_of(data: bytes) -> str:
    """Decodes a file, falling back to Latin-1. Only the ASCII parts matter, so comments may have any encoding."""
    try:
        return decode_text(data)
    except NotText:
        return data.decode("latin-1")


@lru_cache(maxsize=2048)
def parse_ca_bundle(data: bytes) -> str:
    """The certificates of a CA bundle as PEM. Raises LocalFault if it holds none that can be used."""
    blocks = _CERTIFICATE.findall(text_of(data))
    if not blocks:
        raise LocalFault("it holds no PEM certificate")
    try:
        _load(blocks)
    except ssl.SSLError as error:
        blocks = [one for one in blocks if _is_usable(one)]
        if not blocks:
            raise LocalFault(f"the CA bundle holds no certificate that can be used: {error}") from None
    return "\n".join(blocks) + "\n"


@lru_cache(maxsize=2048)
def authority_lifetime(ca_pem: str) -> Lifetime | None:
    """The lifetime of the bundle's last certificate to expire, or None if unknown. Others are ignored, because an old CA stays in
    the bundle during a rotation.
    """
    from cryptography.x509 import load_pem_x509_certificates

    try:
        last = max(load_pem_x509_certificates(ca_pem.encode()), key=lambda one: one.not_valid_after_utc)
    except ValueError:
        return None
    return Lifetime(
        "CA certificate", last.not_valid_before_utc.timestamp(), last.not_valid_after_utc.timestamp()
    )


def _load(blocks: list[str]) -> None:
    ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata="\n".join(blocks))


def _is_usable(block: str) -> bool:
    """Whether a certificate loads. A bundle with a broken certificate is still usable without it."""
    with contextlib.suppress(ssl.SSLError):
        _load([block])
        return True
    return False


@lru_cache(maxsize=2048)
def client_pair(certificate: bytes, key: bytes) -> tuple[str, str, Lifetime]:
    """A client's certificate chain and key as PEM, and how long the certificate is valid.

    Raises LocalFault if they cannot be used together.
    """
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_private_key
    from cryptography.x509 import load_pem_x509_certificate

    chain = _CERTIFICATE.findall(text_of(certificate))
    if not chain:
        raise LocalFault("the client certificate is not a PEM certificate")
    found = _KEY.search(text_of(key))
    if found is None:
        raise LocalFault("the client key is not a PEM private key")
    if "ENCRYPTED" in found.group():
        raise LocalFault(
            "the client key has a pass phrase, and failover cannot prompt for it: "
            "write a key without one (`openssl pkey -in KEY -out NEWKEY`)"
        )
    try:
        made = load_pem_x509_certificate(chain[0].encode())
        secret = load_pem_private_key(found.group().encode(), None, unsafe_skip_rsa_key_validation=True)
        shapes = (Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        fits = secret.public_key().public_bytes(*shapes) == made.public_key().public_bytes(*shapes)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        why = str(error).partition("\n")[0][:200]
        raise LocalFault(f"the client certificate or its key cannot be read: {why}") from None
    if not fits:
        raise LocalFault("the client certificate and the client key do not belong together")
    begins, ends = made.not_valid_before_utc.timestamp(), made.not_valid_after_utc.timestamp()
    return "\n".join(chain) + "\n", found.group() + "\n", Lifetime(CERTIFICATE, begins, ends)


@lru_cache(maxsize=512)
def tls_context(ca_pem: str, certificate_pem: str, key_pem: str) -> ssl.SSLContext:
    """A context that trusts what kubectl trusts. Raises LocalFault for certificates that cannot be used.

    Any certificate of the bundle is an anchor, also an intermediate or the server's own.
    """
    try:
        context = client_context(cadata=ca_pem or None)
        if certificate_pem:
            _load_pair(context, certificate_pem + key_pem)
    except (ssl.SSLError, ValueError) as error:
        raise LocalFault(f"the certificates are not usable: {error}") from None
    return context


def _load_pair(context: ssl.SSLContext, pem: str) -> None:
    """Loads a client certificate and key through a temporary file, because OpenSSL reads a chain only from a file. The file exists
    only during this call, and only this user can read it.
    """
    with tempfile.NamedTemporaryFile("w", suffix=".pem", delete=False) as file:
        os.fchmod(file.fileno(), 0o600)
        file.write(pem)
    try:
        context.load_cert_chain(file.name, password="")
    finally:
        Path(file.name).unlink()
