"""Changes values in the text of a user's YAML file: a policy, a client file or a kubeconfig. Everything else stays as it is.

ruamel.yaml keeps order, quotes and anchors, but lays out the whole document in its own way. So it writes the document twice,
before and after the change, and only the lines that differ go into the user's text, as in a three-way merge. No comment is ever
removed. The file's own reader then checks that the result means exactly what was asked for.
"""

import json
import re
from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence
from difflib import SequenceMatcher
from itertools import accumulate
from typing import Any

import yaml

from failover.model.errors import LocalFault, PolicyError
from failover.policy.text import with_plain_spaces
from failover.policy.yaml_reader import PARSER, read_text

_LINE = re.compile(r"[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+")
_LINE_END = re.compile(r"\r\n|\r|\n")
_INDENTATION = re.compile(r" *(?:- +)*")
_DASH_BELOW_KEY = re.compile(r"^( *)\w.*\n\1- ", re.MULTILINE)
_QUOTED_OR_COMMENT = re.compile(r""""(?:[^"\\]|\\.)*"|(?<!\w)'[^']*'|(?<!\S)(#[^\r\n]*)""")
_BETWEEN_DOCUMENTS = (
    yaml.DocumentStartToken,
    yaml.DocumentEndToken,
    yaml.DirectiveToken,
    yaml.StreamEndToken,
)


class CannotEdit(LocalFault):
    """A file cannot be changed safely. The message quotes nothing from it."""

    def __init__(self, file: str, cause: str) -> None:
        super().__init__(
            f"{file} was left as it is, because it cannot be edited safely: {cause}. Write the part "
            "that the command changes as plain `key: value` lines, then repeat the command"
        )


def _policy_data(text: str) -> Any:
    """None for a document that the policy reader refuses, such as another program's with aliases."""
    documents, problems = read_text("", text)
    return documents[0].data if documents and not problems else None


def edited(
    file: str, text: str, change: Callable[[Any], object], *, read: Callable[[str], Any] = _policy_data
) -> str:
    """The text after `change` has altered the data of each document in place. Raises CannotEdit.

    `read` turns the text of one document into its data, by the rules of this kind of file.
    """
    lines = _LINE.findall(text)
    line_end = match[0] if (match := _LINE_END.search(text)) else "\n"
    # From the end, so that the numbers of the earlier lines stay valid.
    for numbers in reversed(_documents(file, lines)):
        start, end = numbers[0], numbers[-1] + 1
        own = lines[start:end]
        old = _meaning("".join(own), read)
        if not isinstance(old, dict):
            continue
        change(new := _unshared(old))
        if new == old:
            continue
        result = _as_json("".join(own), new, line_end)
        if result is None:
            result = _as_yaml(file, own, [number - start for number in numbers], old, new, line_end)
        if not own[-1].endswith(("\r", "\n")) and _meaning(result.rstrip("\r\n"), read) == new:
            result = result.rstrip("\r\n")
        if _meaning(result, read) != new:
            cause = (
                "an alias shares the value" if re.search(r"[\s\[,]\*\w", result) else "its layout is unusual"
            )
            raise CannotEdit(file, f"the edit would change other values too, because {cause}")
        lines[start:end] = [result]
    return "".join(lines)


def policy_documents(text: str) -> list[Any]:
    """The data of each document in a policy file's text, whether or not it is a valid policy."""
    return [document.data for document in read_text("", with_plain_spaces(text))[0]]


def is_document(data: Any, kind: str, name: str) -> bool:
    """Whether this is failover's document of that kind and name. Argo CD has a kind `Application` too."""
    if not isinstance(data, dict) or not str(data.get("apiVersion")).startswith("failover/"):
        return False
    metadata = data.get("metadata")
    return data.get("kind") == kind and isinstance(metadata, dict) and str(metadata.get("name")) == name


def set_fields(texts: dict[str, str], kind: str, name: str, fields: dict[str, Any]) -> str:
    """Sets fields of a document's `spec`, and returns its file. `texts`: each file's text, which is updated. Raises CannotEdit."""

    def change(data: Any) -> None:
        if is_document(data, kind, name):
            data["spec"] = (data.get("spec") or {}) | fields

    for file, text in texts.items():
        if any(is_document(data, kind, name) for data in policy_documents(text)):
            texts[file] = edited(file, text, change)
            return file
    raise LocalFault(f"no policy file has the {kind} {name}")


