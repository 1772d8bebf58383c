"""Defines the request to render a Helm chart or Kustomize folder and its result, and lists the source files."""

import hashlib
import os
import stat
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from failover.model.reasons import Problem
from failover.policy.files import CHART, KUSTOMIZATIONS

FILES_MAX = 20_000
BYTES_MAX = 256 * 1024 * 1024
"""The maximum total size of a chart, or of a Kustomize folder with its bases."""


class RenderTool(StrEnum):
    """The program that renders a folder."""

    HELM = "helm"
    KUSTOMIZE = "kustomize"


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderRequest:
    """Holds everything that determines the output of one run of Helm or Kustomize. No path refers to anything on a network.

    `folders` lists the absolute paths of `folder`, its bases, and values files outside it; `digest` is the hash of their files.
    The remaining fields are for Helm: `release` is the release name, `values` are files relative to `folder`, and
    `check_values` is false if checking them would make Helm fetch a schema.
    """

    tool: RenderTool
    folder: Path
    folders: tuple[Path, ...]
    digest: str
    release: str = ""
    namespace: str = ""
    values: tuple[str, ...] = ()
    check_values: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderOutput:
    """The output of Helm or Kustomize. `again`: the output of a second run, if different.

    `failure`: why there is no output, with the remedy. `complaint`: the tool's raw error output, which may quote secret values.
    """

    text: str = ""
    again: str | None = None
    failure: str = ""
    complaint: str = ""


Render = Callable[[RenderRequest], RenderOutput | None]
"""Renders a folder, or returns None to postpone the rendering."""


def marker_of(folder: Path) -> Path | None:
    """The file that makes a folder a chart or a Kustomize folder; None for any other folder."""
    return next((folder / name for name in (CHART, *KUSTOMIZATIONS) if os.path.lexists(folder / name)), None)


class RenderSources:
    """Collects all `files` in and below some folders, including hidden ones, and `problems` such as a symlink that leaves `root`."""

    def __init__(self, folders: Iterable[Path], root: Path = Path("/")) -> None:
        self.files: list[Path] = []
        self.problems: list[Problem] = []
        self._root = root
        self._seen: set[Path] = set()
        self._bytes = 0
        for folder in folders:
            if not folder.is_file():
                self._walk(folder)
            elif sentence := self._add_path(folder):
                self.problems.append(Problem(file=str(folder), sentence=sentence))
            if self._is_full():
                sentence = (
                    f"holds more than {FILES_MAX:,} files or {BYTES_MAX >> 20} MiB: keep only "
                    "the files needed for rendering in this folder"
                )
                self.problems.append(Problem(file=str(folder), sentence=sentence))
                break

    def digest(self) -> str:
        """Returns a hash of the files' absolute paths and contents, or "" if a file cannot be read."""
        made = hashlib.sha256()
        try:
            for path in self.files:
                with path.open("rb") as file:
                    made.update(
                        os.fsencode(path.absolute()) + b"\0" + hashlib.file_digest(file, "sha256").digest()
                    )
        except OSError:
            return ""
        return made.hexdigest()

    def _is_full(self) -> bool:
        return len(self.files) > FILES_MAX or self._bytes > BYTES_MAX

    def _walk(self, folder: Path) -> None:
        real = folder.resolve()
        if real in self._seen:
            return
        self._seen.add(real)
        try:
            names = sorted(os.listdir(folder))  # noqa: PTH208
        except OSError as error:
            self.problems.append(Problem(file=str(folder), sentence=f"cannot be read: {error.strerror}"))
            return
        for name in names:
            # `..data` and its versions belong to a mounted ConfigMap, whose files are links into them.
            if name == ".git" or name.startswith(("..", ".#")) or self._is_full():
                continue
            if sentence := self._add_path(folder / name):
                self.problems.append(Problem(file=str(folder / name), sentence=sentence))

    def _add_path(self, path: Path) -> str:
        """Adds a file or folder. Returns an error message, or "" on success."""
        try:
            if path.is_symlink() and not path.resolve(strict=True).is_relative_to(self._root):
                return f"is a symlink that points outside {self._root}: replace it with a copy of its target"
            found = path.stat()
        except OSError, RuntimeError:
            return "is a broken symlink: remove it"
        if stat.S_ISDIR(found.st_mode):
            self._walk(path)
            return ""
        self.files.append(path)
        self._bytes += found.st_size
        if not stat.S_ISREG(found.st_mode):
            return "is not a regular file: remove it"
        if found.st_mode & 0o002:
            return "is world-writable; run `chmod o-w` on it first"
        return "" if os.access(path, os.R_OK) else "cannot be read by this user"
