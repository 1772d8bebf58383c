"""Reads Kubernetes objects and their source positions from manifest files and rendered output. Expands a `List` into its items."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from failover.model.reasons import Problem
from failover.policy.files import FOLDER_BYTES_MAX, Unreadable, read_policy
from failover.policy.manifests.kinds import GROUPS, group_of
from failover.policy.manifests.kubectl_yaml import read_documents
from failover.policy.marked import MarkedDocument, Path_, dotted, value_at
from failover.policy.text import odd_space_warning, odd_spaces, with_plain_spaces

OBJECTS_MAX = 1000
PROBLEMS_MAX = 100
"""Reading stops after this many problems in one application, because a longer list would not help."""
READ_MAX = 10 * OBJECTS_MAX
"""Reading stops at this many objects. It exceeds `OBJECTS_MAX` because an export contains many objects that are skipped."""
NOT_RENDERED = "is a template ({{ … }}): name the folder of its Chart.yaml in `manifests`, or render it first"
_TOOL_CONFIG_GROUPS = frozenset(
    {"skaffold", "kind.x-k8s.io", "k3d.io", "kpt.dev", "backstage.io", "eksctl.io"}
)
"""API groups of tool configuration files that only look like Kubernetes objects."""
_HELM = re.compile(r"\{\{-?\s*(\.(Values|Release|Chart|Capabilities|Template|Files)\b|include\s)")
"""Matches only Helm's template syntax, because Prometheus, Grafana and Argo templates are valid values in objects."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceObject:
    """One object as written in a file. `at` is its path within the YAML document.

    `origin` is the template or kustomization that it was rendered from. Line numbers of the output do not apply to that file.
    """

    marked: MarkedDocument
    at: Path_
    data: dict[str, Any]
    origin: str | None = None

    def problem(self, path: Path_, sentence: str, *, key: bool = False, warning: bool = False) -> Problem:
        """A problem at a path of the object."""
        if self.origin is None:
            return self.marked.problem((*self.at, *path), sentence, key=key, warning=warning)
        name = "/".join(
            part for part in (self.get("kind"), self.get("metadata", "name")) if isinstance(part, str)
        )
        where = ": ".join(part for part in (name, dotted(path)) if part)
        return Problem(file=self.origin, path=where, sentence=sentence, warning=warning)

    def get(self, *path: str) -> Any:
        """The value at a path of keys; None where there is none."""
        return value_at(self.data, *path)

    @property
    def place(self) -> str:
        """The object's source position, such as `web/nginx.yaml:12`."""
        return self.origin or f"{self.marked.file}:{self.marked.place(self.at)[0]}"


@dataclass(slots=True)
class FileObjects:
    """The objects, problems and warnings found in a set of files."""

    objects: list[SourceObject] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)

    def is_full(self) -> bool:
        """Whether reading should stop because there are too many problems or objects."""
        return len(self.problems) >= PROBLEMS_MAX or len(self.objects) > READ_MAX

    def output(self, origin: str, text: str) -> None:
        """Read one document of rendered output."""
        documents, problems, warnings = read_documents(origin, text)
        self.problems += (_as_output_problem(one) for one in problems)
        self.warnings += (_as_output_problem(one) for one in warnings)
        for marked in documents:
            for found in _objects_of(marked, (), marked.data) if () not in marked.holes else ():
                if isinstance(found, Problem):
                    self.problems.append(_as_output_problem(found))
                else:
                    self.objects.append(replace(found, origin=origin))

    def file(self, path: Path) -> None:
        """Read one more file."""
        name = str(path)
        try:
            text = read_policy(path, FOLDER_BYTES_MAX)
        except Unreadable as error:
            self.problems.append(
                Problem(file=name, line=error.line, column=error.column, sentence=str(error))
            )
            return
        documents, problems, warnings = read_documents(name, text)
        if problems and (odd := odd_spaces(text)):
            again = read_documents(name, with_plain_spaces(text))
            if len(again[1]) < len(problems):
                documents, problems, warnings = again
                self.warnings.append(odd_space_warning(name, text, odd))
        if documents and not problems and all(_is_foreign(marked.data) for marked in documents):
            self.warnings.append(
                Problem(file=name, sentence="is skipped: it holds no Kubernetes object", warning=True)
            )
            return
        self.warnings += warnings
        lines = text.splitlines() if problems else []
        braces = next((item for item in problems if "{{" in "".join(lines[item.line - 1 : item.line])), None)
        self.problems += problems if braces is None else [replace(braces, sentence=NOT_RENDERED)]
        template = _HELM.search(text) is not None
        for marked in documents:
            if () not in marked.holes and not _is_tool_config(marked.data):
                self._document(marked, template=template and braces is None)

    def _document(self, marked: MarkedDocument, *, template: bool) -> None:
        for written in _objects_of(marked, (), marked.data):
            if isinstance(written, Problem):
                self.problems.append(written)
            elif template and (path := _find_helm_syntax(written.data)) is not None:
                self.problems.append(written.problem(path, NOT_RENDERED))
            else:
                self.objects.append(written)


