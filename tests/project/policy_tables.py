"""The fields of the policy documents as Markdown tables, from the JSON Schema."""

import re
from functools import cache
from typing import Any

from failover.policy.compile import timing_of
from failover.policy.documents import KINDS
from failover.policy.fleet_document import FleetSpec, TimingDocument
from failover.policy.schema import DURATION, duration_text, json_schema

SCHEMA = json_schema()["$defs"]
QUANTITY = SCHEMA["ClusterDocument"]["properties"]["assumedFree"]["additionalProperties"]
PATTERNS = {
    DURATION["pattern"]: "duration",
    SCHEMA["Metadata"]["properties"]["name"]["pattern"]: "name",
    "^[0-9a-f]{64}$": "64 hex digits",
    "^/": "path",
    QUANTITY["pattern"]: "quantity",
}
TITLES = {
    "DNSDocument": "DNS name",
    "DatabaseUseDocument": "Database of an application",
    "ClusterDocument": "Cluster entry",
    "GoogleIamDocument": "Google IAM",
    "HoldDown": "Hold-down",
    "ObjectiveDocument": "Objective",
    "Probes": "Probe ranges",
    "SigV4Document": "AWS signature",
    "WindowDocument": "Time window",
}
"""Headings that do not follow from the name in the schema."""
USUAL = {
    "FleetSpec": "vantages providers witnesses profile",
    "ClusterSpec": "provider region datacenter endpoint access fence probe",
    "ZoneSpec": "apex provider authoritative credentialsFile adopt",
    "ApplicationSpec": "mode onShortage workloads placement dns probe traffic survives",
    "DatabaseSpec": "driver members promote dns rpo",
    "GuardsSpec": "regionsAtOnce perHour perDay",
    "ScheduleSpec": "cron timezone job domain",
    "DrillSpec": "domains how hold cron timezone",
    "NotifierSpec": "type url urlFile secretFile severity",
    "UserSpec": "role tokenSHA256 applications",
    "IssuerSpec": "url audience grants session",
    "Probe": "kind port serverName host path paths",
    "PrometheusDocument": "url clusterLabel",
    "WorkloadDocument": "namespace name names selector kind placement replicas",
}
"""The fields that most users set. They come first, and those of a `spec` have a table of their own."""
LIKE = {
    "Provider": "ClusterSpec",
    "Region": "ClusterSpec",
    "Datacenter": "ClusterSpec",
    "ClusterDocument": "ClusterSpec",
    "ClusterProbe": "Probe",
    "PrometheusDocument": "Probe",
}
"""An object only names the fields that it has in common with this other one, whose table describes them."""
HOMES = {
    "EndpointDocument": "Cluster",
    "Access": "Cluster",
    "ClusterProbe": "Cluster",
    "Header": "Application",
}
"""The page of an object that several kinds contain, if it is not that of the first such kind."""


def field_tables(kind: str) -> str:
    """The usual fields of the document's `spec`, its other fields, and each object that belongs on its page."""
    spec, *contained = _objects(spec_of(kind))
    usual = USUAL[spec].split()
    others = [key for key in _in_order(spec) if key not in usual]
    parts = ["## Usual fields", _table(spec, usual), "## Other fields", _table(spec, others)]
    parts += [_section(name) for name in contained if kind_of(name) == kind]
    return "\n\n".join(parts).replace(f"]({page_of(kind)}#", "](#")


def spec_of(kind: str) -> str:
    """The name of a kind's `spec` in the schema."""
    return _reference(SCHEMA[KINDS[kind].__name__]["properties"]["spec"])


@cache
def kind_of(name: str) -> str:
    """The kind whose page describes an object."""
    return HOMES.get(name) or next(kind for kind in KINDS if name in _objects(spec_of(kind)))


def page_of(kind: str) -> str:
    """The file name of a kind's page in docs/reference/policy/."""
    return f"{kind.lower()}.md"


def _link(name: str) -> str:
    kind = kind_of(name)
    if name == spec_of(kind):
        return f"[{kind}]({page_of(kind)})"
    return f"[{title(name)}]({page_of(kind)}#{title(name).lower().replace(' ', '-')})"


def _objects(name: str) -> list[str]:
    """An object of the schema and all that it contains, each once, in the order of the fields."""
    found = [name]
    for field in SCHEMA[name]["properties"].values():
        if inner := _reference(field):
            found += [item for item in _objects(inner) if item not in found]
    return found


def _reference(field: dict[str, Any]) -> str:
    """The object that a field holds, or a list of; "" for a plain value."""
    field = _present(field)
    return str(field.get("items", field).get("$ref", "")).rpartition("/")[2]


