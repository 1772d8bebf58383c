"""Checks, for `validate --live`, that a cluster could run the Jobs of its applications' own steps. Changes nothing."""

from collections.abc import Collection

from failover.forecast.team_steps import TemplateCheck, runs_after_loss
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.objects import Manifests, cron_job_of
from failover.model.policy import Application, Policy
from failover.model.ports import Cluster
from failover.model.team_steps import JobTemplate, VolumeJob, VolumeRecovery
from failover.model.volume_backups import BackupReport


async def check_steps(
    policy: Policy, name: ClusterName, cluster: Cluster, manifests: Collection[Manifests] = ()
) -> list[PermissionProblem]:
    """An obstacle is a problem if a failover to this cluster needs the step, and otherwise a warning."""
    problems = []
    for application in policy.applications:
        for template in application.step_templates_at(name) if name in application.clusters else ():
            problems += await _check_template(application, template, name, cluster, manifests)
        for recovery in application.recoveries_in(name):
            problems += await _check_report(application, recovery, name, cluster, manifests)
    return problems


async def _check_report(
    application: Application,
    recovery: VolumeRecovery,
    name: ClusterName,
    cluster: Cluster,
    manifests: Collection[Manifests],
) -> list[PermissionProblem]:
    """It only warns of a report that is new or unread, or that lists no backup yet."""
    try:
        report = await cluster.read_backup_report(recovery)
    except TargetError as error:
        report = BackupReport(unread=str(error).removeprefix(f"{name}: "))
    if report.backups:
        return []
    deployed = (wanted.ref for own in manifests if name in own.clusters for wanted in own.objects)
    awaits_deploy = report.is_missing and cron_job_of(recovery.report) in deployed
    why = report.problem or report.unread or f"CronJob {recovery.report} lists no backup"
    verdict = "it is unknown which backup" if report.unread else "no backup"
    sentence = f"application {application.name}: {verdict} could be restored in {name}: {why}"
    return [
        PermissionProblem(
            target=name,
            sentence=sentence + "; a deploy creates it" * awaits_deploy,
            warning=awaits_deploy or not report.problem or report.is_new,
        )
    ]


async def _check_template(
    application: Application,
    template: JobTemplate,
    name: ClusterName,
    cluster: Cluster,
    manifests: Collection[Manifests],
) -> list[PermissionProblem]:
    check, state = TemplateCheck(), None
    try:
        check = TemplateCheck(obstacle=await cluster.step_obstacle(application.name, template))
        state = await cluster.read_step_template(template)
    except TargetError as error:
        check = TemplateCheck(obstacle=check.obstacle, unread=str(error).removeprefix(f"{name}: "))
    deployed = (wanted.ref for own in manifests if name in own.clusters for wanted in own.objects)
    awaits_deploy = state is not None and not state.exists and cron_job_of(template) in deployed
    problems = [
        PermissionProblem(
            target=name,
            sentence=f"application {application.name}: {sentence}" + "; a deploy creates it" * awaits_deploy,
            warning=awaits_deploy or not runs_after_loss(step) or step.volume_job is VolumeJob.CHECK,
        )
        for step in application.steps_in(name)
        if step.job == template and (sentence := check.describe(step.name, name))
    ]
    if state is not None and state.exists and not state.suspended:
        sentence = (
            f"application {application.name}: CronJob {template} is a step's template, but is not suspended, so it "
            "also runs on its schedule. Set `suspend: true`"
        )
        problems.append(PermissionProblem(target=name, sentence=sentence, warning=True))
    return problems
