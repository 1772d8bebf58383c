"""Reads the shape of an outage from its file: the fleet, and which faults hold in which region at each second."""

from collections.abc import Collection, Mapping
from functools import cached_property
from math import ceil, inf
from pathlib import Path
from typing import Any, Literal, Self

import yaml
from pydantic import BaseModel, ConfigDict, Field, PositiveInt, ValidationError, model_validator

from failover.lab.simulation.fleet import REPLICAS
from failover.model.ids import ClusterName

FOLDER, FLEETS_FOLDER = Path(__file__).parent / "shapes", Path(__file__).parent / "fleets"
REGIONS = ("north", "south", "west", "east", "centre")
CLUSTERS = {region: ClusterName(f"{region}-a1") for region in REGIONS[:3]}
"""The clusters of the default fleet."""
APPLICATIONS = ("shop", "cart", "search")
TTL_S, POD_START_S = 60, 30
SURGE_RAMP_S = 60
PLAYED_AFTER_REPAIR_MINUTES = 6
"""A minute longer than an overload may outlast the faults."""
REPLACED_AFTER_S = 300
"""Kubernetes replaces the pods of a lost node after this time."""
ROLLING = {"rollout": (4, 1), "node-upgrade": (3, 30)}
"""By kind: in how many batches a cluster's pods restart, and the seconds between two batches."""
BEFORE_PODS, IN_PODS = ("dead", "network", "ingress"), ("pods", "dependency", "slow")
BLOCK_PODS = ("full", "no-new-pods")
Kind = Literal[
    "dead", "network", "ingress", "pods", "dependency", "slow",
    "api-server", "no-new-pods", "dns-api", "controller-dead", "controller-cut-off", "etcd-cut-off",
    "bad-clients", "false-alarm", "full",
    "surge", "weak", "pods-lost", "rollout", "node-upgrade",
]  # fmt: skip


class ShapeError(ValueError):
    """The file holds no valid shape. The message names the file and the field."""


class Fleet(BaseModel):
    """The regions, replicas and clients; docs/development/outages.md explains the fields."""

    model_config = ConfigDict(frozen=True, extra="forbid", allow_inf_nan=False)

    regions: Literal[2, 3, 5] = 3
    routing: Literal["plain", "weighted", "latency", "standby"] = "plain"
    clients: tuple[PositiveInt, ...] = ()
    replicas: int = Field(default=REPLICAS, gt=0)
    standby: int = Field(default=0, ge=0)
    headroom: float = Field(default=1.5, gt=0)
    autoscaler: float | None = Field(default=None, ge=1)
    start: float = Field(default=POD_START_S, gt=0)
    start_known: bool = True
    ttl: int = Field(default=TTL_S, gt=0)
    sticky: float = Field(default=0, ge=0, le=1)
    retries: int = Field(default=0, ge=0)
    cold: bool = False
    collapses: bool = False
    applications: Literal[1, 2, 3] = 1
    room: float | None = Field(default=None, ge=1)
    floor: int = Field(default=100, ge=0, le=100)
    on_shortage: Literal["partial", "hold"] = "partial"

    @model_validator(mode="after")
    def _fits_its_regions(self) -> Self:
        if self.routing == "standby" and self.regions != 2:
            raise ValueError("`routing: standby` needs `regions: 2`")
        if self.clients and len(self.clients) != self.regions:
            raise ValueError("`clients` needs one number for each region")
        return self

    @cached_property
    def region_names(self) -> tuple[str, ...]:
        return REGIONS[: self.regions]

    @cached_property
    def application_names(self) -> tuple[str, ...]:
        return APPLICATIONS[: self.applications]

    @cached_property
    def shares(self) -> dict[str, float]:
        """Each region's usual share of the clients."""
        parts = (1, 0) if self.routing == "standby" else self.clients or (1,) * self.regions
        return {region: part / sum(parts) for region, part in zip(self.region_names, parts, strict=True)}

    @cached_property
    def demand(self) -> int:
        """The load of one application's clients, in replicas at their usual load."""
        return self.replicas * (1 if self.routing == "standby" else self.regions)

    @cached_property
    def baseline(self) -> dict[str, int]:
        """Each region's replicas. They are rounded up, so that no cluster runs hotter than `headroom` says."""
        return {
            region: ceil(round(self.demand * share, 6)) or self.standby
            for region, share in self.shares.items()
        }

    def pods_max(self, region: str) -> int:
        """The pods of all applications that fit into a region's cluster."""
        usual = self.demand if self.routing == "standby" else self.baseline[region]
        return int(self.applications * (self.room * usual if self.room else 4 * self.demand))


