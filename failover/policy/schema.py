"""The JSON Schema of the documents, generated: editors complete and check policies with it.

`python -m failover.policy.schema FILE` writes it; `--check FILE` fails where the file is not current.
"""

import json
import sys
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter

from failover.policy.documents import (
    ApplicationDocument,
    DatabaseDocument,
    DNSZoneDocument,
    DrillDocument,
    FleetDocument,
    GuardsDocument,
    IssuerDocument,
    JoinedClusterDocument,
    NotifierDocument,
    ScheduleDocument,
    UserDocument,
)
from failover.policy.fields import Duration

DURATION = TypeAdapter(Duration).json_schema()
UNITS = (("d", 86400), ("h", 3600), ("m", 60), ("s", 1))


def json_schema() -> dict[str, Any]:
    """Returns a single schema that accepts every kind of policy document."""
    union = (
        FleetDocument
        | JoinedClusterDocument
        | DNSZoneDocument
        | ApplicationDocument
        | DatabaseDocument
        | GuardsDocument
        | ScheduleDocument
        | DrillDocument
        | NotifierDocument
        | UserDocument
        | IssuerDocument
    )
    made: dict[str, Any] = TypeAdapter(union).json_schema(by_alias=True)
    for definition in made["$defs"].values():
        for field in definition.get("properties", {}).values():
            if field.get("pattern") == DURATION["pattern"] and "default" in field:
                field["default"] = duration_text(field["default"])
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "failover policy documents",
        **made,
    }


def duration_text(seconds: float) -> str:
    """A duration as people write it in a policy file: 600 is `10m`, and 60 is `60s`."""
    for unit, length in UNITS:
        if seconds > length and seconds % length == 0:
            return f"{seconds / length:.0f}{unit}"
    return f"{seconds:g}s"


def schema_text() -> str:
    """Returns the expected text of the committed schema file."""
    return json.dumps(json_schema(), indent=1, sort_keys=True) + "\n"


def main(arguments: list[str]) -> int:
    """Write or check the file; returns the exit code."""
    check = "--check" in arguments
    paths = [Path(item) for item in arguments if item != "--check"]
    if len(paths) != 1:
        sys.stderr.write("usage: python -m failover.policy.schema [--check] FILE\n")
        return 64
    if not check:
        paths[0].write_text(schema_text(), encoding="utf-8")
        return 0
    if paths[0].exists() and paths[0].read_text(encoding="utf-8") == schema_text():
        return 0
    sys.stderr.write(f"{paths[0]} is out of date: run `make schema`\n")
    return 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
