"""Sets one field in the text of a policy file. The rest of the file stays as it is."""

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from failover.cli.membership.files import write_atomically
from failover.policy.yaml_writer import flow_yaml


def write_texts(texts: Mapping[str, str]) -> None:
    for file, text in texts.items():
        write_atomically(Path(os.path.realpath(file)), text)


def set_field(texts: dict[str, str], kind: str, name: str, key: str, value: Any) -> None:
    """Set `spec.KEY` to `value` in the document with this kind and name. `texts` maps file paths to their text, and is updated."""
    for file, text in texts.items():
        for document in yaml.compose_all(text):
            fields = _fields(document)
            own = _fields(fields.get("metadata")).get("name")
            if (
                own is not None
                and "spec" in fields
                and (getattr(fields.get("kind"), "value", ""), own.value) == (kind, name)
            ):
                texts[file] = with_field(text, fields["spec"], key, value)
                return


def _fields(node: Any) -> dict[str, Any]:
    return {key.value: value for key, value in node.value} if isinstance(node, yaml.MappingNode) else {}


def with_field(text: str, mapping: Any, key: str, value: Any) -> str:
    """Return the text with one field of a mapping set. Comments inside that field are dropped."""
    found = next(((one, old) for one, old in mapping.value if one.value == key), None)
    first = mapping.value[0][0].start_mark
    start, end, indent = first.index, first.index, ("\r\n" if "\r\n" in text else "\n") + " " * first.column
    if found is not None:
        start, last = found[0].start_mark.index, found[1]
        while isinstance(last, yaml.CollectionNode) and not last.flow_style:
            last = last.value[-1][1] if isinstance(last, yaml.MappingNode) else last.value[-1]
        end = last.end_mark.index
    if mapping.flow_style:
        return f"{text[:start]}{key}: {flow_yaml(value)}{'' if found else ', '}{text[end:]}"
    if found is not None and (
        rest := re.match(rf"[^\r\n]*(\r?\n {{{first.column + 1},}}#[^\r\n]*)*", text[end:])
    ):
        end += rest.end()
    written = (
        "".join(f"{indent}  - {flow_yaml(one)}" for one in value)
        if isinstance(value, list) and value
        else f" {flow_yaml(value)}"
    )
    return f"{text[:start]}{key}:{written}{'' if found else indent}{text[end:]}"
