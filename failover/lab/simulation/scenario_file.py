"""Loads and checks scenario files: YAML with timed faults, operators' commands, and the expected results.

Times are seconds since the fleet became healthy and the first controller active.
"""

from pathlib import Path
from typing import Any, Literal

import yaml
from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from failover.lab.scenario import ScenarioError
from failover.model.policy import Mode, OnShortage, TrafficOrder
from failover.model.verdict import VerdictKind
from failover.policy.text import NotText, decode_text

from .faults import FAULTS
from .faults.registry import Fault
from .faults.scripted import SCRIPTED
from .fleet import CLUSTER_LOCATIONS

FOLDER = Path(__file__).parent / "scenarios"
SIZE_MAX = 64 * 1024
SECONDS_MAX = 7200.0
CLUSTERS = frozenset(place[3] for place in CLUSTER_LOCATIONS)
REGIONS = frozenset(place[1] for place in CLUSTER_LOCATIONS)
KINDS: dict[str, Fault] = {**FAULTS, **SCRIPTED}
VERDICTS = tuple(map(str, VerdictKind))
ScenarioApplication = Literal["shop", "ledger"]


def _kebab(name: str) -> str:
    return name.replace("_", "-")


class _Strict(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True, alias_generator=_kebab)


class Expect(_Strict):
    """Expected state at one moment. Fields that are left out are not checked.

    * `verdicts`: by cluster or region; a list means any of them.
    * `runs`: "KIND STATE" of all runs, in order. Pre-scaling (`preparation`) runs count only if the list includes one.
    * `records`: by application, the clusters in its DNS name at every name server that answers.
    * `changes_max`: the maximum number of changes that clusters and zones have accepted so far.
    * `ready_min`: by application, the minimum number of ready replicas in clusters that serve it.
    * `lost_max`: the highest share of any application's requests that may fail now, 0 to 1.
    * `single_writer`: the only cluster in which the single writer has desired replicas.
    * `duplicates`: clusters that still run replicas that were moved elsewhere.
    * `refusals`, `alerts`: codes in `status`.
    * `doubt`, `waits` (of runs), `problems` (of the policy): text in that part of `status`; "" if it must be empty.
    * `acts`: the name of the leader.
    * `said`, `unsaid`: text that the log must or must not contain so far.
    """

    verdicts: dict[str, str | list[str]] = Field(default_factory=dict)
    runs: list[str] | None = None
    records: dict[ScenarioApplication, list[str]] = Field(default_factory=dict)
    changes_max: int | None = Field(default=None, ge=0)
    ready_min: dict[ScenarioApplication, int] = Field(default_factory=dict)
    lost_max: float | None = Field(default=None, ge=0, le=1)
    single_writer: str | None = None
    duplicates: list[str] | None = None
    refusals: list[str] = Field(default_factory=list)
    alerts: list[str] = Field(default_factory=list)
    frozen: bool | None = None
    held_down: list[str] | None = None
    doubt: str | None = None
    waits: str | None = None
    problems: str | None = None
    acts: str | None = None
    said: list[str] = Field(default_factory=list)
    unsaid: list[str] = Field(default_factory=list)

    @model_validator(mode="after")
    def _check_names(self) -> Expect:
        for name, kinds in self.verdicts.items():
            if name not in CLUSTERS | REGIONS:
                raise ValueError(f"there is no cluster or region {name!r}")
            for kind in [kinds] if isinstance(kinds, str) else kinds:
                if kind not in VERDICTS:
                    raise ValueError(
                        f"there is no verdict {kind!r}; valid verdicts are {', '.join(VERDICTS)}"
                    )
        clusters = [name for names in self.records.values() for name in names]
        for name in [*clusters, *(self.duplicates or ()), *(self.held_down or ())]:
            if name not in CLUSTERS:
                raise ValueError(
                    f"there is no cluster {name!r}; valid clusters are {', '.join(sorted(CLUSTERS))}"
                )
        return self


