"""Parses the YAML of Kubernetes manifests as kubectl does, accepting aliases, merge keys, tags and repeated keys.

Each value is read with its position in the text (a `Spot`), so that errors can name a line. The size to which aliases expand is
limited.
"""

import base64
import json
import math
import re
from typing import Any

import yaml

from failover.model.reasons import Problem
from failover.policy.fields import quote_value
from failover.policy.lookalikes import MISLEADING_TEXT, STRAY, is_misleading
from failover.policy.marked import MarkedDocument, Spot
from failover.policy.scalars import KUBERNETES, kubernetes_key, kubernetes_value
from failover.policy.yaml_reader import TextReader, TooDeep

EXPANSION_MAX = 50
"""Aliases may expand to this multiple of the input's length, bounded by the two limits below."""
EXPANDED_BYTES_MIN, EXPANDED_BYTES_MAX = 256 * 1024, 8 * 1024 * 1024
_NODE_BYTES = 8

_YAML_TAG_PREFIX = "tag:yaml.org,2002:"
_TYPES: dict[str, tuple[type, ...]] = {
    "bool": (bool,),
    "int": (int,),
    "float": (int, float),
    "null": (type(None),),
}
_JSON_ESCAPE = re.compile(r"\\u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}|\\.")
_SPACE = re.compile(r"\s*")


def read_documents(name: str, text: str) -> tuple[list[MarkedDocument], list[Problem], list[Problem]]:
    """Returns the documents in a text, its problems and its warnings. Messages never quote a value."""
    text = _from_json(text)
    # kubectl ends every line with a break, which a block scalar at the end of a file then keeps.
    reader = _KubectlReader(name, text if text.endswith("\n") else f"{text}\n")
    reader.read()
    return reader.documents, reader.problems, reader.warnings


def _from_json(text: str) -> str:
    """Rewrites JSON that is not valid YAML: concatenated objects and escaped surrogate pairs. Preserves line numbers."""
    at, parts = len(text) - len(text.lstrip()), list[str]()
    if not text.startswith("{", at):
        return text
    decoder, begun = json.JSONDecoder(), 0
    while at < len(text):
        try:
            end = decoder.raw_decode(text, at)[1]
        except ValueError, RecursionError:
            return text
        gap = text[begun:at]
        parts += [f"{gap.rstrip(' ') if chr(10) in gap else chr(10)}--- " if parts else gap, text[at:end]]
        begun, at = end, _SPACE.match(text, end).end()  # type: ignore[union-attr]
    return _JSON_ESCAPE.sub(_join_surrogates, "".join(parts))


def _join_surrogates(match: re.Match[str]) -> str:
    return match[0] if len(match[0]) == 2 else f"\\U{ord(json.loads(f'{chr(34)}{match[0]}{chr(34)}')):08X}"


def _has_stray_character(scalar: Any) -> bool:
    return not (scalar.style or scalar.value.isascii()) and STRAY.search(scalar.value) is not None


