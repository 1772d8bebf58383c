"""What the installed code offers to programs and people, as lines of text: one promise a line.

A line says something that holds, such as `drain --yes` or `Guards spec.perHour: at most 1000`. A later release may add lines; one
that is gone is a broken promise. `python -m tests.promises.offers FOLDER` writes the lists.
"""

import ast
import contextlib
import io
import json
import re
import runpy
import sys
from collections.abc import Callable, Iterable, Iterator
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import failover
from failover.kube.connection.config import ExecPlugin
from failover.kube.connection.plugins import environment_for

from . import doors

ROOT = Path(failover.__file__).parents[1]


# -- commands ----------------------------------------------------------------------------------------------------------


def commands() -> Iterator[str]:
    """Every command with its arguments and options, hidden ones too."""

    def walk(command: Any, words: tuple[str, ...]) -> Iterator[str]:
        name = " ".join(words)
        yield name
        for parameter in command.params:
            yield from (f"{name} {fact}" for fact in _parameter(parameter))
        for word, inner in sorted(getattr(command, "commands", {}).items()):
            yield from walk(inner, (*words, word))

    yield from walk(doors.command_line(), ("failover",))


def _parameter(parameter: Any) -> Iterator[str]:
    if not parameter.opts[0].startswith("-"):
        name = (parameter.metavar or parameter.name).strip("[].").upper()
        yield name
        if parameter.required:
            yield f"{name}: must be given"
        if parameter.nargs == -1:
            yield f"{name}: may be given again"
        return
    switch = getattr(parameter, "is_flag", False)
    for option in (*parameter.opts, *parameter.secondary_opts):
        yield option if switch else f"{option} VALUE"
    name = max(parameter.opts, key=len)
    if parameter.required:
        yield f"{name}: must be given"
    default = parameter.default
    if default not in (None, "", False, ()) and not callable(default):
        yield f"{name}: {getattr(default, 'value', default)} by default"
    if parameter.multiple:
        yield f"{name}: may be given again"
    annotation = getattr(getattr(parameter, "type_descriptor", None), "annotation", None)
    for choice in getattr(annotation, "__members__", {}).values():
        yield f"{name} {choice.value}"
    for word, bound in (("at least", parameter.min), ("at most", parameter.max)):
        if bound is not None:
            yield f"{name}: must be {word} {bound}"


# -- policies ----------------------------------------------------------------------------------------------------------


def policy_fields() -> Iterator[str]:
    """Every field of every policy document, from the JSON Schema that `failover schema` prints."""
    schema = json.loads(output("schema"))
    definitions = schema["$defs"]

    def resolved(node: dict[str, Any]) -> dict[str, Any]:
        while "$ref" in node:
            node = {
                **definitions[node["$ref"].rsplit("/", 1)[1]],
                **{k: v for k, v in node.items() if k != "$ref"},
            }
        return node

    def walk(place: str, node: dict[str, Any]) -> Iterator[str]:
        node = resolved(node)
        yield place
        yield from (f"{place}: {fact}" for fact in _field(node))
        for option in node.get("anyOf", ()):
            yield from (line for line in walk(place, option) if line != place)
        for name, inner in node.get("properties", {}).items():
            yield from walk(f"{place}.{name}", inner)
            if name in node.get("required", ()):
                yield f"{place}.{name}: must be given"
        if "items" in node:
            yield from walk(f"{place}[]", node["items"])
        if isinstance(node.get("additionalProperties"), dict):
            yield from walk(f"{place}{{}}", node["additionalProperties"])

    for option in schema["anyOf"]:
        document = resolved(option)
        kind = document["properties"]["kind"]["const"]
        for line in walk(kind, document):
            if not line.startswith(f"{kind}.kind"):
                yield line


_SECONDS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}
"""A schema may write the default of a duration in seconds, or as people do."""


def _field(node: dict[str, Any]) -> Iterator[str]:
    kinds = node.get("type", ())
    yield from (f"takes {kind}" for kind in ([kinds] if isinstance(kinds, str) else kinds))
    yield from (f"takes {value!r}" for value in node.get("enum", ()))
    if "const" in node:
        yield f"takes {node['const']!r}"
    default = node.get("default")
    if isinstance(default, str) and "(ms|s|m|h|d)" in str(node.get("pattern")):
        default = sum(float(n) * _SECONDS[unit] for n, unit in re.findall(r"([0-9.]+)([a-z]+)", default))
    if "default" in node and not isinstance(default, dict):
        yield f"{default!r} by default"
    for key, word in (
        ("minimum", "must be at least"),
        ("exclusiveMinimum", "must be above"),
        ("maximum", "must be at most"),
        ("minItems", "items must be at least"),
        ("minLength", "characters must be at least"),
        ("maxLength", "characters must be at most"),
        ("pattern", "must match"),
    ):
        if key in node:
            yield f"{word} {node[key]}"


