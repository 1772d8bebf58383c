"""The interface through which failover moves traffic at a global load balancer or with routing controls, instead of in DNS
records. Each vendor implements `BalancerVendor`.

A "board" (`GlobalBalancer`) is one load balancer, profile or control panel. Its "members" (`BalancerTarget`, in `positions`)
are the pools, endpoints or routing controls that lead to clusters. A "baseline" is how the owner had set a member before
failover changed it; a failback restores it.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from failover.model.codec import later
from failover.model.members import Weight
from failover.model.zones import Zone

ANY_NAME = ""
"""Used as the DNS name of a board whose vendor does not report one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancerTarget:
    """The state of one pool, endpoint or routing control. `key`: the vendor's stable id. `name`: as used in `steer`.

    `weight`: the owner's weight while on; 0 if the member cannot serve even then, and failover leaves it unchanged. `rank`:
    only enabled members of the lowest rank get traffic. `fault`: why the member may get no traffic. `resource`: its Terraform
    resource, if any. `dial`: its traffic percentage, if any.
    """

    key: str
    name: str
    on: bool
    targets: tuple[str, ...] = ()
    weight: Weight = 1
    rank: int = 0
    fault: str = field(default="", compare=False)
    resource: str = ""
    dial: Weight | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class GlobalBalancer:
    """One load balancer, profile or control panel. `key`: its stable id.

    `obstacle`: why it cannot be steered, with the remedy. `note`: the vendor's undo data, stored before a change. `raw`: the
    vendor's response, for `set`. `successors`: maps old to new keys of recreated members. `left`: a message about what failback
    cannot undo. `by_place`: routing depends on the client's location.
    """

    key: str
    positions: tuple[BalancerTarget, ...]
    ttl: int
    obstacle: str = ""
    note: str = ""
    raw: Any = field(default=None, compare=False)
    successors: Mapping[str, str] = field(default_factory=dict)
    left: str = ""
    by_place: bool = False

    @property
    def states(self) -> dict[str, Weight]:
        """Maps each member's key to its traffic dial or, if it has none, to whether it is on."""
        return {one.key: one.on if one.dial is None else one.dial for one in self.positions}

    @property
    def has_dials(self) -> bool:
        return any(one.dial is not None for one in self.positions)


@dataclass(frozen=True, slots=True, kw_only=True)
class Dial:
    """A traffic dial that failover has changed. `written`: the value that it set; during a change, the old one too."""

    key: str
    baseline: Weight
    written: tuple[Weight, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class TargetBaselines:
    """The baseline states of the members that failover has changed on one board.

    `rests_on`: whether the owner had each member on. `pending`: members of a change not seen to finish. `known`: each member's
    name and targets, to recognise it under a new key. `unable`: members that could not serve at the last change. `dials`:
    replaces `rests_on` for traffic dials.
    """

    rests_on: dict[str, bool] = field(default_factory=dict)
    pending: tuple[str, ...] = ()
    note: str = ""
    known: dict[str, tuple[str, ...]] = field(default_factory=dict)
    unable: tuple[str, ...] = ()
    dials: tuple[Dial, ...] = later(())

    def under(self, successors: Mapping[str, str]) -> TargetBaselines:
        """Returns a copy with the old keys replaced by their successors, also inside the JSON of `note`."""
        note = self.note
        for old, new in successors.items():
            note = note.replace(f'"{old}"', f'"{new}"')
        return replace(
            self,
            rests_on={successors.get(key, key): on for key, on in self.rests_on.items()},
            pending=tuple(successors.get(key, key) for key in self.pending),
            note=note,
        )


class BalancerVendor(ABC):
    """One vendor. Its methods block, send each change once, and raise the errors of `model.errors` only.

    `before_change`: has to be called after the last wait before a change is sent.
    """

    per_call = 1
    """The most members that one call sets. It sets all of them or none."""
    restates = False
    """True if `touch` must send the states, and so could undo a concurrent change."""
    touched = ""
    """Names the fields that the selftest writes again, for its report."""
    by_name = False
    """True if members are matched by name: they have no targets, and several DNS names share the board."""
    hides_off = False
    """True if a disabled member is known only from the saved baseline, and a person can partly restore it."""
    requests_per_s, burst = 1.0, 20.0
    hosts: Collection[str] = ()
    """The addresses and host names of the fleet's clusters, for a vendor whose members name their targets otherwise."""
    terraform = ("", "")
    """The Terraform resource type (unless each member names its own), and its attributes that failover changes."""

    def __init__(self, entry: Zone, before_change: Callable[[], None]) -> None:
        self._entry, self._before_change = entry, before_change
        self._where = f"zone {entry.name}"

    @abstractmethod
    def boards(self, remembered: Mapping[str, TargetBaselines]) -> dict[str, GlobalBalancer]:
        """Reads all boards, keyed by absolute DNS name or `ANY_NAME`. `remembered` has the saved baselines, by board key."""

    @abstractmethod
    def set(self, board: GlobalBalancer, states: Mapping[str, Weight]) -> None:
        """Sets the members in `states`, at most `per_call`, on a board that was just read."""

    @abstractmethod
    def touch(self, board: GlobalBalancer, keys: Sequence[str]) -> None:
        """Test write access: send the same call as `set` for these members of a freshly listed board, without affecting traffic."""

    def check_api_endpoints(self) -> dict[str, str]:
        """Tests each endpoint of an API that has several. Maps the endpoint to its error, or "". Never raises TargetError."""
        return {}
