"""Loads and validates the lab's scenario files: YAML with steps and the expected final state."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from failover.model.errors import UsageError

FOLDER = Path(__file__).parent / "scenarios"
STEPS = (
    "wait-healthy",
    "fault",
    "clear",
    "wait-run",
    "wait-verdict",
    "sleep",
    "kill-controller",
    "start-controller",
    "freeze-controller",
    "wait-asleep",
    "start-standby",
    "thaw-controller",
    "command",
    "start-command",
    "wait-command",
    "write-report",
    "wait-frozen",
    "wait-placed",
    "wait-unnamed",
    "wait-copy",
    "wait-finding",
    "wait-writers",
    "wait-clients",
    "heading",
)
EXPECTATIONS = (
    "verdict",
    "runs",
    "state",
    "moved",
    "frozen",
    "held-down",
    "home",
    "resumed",
    "paused",
    "placed",
    "fenced",
    "shares",
    "drill",
)


class ScenarioError(UsageError):
    """The scenario file cannot be used. The message says why."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """One scenario.

    * `lab`: arguments of `presets.make_lab`.
    * `steps`: (name, argument) in order; `Director` has a method for each.
    * `expect`: the expected end.
    * `victim`: the domain whose verdict the report shows.
    """

    name: str
    story: str
    victim: str
    steps: tuple[tuple[str, Any], ...]
    expect: dict[str, Any]
    lab: dict[str, Any] = field(default_factory=dict)

    @property
    def sleeps(self) -> bool:
        """True if the first controller is frozen just before it changes DNS."""
        return any(name == "wait-asleep" for name, _ in self.steps)


def load_scenario(name: str) -> Scenario:
    """Load a shipped scenario by name, or any other by path. Raises ScenarioError."""
    from failover.policy.text import (  # the package takes long to load, and `lab fault` needs none of it
        NotText,
        decode_text,
    )

    path = Path(name) if name.endswith((".yaml", ".yml")) else FOLDER / f"{name}.yaml"
    try:
        data = yaml.safe_load(decode_text(path.read_bytes()))
    except NotText as error:
        raise ScenarioError(f"{path}:{error.line}:{error.column}: the file {error}") from None
    except OSError:
        known = ", ".join(row[0] for row in known_scenarios())
        raise ScenarioError(f"there is no scenario {name!r}; there are {known}") from None
    except yaml.YAMLError as error:
        raise ScenarioError(f"{path} is not YAML: {error}") from None
    return parse_scenario(path.stem, data)


def parse_scenario(name: str, data: Any) -> Scenario:
    """Validate a parsed file. Raises ScenarioError for missing fields, unknown steps and unknown expectations."""
    if not isinstance(data, dict) or not {"story", "victim", "steps", "expect"} <= set(data):
        raise ScenarioError(f"{name}: a scenario requires the fields story, victim, steps and expect")
    steps: list[tuple[str, Any]] = []
    for item in data["steps"]:
        pair = (item, None) if isinstance(item, str) else next(iter(item.items()))
        if pair[0] not in STEPS:
            raise ScenarioError(f"{name}: there is no step {pair[0]!r}; there are {', '.join(STEPS)}")
        steps.append(pair)
    for key in data["expect"]:
        if key not in EXPECTATIONS:
            raise ScenarioError(
                f"{name}: there is no expectation {key!r}; there are {', '.join(EXPECTATIONS)}"
            )
    return Scenario(
        name=name,
        story=str(data["story"]).strip(),
        victim=str(data["victim"]),
        steps=tuple(steps),
        expect=dict(data["expect"]),
        lab=dict(data.get("lab", {})),
    )


def known_scenarios() -> list[tuple[str, str]]:
    """(name, first line of the story) of every shipped scenario."""
    return list(_shipped_scenarios())


def _shipped_scenarios() -> Iterator[tuple[str, str]]:
    for path in sorted(FOLDER.glob("*.yaml")):
        yield path.stem, str(yaml.safe_load(path.read_text(encoding="utf-8")).get("story", "")).split("\n")[0]