# -- names -------------------------------------------------------------------------------------------------------------


def rules() -> Iterator[str]:
    """Codes of the safety rules, and which a person may override by name."""
    for code, rule in doors.rules().items():
        yield code
        yield f"{code}: {'may' if rule.overridable else 'may not'} be overridden"


def metrics() -> Iterator[str]:
    """Metrics with their labels, as Prometheus reads them, after every event that sets one."""
    sink, at = doors.metrics_sink(), datetime(2026, 1, 1, tzinfo=UTC)
    quota = (("zone", "example"), ("left:records", "1"))
    survives = (
        ("survives:region/north", "1"),
        ("survives:region/south", "unknown"),
        ("broken", "0"),
        ("unshown", "0"),
        ("headroom_percent", "5"),
    )
    for name, fields in (("survivability", survives), ("zone.quota", quota)):
        sink.emit(doors.telemetry_event(name=name, at=at, sentence="", fields=fields, page=True))
    for family in sink.registry.collect():
        for sample in family.samples:
            labels = ",".join(sorted(sample.labels))
            yield f"{sample.name}{{{labels}}}" if labels else sample.name
    for one in sink.registry._collector_to_names:  # a gauge with labels has no sample until it is set
        if one._type == "gauge" and one._labelnames:
            yield f"{one._name}{{{','.join(sorted(one._labelnames))}}}"


def events() -> Iterator[str]:
    """Names of telemetry events. The calls that emit them have other names in other releases."""
    emitting = {"tell", "emit_event", "notice"}
    for tree in _sources():
        constants = {
            node.targets[0].id: node.value
            for node in tree.body
            if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name)
        }
        for node in ast.walk(tree):
            if not isinstance(node, ast.Call):
                continue
            called = getattr(node.func, "attr", getattr(node.func, "id", ""))
            found = node.args[0] if called in emitting and node.args else None
            if called == "TelemetryEvent":
                found = next((item.value for item in node.keywords if item.arg == "name"), None)
            if isinstance(found, ast.Name):
                found = constants.get(found.id)
            if isinstance(found, ast.Constant):
                yield str(found.value)


def _sources() -> Iterator[ast.Module]:
    yield from (ast.parse(text) for text in _texts())


@cache
def _texts() -> tuple[str, ...]:
    """The product's sources but the lab's."""
    package = ROOT / "failover"
    paths = (path for path in sorted(package.rglob("*.py")) if "lab" not in path.relative_to(package).parts)
    return tuple(path.read_text() for path in paths)


def written(names: Iterable[str]) -> set[str]:
    """Those of these names that stand in the sources as strings: a variable that is not gone."""
    return {name for name in names if any(f'"{name}"' in text for text in _texts())}


def _strings(tree: ast.Module) -> Iterator[str]:
    for node in ast.walk(tree):
        if isinstance(node, ast.Constant) and isinstance(node.value, str):
            yield node.value


def routes() -> Iterator[str]:
    """HTTP routes of both listeners."""
    for listener, application in doors.listeners(SimpleNamespace()).items():
        for route in application.router.routes():
            yield f"{listener}: {route.method} {route.resource.canonical}"


def environment() -> Iterator[str]:
    """Variables of the environment that are read, or passed on to credential plugins."""
    plugin = ExecPlugin(command="aws")
    yield from set(environment_for(plugin, dict.fromkeys(("HOME", "PATH", "LANG", "USER"), ""))) - {INFO}
    for tree in _sources():
        if any(isinstance(node, ast.Attribute) and node.attr == "environ" for node in ast.walk(tree)):
            yield from (word for word in _strings(tree) if _VARIABLE.fullmatch(word))


INFO = "KUBERNETES_EXEC_INFO"
"""Made for each plugin, read by none of us."""
_VARIABLE = re.compile("HOME|PATH|LANG|USER|_?[A-Z]+(_[A-Z]+)+")


def lab() -> Iterator[str]:
    """Scenarios and faults, of the lab and of the simulation."""
    yield from (f"lab run {row.split()[0]}" for row in output("lab", "list").splitlines()[1:])
    faults = doors.inside("FAULTS", "lab.faults")
    yield from (f"lab fault {name}" for name in faults)
    yield from (f"simulate --scenario {item['scenario']}" for item in data("simulate", "--list"))
    yield from (f"simulate --faults {item['fault']}" for item in data("simulate", "--list-faults"))


