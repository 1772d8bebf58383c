"""Finds the selectors and ranges in a PromQL query. Prometheus itself judges the syntax."""

import re
from functools import lru_cache

_STRING = r""""(?:\\.|[^"\\])*+"|'(?:\\.|[^'\\])*+'|`[^`]*+`"""
_MATCHERS = rf"""\{{(?:{_STRING}|[^}}"'`])*+\}}"""
_GROUPING = r"(?i:by|without|on|ignoring|group_left|group_right)\b"
_TOKEN = re.compile(
    rf"""{_STRING} | \#[^\n]* | \d[\w.]*
    | {_GROUPING} (?:\s*\([^)]*\))?
    | (?i:and|or|unless|bool|offset|atan2|inf|nan)\b(?!:)
    | (?P<function>\w++) (?=\s*(?:\(|(?i:by|without)\b))
    | \[ (?P<range>[^\]:]*+) [^\]]*+ \]
    | (?P<selector> [A-Za-z_:][\w:]* (?:\s*{_MATCHERS})? | {_MATCHERS})""",
    re.VERBOSE,
)
_UNITS_S = {"ms": 0.001, "s": 1, "": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800, "y": 31_536_000}


def selectors_in(query: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(token["selector"] for token in _TOKEN.finditer(query) if token["selector"]))


def longest_range_s(query: str) -> float:
    """Returns 90 for `rate(requests[1m30s])`, and 0 for a query without a range."""
    return max((range_s for _, range_s in measures_in(query)), default=0.0)


def measures_in(query: str) -> frozenset[tuple[str, float]]:
    """Each range in seconds, with the function before it: `("rate", 60)` for `sum(rate(requests[1m]))`."""
    measures, function = set(), ""
    for token in _TOKEN.finditer(query):
        function = token["function"] or function
        if parts := re.findall(r"(\d+)(ms|[smhdwy]?)", token["range"] or ""):
            measures.add((function.lower(), sum(float(count) * _UNITS_S[unit] for count, unit in parts)))
    return frozenset(measures)


@lru_cache(maxsize=4096)
def age_query(query: str, cluster_label: str) -> str:
    """A query for the age of the newest sample that `query` reads in each cluster; "" if it reads none.

    A result carries only the time of its evaluation, and may rest on samples that are minutes old.
    """
    stamps = " or ".join(f"timestamp({selector})" for selector in selectors_in(query))
    return f"time() - max by ({cluster_label}) ({stamps})" if stamps else ""
