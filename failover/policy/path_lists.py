"""Splits a colon-separated list of file paths, as in KUBECONFIG."""

import re

_SEPARATOR = re.compile(r":(?=[/~.])")


def split_path_list(text: str) -> tuple[str, ...]:
    """Returns the paths in the list. Colons inside an ARN are not separators, because kubeconfigs are often named after ARNs."""
    return tuple(_SEPARATOR.split(text))
