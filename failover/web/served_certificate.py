"""The certificate of a listener. A renewed one is served from the next connection on, without a restart."""

import ssl
import time
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from failover.fingerprints import fingerprint
from failover.model.errors import LocalFault
from failover.model.expiry import ExpiryStage, expiry_stage
from failover.secret_files import read_private_file

CHECK_EVERY_S = 1.0
MISMATCH_GRACE_S = 10.0
"""Certificate and key are written one after the other; for a moment they do not match."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _LoadedCertificate:
    context: ssl.SSLContext
    begins: datetime
    ends: datetime


class ServedCertificate:
    """A certificate chain and its key, as PEM files. The last pair that could be used stays in force."""

    def __init__(self, certificate: Path, key: Path) -> None:
        """Raises LocalFault if the files cannot be used."""
        self._files = (certificate, key)
        self._seen = fingerprint(self._files)
        self._served = _load(certificate, key)
        self._checked = time.monotonic()
        self._refused_since = 0.0
        self._refusal = ""

    def context(self) -> ssl.SSLContext:
        """The TLS context for the next connection."""
        now = time.monotonic()
        if now - self._checked >= CHECK_EVERY_S:
            self._checked = now
            self._follow(now)
        return self._served.context

    def warning(self, now: datetime) -> str:
        """Returns a warning if the certificate is expiring or its renewal cannot be loaded, otherwise ""."""
        self.context()
        served = self._served
        ends = f"{served.ends:%Y-%m-%d %H:%M} UTC"
        if self._refusal and time.monotonic() - self._refused_since >= MISMATCH_GRACE_S:
            return (
                "the renewed certificate cannot be used, so the controller still serves the "
                f"old one, which expires on {ends}: {self._refusal}"
            )
        if served.ends <= now:
            return f"the certificate {self._files[0]} expired on {ends}, so vantages cannot connect"
        return _expiry_warning(self._files[0], served.begins, served.ends, now)

    def pages(self, now: datetime) -> bool:
        """Whether the served certificate expires soon enough to page."""
        return (
            expiry_stage(self._served.ends - now, self._served.ends - self._served.begins)
            is ExpiryStage.PAGES
        )

    def _follow(self, now: float) -> None:
        """Reload the certificate and key if their files have changed. If that fails, keep the old pair and remember the error."""
        seen = fingerprint(self._files)
        if seen == self._seen:
            return
        self._seen = seen
        try:
            self._served = _load(*self._files)
        except LocalFault as error:
            self._refused_since = self._refused_since if self._refusal else now
            self._refusal = str(error)
        else:
            self._refusal = ""


def warning_of(file: Path, now: datetime, *, bundle: bool = False) -> str:
    """Returns the warning about a certificate file that we do not serve; "" if there is none. `bundle`: see `_validity_period`."""
    life = _validity_period(file, bundle=bundle)
    return (
        _expiry_warning(file, *life, now)
        if life
        else f"{file} holds no certificate that can be read, so the expiry date is unknown"
    )


def is_expiry_urgent(file: Path, now: datetime, *, bundle: bool = False) -> bool:
    life = _validity_period(file, bundle=bundle)
    return life is not None and expiry_stage(life[1] - now, life[1] - life[0]) is ExpiryStage.PAGES


def _validity_period(file: Path, *, bundle: bool) -> tuple[datetime, datetime] | None:
    """Returns the validity period of the file's first certificate, or None if unreadable.

    For a `bundle` of CAs, uses the CA that expires last, because the old CA stays in the file during a rotation.
    """
    from cryptography.x509 import load_pem_x509_certificates

    try:
        found = load_pem_x509_certificates(file.read_bytes())
    except OSError, ValueError:
        return None
    one = max(found, key=lambda one: one.not_valid_after_utc) if bundle else found[0]
    return one.not_valid_before_utc, one.not_valid_after_utc


def _expiry_warning(file: Path, begins: datetime, ends: datetime, now: datetime) -> str:
    if not expiry_stage(ends - now, ends - begins):
        return ""
    return f"the certificate {file} {'expired' if ends <= now else 'expires'} on {ends:%Y-%m-%d %H:%M} UTC"


def _load(certificate: Path, key: Path) -> _LoadedCertificate:
    from cryptography.x509 import load_pem_x509_certificate

    read_private_file(key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_cert_chain(certificate, key, password=lambda: b"")  # never ask at a terminal
        found = load_pem_x509_certificate(certificate.read_bytes())
    except (ssl.SSLError, OSError, ValueError) as error:
        raise LocalFault(f"the certificate {certificate} and the key {key} cannot be used: {error}") from None
    return _LoadedCertificate(
        context=context, begins=found.not_valid_before_utc, ends=found.not_valid_after_utc
    )