class Statement(BaseModel):
    """What the policy says about the load of the replicas, rightly or not."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    utilisation: float | None = Field(default=None, gt=0, le=1)
    collapses: bool = False


class Fault(BaseModel):
    """Times are seconds since the outage began. Further keys are notes for readers."""

    model_config = ConfigDict(frozen=True)

    kind: Kind
    regions: tuple[Literal["north", "south", "west", "east", "centre"], ...] = Field(
        default=REGIONS, alias="in"
    )
    share: float = Field(default=1.0, ge=0, le=1)
    times: float = Field(default=2.0, gt=0)
    begins: float = Field(default=0.0, alias="from")
    until: float | None = None
    lasts: float | None = Field(default=None, ge=0)
    every: float | None = Field(default=None, gt=0)

    @model_validator(mode="after")
    def _has_a_rhythm(self) -> Self:
        if self.every is not None and self.lasts is None:
            raise ValueError("`every` needs `lasts`")
        return self

    @property
    def is_trait(self) -> bool:
        """Whether it describes the fleet: a cluster that never takes new pods."""
        return self.kind in BLOCK_PODS and self.until is None

    def holds(self, second: float) -> bool:
        if not self.begins <= second < (inf if self.until is None else self.until):
            return False
        return self.every is None or (second - self.begins) % self.every < (self.lasts or 0)


class Shape(BaseModel):
    """One file; docs/development/outages.md explains the fields. Further keys, such as `story`, are notes for readers."""

    model_config = ConfigDict(frozen=True, allow_inf_nan=False)

    fleet: Fleet
    own_fleet: bool
    """Whether the file has the key `fleet`. That decides the defaults, and the verdicts that count."""
    faults: tuple[Fault, ...]
    states: Literal["truth", "nothing", "double"] | Statement = "nothing"
    causes: int = Field(default=1, gt=0)
    minutes: int = Field(default=60, gt=0)
    played: int = Field(default=12, gt=0)
    probe: str = Field(default="/", pattern="^(none$|/)")
    objective: float | None = Field(default=None, gt=0)

    @model_validator(mode="before")
    @classmethod
    def _expand_short_forms(cls, data: dict[str, Any]) -> dict[str, Any]:
        """Move three traits of the fleet from the top level into `fleet`, and turn `span` into `minutes` and `played`."""
        own_fleet = "fleet" in data
        fleet = data["fleet"] if own_fleet else {"start_known": "start" in data}
        if isinstance(fleet, dict):
            fleet = {key: data[key] for key in ("headroom", "start", "collapses") if key in data} | fleet
        span = data.get("span", data.get("minutes", 12) if own_fleet else None)
        lengths = {} if span is None else {"minutes": span, "played": span}
        return lengths | data | {"fleet": fleet, "own_fleet": own_fleet}

    @model_validator(mode="after")
    def _names_only_its_regions(self) -> Self:
        present = REGIONS[: max(3, self.fleet.regions)]  # with two regions, west has the witness
        for number, fault in enumerate(self.faults):
            if "regions" in fault.model_fields_set and not set(fault.regions) <= set(present):
                raise ValueError(f"faults.{number}.in: the fleet has only {', '.join(present)}")
        return self

    @property
    def seconds(self) -> int:
        return 60 * self.minutes

    @property
    def played_s(self) -> int:
        return 60 * min(self.minutes, self.played)

    @property
    def statement(self) -> Statement:
        utilisation = 1 / self.fleet.headroom
        match self.states:
            case "truth":
                return Statement(utilisation=min(1.0, utilisation), collapses=self.fleet.collapses)
            case "double":
                return Statement(utilisation=min(1.0, utilisation / 2))
            case "nothing":
                return Statement()
        return self.states

    def end_of(self, fault: Fault) -> float:
        """When a fault is over; infinity if it stays. Restarts are over when the last pod is ready again."""
        if fault.kind == "pods-lost":
            return fault.begins + REPLACED_AFTER_S + self.fleet.start
        if fault.kind in ROLLING:
            batches, pause_s = ROLLING[fault.kind]
            clusters = len(set(fault.regions) & set(self.fleet.region_names))
            return fault.begins + clusters * batches * (self.fleet.start + pause_s)
        return inf if fault.until is None else fault.until

    @property
    def faults_end(self) -> float:
        """When the last fault is over. Traits of the fleet do not count."""
        ends = [self.end_of(fault) for fault in self.faults if not fault.is_trait]
        return max(ends, default=0.0)

    def repaired(self) -> Self:
        """The same shape, but its faults end with the played minutes at the latest, and the play goes on."""
        faults = tuple(
            fault.model_copy(update={"until": min(self.end_of(fault), self.played_s)})
            if not fault.is_trait
            else fault
            for fault in self.faults
        )
        minutes = self.played_s // 60 + PLAYED_AFTER_REPAIR_MINUTES
        return self.model_copy(update={"faults": faults, "minutes": minutes, "played": minutes})

    def share(self, second: float, region: str, kinds: Collection[str], application: str = "shop") -> float:
        """The share of a region's requests that faults of these kinds hit. `pods` hits only `shop`."""
        spared = 1.0
        for fault in self.faults:
            hits = fault.kind in kinds and region in fault.regions and fault.holds(second)
            if hits and (fault.kind != "pods" or application == "shop"):
                spared *= 1 - fault.share
        return 1 - spared

    def surge(self, second: float, origin: str) -> float:
        """The multiple of their usual requests that a region's clients send."""
        multiple = 1.0
        for fault in self.faults:
            if fault.kind == "surge" and origin in fault.regions and fault.holds(second):
                multiple *= 1 + (fault.times - 1) * min(1, (second - fault.begins) / SURGE_RAMP_S)
        return multiple


def parse_shape(
    source: str, data: object, *, fleet: Mapping[str, object] | None = None, **overrides: object
) -> Shape:
    """Check the content of a file. `fleet`, and each override that is set, replace its fields. Raises ShapeError."""
    if not isinstance(data, dict):
        raise ShapeError(f"{source}: a shape is a mapping with the key `faults`")
    try:
        shape = Shape.model_validate(data | {key: value for key, value in overrides.items() if value})
        changed = Fleet.model_validate(shape.fleet.model_dump() | dict(fleet or {}))
        return shape.model_copy(update={"fleet": changed})
    except ValidationError as error:
        lines = []
        for problem in error.errors():
            field = ".".join(map(str, problem["loc"]))
            lines.append(": ".join(filter(None, (source, field, problem["msg"]))))
        raise ShapeError("\n".join(lines)) from None


def read_shape(path: Path, **overrides: Any) -> Shape:
    """Read a file, with the overrides of `parse_shape`. Raises ShapeError."""
    try:
        data = yaml.safe_load(path.read_bytes())
    except (OSError, yaml.YAMLError) as error:
        raise ShapeError(f"{path}: {error}") from None
    return parse_shape(str(path), data, **overrides)
