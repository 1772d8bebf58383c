"""Reads kubeconfig files as kubectl does, and caches each file until it changes.

The `kubernetes` client is not used for this: it leaves keys behind in files, lets the last `current-context` of several files
win, and refuses tabs and UTF-16.
"""

import base64
import binascii
import errno
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from failover.file_presence import is_present
from failover.model.errors import LocalFault
from failover.policy.text import NotText, decode_text, encode_like

BYTES_MAX = 32 * 1024 * 1024
SECTIONS = {"clusters": "cluster", "users": "user", "contexts": "context"}


class _Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    """Parses with libyaml, from which Kubernetes' parser was ported. Dates stay text, as in Kubernetes."""


_Loader.yaml_implicit_resolvers = {
    first: [(tag, pattern) for tag, pattern in pairs if tag != "tag:yaml.org,2002:timestamp"]
    for first, pairs in yaml.SafeLoader.yaml_implicit_resolvers.items()
}


@dataclass(frozen=True, slots=True)
class ConfigEntry:
    """One named cluster, user or context. Relative paths in it start at the folder of `file`."""

    file: Path
    kind: str
    name: str
    fields: Mapping[str, Any] = field(repr=False)

    def __str__(self) -> str:
        return f"{self.file}: {self.kind} {self.name!r}"

    def text(self, key: str) -> str:
        """A field of text, "" if it is not there."""
        return text_in(self.fields, key, str(self))

    def flag(self, key: str) -> bool:
        """A field that is true or false."""
        found = self.fields.get(key)
        if found not in (None, True, False):
            raise LocalFault(f"{self}: {key} must be true or false")
        return bool(found)

    def path(self, key: str) -> Path | None:
        """A field that names a file."""
        text = self.text(key)
        return resolve_relative_to(self.file, text) if text else None


def text_in(fields: Mapping[str, Any], key: str, place: str) -> str:
    """The text under `key`. A number or a date without quotes is refused, as by kubectl: YAML may have changed it."""
    found = fields.get(key)
    if found is None:
        return ""
    if not isinstance(found, str):
        raise LocalFault(f"{place}: {key} is not a string; write it in quotes")
    return found


def resolve_relative_to(file: Path, text: str) -> Path:
    """Resolves a path in a kubeconfig relative to the kubeconfig's directory."""
    try:
        return file.parent / Path(text).expanduser()
    except RuntimeError:
        return file.parent / text


@dataclass(frozen=True, slots=True)
class Kubeconfig:
    """One kubeconfig file, or several merged. If entries share a name, the first one wins; their fields are not merged."""

    files: tuple[Path, ...]
    current_context: str
    entries: Mapping[tuple[str, str], ConfigEntry]

    def entry(self, kind: str, name: str) -> ConfigEntry:
        """Returns the named entry. If it is missing, raises a LocalFault that lists the entries of this kind."""
        if (kind, name) in self.entries:
            return self.entries[kind, name]
        there = ", ".join(name for one, name in self.entries if one == kind) or "none"
        files = " and ".join(map(str, self.files))
        raise LocalFault(f"the kubeconfig {files} has no {kind} {name!r} (available: {there})")


_latest: dict[Path, tuple[tuple[int, ...], Kubeconfig | str]] = {}
"""Cache by path: the file's times, size and inode, and its parsed content or error message."""


def load(names: Sequence[str]) -> Kubeconfig:
    """One file, or several merged as those of KUBECONFIG, of which some may be missing. Raises LocalFault."""
    first, *others = map(Path, names)
    if not others:
        return _load_one(first)
    paths = [first, *(resolve_relative_to(first, str(one)) for one in others)]
    parts = [_load_one(path) for path in paths if is_present(path)]
    if not parts:
        raise LocalFault(f"none of the kubeconfigs {', '.join(map(str, paths))} exists")
    return Kubeconfig(
        files=tuple(file for part in parts for file in part.files),
        current_context=next((part.current_context for part in parts if part.current_context), ""),
        entries={key: entry for part in reversed(parts) for key, entry in part.entries.items()},
    )


def read_bytes(path: Path) -> bytes:
    """The content of a file. Raises OSError also for a path that is not a regular file: reading a pipe could take for ever."""
    if path.exists() and not path.is_file():
        raise OSError(errno.EINVAL, "the path is not a regular file")
    return path.read_bytes()