def _meaning(text: str, read: Callable[[str], Any]) -> Any:
    try:
        return read(with_plain_spaces(text))
    except yaml.YAMLError, PolicyError:
        return None


def _unshared(value: Any) -> Any:
    """A copy in which a change to an aliased value shows in only one place."""
    if isinstance(value, dict):
        return {key: _unshared(item) for key, item in value.items()}
    return [_unshared(item) for item in value] if isinstance(value, list) else value


def _documents(file: str, lines: Sequence[str]) -> list[list[int]]:
    """For each document, the numbers of its lines that are more than a comment, a blank or `---`. Raises CannotEdit."""
    plain = _LINE.findall(with_plain_spaces("".join(lines)))
    line_ends = list(accumulate(map(len, plain)))
    documents: list[set[int]] = [set()]
    try:
        for token in yaml.scan("".join(plain), PARSER):
            assert token.start_mark is not None
            assert token.end_mark is not None
            start, end = token.start_mark.index, token.end_mark.index
            if isinstance(token, _BETWEEN_DOCUMENTS):
                documents.append(set())
            elif end > start:
                documents[-1].update(
                    range(bisect_right(line_ends, start), bisect_right(line_ends, end - 1) + 1)
                )
    except yaml.YAMLError:
        raise CannotEdit(file, "it is not valid YAML") from None
    return [sorted(numbers) for numbers in documents if numbers]


def _as_json(text: str, new: Any, line_end: str) -> str | None:
    """A document in JSON stays JSON, which ruamel.yaml would not write. None for other documents."""
    try:
        json.loads(text)
    except ValueError:
        return None
    indented = re.search(r"[\r\n]([ \t]+)", text)
    written = json.dumps(new, indent=indented[1] if indented else None, ensure_ascii=text.isascii())
    return f"{written}\n".replace("\n", line_end)


def _as_yaml(file: str, own: Sequence[str], numbers: Sequence[int], old: Any, new: Any, line_end: str) -> str:
    """The lines `own` of one document with the data `new`. `numbers`: the lines that hold data. Raises CannotEdit."""
    from failover.policy import round_trip  # ruamel.yaml takes long to load

    # ruamel.yaml refuses tabs between values, and loses the comment lines that follow a removed value.
    content = _LINE.findall(with_plain_spaces("".join(own[number] for number in numbers)))
    content = [line.rstrip("\r\n").replace("\t", " ") for line in content]
    try:
        written = round_trip.before_and_after("\n".join(content) + "\n", old, new)
    except round_trip.CannotWrite as error:
        raise CannotEdit(file, str(error)) from None
    before, after = (text.removesuffix("\n").split("\n") for text in written)
    becomes, followed_by = _differences(before, after)
    columns = _Columns(dash_below_key=bool(_DASH_BELOW_KEY.search("\n".join(content))))
    result = [line if line.endswith(("\r", "\n")) else line + line_end for line in own]
    counterparts = list(_counterparts(content, before))
    for position, (ours, theirs) in enumerate(counterparts):
        columns.learn(before[theirs[0]], content[ours[0]])
        changed = [line for number in theirs for line in becomes[number]]
        added = [line for number in theirs for line in followed_by[number]]
        if any(becomes[number] != [before[number]] for number in theirs) or (added and len(theirs) > 1):
            changed = [line for number in theirs for line in (*becomes[number], *followed_by[number])]
            lines = _with_comments([content[number] for number in ours], [*map(columns.indented, changed)])
            for number in ours:
                result[numbers[number]] = ""
            result[numbers[ours[0]]] = "".join(line + line_end for line in lines)
        elif added:
            for next_ours, next_theirs in counterparts[position + 1 : position + 2]:
                columns.look_ahead(before[next_theirs[0]], content[next_ours[0]])
            result[numbers[ours[-1]]] += "".join(columns.indented(line) + line_end for line in added)
    return "".join(result)