def _present(field: dict[str, Any]) -> dict[str, Any]:
    """A field that may be left out, as it is where it is written."""
    return next((option for option in field.get("anyOf", []) if option.get("type") != "null"), field)


def _section(name: str) -> str:
    fields = SCHEMA[name]["properties"]
    described = SCHEMA[LIKE[name]]["properties"] if name in LIKE else {}
    common = [key for key in fields if fields[key] == described.get(key)]
    own = [key for key in _in_order(name) if key not in common]
    parts = [f"## {title(name)}", _sentence(SCHEMA[name]["description"]), _table(name, own)]
    if common:
        parts.append(f"It also has these fields of a {_link(LIKE[name])}: {', '.join(map(_code, common))}.")
    return "\n\n".join(parts)


def _table(name: str, keys: list[str]) -> str:
    rows = [f"| {' | '.join(_row(name, key))} |" for key in keys]
    return "\n".join(["| field | type | default | meaning |", "|---|---|---|---|", *rows])


def title(name: str) -> str:
    """`NameServerDocument` as `Name server`."""
    words = re.findall(r"[A-Z][a-z]+", name.removesuffix("Document"))
    return TITLES.get(name, " ".join(words).capitalize())


def _row(name: str, key: str) -> tuple[str, str, str, str]:
    field = SCHEMA[name]["properties"][key]
    default = _of_profiles(key) if name == "TimingDocument" else _default(field)
    if key in SCHEMA[name].get("required", ()):
        default = "required"
    return f"`{key}`", type_text(field), default, _sentence(field.get("description", ""))


def _in_order(name: str) -> list[str]:
    """The usual fields, then the others as the schema lists them. Inherited fields would stand before a name."""
    required_name = ["name"] if "name" in SCHEMA[name].get("required", ()) else []
    return list(dict.fromkeys([*required_name, *USUAL.get(name, "").split(), *SCHEMA[name]["properties"]]))


def _sentence(text: str) -> str:
    """A description as one line of a table, with links to the guides that it names."""
    line = " ".join(text.split()).replace("|", "\\|")
    line = re.sub(r"\(docs/(guides/\S+\.md)\)", r"([guide](../../\1))", line)
    return re.sub(r"docs/(guides/\S+\.md)", r"[The guide](../../\1)", line)


def _default(field: dict[str, Any]) -> str:
    value = field.get("default")
    return "" if value in (None, "", [], {}) or isinstance(value, dict) else _code(value)


def _code(value: Any) -> str:
    if isinstance(value, list):
        value = f"[{', '.join(map(str, value))}]"
    if isinstance(value, float):
        value = f"{value:g}"
    return f"`{str(value).lower() if isinstance(value, bool) else value}`"


def _of_profiles(key: str) -> str:
    """A timing as the profiles have it: once where both agree."""
    name = re.sub(r"[A-Z]", lambda match: f"_{match[0].lower()}", key)
    balanced, fast = (_timing(profile, name) for profile in ("balanced", "fast"))
    return balanced if balanced == fast else f"{balanced}; `fast`: {fast}"


def _timing(profile: str, name: str) -> str:
    timing = timing_of(FleetSpec.model_construct(profile=profile, timing=TimingDocument()))
    if hasattr(timing, f"{name}_s"):
        return _code(duration_text(getattr(timing, f"{name}_s")))
    return _code(value) if isinstance(value := getattr(timing, name, None), int | float) else ""


def type_text(field: dict[str, Any]) -> str:
    """What may be written, with its limits."""
    field = _present(field)
    if "items" in field:
        return f"list of {type_text(field['items'])}"
    if "$ref" in field:
        return _link(_reference(field))
    if "patternProperties" in field:
        (values,) = field["patternProperties"].values()
        return f"map to {type_text(values)}"
    if field.get("additionalProperties") is True:
        return "map to any value"
    if "additionalProperties" in field:
        return f"map to {type_text(field['additionalProperties'])}"
    if "enum" in field:
        return ", ".join(f"`{value}`" for value in field["enum"])
    text = PATTERNS.get(field.get("pattern", "")) or _plain(field)
    # A name says its length itself.
    longest = field.get("maxLength") if text in ("text", "path") else None
    return f"{text}, up to {longest} characters" if longest else text


def _plain(field: dict[str, Any]) -> str:
    """A number with its bounds, a text, or a boolean."""
    types = field["type"] if isinstance(field["type"], list) else [field["type"]]
    text = " or ".join("text" if name == "string" else name for name in types)
    if "exclusiveMinimum" in field:
        return f"{text}, more than {field['exclusiveMinimum']}, at most {field['maximum']:.0f}"
    return f"{text}, {field['minimum']} to {field['maximum']:g}" if "minimum" in field else text
