"""Checks an Application's `steps`, and its workloads' `recovery`, against the rest of the policy. `step_document.py`
checks each step alone.

Clients must not overtake a step that has to precede them. Failovers, drains and failbacks wait for such a step.
Suspensions and a provider's health checks do not: it is an error if they are certain to act first, and a
warning if they may.
"""

from collections.abc import Iterator, Sequence

from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of, zones_of
from failover.policy.documents import (
    ApplicationDocument,
    ApplicationSpec,
    DNSDocument,
    DNSZoneDocument,
    ScheduleDocument,
)
from failover.policy.lint.known_names import KnownNames, placement_clusters
from failover.policy.lint.name_endpoints import publishable_clusters
from failover.policy.step_document import StepDocument, template_of

CONTROLLER_NAMESPACE = "failover"
Finding = tuple[str, bool]
"""A sentence, and whether it is only a warning."""


def check_steps(parsed: Sequence[Parsed], known: KnownNames) -> Iterator[Problem]:
    """Every problem points at a step, so that a team which sets `steps` finds it in its own file."""
    zones = documents_of(parsed, DNSZoneDocument)
    prepared = {zone.document.metadata.name for zone in zones if zone.document.spec.prepare}
    schedules = (item.document.spec for item in documents_of(parsed, ScheduleDocument))
    rebalances = any(schedule.job == "rebalance" and not schedule.suspended for schedule in schedules)
    for item in documents_of(parsed, ApplicationDocument):
        spec, findings = item.document.spec, list[tuple[int, Finding]]()
        for number in range(len(spec.steps)):
            yield from _check_step(item, number)
        yield from _check_recoveries(item, known, prepared)
        if item.repaired:  # a rejected field has its default, about which the checks below would mislead
            continue
        # Each of these is reported once, at the first step that it concerns.
        if gates := [number for number, step in enumerate(spec.steps) if step.precedes_clients]:
            findings += ((gates[0], finding) for finding in _overtaking(spec, known, prepared))
        if promotions := [number for number, step in enumerate(spec.steps) if step.at == "promote"]:
            findings += ((promotions[0], finding) for finding in _one_primary(spec, known, rebalances))
        for number, (sentence, warning) in findings:
            yield item.marked.problem(("spec", "steps", number, "at"), sentence, warning=warning)


def _check_step(item: Parsed, number: int) -> Iterator[Problem]:
    spec, path, problem = item.document.spec, ("spec", "steps", number), item.marked.problem
    step: StepDocument = spec.steps[number]
    if any(earlier.name == step.name for earlier in spec.steps[:number]):
        yield problem((*path, "name"), f"there is already a step {step.name}: give each step its own name")
    if step.template is None:
        return
    for sentence, warning in _namespace_findings(step.template.namespace):
        yield problem((*path, "job"), sentence, warning=warning)
    promotes_in_outage = step.at == "promote" and step.site != "source" and "failover" in step.during
    if spec.mode != "auto" or not promotes_in_outage:
        return
    if step.accept_two_primaries:
        sentence = (
            "mode auto promotes without a person. An old primary that is only cut off keeps taking writes, "
            "and those writes are lost when it follows the new primary"
        )
        yield problem((*path, "acceptTwoPrimaries"), sentence, warning=True)
    else:
        sentence = (
            "even in mode auto, this promotion waits for a person whenever the old primary's cluster is silent, as "
            "after the loss of a region. `acceptTwoPrimaries: true` removes the wait, at the risk of lost writes"
        )
        yield problem((*path, "at"), sentence, warning=True)


def _namespace_findings(namespace: str) -> Iterator[Finding]:
    remedy = "put the CronJob into the application's namespace"
    if namespace == CONTROLLER_NAMESPACE:
        yield (
            f"a Job in the namespace {namespace} could read the controllers' kubeconfigs and keys: {remedy}",
            False,
        )
    elif namespace == "kube-system":
        yield f"the permission to create Jobs in kube-system amounts to cluster-admin: {remedy}", True


