"""Reads a Helm chart or a Kustomize folder: checks its files, has it rendered, and takes the objects from the output."""

import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from failover.model.reasons import Problem
from failover.model.text import join_abbreviated
from failover.policy.compile import Parsed
from failover.policy.files import CHART
from failover.policy.manifests.charts import find_external_schema_ref, values_files
from failover.policy.manifests.hooks import is_never_deployed
from failover.policy.manifests.kustomizations import KustomizeReferences
from failover.policy.manifests.reading import FileObjects, SourceObject
from failover.policy.manifests.render_errors import sanitize_render_error
from failover.policy.manifests.sources import Render, RenderOutput, RenderRequest, RenderSources, RenderTool
from failover.policy.marked import Path_, dotted

_SEPARATOR = re.compile(r"^---[ \t]*(?:#.*)?\r?$\n?", re.MULTILINE)
_SOURCE = re.compile(r"\A\s*# Source: [^/\n]+/(.+?)\r?$", re.MULTILINE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Rendering:
    """Holds the result of rendering one folder.

    `reading` has the objects and problems, or is None if rendering was postponed. `watched` lists the paths that can affect the
    result.
    """

    reading: FileObjects | None
    watched: tuple[Path, ...]


def read_rendered(item: Parsed, marker: Path, root: Path, render: Render) -> Rendering:
    """Checks, renders and reads a folder. `marker` is its Chart.yaml or kustomization.yaml; `root` is the resolved policy folder."""
    folder, reading = marker.parent, FileObjects()
    folders, missing = [folder], list[Path]()
    values: tuple[Path, ...] = ()
    if marker.name == CHART:
        values, problems = values_files(item, folder, root)
        reading.problems += problems
    else:
        references = KustomizeReferences(folder, root)
        folders, missing = references.folders, references.missing
        reading.problems += references.problems
    beside = [path for path in values if not path.is_relative_to(folder.resolve())]
    inputs = (*(path.resolve() for path in folders), *beside)
    sources = RenderSources(inputs, root)
    reading.problems += (_with_user_path(one, folders) for one in sources.problems)
    order = RenderRequest(
        tool=RenderTool.KUSTOMIZE,
        folder=folder.resolve(),
        folders=inputs,
        values=tuple(os.path.relpath(path, folder.resolve()) for path in values),
        digest="" if reading.problems else sources.digest(),
    )
    if marker.name == CHART:
        order = _helm_request(item, folder, order, sources, reading)
    watched = (*folders, *beside, *missing)
    if not reading.problems:
        rendered = render(order)
        if rendered is None:
            return Rendering(reading=None, watched=watched)
        _collect_output(rendered, marker, sources, reading)
    return Rendering(reading=reading, watched=watched)


def _with_user_path(problem: Problem, folders: list[Path]) -> Problem:
    """Rewrites a problem's resolved path to match how the user gave the policy folder, as in all other problems."""
    path = Path(problem.file)
    above = next((one for one in folders if path.is_relative_to(one.resolve())), None)
    return problem if above is None else replace(problem, file=str(above / path.relative_to(above.resolve())))


def _helm_request(
    item: Parsed, folder: Path, order: RenderRequest, sources: RenderSources, reading: FileObjects
) -> RenderRequest:
    """Turns the request `order` into one for Helm. Disables the check of values, with a warning, if a schema needs the network."""
    remote = None if reading.problems else find_external_schema_ref(sources.files)
    if remote is not None:
        sentence = (
            "has a schema that refers to another document, but failover renders without "
            "network access: the values are not checked against the schema"
        )
        reading.warnings.append(
            _with_user_path(Problem(file=str(remote), sentence=sentence, warning=True), [folder])
        )
    return replace(
        order,
        tool=RenderTool.HELM,
        release=item.document.metadata.name,
        namespace=item.document.spec.namespace or "default",
        check_values=remote is None,
    )


def _collect_output(
    rendered: RenderOutput, marker: Path, sources: RenderSources, reading: FileObjects
) -> None:
    if rendered.failure:
        said = (
            f": {sanitize_render_error(rendered.complaint, sources.files)}"
            if rendered.complaint.strip()
            else ""
        )
        reading.problems.append(Problem(file=str(marker), sentence=f"{rendered.failure}{said}"))
        return
    _read_output(rendered.text, marker, reading)
    if rendered.again is not None and not reading.problems:
        second = FileObjects()
        _read_output(rendered.again, marker, second)
        reading.problems += second.problems or _check_deterministic(reading.objects, second.objects)


def _read_output(text: str, marker: Path, reading: FileObjects) -> None:
    """Adds the rendered documents to `reading`, each attributed to the template in Helm's latest `# Source:` comment."""
    source = marker
    for document in _SEPARATOR.split(text):
        if marker.name == CHART and (named := _SOURCE.match(document)):
            source = marker.parent / named[1]
        reading.output(str(source), document)
        if reading.is_full():
            return


def _check_deterministic(first: list[SourceObject], second: list[SourceObject]) -> Iterator[Problem]:
    """Yields an error for each object that differs between two renderings of a chart. Ignores hooks that are never deployed."""
    one, other = (_by_name(objects) for objects in (first, second))
    renamed = {found[0].marked.file for name, found in one.items() if name not in other}
    for name, found in (other | one).items():
        if name not in one and found[0].marked.file in renamed:
            continue
        data = [[written.data for written in side.get(name, ())] for side in (one, other)]
        if data[0] != data[1]:
            fields = [dotted(path[1:]) for path in _differing_paths(data[0], data[1], ()) if path[1:]]
            sentence = (
                f"differs each time that the chart is rendered ({join_abbreviated(fields or ['its name'], 3)}), so every deploy "
                "would change this object. In a `values` file, set a fixed value or name an existing Secret"
            )
            yield found[0].problem((), sentence)


def _by_name(objects: list[SourceObject]) -> dict[tuple[str, ...], list[SourceObject]]:
    found: dict[tuple[str, ...], list[SourceObject]] = {}
    for one in objects:
        if not is_never_deployed(one):
            name = (one.get("kind"), one.get("metadata", "namespace"), one.get("metadata", "name"))
            found.setdefault(tuple(map(str, name)), []).append(one)
    return found


def _differing_paths(one: Any, other: Any, at: Path_) -> Iterator[Path_]:
    if isinstance(one, dict) and isinstance(other, dict):
        for key in one | other:
            yield from _differing_paths(one.get(key), other.get(key), (*at, key))
    elif isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        for number, pair in enumerate(zip(one, other, strict=True)):
            yield from _differing_paths(*pair, (*at, number))
    elif one != other:
        yield at
