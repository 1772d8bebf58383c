"""Writes one YAML document with ruamel.yaml, before and after a change. Only `yaml_edits` imports it, when it edits a file.

ruamel.yaml never interprets a scalar here. Our readers differ from it and from each other over `no`, `010` and `1e3`, so every
scalar stays the text that the user wrote, and the caller says what the document means.
"""

import io
import re
from difflib import SequenceMatcher
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedMap, CommentedSeq
from ruamel.yaml.error import YAMLError
from ruamel.yaml.resolver import VersionedResolver
from ruamel.yaml.scalarstring import (
    DoubleQuotedScalarString,
    LiteralScalarString,
    SingleQuotedScalarString,
)

from failover.policy.yaml_writer import flow_yaml

INDENT = 2
"""Columns for each level, and before each dash."""
ONE_LINE_MAX = 160
"""A new list or mapping that would be longer than this gets a line for each entry."""


class CannotWrite(Exception):
    """ruamel.yaml cannot make this change. The message quotes nothing, because the document may hold tokens."""


class _TextResolver(VersionedResolver):
    """Takes every scalar as text, except an empty one."""

    @property
    def versioned_resolver(self) -> Any:
        return {"": [("tag:yaml.org,2002:null", re.compile("^$"))]}


def before_and_after(text: str, old: Any, new: Any) -> tuple[str, str]:
    """The document in ruamel.yaml's layout, with the data `old` that it has, and with the data `new`. Raises CannotWrite."""
    try:
        tree = _yaml().load(text)
        _keep_anchors(tree)
        before = _dumped(tree)
        return before, _dumped(_changed(tree, old, new))
    except YAMLError:
        raise CannotWrite("it repeats a key or an anchor, or uses a rare form of YAML") from None
    except KeyError:
        raise CannotWrite("the value comes from a merge key (<<)") from None


def _yaml() -> YAML:
    library = YAML()
    library.Resolver = _TextResolver
    library.preserve_quotes = True
    library.width = 2**31
    library.brace_single_entry_mapping_in_flow_sequence = True
    library.indent(mapping=INDENT, sequence=2 * INDENT, offset=INDENT)
    return library


def _dumped(tree: Any) -> str:
    stream = io.StringIO()
    _yaml().dump(tree, stream)
    return stream.getvalue()


def _keep_anchors(node: Any) -> None:
    """ruamel.yaml would drop an anchor that no alias uses."""
    if not isinstance(node, CommentedMap | CommentedSeq) or node.anchor.always_dump:
        return
    node.anchor.always_dump = bool(node.anchor.value)
    for child in node.values() if isinstance(node, CommentedMap) else node:
        _keep_anchors(child)


def _changed(node: Any, old: Any, new: Any) -> Any:
    """Changes only the parts of `node` in which `new` differs from `old`. Returns the node, or its replacement."""
    if old == new:
        return node
    if isinstance(node, CommentedMap) and isinstance(new, dict):
        _change_mapping(node, old, new)
        return node
    if isinstance(node, CommentedSeq) and isinstance(new, list):
        _change_list(node, old, new)
        return node
    if isinstance(node, SingleQuotedScalarString | DoubleQuotedScalarString) and _is_one_line(new):
        return type(node)(new)
    return _new_node(new)


def _change_mapping(node: CommentedMap, old: dict[str, Any], new: dict[str, Any]) -> None:
    for key in old.keys() - new.keys():
        del node[key]
    for key, value in new.items():
        if key in old and key in node:
            node[key] = _changed(node[key], old[key], value)
        elif key not in old or old[key] != value:
            node[key] = _new_node(value)


def _change_list(node: CommentedSeq, old: list[Any], new: list[Any]) -> None:
    in_blocks = bool(node) and isinstance(node[-1], CommentedMap) and not node[-1].fa.flow_style()
    matcher = SequenceMatcher(None, [*map(_identity, old)], [*map(_identity, new)], autojunk=False)
    # From the end, so that the positions before a change stay valid.
    for _, old_start, old_end, new_start, new_end in reversed(matcher.get_opcodes()):
        paired = min(old_end - old_start, new_end - new_start)
        for at in reversed(range(old_start + paired, old_end)):
            del node[at]
        for offset, item in enumerate(new[new_start:new_end]):
            at = old_start + offset
            if offset < paired:
                node[at] = _changed(node[at], old[at], item)
            else:
                node.insert(at, _new_node(item, as_block=in_blocks))


def _identity(item: Any) -> str:
    """The key that matches a list item before and after an edit: its namespace and name, or else its whole value."""
    if isinstance(item, dict) and "name" in item:
        return repr((item.get("namespace"), item["name"]))
    return repr(item)


def _new_node(value: Any, *, as_block: bool = False) -> Any:
    if isinstance(value, str) and "\n" in value:
        return LiteralScalarString(value)
    written = flow_yaml(value)
    if not isinstance(value, dict | list):
        return SingleQuotedScalarString(value) if isinstance(value, str) and written != value else written
    node: Any
    if isinstance(value, dict):
        node = CommentedMap({key: _new_node(item) for key, item in value.items()})
    else:
        node = CommentedSeq(map(_new_node, value))
    if as_block or len(written) > ONE_LINE_MAX or "\n" in written:
        node.fa.set_block_style()
    else:
        node.fa.set_flow_style()
    return node


def _is_one_line(value: Any) -> bool:
    return isinstance(value, str) and "\n" not in value
