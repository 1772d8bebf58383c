"""Follows the references of a Kustomize folder before it is rendered: all of them must lie in the policy folder."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from failover.model.reasons import Problem
from failover.policy.fields import quote_value
from failover.policy.files import FOLDER_BYTES_MAX, KUSTOMIZATIONS, Unreadable, read_policy
from failover.policy.manifests.kubectl_yaml import read_documents
from failover.policy.marked import MarkedDocument, Path_

FOLDERS_MAX = 200
_REMOTE = re.compile(r"(?i)[a-z][a-z0-9+.-]*://|git::|gh:|github\.com[/:]|[\w.-]+@[\w.-]+[:/]")
_BASES = ("resources", "bases", "components")
_PLUGINS = ("generators", "transformers", "validators")
_CHARTS = ("helmcharts", "helmchartinflationgenerator")
_FILE_FIELDS = (
    "crds",
    "configurations",
    "patchesstrategicmerge",
    "patches",
    "path",
    "paths",
    "files",
    "envs",
    "env",
    "targetfilepath",
)
_NESTED_FILE_FIELDS = (
    "patches",
    "patchesjson6902",
    "replacements",
    "openapi",
    "configmapgenerator",
    "secretgenerator",
)
"""Fields whose entries contain `_FILE_FIELDS`, which name files. All are in lower case, because Kustomize ignores case."""
_CHARTS_UNSUPPORTED = (
    "inflates a Helm chart, which is not supported because it requires a plugin and "
    "network access: name the chart's own folder in `manifests`"
)


class KustomizeReferences:
    """Follows a Kustomize folder's references recursively, and checks that they stay in `root`, the resolved policy folder.

    After construction, `folders` lists the folder itself and then its bases, `missing` the bases that do not exist yet, and
    `problems` the rejected references.
    """

    def __init__(self, folder: Path, root: Path) -> None:
        self.folders: list[Path] = []
        self.missing: list[Path] = []
        self.problems: list[Problem] = []
        self._root = root
        self._seen: set[tuple[Path, bool]] = set()
        self._check_folder(folder, plugins=False)

    def _check_folder(self, folder: Path, *, plugins: bool) -> None:
        """Checks a folder's kustomization file. `plugins` means that its resources configure generators and transformers."""
        self._seen.add((folder.resolve(), plugins))
        self.folders.append(folder)
        for name in KUSTOMIZATIONS:
            for marked in self._documents(folder / name) if os.path.lexists(folder / name) else ():
                for key, value in marked.data.items():
                    self._check_field(folder, marked, key, value, plugins=plugins)

    def _check_field(
        self, folder: Path, marked: MarkedDocument, key: str, value: Any, *, plugins: bool
    ) -> None:
        field = key.lower()
        if field in _CHARTS and value:
            self.problems.append(marked.problem((key,), _CHARTS_UNSUPPORTED, key=True))
        elif field in (*_BASES, *_PLUGINS):
            for at, text in _texts((key,), value):
                self._check_resource(folder, marked, at, text, plugins=plugins or field in _PLUGINS)
        else:
            self._check_files(folder, marked, (), {key: value})

    def _check_resource(
        self, folder: Path, marked: MarkedDocument, at: Path_, text: str, *, plugins: bool
    ) -> None:
        if plugins and _is_inline(text):
            for inline in read_documents(marked.file, text)[0]:
                self._check_plugin(folder, inline)
            return
        path = self._resolve_local(folder, marked, at, text)
        if path is None or (path.resolve(), plugins) in self._seen:
            return
        if not path.is_dir():
            for document in self._documents(path) if plugins else ():
                self._check_plugin(folder, document)
        elif not any(os.path.lexists(path / name) for name in KUSTOMIZATIONS):
            self.missing.append(path)
            self.problems.append(
                marked.problem(
                    at,
                    f"{quote_value(text)} has no kustomization.yaml: add one, or list the folder's files individually",
                )
            )
        elif len(self.folders) >= FOLDERS_MAX:
            self.problems.append(
                marked.problem(at, f"exceeds the limit of {FOLDERS_MAX} Kustomize bases: use fewer bases")
            )
        else:
            self._check_folder(path, plugins=plugins)

    def _check_plugin(self, folder: Path, marked: MarkedDocument) -> None:
        """Checks a generator or transformer. Only Kustomize's built-in plugins are allowed, with files in the policy folder."""
        if not isinstance(marked.data, dict):
            return
        if marked.get("kind") == "HelmChartInflationGenerator":
            self.problems.append(marked.problem(("kind",), _CHARTS_UNSUPPORTED))
        elif marked.get("apiVersion") != "builtin":
            sentence = (
                "configures a plugin, but failover runs only Kustomize's built-in plugins: render "
                "the folder yourself, and name the output in `manifests`"
            )
            self.problems.append(marked.problem(("kind",), sentence))
        else:
            self._check_files(folder, marked, (), marked.data, exist=False)

    def _check_files(
        self,
        folder: Path,
        marked: MarkedDocument,
        above: Path_,
        fields: dict[str, Any],
        *,
        exist: bool = True,
    ) -> None:
        for key, value in fields.items():
            field = key.lower()
            for at, text in _texts((*above, key), value) if field in _FILE_FIELDS else ():
                name = text.split("=", 1)[-1] if field == "files" and not _REMOTE.match(text) else text
                if name and (_REMOTE.match(name) or not _is_inline(name)):
                    self._resolve_local(folder, marked, at, name, exist=exist)
            for at, entry in _entries((*above, key), value) if field in _NESTED_FILE_FIELDS else ():
                if isinstance(entry, dict):
                    self._check_files(folder, marked, at, entry, exist=exist)

    def _resolve_local(
        self, folder: Path, marked: MarkedDocument, at: Path_, text: str, *, exist: bool = True
    ) -> Path | None:
        """Returns the local path of a reference, or None if it is rejected. Errors never quote a URL, which may contain a token."""
        try:
            real = (folder.resolve() / text).resolve()
            there = real.exists()
        except OSError, ValueError, RuntimeError:
            real, there = folder.resolve(), False
        if _REMOTE.match(text) or (not there and re.search(r"\?(ref|version)=|\.git(/|$)|\.\w+/.*//", text)):
            sentence = (
                "is a remote reference, but failover renders without network access: copy it "
                f"into {self._root} (`kustomize localize` does that)"
            )
        elif not real.is_relative_to(self._root):
            sentence = f"{quote_value(text)} is outside {self._root}: copy it into that folder"
        elif exist and not there:
            self.missing.append(real)
            sentence = f"there is no {quote_value(text)} in {folder}: add it, or correct the name"
        else:
            spelled = Path(os.path.normpath(folder / text))
            return spelled if spelled.resolve() == real else real
        self.problems.append(marked.problem(at, sentence))
        return None

    def _documents(self, path: Path) -> list[MarkedDocument]:
        try:
            documents, problems, _ = read_documents(str(path), read_policy(path, FOLDER_BYTES_MAX))
        except Unreadable as error:
            self.problems.append(
                Problem(file=str(path), line=error.line, column=error.column, sentence=str(error))
            )
            return []
        self.problems += problems
        return [marked for marked in documents if isinstance(marked.data, dict)]


def _entries(at: Path_, value: Any) -> Iterator[tuple[Path_, Any]]:
    if isinstance(value, list):
        yield from (((*at, number), item) for number, item in enumerate(value))
    else:
        yield at, value


def _texts(at: Path_, value: Any) -> Iterator[tuple[Path_, str]]:
    return ((place, item) for place, item in _entries(at, value) if isinstance(item, str))


def _is_inline(text: str) -> bool:
    """Whether a value is an inline document rather than a file name."""
    return "\n" in text or text.lstrip().startswith(("{", "["))
