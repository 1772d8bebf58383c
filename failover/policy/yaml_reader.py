"""Parses the YAML and JSON of policy files strictly, and records each value's position (its "spot") for error messages.

Aliases, merge keys and duplicate keys are rejected, and the nesting depth and number of documents are limited. Values are built
here from the events of PyYAML's parser (libyaml, if available), because `safe_load` reads `no` as False, lets the last
duplicate key win, and needs 800 MB for a 702-byte merge bomb.
"""

import re
from typing import Any, NoReturn

import yaml
import yaml.reader

from failover.model.reasons import Problem
from failover.policy.fields import quote_value
from failover.policy.marked import MarkedDocument, Source, Spot, unreadable_document
from failover.policy.scalars import POLICY, Dialect
from failover.policy.yaml_mistakes import LONE_SURROGATE_MESSAGE, error_offset, explain_syntax_error

DOCUMENTS_MAX = 2000
PROBLEMS_MAX = 100
"""The most problems reported for one file, because a longer list would not help."""

PARSER: Any = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader
_DOCUMENT = re.compile(r"^---(?=[ \t\r\n]|\Z)", re.MULTILINE)
_SURROGATE = re.compile("[\ud800-\udfff]")


def read_text(name: str, text: str) -> tuple[list[MarkedDocument], list[Problem]]:
    """Returns all documents and problems in a text.

    A document with a syntax error becomes an `unreadable_document` placeholder, and reading resumes at the next `---`.
    """
    reading = TextReader(name, text, POLICY)
    reading.read()
    return reading.documents, reading.problems


class _Stop(Exception):
    """Stops reading this file."""


class TooDeep(Exception):
    """The nesting is too deep. `index` is the offset from where the parser started."""

    def __init__(self, index: int) -> None:
        self.index = index
        super().__init__()