class _KubectlReader(TextReader):
    def __init__(self, name: str, text: str) -> None:
        super().__init__(name, text, KUBERNETES)
        self._anchors: dict[str, tuple[Any, Spot]] = {}
        self._bytes_left = min(max(EXPANSION_MAX * len(text), EXPANDED_BYTES_MIN), EXPANDED_BYTES_MAX)
        self.warnings: list[Problem] = []

    def _document(self, parser: Any) -> None:
        self._anchors.clear()
        super()._document(parser)

    def _value(self, parser: Any, event: Any, key: int) -> tuple[Any, Spot]:
        if type(event) is yaml.AliasEvent:
            return self._alias(event, key)
        if event.anchor is not None:
            self._anchors.pop(event.anchor, None)
        if type(event) is not yaml.ScalarEvent and (event.tag or "").startswith(_YAML_TAG_PREFIX):
            event.tag = None
        found = super()._value(parser, event, key)
        if event.anchor is not None:
            self._anchors[event.anchor] = found
        return found

    def _alias(self, event: Any, key: int) -> tuple[Any, Spot]:
        at = self._base + event.start_mark.index
        if event.anchor not in self._anchors:
            sentence = "an alias (*name) has no anchor (&name) before it in its document: add one"
            self._reject_value(at, f"{sentence}, or use quotes if this is a string that begins with *")
            return None, (at, key, None)
        value, spot = self._anchors[event.anchor]
        return self._expand_alias(value, len(self._path), event.start_mark.index), (at, key, spot[2])

    def _expand_alias(self, value: Any, depth: int, index: int) -> Any:
        """Copies an alias's value and counts it against the expansion limit. `index`: the alias's offset from the parser's start."""
        self._bytes_left -= _NODE_BYTES + (len(value) if isinstance(value, str) else 0)
        if self._bytes_left < 0:
            self.stop(
                self._base + index,
                "aliases (*name) expand beyond the size limit for this file: use fewer of them",
            )
        if not isinstance(value, dict | list):
            return value
        if depth >= self._dialect.depth_max:
            raise TooDeep(index)
        if isinstance(value, list):
            return [self._expand_alias(item, depth + 1, index) for item in value]
        self._bytes_left -= sum(map(len, value))
        return {name: self._expand_alias(item, depth + 1, index) for name, item in value.items()}

    def _scalar(self, event: Any, at: int) -> Any:
        tag, event.tag = event.tag, None
        if tag is None:
            value = super()._scalar(event, at)
            if not event.style and is_misleading(event.value):
                self._warn(at, MISLEADING_TEXT)
        elif tag.startswith(_YAML_TAG_PREFIX):
            event.style = '"'
            value = self._tagged_value(
                tag.removeprefix(_YAML_TAG_PREFIX), super()._scalar(event, at) or "", at
            )
        else:  # kubectl drops such a tag without a word, and with it the beginning of a password
            self._reject_value(at, self._tag_error(tag))
            return None
        if type(value) is float and not math.isfinite(value):
            self._reject_value(at, "is not a finite number, so JSON cannot represent it: put it in quotes")
            return None
        return value

    def _tagged_value(self, kind: str, text: str, at: int) -> Any:
        """The value of a text with a tag of the YAML standard."""
        if kind == "binary":
            try:
                return base64.b64decode(re.sub("[\r\n]", "", text), validate=True).decode()
            except ValueError:
                self._reject_value(
                    at,
                    "the !!binary value is not base64-encoded UTF-8 text: for values under binaryData, remove the tag",
                )
                return None
        if kind not in _TYPES:
            return text
        value = kubernetes_value(text)
        if type(value) not in _TYPES[kind]:
            self._reject_value(
                at, f"the value does not fit its tag !!{kind}: correct it, or leave the tag out"
            )
            return None
        return value

    def _mapping(self, parser: Any) -> tuple[dict[str, Any], dict[str, Spot]]:
        """Reads a mapping. The last value of a key wins, even if it comes from a merge key."""
        found: dict[str, Any] = {}
        spots: dict[str, Spot] = {}
        merged: set[str] = set()
        path, next_event = self._path, parser.get_event
        while type(event := next_event()) is not yaml.MappingEndEvent:
            at = self._base + event.start_mark.index
            if type(event) is yaml.ScalarEvent and event.value == "<<" and not event.style:
                for values, places in self._read_merge_key(parser, at):
                    found |= values
                    spots |= places
                    merged |= values.keys()
                continue
            name = self._key(parser, event, at)
            if name is None:
                self._marked.partial.add(tuple(path))
                self._read_for_problems(parser, next_event())
                continue
            path.append(name)
            value, spots[name] = self._value(parser, next_event(), at)
            path.pop()
            if name in found and name not in merged and found[name] != value:
                self._warn(at, f"the key {quote_value(name)} is listed twice: the last value is used")
            found[name] = value
        return found, spots

    def _key(self, parser: Any, event: Any, at: int) -> str | None:
        """Reads a mapping key as the string that it becomes in JSON. Reports a problem and returns None for an invalid key."""
        if isinstance(event, yaml.CollectionStartEvent):
            self.refuse(at, "a key must be a plain name (if this is a {{ … }} template, render it first)")
            self._read_for_problems(parser, event)
            return None
        if type(event) is yaml.ScalarEvent and _has_stray_character(event):
            self.refuse(at, "this key is not what it looks like: retype it, or put it in quotes")
            return None
        told = len(self.problems)
        name = kubernetes_key(self._value(parser, event, at)[0])
        if name is None and len(self.problems) == told:
            self.refuse(at, "a key must be a string: put it in quotes")
        return name

    def _read_merge_key(self, parser: Any, at: int) -> list[tuple[Any, Any]]:
        """Returns the mappings of a merge key and their positions, in reverse order so that the first mapping wins."""
        told = len(self.problems)
        value, spot = self._value(parser, parser.get_event(), at)
        parts: Any = spot[2]
        pairs = list(zip(value, parts, strict=True)) if isinstance(value, list) else [(value, spot)]
        if all(isinstance(item, dict) for item, _ in pairs):
            return [(item, place[2]) for item, place in reversed(pairs)]
        self._marked.partial.add(tuple(self._path))
        if len(self.problems) == told:
            self.refuse(at, "a merge key (<<) takes a mapping, or a list of mappings")
        return []

    def _warn(self, at: int, sentence: str) -> None:
        line, column = self._source.place(at)
        sentence += self._source.note(line)
        self.warnings.append(
            Problem(file=self._source.file, line=line, column=column, sentence=sentence, warning=True)
        )
