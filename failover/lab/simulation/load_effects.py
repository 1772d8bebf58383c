"""Ways in which moving clients hurts: pods that collapse, retries that add load, and errors that come with the clients.

All follow from the load alone, so a score can compute them without a simulated fleet.
"""

from collections import Counter
from collections.abc import Mapping

COLLAPSE_S = 5
"""Pods shed an overload for this long. Then their queues are full."""
RECOVERY_S = 30
"""Collapsed pods answer again after this long without overload."""
RETRIES_FOR_S = 120
"""In a seed, clients stop retrying where nothing has answered for this long. Else no change of DNS or replicas could end a
collapse in a full fleet.
"""


class CollapsingPods:
    """One application's pods, which answer nobody after an overload. Kubernetes still counts them as ready."""

    def __init__(self) -> None:
        self.down: set[str] = set()
        self._changing_s = Counter[str]()

    def pass_second(self, place: str, *, load: float, capacity: float) -> None:
        """Call it each second for each place. Both numbers are in replicas at their usual load."""
        overloaded = 0 < capacity < load - 1e-9
        self._changing_s[place] = 0 if overloaded == (place in self.down) else self._changing_s[place] + 1
        if self._changing_s[place] >= (COLLAPSE_S if overloaded else RECOVERY_S):
            self.down ^= {place}
            self._changing_s[place] = 0


class Strain:
    """The effect of collapses and retries on one application's capacity. Call `pass_second` each second for each place."""

    def __init__(self, *, collapses: bool, retries: int) -> None:
        self._pods = CollapsingPods() if collapses else None
        self._retries = retries
        self._attempts: dict[str, float] = {}
        self._silent_s = Counter[str]()

    def useful_share(self, place: str) -> float:
        """The part of the place's capacity that is left for first attempts."""
        if self._pods is not None and place in self._pods.down:
            return 0.0
        return 1 / self._attempts.get(place, 1.0)

    def pass_second(self, place: str, *, load: float, capacity: float, answers: float) -> None:
        """`load`: of first attempts. `capacity`: of the ready replicas. `answers`: the share that no other fault fails."""
        # Requests to a cluster that is down reach no pod.
        load = load if answers else 0.0
        carried = min(1.0, capacity * self.useful_share(place) / load) if load else 1.0
        failing = 1 - carried * answers if load else 0.0
        self._silent_s[place] = self._silent_s[place] + 1 if failing == 1 else 0
        retries = self._retries if self._silent_s[place] < RETRIES_FOR_S else 0
        # If half of the attempts fail, two retries make 1 + 1/2 + 1/4 attempts for each request.
        self._attempts[place] = sum(failing**retry for retry in range(retries + 1))
        if self._pods is not None:
            self._pods.pass_second(place, load=load * self._attempts[place], capacity=capacity)


def following_share(
    share: float, place: str, *, origin: str, usual: float, load: Mapping[str, float]
) -> float:
    """The share of a place's requests that fail, if the clients of `origin` fail `share` of all requests wherever they go.

    `usual` is the origin's load while it has all its clients.
    """
    stayed = min(1.0, load.get(origin, 0.0) / usual) if usual else 1.0
    return share * (stayed if place == origin else 1.0 - stayed) if load.get(place) else 0.0
