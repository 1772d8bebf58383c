"""Builds the `failover status` note about workloads that share an application's namespace but are missing from the policy.

A failover would not move such workloads.
"""

from collections.abc import Iterator

from failover.model.reasons import SUGGEST_COMMAND
from failover.model.text import join_abbreviated
from failover.status.condition import Condition
from failover.status.document import Status


def unlisted_workload_conditions(status: Status) -> Iterator[Condition]:
    """One note for the whole fleet, so that many of them do not push other notes off the screen."""
    if workloads := [one["workload"] for one in status.get("unlisted", ())]:
        yield Condition.of(
            "workload-unlisted",
            sentence=f"No Application in the policy lists the {'workloads' if workloads[1:] else 'workload'} "
            f"{join_abbreviated(workloads, 3)}, so a failover would not move {'them' if workloads[1:] else 'it'}. "
            f"`{SUGGEST_COMMAND}` prints the lines to add to the policy; use `ignoreWorkloads` to silence this note.",
            commands=(SUGGEST_COMMAND,),
        )
