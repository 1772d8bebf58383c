"""Reads PostgreSQL's parameters, as both CloudNativePG and Patroni pass them on."""

import re

UNITS_S = {"": 1.0, "us": 1e-6, "ms": 1e-3, "s": 1.0, "min": 60.0, "h": 3600.0, "d": 86400.0}


def archive_timeout_s(value: object) -> float | None:
    """Converts `300`, `5min` or `'20 s'` to seconds. None for invalid values and for 0, which archives only full segments."""
    found = re.fullmatch(r"['\s]*([0-9]{1,10}(?:\.[0-9]{1,6})?)\s*([a-z]*)['\s]*", str(value))
    return (float(found[1]) * UNITS_S.get(found[2], 0.0) or None) if found else None


def is_on(value: object) -> bool:
    return str(value).lower() in ("true", "on", "yes", "1")