def files() -> Iterator[str]:
    """Runbooks by name, and what an installation puts on PATH."""
    import tomllib

    yield from (f"runbooks/{path.name}" for path in (ROOT / "runbooks").iterdir())
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    yield from (f"command {name}" for name in project["scripts"])


# -- then and now ------------------------------------------------------------------------------------------------------


def broken(then: Iterable[str], now: Iterable[str]) -> list[str]:
    """Compares the promises of two releases, and returns those that the later one breaks.

    A promise is broken if its line is gone, or if something that existed before has a new or a stricter requirement.
    """
    then, now = set(then), set(now)
    now = _with_patterns_as_words(then, now)
    gone = [
        f"gone: {line}"
        for line in then - now
        if not _REQUIREMENT.search(line) and not line.endswith(_REFUSED)
    ]
    limit_before = dict(_requirement(line) for line in then if _REQUIREMENT.search(line))
    stricter = []
    for line in now - then:
        if not _REQUIREMENT.search(line):
            continue
        requirement, limit = _requirement(line)
        subject = line.partition(":")[0]
        # A new option may be required if its command is new too, and a new field if its document is.
        parent = re.split(r"[ .](?=[^ .]+$)", subject)[0]
        existed = parent if requirement.endswith("be given") else subject
        if {existed, f"{existed} VALUE"} & then and not _is_looser(
            requirement, limit_before.get(requirement), limit
        ):
            stricter.append(f"asked for since: {line}")
    return sorted(gone) + sorted(stricter)


def _with_patterns_as_words(then: set[str], now: set[str]) -> set[str]:
    """A pattern may take the place of a list of words, if it matches them all."""
    for line in [one for one in now - then if ": must match " in one]:
        subject, _, pattern = line.partition(": must match ")
        words = {one for one in then if one.startswith(f"{subject}: takes '")}
        if words and all(re.search(pattern, one.split("'")[1]) for one in words):
            now = (now - {line}) | words
    return now


_REFUSED = ": may not be overridden"
"""What a release refused is no promise: a later one may allow it."""

_REQUIREMENT = re.compile(r": (\w+ )?must (be given|be above|be at least|be at most|match)")


def _requirement(line: str) -> tuple[str, str]:
    """Splits `Guards spec.perHour: must be at most 1000` before the limit; the limit is "" where there is none."""
    end = _REQUIREMENT.search(line).end()  # type: ignore[union-attr]
    return line[:end], line[end:].strip()


def _is_looser(requirement: str, before: str | None, now: str) -> bool:
    """Whether the new limit allows every value that the old one allowed."""
    if before is None:
        return False
    if requirement.endswith("at most"):
        return float(now) >= float(before)
    return requirement.endswith(("at least", "above")) and float(now) <= float(before)


# -- the command line as a door ----------------------------------------------------------------------------------------


def output(*arguments: str) -> str:
    """What a command prints. Raises RuntimeError where it does not end with 0."""
    code, told = ended(*arguments)
    if code:
        raise RuntimeError(f"failover {' '.join(arguments)} ended with {code}")
    return told


def ended(*arguments: str) -> tuple[int, str]:
    """(exit code, what it printed) of `python -m failover …`, in this process."""
    told, given, code = io.StringIO(), sys.argv, 0
    sys.argv = ["failover", *arguments]
    try:
        with contextlib.redirect_stdout(told):
            runpy.run_module("failover", run_name="__main__")
    except SystemExit as end:
        code = int(end.code or 0)
    finally:
        sys.argv = given
    return code, told.getvalue()


def data(*arguments: str) -> Any:
    return json.loads(output(*arguments, "-o", "json"))


OFFERS: dict[str, Callable[[], Iterator[str]]] = {
    "commands": commands,
    "policy-fields": policy_fields,
    "rules": rules,
    "metrics": metrics,
    "events": events,
    "routes": routes,
    "environment": environment,
    "lab": lab,
    "files": files,
}


def lines(name: str) -> list[str]:
    """One list, sorted, each line once."""
    return sorted(set(OFFERS[name]()))


if __name__ == "__main__":
    folder = Path(sys.argv[1])
    if folder.exists():
        raise SystemExit(f"{folder} exists: what a release offered is never recorded anew")
    folder.mkdir(parents=True)
    for offer in OFFERS:
        (folder / f"{offer}.txt").write_text("\n".join(lines(offer)) + "\n")
