"""Prepares Helm and Kustomize error output for display: on one line, with secret values redacted."""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from failover.policy.files import SUFFIXES, Unreadable, read_policy
from failover.policy.manifests.kubectl_yaml import read_documents

REDACTED = "…"
LENGTH_MAX = 330
_SECRET_KEY = re.compile(
    r"(?i)pass|secret|token|key|credential|auth|cert|dsn|url|uri|connection|literals|^(string)?data$"
)
_NOISE = re.compile(
    r"(?i)\s*(#\s*warning|warning:|level=(warn|info)|use --debug|\S+\.go:\d+: (warning|\[debug\]))"
)
_CHART_ERROR_PREFIX = re.compile(r"execution error at \([^)]*\): ")
"""Helm's words before the message of `fail` or `required`."""
_KUSTOMIZE_BASE_CHAIN = re.compile(r"(?s)^.*recursed accumulation of path ('[^']*'): ")
"""Kustomize names every base on the way to the one that fails."""
_REDACTIONS = (
    (re.compile(r"(?s)(with config: )`.*`"), rf"\1{REDACTED}"),
    (
        re.compile(r"(?s)(\[patch: |patch from \[|unable to parse SM or JSON patch from )(?!\[?path: ).*"),
        rf"\1{REDACTED}",
    ),
    (re.compile(r"(?s)(map\[|\{\{|\{\"|&\w*\.?\w*\{|\[\]\w+ ?\{|apiVersion: ).*"), REDACTED),
    (re.compile(r"(!!\w+) `[^`]*`"), rf"\1 {REDACTED}"),
    (
        re.compile(
            r"(?s)(invalid literal source|literal sources|invalid utf8 bytes|is not a valid key name).*"
        ),
        rf"\1 {REDACTED}",
    ),
    (re.compile(r"(at '[^']*': )'.*?'( (?:does not match|is not valid))"), rf"\1{REDACTED}\2"),
)
"""Where Helm and Kustomize print a value or a whole object."""


def sanitize_render_error(complaint: str, files: Sequence[Path]) -> str:
    """Returns the error on one line, and redacts values that the rendered `files` have under keys such as `password`.

    A chart's own error message may quote a secret under any key, so all values are redacted in such a message.
    """
    text = "\n".join(line for line in complaint.splitlines() if not _NOISE.match(line))
    if own := _CHART_ERROR_PREFIX.search(text):
        values = [path for path in files if path.name != "Chart.yaml"]
        text = text[: own.end()] + _redact(text[own.end() :], values, every=True)
    text = _redact(text, files, every=False)
    text = _KUSTOMIZE_BASE_CHAIN.sub(r"in \1: ", text).replace(
        "accumulating resources: accumulation err='", ""
    )
    for pattern, instead in _REDACTIONS:
        text = pattern.sub(instead, text)
    text = " ".join(text.split()).removeprefix("Error: ").removeprefix("error: ")
    return (
        text
        if len(text) <= LENGTH_MAX
        else f"{text[: LENGTH_MAX // 3]} {REDACTED} {text[-LENGTH_MAX * 2 // 3 :]}"
    )


def _redact(text: str, files: Sequence[Path], *, every: bool) -> str:
    values = {value for path in files for value in _secrets_of(path, every=every) if value in text}
    for value in sorted(values, key=len, reverse=True):
        text = re.sub(rf"(?<![\w/.-]){re.escape(value)}(?![\w/-])", REDACTED, text)
    return text


def _secrets_of(path: Path, *, every: bool) -> Iterator[str]:
    """Yields the possibly secret values of a YAML, JSON or environment file. `every` also includes values under harmless keys."""
    environment = "env" in path.name.lower() or path.suffix == ".properties"
    if "templates" in path.parts[-4:] or not (environment or path.suffix.lower() in SUFFIXES):
        return
    try:
        text = read_policy(path)
    except Unreadable:
        return
    if path.suffix.lower() in SUFFIXES:
        found = [
            value
            for marked in read_documents("", text)[0]
            for value in _secret_values(marked.data, secret=every)
        ]
    else:
        found = text.splitlines()
    yield from (part for value in found for part in (value, value.partition("=")[2]) if len(part) > 3)


def _secret_values(value: Any, *, secret: bool) -> Iterator[str]:
    if isinstance(value, dict):
        for key, part in value.items():
            yield from _secret_values(
                part, secret=(secret and key != "name") or key == "value" or bool(_SECRET_KEY.search(key))
            )
    elif isinstance(value, list):
        for part in value:
            yield from _secret_values(part, secret=secret)
    elif secret and isinstance(value, str | int) and not isinstance(value, bool):
        yield str(value)
