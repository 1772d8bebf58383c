"""Assigns each Job and CronJob its scope from the application's `jobs`: `each` (every cluster) or `once` (one cluster)."""

from collections.abc import Iterable

from failover.model.objects import JobScope, ObjectRef
from failover.model.reasons import Problem
from failover.model.text import join_abbreviated
from failover.policy.compile import Parsed
from failover.policy.fields import quote_value
from failover.policy.parsing import did_you_mean

ALL_OTHER_JOBS = "*"
_JOBS_PATH = ("spec", "jobs")
_SCOPE_HINT = (
    "`each` runs a Job in every cluster, and `once` runs a Job such as a migration in only one cluster"
)


def job_scopes(
    item: Parsed, refs: Iterable[ObjectRef], *, whole: bool
) -> tuple[dict[ObjectRef, JobScope], list[Problem]]:
    """Returns the scope of each Job and CronJob among `refs`, and the errors in the application's `jobs` field.

    `whole` says that all manifests could be read, so a name in `jobs` that matches none of `refs` is an error.
    """
    jobs = {ref: f"{ref.namespace}/{ref.name}" for ref in refs if ref.is_job or ref.is_cron_job}
    written = item.document.spec.jobs
    told: dict[str, str] = {ALL_OTHER_JOBS: written} if isinstance(written, str) else written or {}
    scopes = {
        ref: JobScope(scope)
        for ref, full in jobs.items()
        if (scope := told.get(full) or told.get(ref.name) or told.get(ALL_OTHER_JOBS))
    }
    problems = []
    names = {ref.name for ref in jobs}
    for name in sorted(told.keys() - {ALL_OTHER_JOBS, *names, *jobs.values()}) if whole else ():
        near = (
            did_you_mean(name, jobs.values() if "/" in name else names)
            or ", which contain no Jobs or CronJobs at all: remove this entry"
        )
        problems.append(
            item.marked.problem(
                (*_JOBS_PATH, name),
                f"{quote_value(name)} is not a Job or CronJob in the manifests{near}",
                key=True,
            )
        )
    if untold := [full for ref, full in jobs.items() if ref.is_job and ref not in scopes]:
        left = join_abbreviated(untold, 3)
        sentence = (
            f"is missing, but required because the manifests contain Jobs ({left}): {_SCOPE_HINT}"
            if written is None
            else f'has no entry for {left}: add each Job by name, or add a "*" entry that covers all unlisted Jobs'
        )
        problems.append(item.marked.problem(_JOBS_PATH, sentence))
    return scopes, problems