class TextReader:
    """Reads one YAML text, and collects its documents and problems."""

    def __init__(self, name: str, text: str, dialect: Dialect) -> None:
        self._source = Source(name, text)
        self._dialect = dialect
        self._base = 0
        """Where in the text the parser began."""
        self._begun = 0
        """The offset at which the current document begins."""
        self._path: list[str | int] = []
        self._marked = unreadable_document(self._source)
        self.documents: list[MarkedDocument] = []
        self.problems: list[Problem] = []

    def refuse(self, at: int | None, sentence: str) -> None:
        """Records a problem at offset `at`, or for the whole file if None. Raises _Stop after too many problems."""
        line, column = self._source.place(at) if at is not None else (0, 0)
        sentence += self._source.note(line)
        self.problems.append(Problem(file=self._source.file, line=line, column=column, sentence=sentence))
        if len(self.problems) >= PROBLEMS_MAX:
            raise _Stop

    def stop(self, at: int | None, sentence: str) -> NoReturn:
        """Records a problem and stops reading the file."""
        self.refuse(at, sentence)
        raise _Stop

    def read(self) -> None:
        """Reads all documents. After a syntax error, resumes at the next `---`."""
        try:
            self._replace_control_characters()
            while self._read_from(self._base):
                pass
        except _Stop:
            self.documents.append(unreadable_document(self._source))

    def _replace_control_characters(self) -> None:
        """Replaces characters that YAML forbids with spaces, and reports each affected line."""
        unwanted, last = yaml.reader.Reader.NON_PRINTABLE, 0
        for match in unwanted.finditer(self._source.text):
            line, _ = self._source.place(match.start())
            if line != last:
                code = f"U+{ord(match.group()):04X}"
                self.refuse(
                    match.start(), f"contains the control character {code}, which YAML does not allow"
                )
            last = line
        if last:
            self._source.text = unwanted.sub(" ", self._source.text)

    def _read_from(self, base: int) -> bool:
        """Reads documents until the end or a syntax error. Returns True if another document follows the error, at `_base`."""
        text = self._source.text
        parser = PARSER(text[base:])
        self._begun = base
        self._path.clear()
        try:
            while (event := parser.get_event()) is not None:
                if type(event) is yaml.DocumentStartEvent:
                    mark: Any = event.start_mark
                    self._begun = base + mark.index
                    self._document(parser)
            return False
        except yaml.MarkedYAMLError as error:
            at, sentence = explain_syntax_error(self._source, base, error, quoting=not self._dialect.secret)
            last = base + error_offset(error)
        except TooDeep as error:
            at = last = base + error.index
            sentence = f"is nested more than {self._dialect.depth_max} levels deep"
        except yaml.YAMLError, ValueError, OverflowError:
            # PyYAML's own parser leaves the numbers of escapes and directives to `chr` and `int`.
            at = last = base + parser.get_mark().index
            sentence = "is not YAML: a number in a backslash escape or a %YAML directive is out of range"
        finally:
            parser.dispose()
        self.refuse(at, sentence)
        self.documents.append(unreadable_document(self._source))
        following = _DOCUMENT.search(text, max(self._begun + 1, last))
        self._base = following.start() if following else len(text)
        return following is not None

    def _document(self, parser: Any) -> None:
        if len(self.documents) >= DOCUMENTS_MAX:
            self.stop(None, f"holds more than {DOCUMENTS_MAX} documents: split it into several files")
        self._marked = marked = MarkedDocument(source=self._source)
        event = parser.get_event()
        marked.data, marked.spot = self._value(parser, event, self._base + event.start_mark.index)
        if marked.data is not None or () in marked.holes:
            self.documents.append(marked)

    # -- values --------------------------------------------------------------------------------------------------------

    def _value(self, parser: Any, event: Any, key: int) -> tuple[Any, Spot]:
        """Reads the value that begins with `event`, and returns it with its position. `key` is the offset of the value's key."""
        at = self._base + event.start_mark.index
        if type(event) is yaml.ScalarEvent:
            return self._scalar(event, at), (at, key, None)
        if type(event) is yaml.AliasEvent:
            self._reject_value(
                at, f"aliases (*name) are not allowed: write the value out, or {_QUOTE_ALIAS_HINT}"
            )
            return None, (at, key, None)
        if event.tag is not None:
            self.refuse(at, self._tag_error(event.tag))
        if len(self._path) >= self._dialect.depth_max:
            raise TooDeep(event.start_mark.index)
        if type(event) is yaml.SequenceStartEvent:
            items, spots = self._list(parser)
            return items, (at, key, spots)
        found, parts = self._mapping(parser)
        return found, (at, key, parts)

    def _scalar(self, event: Any, at: int) -> Any:
        text = event.value
        if event.tag is not None:
            self._reject_value(at, self._tag_error(event.tag))
            return None
        if not event.style:
            return self._dialect.plain(text)
        if not text.isascii() and _SURROGATE.search(text):
            self._reject_value(at, LONE_SURROGATE_MESSAGE)
            return None
        return text

    def _tag_error(self, tag: str) -> str:
        """Returns the error for a tag. Omits the tag in files with secrets, because YAML reads a password starting with ! as a
        tag.
        """
        return (
            f"the tag {tag} is not allowed"
            if not self._dialect.secret
            else f"a tag (!) is not allowed{_QUOTE_TAG_HINT}"
        )

    def _reject_value(self, at: int, sentence: str) -> None:
        self.refuse(at, sentence)
        self._marked.holes.add(tuple(self._path))

    def _list(self, parser: Any) -> tuple[list[Any], list[Spot]]:
        items: list[Any] = []
        spots: list[Spot] = []
        path, next_event = self._path, parser.get_event
        while type(event := next_event()) is not yaml.SequenceEndEvent:
            path.append(len(items))
            item, spot = self._value(parser, event, self._base + event.start_mark.index)
            path.pop()
            items.append(item)
            spots.append(spot)
        return items, spots

    def _mapping(self, parser: Any) -> tuple[dict[str, Any], dict[str, Spot]]:
        found: dict[str, Any] = {}
        spots: dict[str, Spot] = {}
        path, next_event = self._path, parser.get_event
        while type(event := next_event()) is not yaml.MappingEndEvent:
            at = self._base + event.start_mark.index
            wrong = _key_problem(event, found)
            if wrong:
                self._marked.partial.add(tuple(path))
                self.refuse(at, wrong)
                if isinstance(event, yaml.CollectionStartEvent):
                    self._read_for_problems(parser, event)
                self._read_for_problems(parser, next_event())
                continue
            name = event.value
            path.append(name)
            found[name], spots[name] = self._value(parser, next_event(), at)
            path.pop()
        return found, spots

    def _read_for_problems(self, parser: Any, event: Any) -> None:
        """Reads and discards a value, only to report its problems."""
        marked = self._marked
        holes, partial = set(marked.holes), set(marked.partial)
        self._path.append("")
        self._value(parser, event, 0)
        self._path.pop()
        marked.holes, marked.partial = holes, partial


_QUOTE_TAG_HINT = ": put a string that begins with ! in quotes"
_QUOTE_ALIAS_HINT = "put a string that begins with * in quotes"


def _key_problem(event: Any, found: dict[str, Any]) -> str:
    """Why a key is refused; "" for a good one."""
    if type(event) is yaml.AliasEvent:
        return f"aliases (*name) are not allowed: write the key out, or {_QUOTE_ALIAS_HINT}"
    if type(event) is not yaml.ScalarEvent:
        return "a key must be a plain name (if this is a {{ … }} template, render it first)"
    if event.tag is not None:
        return f"the tag {event.tag} is not allowed"
    name = event.value
    if name == "<<" and not event.style:
        return "merge keys (<<) are not allowed: write the values out"
    if name in found:
        return f"the key {quote_value(name)} is listed twice"
    return LONE_SURROGATE_MESSAGE if not name.isascii() and _SURROGATE.search(name) else ""