class TimelineEntry(_Strict):
    """One entry of the timeline: a fault, an operator's command, or a check.

    `at`: when, in seconds. `of`: targets of the fault. `lasts`: its duration in seconds.
    """

    at: float = Field(ge=0, le=SECONDS_MAX)
    fault: str | None = None
    of: list[str] = Field(default_factory=list)
    lasts: float | None = Field(default=None, gt=0, le=SECONDS_MAX)
    command: dict[str, Any] | None = None
    expect: Expect | None = None

    @model_validator(mode="after")
    def _check_entry_kind(self) -> TimelineEntry:
        if sum(item is not None for item in (self.fault, self.command, self.expect)) != 1:
            raise ValueError("a timeline entry must have exactly one of `fault`, `command` and `expect`")
        if self.fault is not None and self.fault not in KINDS:
            raise ValueError(f"there is no fault {self.fault!r}; `failover simulate --list-faults` shows all")
        if self.fault is None and (self.of or self.lasts is not None):
            raise ValueError("`of` and `lasts` are allowed only together with `fault`")
        if self.command is not None and not isinstance(self.command.get("verb"), str):
            raise ValueError("`command` requires a `verb` field with a string value")
        return self


class ScenarioSettings(_Strict):
    """The scenario's fleet and its policy.

    * `fleet`: five clusters in three regions, the same without free capacity, one cluster in each of five regions, or three
    clusters whose controllers are the only vantages.
    * `ready_s`: seconds until a new pod is ready.
    * `timing`: `simulation` (probes every five seconds, short windows) or the shipped profile `balanced`.
    * `confirm`: the confirmation time in seconds, overriding that of `timing`.
    * `per_hour`, `per_day`: limits of the guards. If omitted, the defaults apply.
    """

    fleet: Literal["three-regions", "full", "five-regions", "installed"] = "three-regions"
    ready_s: float = Field(default=1.0, gt=0, le=600)

    timing: Literal["simulation", "balanced"] = "simulation"
    confirm: float | None = Field(default=None, gt=0, le=3600)
    mode: Mode = Mode.AUTO
    floor: int = Field(default=60, ge=0, le=100)
    on_shortage: OnShortage = OnShortage.PARTIAL
    traffic: TrafficOrder = TrafficOrder.AFTER_CAPACITY
    per_hour: int | None = Field(default=None, ge=1)
    per_day: int | None = Field(default=None, ge=1)


class Script(_Strict):
    """One scenario. `story` describes the outage, and `does` the controller's reaction.

    The final check waits for `rest` seconds without faults, and until all runs have ended. With `rest: 0`, the check happens at
    once.
    """

    story: str = Field(min_length=1)
    does: str = Field(min_length=1)
    seed: int = 1
    policy: ScenarioSettings = Field(default_factory=ScenarioSettings)
    timeline: list[TimelineEntry] = Field(min_length=1)
    rest: float = Field(default=70.0, ge=0, le=SECONDS_MAX)
    expect: Expect

    @model_validator(mode="after")
    def _require_expectation(self) -> Script:
        if not self.expect.model_fields_set:
            keys = ", ".join(map(_kebab, Expect.model_fields))
            raise ValueError(f"`expect` is empty, so the scenario could not fail; set at least one of {keys}")
        return self


def load_script(name: str) -> Script:
    """Load a shipped scenario by its name, or any other by its path. Raises ScenarioError."""
    path = Path(name) if name.endswith((".yaml", ".yml")) else FOLDER / f"{Path(name).name}.yaml"
    try:
        if path.stat().st_size > SIZE_MAX:
            raise ScenarioError(
                f"{path} is larger than {SIZE_MAX // 1024} KiB, the limit for a scenario file"
            )
        text = decode_text(path.read_bytes())
    except NotText as error:
        raise ScenarioError(f"{path}:{error.line}:{error.column}: the file {error}") from None
    except OSError as error:
        if path.parent != FOLDER:
            raise ScenarioError(f"{path} cannot be read: {error.strerror}") from None
        known = ", ".join(known_scripts())
        raise ScenarioError(f"there is no scenario {name!r}; available scenarios are {known}") from None
    return parse_script(str(path), text)


def parse_script(where: str, text: str) -> Script:
    """Parse and validate the text. Raises ScenarioError, which names every wrong field."""
    try:
        data = yaml.safe_load(text)
        return Script.model_validate(data)
    except (yaml.YAMLError, RecursionError) as error:
        words = " ".join(str(error).split())
        raise ScenarioError(f"{where} is not YAML: {words}") from None
    except ValidationError as error:
        wrong = [
            f"{'.'.join(str(part) for part in item['loc']) or 'the document'}: {item['msg'].removeprefix('Value error, ')}"
            for item in error.errors()
        ]
        raise ScenarioError(f"{where}: {'; '.join(wrong)}") from None


def known_scripts() -> dict[str, Script]:
    """All shipped scenarios, by name."""
    return {path.stem: load_script(str(path)) for path in sorted(FOLDER.glob("*.yaml"))}
