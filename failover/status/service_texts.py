"""Formats whether an application serves its clients, in the same words for `status`, `explain`, the live page and the metrics."""

from failover.model.checks import ServiceState
from failover.model.text import join_abbreviated
from failover.status.document import ApplicationRow, PlaceFailure, PlaceRow

EMPTY = "empty"
"""The state of a cluster that is meant to run no replica of the application."""
WORST_FIRST = (ServiceState.FAILING, ServiceState.UNVERIFIED, EMPTY, ServiceState.SERVING)
NAMED_MAX = 3


def service_of(row: ApplicationRow | PlaceRow) -> str:
    """Returns `serving`, `failing`, `unverified` or `empty`. A row from an older `failover` version lacks this data, so it is
    unverified.
    """
    return str(row.get("service", ServiceState.UNVERIFIED) or EMPTY)


def is_failing(application: ApplicationRow) -> bool:
    return service_of(application) == ServiceState.FAILING


def share_unit(failure: PlaceFailure) -> str:
    """The unit of the failing percentage, such as `requests` or `2-path probes`."""
    return f"{paths}-path probes" if (paths := failure.get("probe_paths")) else "requests"


def failure_text(failure: PlaceFailure) -> str:
    """For example `cause: server-error; 30 % of requests fail; since 2026-03-01 12:00:00 UTC; evidence: measured`."""
    share = failure["share"]
    parts = (
        f"cause: {failure['cause']}",
        "" if share is None else f"{100 * share:.3g} % of {share_unit(failure)} fail",
        f"since {failure['since'][:19].replace('T', ' ')} UTC",
        f"evidence: {failure['evidence']}",
        "worse than another cluster" if failure["outlier"] else "",
    )
    return "; ".join(filter(None, parts))


def has_mixed_states(application: ApplicationRow) -> bool:
    """Whether the application's state in some cluster differs from its overall state."""
    return any(service_of(one) != service_of(application) for one in application["clusters"])


def clusters_text(application: ApplicationRow) -> str:
    """Summarizes an application's clusters by state, such as `south-1 failing; 2 serving`. Only counts them if all match its
    overall state.
    """
    groups: dict[str, list[str]] = {state: [] for state in WORST_FIRST}
    for one in application["clusters"]:
        groups.setdefault(service_of(one), []).append(one["cluster"])
    counted = (ServiceState.SERVING,) if has_mixed_states(application) else WORST_FIRST
    return "; ".join(
        f"{len(names) if state in counted else join_abbreviated(names, NAMED_MAX)} {state}"
        for state, names in groups.items()
        if names
    )
