"""Explains in plain words why a response does not have the documented structure."""

from failover.model.connections import why_connection_failed
from failover.model.text import one_line

DETAIL_LENGTH_MAX = 120


def why_malformed(error: Exception) -> str:
    """Describe an error raised while parsing a response, for example `the field 'spec' is missing`."""
    if isinstance(error, KeyError) and error.args:
        return one_line(f"the field {error.args[0]!r} is missing", DETAIL_LENGTH_MAX)
    if isinstance(error, RecursionError):
        return "the response is nested too deeply"
    if isinstance(error, TypeError | AttributeError | LookupError):
        return "a field has an unexpected type"
    if isinstance(error, OSError | EOFError):
        return why_connection_failed(error)
    return one_line(error, DETAIL_LENGTH_MAX) or "a field has an unexpected value"
