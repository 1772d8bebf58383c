"""Measures the requests of moved clients that a new fault fails before any controller could have answered it."""

from collections.abc import Mapping

from .record import ClientTraffic, ServedPlace
from .reference import REACTION_S
from .rules import DETECTION_S


class SecondFaults:
    """Follows one application. Call `undetectable_share` each second."""

    def __init__(self, ttl_s: int) -> None:
        self._ttl_s = ttl_s
        self._before: Mapping[str, ServedPlace] = {}
        self._new_until: dict[str, float] = {}
        """By cluster: until when its latest fault can be neither detected nor answered."""

    def undetectable_share(self, now: float, fleet: ClientTraffic, untouched: ClientTraffic) -> float:
        """The share of the requests that fail in clusters with a new fault, beyond those that fail there in the untouched copy.

        The copy shows the faults, because it has no changes of the controller.
        """
        for name, place in untouched.endpoints.items():
            before = self._before.get(name, place)
            if place.answers < before.answers or place.carries < before.carries:
                # A dead cluster shows in a few probes. A partial failure has to be measured.
                detection_s = DETECTION_S if place.answers and place.carries else REACTION_S
                self._new_until[name] = now + detection_s + self._ttl_s
        self._before = untouched.endpoints
        newly_faulty = [name for name, until in self._new_until.items() if now < until]
        return max(0.0, fleet.failing_in(newly_faulty) - untouched.failing_in(newly_faulty))
