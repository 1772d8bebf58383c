"""Lists the files of a manifests folder. Rejects a Helm chart or Kustomize folder nested among plain manifests."""

import os
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from failover.file_presence import is_present
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.fields import closest_name, quote_value
from failover.policy.files import BACKUP, LEFTOVER, SUFFIXES
from failover.policy.manifests.sources import RenderSources, marker_of

FILES_MAX = 5000
_MANIFESTS_PATH = ("spec", "manifests")


def folder_of(item: Parsed) -> Path:
    """Returns an application's manifests folder. The path stays relative if the policy file's path was relative."""
    beside = Path(item.marked.file).parent
    name: str = item.document.spec.manifests
    return (beside if beside.resolve() == item.folder else item.folder) / name


def folder_problem(item: Parsed) -> Problem | None:
    """Why the folder cannot be read; None if it can."""
    name, folder, beside = item.document.spec.manifests, folder_of(item), item.folder
    sentence = ""
    try:
        real = folder.resolve()
        if Path(name).is_absolute() or ".." in Path(name).parts:
            sentence = f"{quote_value(name)} must be a relative path without `..`: name a folder in {beside}"
        elif real == beside:
            sentence = "is the folder of the policies: put the manifests in a separate folder, such as `web/`"
        elif not is_present(folder):
            others = [one.name for one in beside.iterdir() if one.is_dir() and not one.name.startswith(".")]
            near = closest_name(name.rstrip("/"), others)
            remedy = f"did you mean {near!r}?" if near else "create it, or remove the `manifests` field"
            sentence = f"there is no folder {quote_value(name)} in {beside}; {remedy}"
        elif not folder.is_dir():
            sentence = (
                f"{quote_value(name)} is a file: put it in a folder, and set `manifests` to that folder"
            )
        elif not real.is_relative_to(beside):
            sentence = (
                f"{quote_value(name)} is a symlink that points outside {beside}: copy the folder instead"
            )
    except (OSError, ValueError, RuntimeError) as error:  # RuntimeError: a link to itself
        sentence = f"{quote_value(name)} cannot be read: {getattr(error, 'strerror', None) or error}"
    return item.marked.problem(_MANIFESTS_PATH, sentence) if sentence else None


def files_below(paths: Iterable[Path]) -> Iterator[Path]:
    """Yields every discoverable source file of the manifests at `paths`. A change to any of these files changes the manifests."""
    for path in paths:
        if not path.is_dir():
            yield path
        elif marker_of(path) is not None:
            yield from RenderSources([path]).files
        else:
            listing = _Listing(root=Path("/"))
            listing.walk(path)
            yield from listing.files


def list_manifest_files(item: Parsed) -> tuple[list[Path], list[Problem]]:
    """Returns the manifest files of an existing folder, sorted by name, and any problems found while listing them."""
    folder = folder_of(item)
    listing = _Listing(root=item.folder)
    listing.walk(folder)
    if not listing.files and not listing.problems:
        sentence = f"{folder} holds no *.yaml, *.yml or *.json file: put the manifests there, or remove the `manifests` field"
        listing.problems.append(item.marked.problem(_MANIFESTS_PATH, sentence))
    if len(listing.files) > FILES_MAX:
        sentence = f"{folder} holds more than {FILES_MAX:,} files: split it into several applications"
        return [], [item.marked.problem(_MANIFESTS_PATH, sentence)]
    return listing.files, listing.problems


@dataclass(slots=True)
class _Listing:
    """Lists manifest files recursively. Follows symlinks within `root`, such as those of a mounted ConfigMap."""

    root: Path
    files: list[Path] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)
    seen: set[Path] = field(default_factory=set)

    def walk(self, folder: Path) -> None:
        """Adds the files of a folder and its subfolders, except hidden ones."""
        real = folder.resolve()
        if real in self.seen or len(self.files) > FILES_MAX:
            return
        self.seen.add(real)
        try:
            entries = sorted(os.scandir(folder), key=lambda entry: entry.name)
        except OSError as error:
            self._refuse(folder, f"cannot be read: {error.strerror or error}")
            return
        if (marker := marker_of(folder)) is not None:
            self._refuse(
                marker,
                "a Helm chart or Kustomize folder is not rendered when it is nested among plain "
                f"manifests: set `manifests` to {folder}, or move that folder elsewhere",
            )
            return
        for entry in entries:
            path = Path(entry.path)
            if entry.name.startswith(".") or not self._check_symlink(path, entry):
                continue
            if entry.is_dir():
                self.walk(path)
            elif path.suffix.lower() in SUFFIXES and not _is_editor_file(entry.name):
                self.files.append(path)

    def _check_symlink(self, path: Path, entry: os.DirEntry[str]) -> bool:
        sentence = f"is a symlink that points outside {self.root}: replace it with a copy of its target"
        try:
            if not entry.is_symlink() or path.resolve(strict=True).is_relative_to(self.root.resolve()):
                return True
        except OSError, RuntimeError:  # it does not exist, or leads to itself
            sentence = "is a broken symlink: remove it"
        self._refuse(path, sentence)
        return False

    def _refuse(self, path: Path, sentence: str) -> None:
        self.problems.append(Problem(file=str(path), sentence=sentence))


def _is_editor_file(name: str) -> bool:
    return LEFTOVER.fullmatch(name) is not None or BACKUP.fullmatch(name) is not None
