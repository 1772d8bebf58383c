"""Reads client files. Like a kubeconfig, one holds contexts: the addresses of a fleet's controllers, their CA, and a token."""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.render import print_message
from failover.cli.suggestions import no_such
from failover.model.api import SESSION_PREFIX
from failover.model.errors import LocalFault
from failover.secret_files import read_private_file

FIELDS = ("name", "fleet", "controllers", "ca", "caFile", "token", "tokenFile", "lab")


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientContext:
    """The settings for connecting to one fleet's controllers.

    `fleet`: the fleet name that they must report; "" for any. `ca`: PEM; "" for the system's CAs. `lab`: the lab's directory,
    if any. `fleet_source`: what names that fleet, if not the context.
    `ca_source`: where the user sets the CA, for messages. `server_name`: the name that the certificate must have, if not
    the host of the address. Without a `token`, the client signs in with `id_token`, the one in `id_token_file`, or one
    from GitHub Actions for `github_audience`.
    """

    name: str
    controllers: tuple[str, ...]
    token: str = field(repr=False)
    ca: str = ""
    fleet: str = ""
    fleet_source: str = ""
    lab: str = ""
    server_name: str = ""
    ca_source: str = "`ca` in the client file"
    id_token: str = field(default="", repr=False)
    id_token_file: str = ""
    github_audience: str = ""


def is_token(text: str) -> bool:
    return bool(text) and text.isascii() and text.isprintable() and " " not in text


def has_static_token(entry: dict[str, Any]) -> bool:
    """Whether a context of the client file has a token that is no session."""
    return bool(entry.get("tokenFile")) or not str(entry.get("token") or SESSION_PREFIX).startswith(
        SESSION_PREFIX
    )


def address_problem(url: str) -> str:
    """Explain why `url` is not a valid controller address, or return ""."""
    try:
        parts = urlsplit(url)
        _ = parts.port, (parts.hostname or "").encode("idna")
    except ValueError:
        return f"{url!r} is not a valid URL"
    plain = (
        parts.scheme == "https"
        and parts.hostname
        and "@" not in parts.netloc
        and url.isprintable()
        and " " not in url
    )
    return "" if plain else f"{url!r} is not a valid controller address: write https://HOST:PORT"


def read_context(files: Sequence[Path], name: str) -> ClientContext:
    """Raises Stop, LocalFault."""
    return parse_context(*find_context(files, name))


def find_context(files: Sequence[Path], name: str, fleet: str = "") -> tuple[Path, dict[str, Any]]:
    """The context of this name, with its file; without a name the current one, or the only one. The first file wins.

    Without a name, a context for `fleet` is preferred to a current one for another fleet.
    """
    found: dict[str, tuple[Path, dict[str, Any]]] = {}
    is_named = bool(name)
    for file in [
        one for one in files if os.path.lexists(one)
    ] or files:  # as kubectl, it skips those that are missing
        data = read_client_file(file)
        name = name or str(data.get("currentContext") or "")
        for entry in data["contexts"]:
            found.setdefault(str(entry.get("name", "")), (file, entry))
    own = [key for key, (_, entry) in found.items() if fleet and str(entry.get("fleet") or key) == fleet]
    if own and not is_named and name not in own:
        # A session comes first, because a static token may be meant only for emergencies.
        name = min(own, key=lambda key: has_static_token(found[key][1]))
    if not name and len(found) != 1:
        raise Stop(
            exit_codes.USAGE,
            f"{files[0]} has no `currentContext`: choose a context with --context (available: {', '.join(found) or 'none'})",
        )
    if (name := name or next(iter(found))) not in found:
        raise Stop(exit_codes.USAGE, no_such("context", name, list(found)))
    return found[name]


def _private_text(file: Path, what: str) -> str:
    return decode_file(read_private_file(file, what), file)


def decode_file(data: bytes, file: Path) -> str:
    """Decode the file, replacing look-alike spaces with plain spaces and warning of them. Raises LocalFault."""
    if data.isascii() and b"\0" not in data:
        return data.decode()
    from failover.policy import text  # the package takes long to load, and most files need none of it

    try:
        found = text.decode_text(data)
    except text.NotText as error:
        raise LocalFault(f"{file}:{error.line}:{error.column}: {error}") from None
    if odd := text.odd_spaces(found):
        print_message(str(text.odd_space_warning(str(file), found, odd)))
    return text.with_plain_spaces(found)


def _describe_yaml_error(file: Path, text: str, error: Exception) -> str:
    """Describe a YAML error and its position, without quoting values, which may include the token."""
    from failover.policy.marked import Source
    from failover.policy.yaml_mistakes import error_offset, explain_syntax_error

    source = Source(str(file), text)
    if isinstance(error, yaml.scanner.ScannerError | yaml.parser.ParserError):
        at, sentence = explain_syntax_error(source, 0, error, quoting=False)
    elif isinstance(error, yaml.MarkedYAMLError):
        at, sentence = (
            error_offset(error),
            "is not YAML: a value that begins with *, &, !, [ or { needs quotes",
        )
    elif isinstance(error, yaml.reader.ReaderError):
        at, sentence = error.position, f"holds the control character U+{error.character:04X}"
    else:
        return f"the client file {file} is nested too deeply, or a date or number in it is out of range"
    line, column = source.place(at)
    return f"{file}:{line}:{column}: the client file {sentence}"