def read_inline_or_file(entry: ConfigEntry, key: str) -> bytes:
    """The content of the field `KEY-data`, or of the file that `KEY` names. b"" for neither."""
    inline, file = entry.text(f"{key}-data"), entry.path(key)
    if inline and file:
        raise LocalFault(f"{entry} has {key} and {key}-data; only one can be used, so remove the other")
    try:
        if inline:
            return base64.b64decode("".join(inline.split()), validate=True)
        return read_bytes(file) if file else b""
    except binascii.Error:
        raise LocalFault(f"{entry}: {key}-data cannot be read: it is not base64") from None
    except OSError as error:
        raise LocalFault(f"{entry}: {key} cannot be read: {file}: {error.strerror}") from None


def with_auth_provider(user: ConfigEntry, values: Mapping[str, str]) -> bytes:
    """The content of a user's file with these fields of its `auth-provider`. Raises OSError, CannotEdit."""
    from failover.policy.yaml_edits import edited

    before = read_bytes(user.file)
    first = _document(text := decode_text(before))

    def change(document: dict[str, Any]) -> None:
        if document == first:
            entry = next(one for one in document["users"] if one.get("name", "") == user.name)
            entry["user"]["auth-provider"]["config"].update(values)

    return encode_like(edited(str(user.file), text, change, read=_document), before)


def update_auth_provider(user: ConfigEntry, values: Mapping[str, str]) -> None:
    """Set fields of a user's `auth-provider` in the file itself, which the caller has locked. Raises OSError, CannotEdit."""
    content = with_auth_provider(user, values)
    with user.file.open("r+b") as file:
        file.write(content)
        file.truncate()
    _latest.pop(user.file, None)


def _document(text: str) -> Any:
    """Parses the first YAML document. Like kubectl, ignores any others."""
    return next(yaml.load_all(text, _Loader), None)


def _load_one(path: Path) -> Kubeconfig:
    try:
        found = path.stat()
    except OSError as error:
        raise LocalFault(f"the kubeconfig {path} cannot be read: {error.strerror}") from None
    if found.st_size > BYTES_MAX:
        raise LocalFault(f"the kubeconfig {path} is larger than {BYTES_MAX >> 20} MiB; split it")
    version = (found.st_mtime_ns, found.st_ctime_ns, found.st_size, found.st_ino)
    known, parsed = _latest.get(path, ((), ""))
    if known != version:
        parsed = _parse_file(path)
        _latest[path] = (version, parsed)
    if isinstance(parsed, str):
        raise LocalFault(parsed)
    return parsed


def _parse_file(path: Path) -> Kubeconfig | str:
    """Parses a file. Returns a sentence if that fails."""
    try:
        return _build_kubeconfig(path, _document(decode_text(read_bytes(path))))
    except LocalFault as error:
        return str(error)
    except OSError as error:
        return f"the kubeconfig {path} cannot be read: {error.strerror}"
    except NotText as error:
        return f"the kubeconfig {path} cannot be read: line {error.line}, column {error.column} {error}"
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        return f"the kubeconfig {path} cannot be read: {_error_position(error)} not YAML"


def _error_position(error: Exception) -> str:
    """The position of a YAML error. The error's own text is not used, because it could quote a token."""
    mark = getattr(error, "problem_mark", None) or getattr(error, "context_mark", None)
    return f"line {mark.line + 1}, column {mark.column + 1} is" if mark else "it is"


def _build_kubeconfig(path: Path, data: Any) -> Kubeconfig:
    if not isinstance(data, dict):
        raise LocalFault(f"{path} is not a kubeconfig")
    if data.get("kind") not in (None, "", "Config") or data.get("apiVersion") not in (None, "", "v1"):
        kind = f"{data.get('apiVersion')} {data.get('kind')}"
        raise LocalFault(f"{path} is not a kubeconfig: it says that it is a {kind}, not a v1 Config")
    entries: dict[tuple[str, str], ConfigEntry] = {}
    for section, kind in SECTIONS.items():
        for entry in _section(path, data.get(section), section, kind):
            if (kind, entry.name) in entries:
                raise LocalFault(f"{path} has two entries {entry.name!r} in {section}; rename one")
            entries[kind, entry.name] = entry
    current = text_in(data, "current-context", str(path))
    return Kubeconfig(files=(path,), current_context=current, entries=entries)


def _section(path: Path, items: Any, section: str, kind: str) -> Iterator[ConfigEntry]:
    if not isinstance(items, list | None):
        raise LocalFault(f"{path} is not a kubeconfig: {section} must be a list")
    for item in items or []:
        fields = item.get(kind) or {} if isinstance(item, dict) else None
        if not isinstance(fields, dict):
            raise LocalFault(
                f"{path} is not a kubeconfig: each entry in {section} must be a mapping with `name` and `{kind}`"
            )
        yield ConfigEntry(path, kind, text_in(item, "name", f"{path}: {section}"), fields)