def _differences(before: list[str], after: list[str]) -> tuple[list[list[str]], list[list[str]]]:
    """For each line of `before`: the lines that stand in its place, and the new lines that follow it."""
    becomes, followed_by = [[line] for line in before], [list[str]() for _ in before]
    for kind, start, end, new_start, new_end in SequenceMatcher(None, before, after, False).get_opcodes():
        new = after[new_start:new_end]
        if kind == "insert" and start == 0:
            becomes[0] = [*new, before[0]]
        elif kind == "insert":
            followed_by[start - 1] = new
        elif kind != "equal":
            becomes[start:end] = [new[offset : offset + 1] for offset in range(end - start)]
            followed_by[end - 1] = new[end - start :]
    return becomes, followed_by


def _counterparts(ours: list[str], theirs: list[str]) -> Iterator[tuple[range, range]]:
    """Pairs the user's lines with ruamel.yaml's. It writes a `[…]` or `{…}` of several lines on one."""
    our_start = their_start = 0
    our_texts, their_texts = [*map(_squeezed, ours)], [*map(_squeezed, theirs)]
    while our_start < len(ours) and their_start < len(theirs):
        our_end, their_end = our_start + 1, their_start + 1
        our_text, their_text = our_texts[our_start], their_texts[their_start]
        while our_text != their_text and (our_end < len(ours) or their_end < len(theirs)):
            if our_end < len(ours) and (len(our_text) < len(their_text) or their_end == len(theirs)):
                our_text, our_end = our_text + our_texts[our_end], our_end + 1
            else:
                their_text, their_end = their_text + their_texts[their_end], their_end + 1
        yield range(our_start, our_end), range(their_start, their_end)
        our_start, their_start = our_end, their_end


def _squeezed(line: str) -> str:
    """A line without the parts that ruamel.yaml may write differently."""
    without_comment = _QUOTED_OR_COMMENT.sub(lambda match: "" if match[1] else match[0], line)
    return re.sub(r"""\\(?:u....|U........|x..|/)|[\s,'"/{}]|[^ -~]|^--- """, "", without_comment)


def _with_comments(old: Sequence[str], new: list[str]) -> list[str]:
    """The new lines with each comment of the old ones, at its old distance. One that lost its value gets its own line."""
    orphans = []
    for line in old:
        for comment in filter(None, _QUOTED_OR_COMMENT.findall(line)):
            value = line.removesuffix(comment)
            gap = value.removeprefix(value.rstrip())
            for number, written in enumerate(new):
                if (new_value := written.removesuffix(comment)) != written and new_value.strip():
                    new[number] = new_value.rstrip() + gap + comment
                    break
            else:
                orphans.append(line.removesuffix(line.lstrip()) + comment)
    marker = ["---"] if old[0].startswith("--- ") else []
    return [*marker, *orphans, *new]


class _Columns:
    """Translates ruamel.yaml's indentation into the user's, as the lines so far show it."""

    def __init__(self, *, dash_below_key: bool) -> None:
        self._dash_below_key = dash_below_key
        self._ours = {0: 0}

    def learn(self, theirs: str, ours: str) -> None:
        seen = dict(zip(_columns_of(theirs), _columns_of(ours), strict=False))
        self._ours = {column: own for column, own in self._ours.items() if column < min(seen)} | seen

    def look_ahead(self, theirs: str, ours: str) -> None:
        """A new first item of a list is indented like the item that follows it."""
        self._ours = dict(zip(_columns_of(theirs), _columns_of(ours), strict=False)) | self._ours

    def indented(self, line: str) -> str:
        *dashes, start = _columns_of(line)
        written = ""
        for column in dashes:
            is_new_list = column not in self._ours and self._dash_below_key
            self._ours[column] = self._column(column - 2 if is_new_list else column)
            written = written.ljust(self._ours[column]) + "- "
        return written.ljust(self._column(start)) + line[start:] if line else ""

    def _column(self, theirs: int) -> int:
        known = max((column for column in self._ours if column <= theirs), default=min(self._ours))
        return self._ours[known] + theirs - known


def _columns_of(line: str) -> list[int]:
    """The column of each leading dash, and of the text after them."""
    indentation = _INDENTATION.findall(line)[0]
    return [*(column for column, character in enumerate(indentation) if character == "-"), len(indentation)]
