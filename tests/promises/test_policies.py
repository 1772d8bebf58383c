"""Policies that a release accepted are accepted, and mean what they meant."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.promises import doors

RECORDED = [
    path.with_suffix("")
    for path in sorted(Path(__file__).parent.glob("*/*.json"))
    if path.with_suffix("").is_dir()
]


def lost(then: Any, now: Any, place: str = "policy") -> Iterator[str]:
    """Where what is understood now differs from what was; a new key is no difference."""
    if isinstance(then, dict) and isinstance(now, dict):
        for key, value in then.items():
            if key not in now:
                yield f"{place}.{key} is gone"
            else:
                yield from lost(value, now[key], f"{place}.{key}")
    elif isinstance(then, list) and isinstance(now, list) and len(then) == len(now):
        for at, (one, other) in enumerate(zip(then, now, strict=True)):
            yield from lost(one, other, f"{place}[{at}]")
    elif then != now:
        yield f"{place} was {then!r} and is {now!r}"


@pytest.mark.parametrize("folder", RECORDED, ids=lambda folder: f"{folder.parent.name}-{folder.name}")
def test_old_policies_mean_what_they_meant(folder: Path) -> None:
    then = json.loads(folder.with_suffix(".json").read_text())
    # The default of mode auto has changed on purpose. CHANGELOG.md has the upgrade step.
    changed = "traffic was 'after-capacity' and is 'adaptive'"
    found = [line for line in lost(then, doors.meaning(folder)) if not line.endswith(changed)]
    assert not found, "\n".join(found)


def fields_of(value: Any, place: str) -> Iterator[str]:
    """Places of a document, as `offers/policy-fields.txt` writes them."""
    yield place
    if isinstance(value, dict):
        for key, item in value.items():
            yield from fields_of(item, f"{place}.{key}")
            yield from fields_of(item, f"{place}{{}}")  # where the keys are the user's own
    elif isinstance(value, list):
        for item in value:
            yield from fields_of(item, f"{place}[]")


@pytest.mark.parametrize("folder", [folder for folder in RECORDED if folder.name == "every-field"])
def test_every_field_is_used(folder: Path) -> None:
    """So that no field goes untried when the folder is loaded."""
    listed = (folder.parent / "offers" / "policy-fields.txt").read_text().splitlines()
    used = {
        place
        for path in folder.glob("*.yaml")
        for document in yaml.safe_load_all(path.read_text())
        for place in fields_of(document, document["kind"])
    }
    unused = {line for line in listed if ": " not in line} - used
    assert not unused, sorted(unused)
