"""Decides which servers' certificates failover trusts."""

import ssl


def client_context(*, cafile: str | None = None, cadata: str | bytes | None = None) -> ssl.SSLContext:
    """Verifies servers with these certificates, or else with the system's.

    Python's default also refuses a certificate that lacks a key identifier or a key usage, as those of many private CAs do.
    Browsers, curl and kubectl accept it, so a probe that refused it would report an outage that no client sees.
    """
    context = ssl.create_default_context(cafile=cafile, cadata=cadata)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
