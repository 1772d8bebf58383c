"""Decides which single requests fail in a cluster that is up: on the network, at the ingress, or behind a healthy ingress."""

from collections.abc import Mapping
from enum import StrEnum
from random import Random

from .behaviour import HEALTH_PATH
from .fault_layers import Layers, Undo


class RequestFault(StrEnum):
    NETWORK = "network"
    """Requests into a region time out, and so do the probes that its vantage sends to other regions."""
    INGRESS = "ingress"
    """Requests time out before the ingress, so the cluster's probe fails too."""
    PODS = "pods"
    """The ingress passes the cluster's probe, but the application answers with errors on every path."""
    DEPENDENCY = "dependency"
    """The same, except on `HEALTH_PATH`."""
    SLOW = "slow"
    """The application answers later than its clients wait, except on `HEALTH_PATH`."""


BEHIND_INGRESS = (RequestFault.PODS, RequestFault.DEPENDENCY, RequestFault.SLOW)
LATE_FACTOR = 1.5
"""A slow answer takes this multiple of the time that clients wait."""


class RequestFaults:
    """The faults that hit a share of the requests. Overlapping faults hit independently of each other.

    A `place` is a region for `NETWORK`, and otherwise a cluster. Only faults behind the ingress name an application.
    """

    def __init__(self, seed: int) -> None:
        self._layers = Layers()
        self._dice = Random(f"requests/{seed}")  # noqa: S311 - reproducible, not secret
        self.load: dict[str, Mapping[str, float]] = {}
        """By application and cluster: the clients that go there, as replicas at their usual load. Empty unless probes feel load."""
        self.failed_at: dict[tuple[str, str], float] = {}
        """By cluster and application: when such a fault, or overload, was last seen to fail requests."""
        self.overloaded_since: dict[tuple[str, str], float] = {}
        """By cluster and application: since when requests fail there for lack of replicas."""

    def put(self, kind: RequestFault, place: str, application: str, share: float) -> Undo:
        return self._layers.put((kind, place, application), share)

    def spared(self, place: str, application: str, *kinds: RequestFault) -> float:
        """The share of requests that none of these faults hits."""
        if not self._layers:
            return 1.0
        spared = 1.0
        for kind in kinds:
            for _, share in self._layers.get((kind, place, application), ()):
                spared *= 1.0 - share
        return spared

    def without_error(self, cluster: str, application: str, path: str) -> float:
        """The share of requests for this path that the application answers without an error."""
        needed = () if path == HEALTH_PATH else (RequestFault.DEPENDENCY,)
        return self.spared(cluster, application, RequestFault.PODS, *needed)

    def passes(self, share: float) -> bool:
        """Draw whether one request belongs to the share that succeeds."""
        return self._dice.random() < share

    def is_late(self, cluster: str, application: str, path: str) -> bool:
        """Draw whether the answer to one request is slow."""
        in_time = self.spared(cluster, application, RequestFault.SLOW)
        return path != HEALTH_PATH and in_time < 1 and not self.passes(in_time)