def _check_recoveries(item: Parsed, known: KnownNames, prepared: set[str]) -> Iterator[Problem]:
    spec = item.document.spec
    for number, workload in enumerate(spec.workloads):
        if workload.recovery is None:
            continue
        templates = (template_of(workload.recovery.report), *workload.recovery.templates)
        findings = [finding for template in templates for finding in _namespace_findings(template.namespace)]
        if not spec.dns or any(any(_provider_moves(name, known, prepared)) for name in spec.dns):
            sentence = (
                "a lost cluster returns with its old data and passes health checks, so a load balancer or DNS "
                "provider may send it clients: let only failover publish the application, or "
                "disable that cluster there after a loss"
            )
            findings.append((sentence, True))
        for sentence, warning in dict.fromkeys(findings):
            yield item.marked.problem(("spec", "workloads", number, "recovery"), sentence, warning=warning)


def _overtaking(spec: ApplicationSpec, known: KnownNames, prepared: set[str]) -> Iterator[Finding]:
    """The ways in which clients move without waiting for a step."""
    if spec.traffic == "adaptive":
        sentence = (
            "clients could overtake this step, because `traffic: adaptive` suspends and restores addresses without "
            "running steps: set `traffic: after-capacity`, or `at: after` if clients need not wait for the step"
        )
        yield sentence, False
    if not spec.dns:
        sentence = (
            "the application has no `dns`, so failover cannot hold its clients back until this step has ended. If a "
            "load balancer moves them, make the standby fail its health check until then"
        )
        yield sentence, True
    for name in spec.dns:
        if len(publishable_clusters(name, spec, known)) > 1:
            yield from dict.fromkeys(_provider_moves(name, known, prepared))


def _provider_moves(name: DNSDocument, known: KnownNames, prepared: set[str]) -> Iterator[Finding]:
    for zone in zones_of(name):
        provider = known.providers.get(zone)
        if provider == "global-accelerator":
            sentence = (
                f"clients of {name.name} would overtake this step, because Global Accelerator sends them to a healthy "
                "cluster whatever its dial says: publish the name in DNS or steer it with `arc`, or set `at: after`"
            )
            yield sentence, False
        elif name.steer and provider != "arc":  # routing controls change only when they are told to
            sentence = (
                f"clients of {name.name} may overtake this step, because its provider's health checks wait for no step: "
                "keep the standby disabled or remove those checks, and let only one cluster have clients"
            )
            yield sentence, True
        elif name.weights and zone in prepared:
            sentence = (
                f"clients of {name.name} would overtake this step, because the health checks "
                f"of zone {zone} (`prepare: true`) wait for no step: remove `weights` from that DNS name"
            )
            yield sentence, False


def _one_primary(spec: ApplicationSpec, known: KnownNames, rebalances: bool) -> Iterator[Finding]:
    """A promotion needs a second cluster, and clients that reach only the primary."""
    if known.index is None:
        return
    published = [(name, publishable_clusters(name, spec, known)) for name in spec.dns]
    clusters = placement_clusters(spec, known).union(
        entry.name for _, entries in published for entry in entries
    )
    if len(clusters) == 1:
        sentence = (
            f"nothing can be promoted, because the application has only the cluster {min(clusters)}: "
            "add a standby to its `placement`, or remove this step"
        )
        yield sentence, False
        return
    follows_database = any(use.beside for use in spec.databases)
    for name, entries in published:
        regions = {entry.region for entry in entries}
        serves_one = len(entries) < 2 or (follows_database and len(regions) == len(entries))
        if name.publish == "all" and not name.steer and not serves_one:
            sentence = (
                f"{name.name} publishes every cluster that runs the application, so clients can reach one that is not "
                "the primary: set `publish: first` in that DNS name, unless every cluster writes to the primary"
            )
            yield sentence, True
    if spec.dns and (spec.windows or rebalances):
        cause = "the application's `windows`" if spec.windows else "the Schedule with `job: rebalance`"
        sentence = (
            f"rebalancing by {cause} runs no step, so it is refused whenever it would take the primary's clients: "
            "remove it, or make sure that it never takes the primary's last replicas"
        )
        yield sentence, True
