"""Says when an incident is over: nothing pages, automation has finished, and clients have been served for a while."""

from collections.abc import Sequence
from typing import NamedTuple

from failover.model.observation import Signal
from failover.model.service import ServiceState
from failover.status.causes import IncidentCause
from failover.status.condition import Severity
from failover.status.document import ApplicationRow, FailureRow, Status
from failover.status.incident_rows import IncidentRow
from failover.status.of_suspensions import REPEATS
from failover.status.outages import UNFINISHED_STATES, reachable
from failover.status.times import seconds_of

CALM_MIN_S, CALM_AFTER_HARM_S, CALM_MAX_S = 20.0, 60.0, 300.0
RARE_SHARE = 0.25
"""The checks can lose sight of rarer errors for minutes, so the longest wait follows them."""
UNVERIFIED_MAX_S = 900.0
"""A check may never pass again, for example behind a new login page. After this long, the clusters' verdicts suffice."""
OUTAGE_CODES = ("loss", "intermittent")


class ClientFailure(NamedTuple):
    application: ApplicationRow
    failure: FailureRow


def with_end(
    before: IncidentRow,
    row: IncidentRow,
    causes: Sequence[IncidentCause],
    hurt: Sequence[ClientFailure],
    status: Status,
) -> IncidentRow:
    """Starts, restarts or completes the wait for the incident's end. `before`: its row in the previous status."""
    at = status["at"]
    if hurt or any(map(_goes_on, causes)):
        relapsed = _has_relapsed(before, hurt)
        rare = any(_is_rare(failure) for failure in hurt if _is_share_telling(before, failure))
        needed_s = CALM_MAX_S if rare else _calm_needed_s(causes, hurt, status)
        calm_s = max(row["calm_s"] * (2 if relapsed else 1), needed_s)
        return {
            **row,
            "quiet_since": None,
            "relapses": row["relapses"] + relapsed,
            "calm_s": min(calm_s, CALM_MAX_S),
        }
    if status["warm_up"] or _awaits_verdict(row, status):
        return row
    if _is_being_handled(row, status) or not _is_served(row, status):
        return {**row, "quiet_since": None}
    quiet_since = row["quiet_since"] or at
    calm_s = CALM_MIN_S if has_failed_back(row, status) else row["calm_s"]
    if seconds_of(at) - seconds_of(quiet_since) < calm_s:
        return {**row, "quiet_since": quiet_since}
    return as_ended({**row, "quiet_since": quiet_since}, at)


def as_ended(row: IncidentRow, at: str) -> IncidentRow:
    """Ends an incident. Its remaining causes ended when it became quiet."""
    quiet_since = row["quiet_since"] or at
    return {
        **row,
        "quiet_since": quiet_since,
        "ended_at": at,
        "causes": [{**cause, "until": cause["until"] or quiet_since} for cause in row["causes"]],
    }


def _has_relapsed(before: IncidentRow, hurt: Sequence[ClientFailure]) -> bool:
    """A failure that has kept its start was only out of sight, as during a change of leader."""
    if hurt and before["failed_until"]:
        return all(seconds_of(one.failure["since"]) > seconds_of(before["failed_until"]) for one in hurt)
    return before["quiet_since"] is not None


def _goes_on(cause: IncidentCause) -> bool:
    """Other warnings, such as that of a region that awaits its failback, may stay for days."""
    return cause.severity is Severity.PAGE or cause.lead.code in OUTAGE_CODES


def _calm_needed_s(causes: Sequence[IncidentCause], hurt: Sequence[ClientFailure], status: Status) -> float:
    if any(condition.code == REPEATS for cause in causes for condition in cause.conditions):
        return CALM_MAX_S  # only the clients that return can show whether the fault has ended
    lost = any(
        one.lead.code in OUTAGE_CODES and one.key.startswith("region/")
        for one in causes
        if one.severity is Severity.PAGE
    )
    return max(CALM_AFTER_HARM_S if hurt else CALM_MIN_S, status.get("stable_s", 0.0) if lost else 0.0)


def _is_share_telling(before: IncidentRow, hurt: ClientFailure) -> bool:
    """Whether the failure is new, or has just lasted long enough to page. Any share sinks while its failure ends.

    For example, 27 of 27 requests have failed. The 120 passes that prove the recovery turn that into 18 %.
    """
    failing = {clients["application"] for clients in before["clients"] if not clients["until"]}
    is_new = not before["hurts"] or hurt.application["name"] not in failing
    return is_new or (hurt.failure["lasting"] and not before["lasting"])


def _is_rare(hurt: ClientFailure) -> bool:
    return hurt.failure["cause"] == "check" and any(
        (one["failure"]["share"] or 1.0) < RARE_SHARE
        for one in hurt.application["clusters"]
        if one["cluster"] == hurt.failure["cluster"] and "failure" in one
    )


def _awaits_verdict(row: IncidentRow, status: Status) -> bool:
    """Whether a region answers again, while a vantage still counts the successes for its vote. A silent one delays nothing."""
    return any(
        vote.get("rising")
        for cluster in status["clusters"]
        if cluster["verdict"] == "UNKNOWN" and cluster["region"] in row["regions"]
        if seconds_of(status["at"]) - seconds_of(cluster["since"]) < CALM_MAX_S
        for signal in cluster["signals"]
        if signal["signal"] == Signal.DATA_PLANE
        for vote in signal["votes"]
    )


def _is_being_handled(row: IncidentRow, status: Status) -> bool:
    """Whether automation makes another attempt, or distrusts a cluster that has failed repeatedly."""
    now = seconds_of(status["at"])
    return any(
        one["id"] in row["runs"] and one["actor"] == "automation" and one["state"] in UNFINISHED_STATES
        for one in status["runs"]
    ) or any(
        one["region"] in row["regions"] and seconds_of(one["hold_down_until"]) > now
        for one in status["clusters"]
    )


def _is_served(row: IncidentRow, status: Status) -> bool:
    """Whether the evidence that its applications can have shows that they serve. Unknown is not served."""
    if row["failed_from"] is None:
        return True
    names = set(row["applications"])
    patient = seconds_of(status["at"]) - seconds_of(row["failed_until"]) < UNVERIFIED_MAX_S
    unseen = {
        one["name"]
        for one in status["clusters"]
        if one["verdict"] == "UNKNOWN" and reachable(one) and not (one.get("reached") or one.get("blocked"))
    }
    for one in status["applications"]:
        if one["name"] not in names or one.get("stopped"):
            continue
        if one.get("awaits_evidence") or any(
            "suspension" in at and "failure" in at for at in one["clusters"]
        ):
            return False
        if one.get("service") != ServiceState.SERVING and (
            (patient and one.get("checks_passed"))
            or any(at.get("published") and at["cluster"] in unseen for at in one["clusters"])
        ):
            return False
    return True


def has_failed_back(row: IncidentRow, status: Status) -> bool:
    """Whether a person has declared the trouble over, by a failback after the last failed request."""
    since = seconds_of(row["failed_until"] or row["began_at"])
    return any(
        (one["run_kind"], one["state"]) == ("failback", "done")
        and one["actor"] != "automation"
        and one["id"] in row["runs"]
        and seconds_of(one["opened_at"]) >= since
        for one in status["runs"]
    )
