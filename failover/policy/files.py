"""Finds the policy files of a folder and reads their text. Skips files that belong to other programs.

Reads `*.yaml`, `*.yml` and `*.json`, in any letter case. A `.yaml` or `.yml` file is a policy unless it is clearly
something else; any other file must contain `apiVersion: failover/…`.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from pathlib import Path

from failover.file_presence import is_present
from failover.model.errors import PolicyError
from failover.model.reasons import Problem
from failover.policy.text import NotText, decode_text

FILES_MAX = 500
BYTES_MAX = 1024 * 1024
FOLDER_BYTES_MAX = 32 * 1024 * 1024
HEAD_BYTES = 64 * 1024
"""Only this many leading bytes are read to detect the type of a file."""

YAML_SUFFIXES = (".yaml", ".yml")
SUFFIXES = (*YAML_SUFFIXES, ".json")
CHART = "Chart.yaml"
KUSTOMIZATIONS = ("kustomization.yaml", "kustomization.yml", "Kustomization")
LEFTOVER = re.compile(r"\.[#_~].*|~\$.*")
"""Matches lock files of Emacs and office programs, and macOS `._` metadata files."""
BACKUP = re.compile(r"(?i).*\.(ya?ml|json)(~|\.(bak|orig|old|save|sw[a-p]|tmp))|#.*#")
ENTRIES_MAX = 5000
_POLICY = re.compile(
    rb"apiVersion[\"'\s\x80-\xff]{0,80}(:|\xef\xbc\x9a)[\"'\s\x80-\xff]*failover", re.IGNORECASE
)
"""Also matches with no-break spaces, typographic quotes or a full-width colon, so that such a file is read and not skipped."""
_KUBECONFIG = re.compile(
    rb"^(?:[ \t{]*[\"']?kind[\"']?\s*:\s*[\"']?Config\b|(?:clusters|contexts|current-context|users):)",
    re.MULTILINE,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class SkippedPolicyFile:
    """A skipped file or document, with the reason. `policy` is true if the content looks like a policy."""

    file: str
    line: int = 0
    reason: str
    policy: bool = False

    def __str__(self) -> str:
        return f"{self.file}{f':{self.line}' if self.line else ''}: {self.reason}"


class Unreadable(Exception):
    """A policy file that cannot be read. `line` and `column` count from 1; 0 means the whole file."""

    def __init__(self, sentence: str, line: int = 0, column: int = 0) -> None:
        self.line, self.column = line, column
        super().__init__(sentence)


def policy_files(directory: Path, folders: Iterable[Path] = ()) -> list[Path]:
    """Returns the candidate policy files in `directory`, which may also be a single file. Raises PolicyError if there are none.

    `folders`: additional folders to search recursively.
    """
    try:
        if directory.is_file():
            files = {directory}
        elif is_present(directory) and directory.is_dir():
            files = {path for path in directory.iterdir() if _may_be_policy(path)}
        else:
            raise folder_error(directory, "there is no such directory")
    except OSError as error:
        raise folder_error(directory, f"cannot be read: {error.strerror or error}") from None
    for folder in folders:
        found = (path for path in _walk_files(folder, without_sources=True) if _may_be_policy(path))
        files.update(islice(found, ENTRIES_MAX))
    if not files:
        raise folder_error(directory, "contains no *.yaml file")
    return sorted(files)


def _may_be_policy(path: Path) -> bool:
    return path.suffix.lower() in SUFFIXES and not LEFTOVER.fullmatch(path.name)


def find_subfolder(folder: Path, name: str) -> Path | None:
    """Returns the subfolder `name` of `folder`, or None if it does not exist or the path leaves `folder`."""
    inside = not Path(name).is_absolute() and ".." not in Path(name).parts
    return folder / name if inside and (folder / name).is_dir() else None


def folder_error(directory: Path, sentence: str) -> PolicyError:
    """Returns the error for a folder that cannot be loaded as a policy."""
    return PolicyError([Problem(file=str(directory), sentence=sentence)])


def classify_files(directory: Path, files: list[Path]) -> tuple[list[Path], list[SkippedPolicyFile]]:
    """Splits files into policies (`.yaml` and `.yml` first) and other files.

    Raises PolicyError if the policies are too many or too large.
    """
    policies, others, size = [], [], 0
    for path in sorted(files, key=lambda path: (path.suffix not in YAML_SUFFIXES, path)):
        reason = "" if path == directory else _skip_reason(path)
        if reason:
            others.append(SkippedPolicyFile(file=str(path), reason=reason))
            continue
        policies.append(path)
        size += min(_size(path), BYTES_MAX)
    if len(policies) > FILES_MAX:
        raise folder_error(directory, f"contains more than {FILES_MAX} policy files")
    if size > FOLDER_BYTES_MAX:
        sentence = f"contains {size >> 20} MiB of policies; the limit is {FOLDER_BYTES_MAX >> 20} MiB"
        raise folder_error(directory, sentence)
    return policies, others


def _size(path: Path) -> int:
    try:
        return path.stat().st_size
    except OSError:
        return 0


def _skip_reason(path: Path) -> str:
    """Returns the reason to skip a file, such as "a kubeconfig", or "" for a policy file."""
    head = read_head(path)
    if head is None or _POLICY.search(head):
        return "" if head or path.suffix in YAML_SUFFIXES else "cannot be read"
    if _KUBECONFIG.search(head):
        return "a kubeconfig"
    return "" if path.suffix in YAML_SUFFIXES else "not a policy"


def read_head(path: Path) -> bytes | None:
    """Returns the first bytes of a regular file, or None if it cannot be read. Drops zero bytes so that UTF-16 text is searchable."""
    try:
        if not path.is_file():
            return None
        with path.open("rb") as file:
            return file.read(HEAD_BYTES).replace(b"\0", b"")
    except OSError:
        return None


def is_in_folders(path: Path, folders: Collection[Path]) -> bool:
    """Whether a file is inside one of `folders`, at any depth. `folders` must be resolved paths."""
    if not folders:
        return False
    folder = path.parent.resolve()
    return folder in folders or any(above in folders for above in folder.parents)


def find_ignored_files(
    directory: Path, read: Collection[Path], manifests: Iterable[Path] = ()
) -> list[SkippedPolicyFile]:
    """Returns the policies and editor leftovers in and below a directory that `policy_files` skips.

    `manifests`: folders to ignore because they are read separately.
    """
    if not directory.is_dir():
        return []
    found, apart = [], {folder.resolve() for folder in manifests}
    for path in islice(_walk_files(directory), ENTRIES_MAX):
        if path in read or is_in_folders(path, apart):
            continue
        if LEFTOVER.fullmatch(path.name) or BACKUP.fullmatch(path.name):
            if path.parent == directory:
                found.append(SkippedPolicyFile(file=str(path), reason="left over from an editor"))
        elif path.parent != directory and path.suffix.lower() in SUFFIXES and holds_policy(path):
            folder = path.relative_to(directory).parts[0]
            reason = f"contains a policy but is not read; to load it, add `folders: [{folder}]` to the spec of the Fleet"
            found.append(SkippedPolicyFile(file=str(path), reason=reason, policy=True))
        elif path.parent == directory and path.suffix.lower() not in SUFFIXES and holds_policy(path):
            reason = "contains a policy but is not read: its name must end in .yaml, .yml or .json"
            found.append(SkippedPolicyFile(file=str(path), reason=reason, policy=True))
    # A subfolder with a second Fleet is a policy of its own, such as the EKS example.
    unread = (Path(entry.file) for entry in found)
    other_fleets = {path.parent for path in unread if path.parent != directory and _holds_fleet(path)}
    if other_fleets and any(map(_holds_fleet, read)):
        return [entry for entry in found if other_fleets.isdisjoint(Path(entry.file).parents)]
    return found


def _holds_fleet(path: Path) -> bool:
    return re.search(rb"""\bkind["']?:\s*["']?Fleet\b""", read_head(path) or b"") is not None


def _walk_files(directory: Path, *, without_sources: bool = False) -> Iterator[Path]:
    """Yields the files in and below a directory. Skips hidden folders, such as `.git` and the `..data` of a mounted ConfigMap.

    With `without_sources`, also skips the files of Helm charts and Kustomize folders, unless they have a policy's `apiVersion`.
    """
    sources: set[Path] = set()
    for name, folders, names in islice(os.walk(directory), ENTRIES_MAX):
        folder = Path(name)
        folders[:] = sorted(inner for inner in folders if not inner.startswith("."))
        if without_sources and (
            folder.parent in sources or any(one in names for one in (CHART, *KUSTOMIZATIONS))
        ):
            sources.add(folder)
            names = [one for one in names if _may_be_policy(folder / one) and holds_policy(folder / one)]
        yield from (folder / one for one in sorted(names))


def holds_policy(path: Path) -> bool:
    return _POLICY.search(read_head(path) or b"") is not None


def read_policy(path: Path, bytes_max: int = BYTES_MAX) -> str:
    """The text of a policy file, or of a manifest. Raises Unreadable."""
    try:
        stat = path.stat()
        if not path.is_file():
            raise Unreadable("is not a regular file")
        if stat.st_mode & 0o002:
            raise Unreadable("is world-writable; run `chmod o-w` on it first")
        if stat.st_size > bytes_max:
            sentence = f"is larger than {bytes_max >> 20} MiB: split it into several files at the --- document separators"
            raise Unreadable(sentence)
        return decode_text(path.read_bytes())
    except OSError as error:
        raise Unreadable(f"cannot be read: {error.strerror or error}") from None
    except NotText as error:
        raise Unreadable(str(error), error.line, error.column) from None
