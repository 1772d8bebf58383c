"""Creates the TLS contexts for probes, and caches one per CA bundle, because each costs half a megabyte and some milliseconds."""

import asyncio
import ssl
import time
from functools import lru_cache

from failover.model.expiry import Validity
from failover.tls_trust import client_context


@lru_cache(maxsize=256)
def context_for(ca_pem: str) -> ssl.SSLContext:
    """A context that verifies certificates with this bundle; with the system's for "".

    Raises ValueError for a broken bundle: that is our fault, and must not count as a TLS error of the target.
    """
    if not ca_pem:
        return client_context()
    try:
        return client_context(cadata=ca_pem)
    except ssl.SSLError as error:
        raise ValueError(f"the probe's CA bundle is not usable: {error}") from None


@lru_cache(maxsize=256)
def context_for_checks(ca_pem: str) -> ssl.SSLContext:
    """Returns a context that trusts both the system's CAs and this bundle, because an application's CA may differ from its
    cluster's.
    """
    if not ca_pem:
        return context_for("")
    context_for(ca_pem)  # raises for a broken bundle
    context = client_context()
    context.load_verify_locations(cadata=ca_pem)
    return context


def expiring_certificate(transport: asyncio.BaseTransport | None) -> Validity | None:
    """The validity of the server's certificate if its renewal is overdue. Reports stay small by leaving out the others."""
    if transport is None or not (shown := transport.get_extra_info("peercert")):
        return None
    validity = _validity(shown["notBefore"], shown["notAfter"])
    return validity if validity.is_renewal_overdue(time.time()) else None


@lru_cache(maxsize=8192)
def _validity(begins: str, ends: str) -> Validity:
    return Validity(not_before=ssl.cert_time_to_seconds(begins), not_after=ssl.cert_time_to_seconds(ends))