def edited_client_file(file: Path, change: Callable[[dict[str, Any]], object]) -> str:
    """The text of a client file, which need not exist, after `change` has altered its data. Raises LocalFault."""
    from failover.policy.text import decode_text, with_plain_spaces
    from failover.policy.yaml_edits import edited
    from failover.web.new_user import client_text

    def change_document(data: dict[str, Any]) -> None:
        data["contexts"] = data.get("contexts") or []
        change(data)

    text = ""
    if os.path.lexists(file):
        read_client_file(file, whole=True)
        text = decode_text(read_private_file(file, "client file"))
        if any(isinstance(document, dict) for document in yaml.safe_load_all(with_plain_spaces(text))):
            return edited(str(file), text, change_document, read=yaml.safe_load)
    data: dict[str, Any] = {}
    change_document(data)
    return text + ("\n" if text[-1:] not in "\r\n" else "") + client_text(data)


def _unread_part(text: str) -> tuple[int, str] | None:
    """The line of a second document or of a repeated key, as after `cat` of two client files, and what is wrong there."""
    roots = [root for root in yaml.compose_all(text, yaml.SafeLoader) if root.value]
    if roots[1:]:
        return roots[1].start_mark.line + 1, "has a second document, and only the first is read"
    nodes, seen = roots, set[int]()
    while nodes:
        if id(node := nodes.pop()) in seen or isinstance(node, yaml.ScalarNode):
            continue
        seen.add(id(node))  # an alias leads to a node again
        if isinstance(node, yaml.SequenceNode):
            nodes += node.value
            continue
        keys = set()
        for key, value in node.value:
            if key.value in keys:
                return key.start_mark.line + 1, "repeats a key, and only its last value is read"
            keys.add(key.value)
            nodes.append(value)
    return None


@cache
def _warn_once(sentence: str) -> None:
    print_message(f"warning: {sentence}")


def read_client_file(file: Path, *, whole: bool = False) -> dict[str, Any]:
    """Raises LocalFault. A part that is not read only gets a warning, which stops no failover, unless `whole` is set."""
    text = _private_text(file, "client file")
    try:
        data: Any = next(filter(None, list(yaml.safe_load_all(text))), {})
        unread = _unread_part(text)
    except (yaml.YAMLError, RecursionError, ValueError, OverflowError) as error:
        raise LocalFault(_describe_yaml_error(file, text, error)) from None
    if unread:
        sentence = (
            f"{file}:{unread[0]}: the client file {unread[1]}. Put all contexts into one `contexts` list, or "
            "keep separate files and list them in $FAILOVER_CONFIG, separated by `:`"
        )
        if whole:
            raise LocalFault(f"nothing was changed: {sentence}")
        _warn_once(sentence)
    contexts = data.get("contexts") or [] if isinstance(data, dict) else None
    if (
        not isinstance(contexts, list)
        or not all(isinstance(one, dict) for one in contexts)
        or "clusters" in data
    ):
        raise LocalFault(f"{file} is not a failover client file: create one with `failover user add`")
    return {**data, "contexts": contexts}


def parse_context(file: Path, entry: dict[str, Any], *, needs_token: bool = True) -> ClientContext:
    place, urls = f"{file}: context {entry.get('name', '')}", entry.get("controllers")
    if unknown := [str(key)[:20] for key in entry if key not in FIELDS]:
        raise LocalFault(
            f"{place} has the unknown field {unknown[0]!r}; valid fields are {', '.join(FIELDS)}"
        )
    if not isinstance(urls, list) or not urls:
        raise LocalFault(f"{place} needs `controllers`, a list of addresses")
    if problem := next(filter(None, (address_problem(str(url)) for url in urls)), ""):
        raise LocalFault(f"{place}: {problem}")
    beside = {
        key: file.parent / os.path.expanduser(str(entry[key]))  # noqa: PTH111 (the other raises for an unknown user)
        for key in ("caFile", "tokenFile")
        if entry.get(key)
    }
    token = (
        _private_text(beside["tokenFile"], "token file")
        if "tokenFile" in beside
        else str(entry.get("token") or "")
    ).strip()
    if needs_token and not is_token(token):
        raise LocalFault(
            f"{place} needs `token` or `tokenFile`; the token must be printable ASCII without spaces"
            if token
            else f"{place} needs `token` or `tokenFile`, or a session: run `failover login`"
        )
    try:
        ca = (
            decode_file(beside["caFile"].read_bytes(), beside["caFile"])
            if "caFile" in beside
            else str(entry.get("ca") or "")
        )
    except OSError as error:
        raise LocalFault(f"{place}: {beside['caFile']} cannot be read: {error.strerror}") from None
    texts = {key: str(entry.get(key) or "") for key in ("name", "fleet", "lab")}
    return ClientContext(controllers=tuple(map(str, urls)), token=token, ca=ca, **texts)
