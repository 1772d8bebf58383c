"""Collects the documents of policy files, and their problems, before the checks between documents."""

import os
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of
from failover.policy.documents import KINDS, ApplicationDocument, FleetDocument
from failover.policy.files import (
    YAML_SUFFIXES,
    SkippedPolicyFile,
    Unreadable,
    find_subfolder,
    read_policy,
)
from failover.policy.marked import MarkedDocument, Source, lookalike_warnings, unreadable_document
from failover.policy.parsing import parse
from failover.policy.teams.push import TeamPush
from failover.policy.text import odd_space_warning, odd_spaces, with_plain_spaces
from failover.policy.yaml_reader import read_text

SINGLETON_KINDS = ("Fleet", "Guards")


@dataclass(slots=True)
class ReadDocuments:
    """Accumulates the documents, problems and warnings of the policy files read so far.

    `parsed` holds the documents that are valid, if necessary after dropping invalid fields. `broken` holds the other invalid
    documents, and `left_out` what was skipped. `sure` maps the (kind, name) of each document in a `.yaml` or `.yml` file to
    that file, so that a copy in another type of file is skipped. `vantages_follow` and `pushes` only carry the arguments of
    `loader.load`.
    """

    vantages_follow: bool = False
    pushes: Sequence[TeamPush] = ()
    left_out: list[SkippedPolicyFile] = field(default_factory=list)
    parsed: list[Parsed] = field(default_factory=list)
    broken: list[MarkedDocument] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)
    sure: dict[tuple[str, str], str] = field(default_factory=dict)

    def file(self, path: Path) -> None:
        """Read one file's documents."""
        try:
            text = read_policy(path)
        except Unreadable as error:
            name = str(path)
            self.problems.append(
                Problem(file=name, line=error.line, column=error.column, sentence=str(error))
            )
            self.broken.append(unreadable_document(Source(name)))
            return
        self.text(path, text)

    def text(self, path: Path, text: str) -> None:
        """Read the documents of one file's text."""
        if not text.strip():
            self.warnings.append(Problem(file=str(path), sentence="is empty", warning=True))
        found = self._parse_separately(path, text)
        if found.problems and (odd := odd_spaces(text)):
            again = self._parse_separately(path, with_plain_spaces(text))
            if len(again.problems) < len(found.problems):
                found = again
                found.warnings.append(odd_space_warning(str(path), text, odd))
        for name in ("left_out", "parsed", "broken", "problems", "warnings"):
            getattr(self, name).extend(getattr(found, name))

    def _parse_separately(self, path: Path, text: str) -> ReadDocuments:
        """Parses one file into a separate `ReadDocuments`."""
        found = ReadDocuments(sure=self.sure)
        documents, wrong = read_text(str(path), text)
        own = [
            marked for marked in documents if not found.should_skip(marked, sure=path.suffix in YAML_SUFFIXES)
        ]
        if own or not documents:
            found.problems += wrong
        for marked in own:
            document, wrong = parse(marked)
            found.problems += wrong
            if document is not None:
                found.parsed.append(document)
                found.warnings += lookalike_warnings(marked)
            else:
                found.broken.append(marked)
        return found

    def folders(self) -> tuple[Path, ...]:
        """The folders that the Fleet names."""
        return tuple(
            found
            for item in documents_of(self.parsed, FleetDocument)
            for name in item.document.spec.folders
            if (found := find_subfolder(item.marked.source.folder, name)) is not None
        )

    def manifest_folders(self) -> set[Path]:
        """The folders of manifests that applications name, valid or not."""
        found = set()
        for marked in (*(item.marked for item in self.parsed), *self.broken):
            name = marked.get("spec", "manifests") if marked.get("kind") == "Application" else None
            if isinstance(name, str) and (folder := find_subfolder(marked.source.folder, name)) is not None:
                found.add(folder.resolve())
        return (
            found - {marked.source.folder for marked in self.broken} - {item.folder for item in self.parsed}
        )

    def drop_values_files(self) -> set[str]:
        """Forget the files that applications name as `values` and that hold no policy; returns their names.

        A values file may lie beside the policy files.
        """
        named = {
            os.path.normpath(item.folder / start / name)
            for item in documents_of(self.parsed, ApplicationDocument)
            for name in item.document.spec.values
            for start in ("", item.document.spec.manifests or "")
        }
        policies = {item.marked.file for item in self.parsed} | {
            one.file for one in self.broken if one.get("kind")
        }
        files = {
            one.file for one in self.broken if str(one.source.folder / Path(one.file).name) in named
        } - policies
        self.broken = [one for one in self.broken if one.file not in files]
        self.problems = [one for one in self.problems if one.file not in files]
        return files

    def should_skip(self, marked: MarkedDocument, *, sure: bool) -> bool:
        """Whether to skip a document, because it belongs to another program or duplicates a document in a `.yaml` file.

        Records the reason. `sure` says that this document is itself in a `.yaml` or `.yml` file, so it is never skipped as a
        copy.
        """
        if other := _foreign_kind(marked):
            self.left_out.append(SkippedPolicyFile(file=marked.file, line=marked.place(())[0], reason=other))
            return True
        kind, name = str(marked.get("kind")), str(marked.get("metadata", "name"))
        key = (kind, "" if kind in SINGLETON_KINDS else name)
        if sure:
            self.sure.setdefault(key, marked.file)
        elif key in self.sure:
            sentence = f"is skipped: {self.sure[key]} already defines this {kind}"
            self.warnings.append(marked.problem((), sentence, warning=True))
            return True
        return False


def _foreign_kind(marked: MarkedDocument) -> str:
    """Returns kind and version of another program's document, such as "Config of v1" for a kubeconfig; otherwise ""."""
    version, kind = marked.get("apiVersion"), marked.get("kind")
    if not isinstance(version, str) or not isinstance(kind, str) or "failover" in version.lower():
        return ""
    group = version.rpartition("/")[0]
    return "" if kind in KINDS and "." not in group else f"{kind} of {version}"
