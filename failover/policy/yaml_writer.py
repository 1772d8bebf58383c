"""Writes YAML that the policy reader reads back as the same values. PyYAML alone follows other rules: see `scalars`."""

import math
from typing import Any

import yaml

from failover.policy.scalars import kubernetes_value, plain_value


class PolicyDumper(yaml.SafeDumper):
    """Writes no aliases, which the reader refuses, and quotes text such as `1e3`, which it would take for a number."""

    def ignore_aliases(self, data: Any) -> bool:
        return True

    def represent_text(self, text: str) -> yaml.ScalarNode:
        stays_text = bool(text) and plain_value(text) == text == kubernetes_value(text)
        return self.represent_scalar("tag:yaml.org,2002:str", text, style=None if stays_text else "'")


PolicyDumper.add_representer(str, PolicyDumper.represent_text)


def flow_yaml(value: Any) -> str:
    """A value on one line, such as `{name: web}`."""
    text = yaml.dump([value], Dumper=PolicyDumper, default_flow_style=True, sort_keys=False, width=math.inf)
    return str(text).strip()[1:-1]


def block_yaml(document: Any) -> str:
    return str(yaml.dump(document, Dumper=PolicyDumper, sort_keys=False))
