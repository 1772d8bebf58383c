"""Reads the header values and the client certificate of a probe. Every probe reads them anew, so they rotate without a restart.

No message quotes a file's content.
"""

import hashlib
import ssl
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path

from failover.model.errors import LocalFault
from failover.model.observation import ProbeDefinition
from failover.model.probe_options import ProbeOptions, file_name
from failover.secret_files import read_header_value, read_private_file

FindSecret = Callable[[str], Path]
"""Maps a path of the policy to a file on this machine. Raises LocalFault."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadedProbeSecrets:
    """The headers of a request, and its TLS context if the default one does not fit."""

    headers: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    tls: ssl.SSLContext | None = None


ANONYMOUS = LoadedProbeSecrets()


def secrets_in(folder: Path | None) -> FindSecret:
    """Finds files only by name in a vantage's `--secrets` folder, so that a controller cannot make it send any other file."""

    def find(path: str) -> Path:
        if folder is None:
            raise LocalFault(f"the probe needs {file_name(path)}, but the vantage runs without --secrets")
        return folder / file_name(path)

    return find


def read_credentials(definition: ProbeDefinition, find: FindSecret) -> LoadedProbeSecrets:
    """Raises LocalFault if a file is missing or unusable."""
    if definition.options is None:
        return ANONYMOUS
    return read_secrets(definition.options, definition.ca_pem, find)


def read_secrets(options: ProbeOptions, ca_pem: str, find: FindSecret = Path) -> LoadedProbeSecrets:
    """For a probe, or for the queries to a Prometheus. Raises LocalFault."""
    is_grpc = options.grpc_service is not None
    headers = tuple(
        (one.name, read_header_value(find(one.file)) if one.file else one.value) for one in options.headers
    )
    if not options.certificate_file:
        tls = _context(ca_pem, None, grpc=True) if is_grpc else None
        return LoadedProbeSecrets(headers=headers, tls=tls)
    certificate, key = find(options.certificate_file), find(options.key_file)
    pem = read_private_file(certificate, "client certificate", others_may_read=True)
    _require_valid(certificate, pem)
    version = hashlib.sha256(pem + read_private_file(key, "client key")).digest()
    tls = _context(ca_pem, (certificate, key, version), grpc=is_grpc)
    return LoadedProbeSecrets(headers=headers, tls=tls)


def _require_valid(path: Path, pem: bytes) -> None:
    from failover.authority import certificates_in  # most vantages never need to load `cryptography`

    for one in certificates_in(pem)[:1]:
        begins, ends = one.not_valid_before_utc, one.not_valid_after_utc
        if not begins <= datetime.now(UTC) <= ends:
            raise LocalFault(f"the client certificate {path} is valid only from {begins:%F} to {ends:%F}")


@lru_cache(maxsize=256)
def _context(ca_pem: str, client: tuple[Path, Path, bytes] | None, *, grpc: bool) -> ssl.SSLContext:
    """`client`: the certificate, its key, and a digest of both, so that a rotation makes a new context."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if client is not None:
        certificate, key, _ = client
        try:
            context.load_cert_chain(certificate, key, password="")  # None would prompt on the terminal
        except OSError:
            raise LocalFault(
                f"{certificate} and {key} are not a PEM certificate and its unencrypted key"
            ) from None
    if ca_pem:
        try:
            context.load_verify_locations(cadata=ca_pem)
        except ssl.SSLError:
            raise LocalFault("the CA bundle is not usable") from None
    else:
        context.load_default_certs()
    if grpc:
        context.set_alpn_protocols(["h2"])
    return context
