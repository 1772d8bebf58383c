"""Totals and describes a drill's requests on keep-alive connections, which the code calls "kept".

A client that keeps its connection to `east` open does not follow a DNS change, and fails when the pods there stop. Vantages
hold such connections open during a drill to show this. A "target" is one application's DNS name at one cluster.
"""

from collections import defaultdict
from collections.abc import Sequence

from failover.model.kept_connections import KeptRequests, KeptTarget
from failover.model.values import value_type

UNMEASURED_MAX = 10
"""The most unmeasured targets that the journal lists."""
NOT_REPORTED = "no vantage reported a keep-alive connection; older vantage versions do not open any"
KEEP_ALIVE_ADVICE = (
    "A client with a keep-alive connection stays connected to the old ingress after the pods have stopped. Limit "
    "the age of connections at the ingress, and remove the Application's `connectionDrain` or set it above that age. "
    "Alternatively, `failover drain --keep-running` and a Drill with `how: traffic` move traffic without "
    "stopping pods. See docs/guides/connections.md for the settings."
)


@value_type
class KeptSeries:
    """One vantage's request counts for one target.

    `known_mono` is the monotonic time of its last request with a known result. `detail` describes the last failure, or why the
    last result is unknown. `doubt` says why the counts cannot be trusted, if so.
    """

    vantage: str
    target: tuple[str, str, str]
    succeeded: int = 0
    failed: int = 0
    known_mono: float = float("-inf")
    detail: str = ""
    doubt: str = ""


def kept_requests(
    targets: Sequence[KeptTarget], series: Sequence[KeptSeries], until_mono: float
) -> KeptRequests:
    """Totals the requests. Failures always count. A series without failures counts only if it lasted until the failback began
    (`until_mono`).
    """
    by_target: dict[tuple[str, str, str], list[KeptSeries]] = defaultdict(list)
    for one in sorted(series, key=lambda one: one.vantage):
        by_target[one.target].append(one)
    used, unmeasured = list[KeptSeries](), list[str]()
    for target in targets:
        heard = by_target[target.key]
        valid = [one for one in heard if not one.doubt and (one.failed or one.known_mono >= until_mono)]
        used += valid
        if not valid:
            unmeasured.append(f"{target.name.rstrip('.')} at {target.cluster}: {_why_unmeasured(heard)}")
    if (more := len(unmeasured) - UNMEASURED_MAX) > 0:
        unmeasured[UNMEASURED_MAX:] = [f"and {more} more"]
    worst = max(used, key=lambda one: one.failed, default=None)
    return KeptRequests(
        asked=sum(one.succeeded + one.failed for one in used),
        failed=sum(one.failed for one in used) if used else None,
        vantages=tuple(sorted({one.vantage for one in used})),
        failure=f"{worst.target[1].rstrip('.')}: {worst.detail}" if worst and worst.failed else "",
        unmeasured=tuple(unmeasured),
    )


def _why_unmeasured(heard: Sequence[KeptSeries]) -> str:
    reasons = (one.doubt or one.detail for one in heard)
    return next(
        filter(None, reasons),
        "no vantage held a keep-alive connection open until the failback" if heard else NOT_REPORTED,
    )


def with_more_failures(heard: KeptRequests | None, journaled: KeptRequests | None) -> KeptRequests | None:
    """Picks the vantages' current counts (`heard`) or the journal's, whichever has more failures. An earlier leader may have
    journaled failures from a vantage that is now gone.
    """
    lost = journaled is not None and (journaled.failed or 0) > ((heard and heard.failed) or 0)
    return journaled if lost else heard


def summarize_kept(kept: KeptRequests | None) -> str:
    """Summarizes the counts for a drill's headline, such as `64 of 120 requests on keep-alive connections failed`."""
    if kept is None or kept.failed is None:
        return "keep-alive connections were not measured"
    if kept.failed:
        return f"{kept.failed:,} of {kept.asked:,} requests on keep-alive connections failed"
    if kept.unmeasured:
        return (
            "no request failed on the measured keep-alive connections, but some connections were not measured"
        )
    return "no request failed on keep-alive connections to the drilled clusters"