def _as_output_problem(problem: Problem) -> Problem:
    return replace(
        problem, line=0, column=0, sentence=f"line {problem.line} of the rendered output: {problem.sentence}"
    )


def _is_foreign(data: Any) -> bool:
    """Whether a document is clearly meant for another program, such as Helm values or a list of patches."""
    if isinstance(data, list):
        return all(isinstance(item, dict) and _is_foreign(item) for item in data)
    if not isinstance(data, dict):
        return False
    fields = {key.lower() for key in data} & {"apiversion", "kind", "metadata", "spec"}
    return not fields or _is_tool_config(data)


def _is_tool_config(data: Any) -> bool:
    if not isinstance(data, dict):
        return False
    metadata = data.get("metadata")
    annotations = metadata.get("annotations") if isinstance(metadata, dict) else None
    local = isinstance(annotations, dict) and annotations.get("config.kubernetes.io/local-config") == "true"
    return local or group_of(str(data.get("apiVersion"))) in _TOOL_CONFIG_GROUPS


def _objects_of(marked: MarkedDocument, at: Path_, data: Any) -> Iterator[SourceObject | Problem]:
    """Yields the object, or each item if the object is a `List`."""
    if not isinstance(data, dict):
        yield marked.problem(at, "is not a Kubernetes object: it needs apiVersion, kind and metadata")
        return
    kind, items = data.get("kind"), data.get("items")
    if not data or (kind == "List" and items is None):  # a template that had nothing to say
        return
    if not isinstance(kind, str) or not kind.endswith("List") or not isinstance(items, list):
        yield SourceObject(marked=marked, at=at, data=data)
        return
    # The items of a `ConfigMapList` may leave out what the list says.
    usual = (
        {"apiVersion": data.get("apiVersion"), "kind": kind.removesuffix("List")} if kind != "List" else {}
    )
    for number, item in enumerate(items):
        yield from _objects_of(
            marked, (*at, "items", number), {**usual, **item} if isinstance(item, dict) else item
        )


def _find_helm_syntax(data: dict[str, Any]) -> Path_ | None:
    """Returns the path of a string with Helm template syntax, or None. Ignores the contents of ConfigMaps, Secrets and custom
    resources.
    """
    if group_of(str(data.get("apiVersion"))) not in GROUPS:
        data = {"metadata": data.get("metadata")}
    found: list[tuple[Path_, Any]] = [
        ((key,), value) for key, value in data.items() if key not in ("data", "stringData", "binaryData")
    ]
    while found:
        path, value = found.pop()
        if isinstance(value, str) and _HELM.search(value):
            return path
        if isinstance(value, dict):
            found += [((*path, key), part) for key, part in value.items()]
        elif isinstance(value, list):
            found += [((*path, number), part) for number, part in enumerate(value)]
    return None
