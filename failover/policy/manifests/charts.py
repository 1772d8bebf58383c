"""Checks a Helm chart before it is rendered: its values files lie in the policy folder, and its schemas need no network."""

import gzip
import json
import re
import tarfile
import zlib
from collections.abc import Iterable, Iterator
from io import BytesIO
from pathlib import Path
from typing import IO, Any

from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.fields import closest_name, quote_value
from failover.policy.files import SUFFIXES

SCHEMA = "values.schema.json"
UNPACKED_BYTES_MAX = 100 * 1024 * 1024
"""The maximum unpacked size of a chart dependency, which is also Helm's limit."""
_NESTING_MAX = 5
_BUILT_IN_SCHEMAS = re.compile(
    r"https?://json-schema\.org/(schema|draft-0[467]/schema|draft/20(19-09|20-12)/schema)#?"
)


def values_files(item: Parsed, chart: Path, root: Path) -> tuple[tuple[Path, ...], list[Problem]]:
    """Finds the application's values files inside `root`. A path may be relative to the chart or to the policy file."""
    found, problems, real = [], [], chart.resolve()
    for number, name in enumerate(item.document.spec.values):
        paths = [path for start in (real, item.folder) if (path := _resolve_file(start, name)) is not None]
        inside = [path for path in paths if path.is_relative_to(root)]
        if inside:
            found.append(inside[0])
            continue
        if paths:
            sentence = f"{quote_value(name)} lies outside {root}: move it into {chart}"
        else:
            near = closest_name(
                name, [path.name for path in real.glob("*") if path.suffix.lower() in SUFFIXES]
            )
            sentence = f"there is no file {quote_value(name)} in {chart}; "
            sentence += (
                f"did you mean {near!r}?"
                if near
                else "put the file in the chart's folder, or remove it from `values`"
            )
        problems.append(item.marked.problem(("spec", "values", number), sentence))
    return tuple(found), problems


def _resolve_file(start: Path, name: str) -> Path | None:
    """Returns the file `name` relative to `start`, with symlinks in its folder path resolved, or None if it is missing."""
    try:
        path = start / name
        return path.parent.resolve() / path.name if path.is_file() else None
    except OSError, ValueError:
        return None


def find_external_schema_ref(files: Iterable[Path]) -> Path | None:
    """The first file with a values schema that refers to another document, which Helm would fetch."""
    for path in files:
        if path.name == SCHEMA or path.suffix == ".tgz":
            try:
                with path.open("rb") as file:
                    if any(_has_external_ref(text) for text in _schemas(path.name, file)):
                        return path
            except OSError, EOFError, tarfile.TarError, zlib.error:
                return path  # it may hold one
    return None


def _schemas(name: str, file: IO[bytes], depth: int = 0) -> Iterator[bytes]:
    """Yields the content of a values schema file, or of each values schema inside a `.tgz` chart archive."""
    if name.rpartition("/")[2] == SCHEMA:
        yield file.read()
    elif name.endswith(".tgz") and depth < _NESTING_MAX:
        with gzip.GzipFile(fileobj=file) as unpacked, tarfile.open(fileobj=unpacked, mode="r|") as archive:
            for member in archive:
                if member.offset_data + member.size > UNPACKED_BYTES_MAX:
                    return
                inner = archive.extractfile(member) if member.isfile() else None
                if inner is not None and member.name.endswith((SCHEMA, ".tgz")):
                    yield from _schemas(member.name, BytesIO(inner.read()), depth + 1)


def _has_external_ref(text: bytes) -> bool:
    found = []

    def look(pairs: list[tuple[str, Any]]) -> None:
        for key, value in pairs:
            if key in ("$ref", "$dynamicRef", "$recursiveRef", "$schema") and isinstance(value, str):
                found.append(not value.startswith("#") and not _BUILT_IN_SCHEMAS.fullmatch(value))

    try:
        json.loads(text, object_pairs_hook=look)
    except ValueError, RecursionError:
        pass  # Helm says what is wrong with it
    return any(found)
