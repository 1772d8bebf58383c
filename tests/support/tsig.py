"""TSIG keys for the name servers of tests."""

import os

import dns.name
import dns.tsig


def new_key(name: str = "failover-lab", algorithm: str = "hmac-sha256") -> dns.tsig.Key:
    """A TSIG key with a fresh secret of 256 bits."""
    return dns.tsig.Key(dns.name.from_text(name), os.urandom(32), dns.name.from_text(algorithm))
