"""Probes endpoints and API servers: decides which probes to send and when, and classifies responses and errors.

This package must not contain votes and verdicts (see `health`), credentials, or anything that changes external systems.
"""

from failover.model.probe_addresses import why_probe_forbidden
from failover.probes.cadence import ProbeRunner
from failover.probes.definitions import build_definitions, build_kept_targets
from failover.probes.kept_client import Dialer
from failover.probes.prober import ProberSet
from failover.probes.references import SelfCheck

__all__ = [
    "Dialer",
    "ProbeRunner",
    "ProberSet",
    "SelfCheck",
    "build_definitions",
    "build_kept_targets",
    "why_probe_forbidden",
]
