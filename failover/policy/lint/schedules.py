"""Checks Schedule documents: cron expression, time zone and jitter, and the domain of scheduled drains and failbacks."""

from collections.abc import Iterator

from failover.model.reasons import Problem
from failover.policy.compile import DEFAULT_SURVIVABILITY_CHECK, Parsed
from failover.policy.cron import CronError, parse_cron, trigger_of, zone_of
from failover.policy.lint.known_names import KnownNames


def check_schedule(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    """Every problem of one schedule."""
    spec, name = item.document.spec, item.document.metadata.name
    if name == DEFAULT_SURVIVABILITY_CHECK.name and spec.job != DEFAULT_SURVIVABILITY_CHECK.job:
        yield item.marked.problem(
            ("metadata", "name"),
            f"is reserved for schedules with `job: {DEFAULT_SURVIVABILITY_CHECK.job}`; "
            f"choose another name for this {spec.job} schedule",
        )
    yield from _check_trigger(item)
    if spec.job in ("drain", "failback"):
        yield from _check_domain(item, known)
    elif spec.domain:
        yield item.marked.problem(
            ("spec", "domain"),
            f"a {spec.job} job covers the whole fleet; remove the `domain` field from this schedule",
        )


def _check_trigger(item: Parsed) -> Iterator[Problem]:
    """Builds the trigger that the calendar would use, and reports its errors."""
    spec, wrong = item.document.spec, False
    for field, read in (("cron", parse_cron), ("timezone", zone_of)):
        try:
            read(getattr(spec, field))
        except CronError as error:
            wrong = True
            yield item.marked.problem(("spec", field), str(error))
    if wrong:
        return
    try:
        trigger_of(spec.cron, spec.timezone, spec.jitter)
    except CronError as error:
        yield item.marked.problem(("spec", "jitter" if spec.jitter else "cron"), str(error))


def _check_domain(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    spec = item.document.spec
    if not spec.domain:
        yield item.marked.problem(
            ("spec",), f"a scheduled {spec.job} needs a domain to act on, such as `domain: region/eu-west`"
        )
        return
    if sentence := known.domain_problem(spec.domain):
        yield item.marked.problem(("spec", "domain"), sentence)
