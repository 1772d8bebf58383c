"""Reads the shape of an outage from its file: which faults hold in which region at each second."""

from collections.abc import Collection, Mapping
from math import inf, prod
from pathlib import Path
from typing import Literal, Self

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from failover.lab.simulation.fleet import REPLICAS
from failover.lab.simulation.load_effects import CollapsingPods, following_share
from failover.lab.simulation.request_faults import RequestFault
from failover.model.ids import ClusterName

FOLDER = Path(__file__).parent / "shapes"
CLUSTERS = {region: ClusterName(f"{region}-a1") for region in ("north", "south", "west")}
DEMAND = REPLICAS * len(CLUSTERS)
TTL_S, POD_START_S = 60, 30
HURT_CLIENTS = ("dead", *RequestFault)
Kind = Literal[
    "dead", "network", "ingress", "pods", "dependency", "slow",
    "api-server", "no-new-pods", "dns-api", "controller-dead", "controller-cut-off", "etcd-cut-off",
    "bad-clients", "false-alarm", "full",
]  # fmt: skip
Clients = Mapping[str | None, float]
"""By region, the share of clients that go there. None: they get no known address."""


class ShapeError(ValueError):
    """The file holds no valid shape. The message names the file and the field."""


class Fault(BaseModel):
    """Times are seconds since the outage began. Further keys are notes for readers."""

    model_config = ConfigDict(frozen=True)

    kind: Kind
    regions: tuple[Literal["north", "south", "west"], ...] = Field(
        default=("north", "south", "west"), alias="in"
    )
    share: float = Field(default=1.0, ge=0, le=1)
    begins: float = Field(default=0.0, alias="from")
    until: float | None = None
    lasts: float | None = Field(default=None, ge=0)
    every: float | None = Field(default=None, gt=0)

    @model_validator(mode="after")
    def _has_a_rhythm(self) -> Self:
        if self.every is not None and self.lasts is None:
            raise ValueError("`every` needs `lasts`")
        return self

    def holds(self, second: float) -> bool:
        if not self.begins <= second < (inf if self.until is None else self.until):
            return False
        return self.every is None or (second - self.begins) % self.every < (self.lasts or 0)


class Shape(BaseModel):
    """One file; docs/development/outages.md explains the fields. Further keys, such as `story`, are notes for readers."""

    model_config = ConfigDict(frozen=True, allow_inf_nan=False)

    faults: tuple[Fault, ...]
    causes: int = Field(default=1, gt=0)
    minutes: int = Field(default=60, gt=0)
    played: int = Field(default=12, gt=0)
    probe: str = Field(default="/", pattern="^(none$|/)")
    headroom: float = Field(default=1.5, gt=0)
    start: float | None = Field(default=None, gt=0)
    collapses: bool = False
    objective: float | None = Field(default=None, gt=0)

    @property
    def seconds(self) -> int:
        return 60 * self.minutes

    @property
    def played_s(self) -> int:
        return 60 * min(self.minutes, self.played)

    @property
    def start_s(self) -> float:
        return self.start or POD_START_S

    def is_settled(self, second: float) -> bool:
        """Whether every fault has ended, except for regions that stay dead."""
        return all(
            one.kind == "dead" and one.every is None and second > one.begins
            if one.until is None
            else second > one.until
            for one in self.faults
        )

    def share(self, second: float, region: str, kinds: Collection[str]) -> float:
        """The share of a region's requests that faults of these kinds hit."""
        hits = (
            one for one in self.faults if one.kind in kinds and region in one.regions and one.holds(second)
        )
        return 1 - prod(1 - one.share for one in hits)

    def lost(
        self, second: float, clients: Clients, ready: Mapping[str, int], pods: CollapsingPods | None = None
    ) -> float:
        """The share of all requests that fail. Clients without a known address all fail. A call moves `pods` on by a second."""
        parts, served = {region: clients.get(region, 0.0) for region in CLUSTERS}, 0.0
        bad = {
            region: share for region in CLUSTERS if (share := self.share(second, region, ("bad-clients",)))
        }
        for region, part in parts.items():
            capacity = self.headroom * ready[region]
            if pods is not None and self.collapses:
                pods.pass_second(region, load=part * DEMAND, capacity=capacity)
                capacity *= region not in pods.down
            spared = prod(
                1 - following_share(share, region, origin=origin, usual=1 / len(CLUSTERS), load=parts)
                for origin, share in bad.items()
            )
            served += min(part, capacity / DEMAND) * spared * (1 - self.share(second, region, HURT_CLIENTS))
        return 1 - served


def evenly(regions: Collection[str]) -> Clients:
    return dict.fromkeys(regions, 1 / len(regions))


def read_shape(path: Path, **overrides: object) -> Shape:
    """Read a file. Each override that is set replaces the file's field. Raises ShapeError."""
    try:
        data = yaml.safe_load(path.read_bytes())
        if not isinstance(data, dict):
            raise ShapeError(f"{path}: a shape is a mapping with the key `faults`")
        return Shape.model_validate(data | {key: value for key, value in overrides.items() if value})
    except (OSError, yaml.YAMLError) as error:
        raise ShapeError(f"{path}: {error}") from None
    except ValidationError as error:
        found = (f"{path}: {'.'.join(map(str, one['loc']))}: {one['msg']}" for one in error.errors())
        raise ShapeError("\n".join(found)) from None
