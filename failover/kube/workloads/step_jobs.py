"""Creates the Job of an application's own step from its template, a suspended CronJob, and reads its result."""

from failover.model.team_steps import JobTemplate

DEADLINE_CAUSE = "it did not finish within its timeout"


def missing_template(template: JobTemplate) -> str:
    return f"CronJob {template} does not exist"
