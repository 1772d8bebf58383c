"""Finds in the journal the DNS names that deploys create."""

from collections.abc import Iterable
from datetime import datetime

from failover.execution.runs.displaced import landed
from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName
from failover.model.journal import Run
from failover.model.plan import RunKind
from failover.model.policy import Policy
from failover.model.steps import ChangeRecordsStep

Publications = dict[ApplicationName, dict[str, datetime | None]]
"""By application and absolute name: when the deploy that created the name ended, or None if it is still under way."""


def first_publications(runs: Iterable[Run], policy: Policy) -> Publications:
    """A name is new only if the deploy creates all its record sets. One that merely gains an AAAA record has clients."""
    applications = {one.name: one for one in policy.applications}
    publications: Publications = {}
    for run in runs:
        if run.plan.run_kind is not RunKind.DEPLOY:
            continue
        created = {
            (step.application, step.zone, *change.after.key)
            for step in run.plan.steps
            if isinstance(step, ChangeRecordsStep) and (landed(run, step.id) or not run.state.final)
            for change in step.changes
            if change.before is None
        }
        for application, _, name, _ in created:
            entries = applications[application].dns if application in applications else ()
            record_sets = {
                (application, entry.zone, name, entry.record_type.value)
                for entry in entries
                if absolute_name(entry.name) == name
            }
            if record_sets and record_sets <= created:
                publications.setdefault(application, {})[name] = run.closed_at
    return publications
