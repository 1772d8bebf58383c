"""Checks Drill documents: the named domains, applications and databases must exist and be movable, and drills must not overlap."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from itertools import product
from typing import Any

from failover.model.ids import Domain, DomainKind
from failover.model.reasons import Problem
from failover.model.text import short_duration
from failover.policy.compile import Parsed, documents_of
from failover.policy.cron import CronError, parse_cron, trigger_of, zone_of
from failover.policy.documents import KINDS, ApplicationDocument, DatabaseDocument, DrillDocument
from failover.policy.lint.known_names import KnownNames, describe_unknown_name
from failover.policy.marked import MarkedDocument

FIRST, LAST = datetime(2024, 1, 1, tzinfo=UTC), datetime(2052, 1, 1, tzinfo=UTC)
"""Days and weekdays repeat after 28 years. The span is fixed, so that a policy is valid on every day or on none."""
STARTS_MAX = 400
SECOND = timedelta(seconds=1)


def check_drills(
    parsed: Sequence[Parsed], broken: Sequence[MarkedDocument], known: KnownNames
) -> Iterator[Problem]:
    timed = []
    for item in documents_of(parsed, DrillDocument):
        yield from _check_domains(item, known)
        yield from _check_how(item)
        applications, databases = (
            {one.document.metadata.name: one.document.spec for one in documents_of(parsed, kind)}
            for kind in (ApplicationDocument, DatabaseDocument)
        )
        yield from _check_names_exist(item, "Application", applications, broken)
        yield from _check_names_exist(item, "Database", databases, broken)
        yield from _check_movable(item, applications, databases)
        wrong, spec = list(_check_schedule(item)), item.document.spec
        yield from wrong
        if spec.cron and not (wrong or spec.suspended or item.repaired):
            timed.append(
                (item, trigger_of(spec.cron, spec.timezone), _connection_drain_s(item, applications))
            )
    yield from _check_overlaps(timed)


def _check_domains(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    seen = set[Domain]()
    for number, text in enumerate(item.document.spec.domains):
        sentence = known.domain_problem(text)
        for domain in () if sentence else known.called.get(text, ()):
            if domain.kind is DomainKind.FLEET:
                sentence = "a drill of the whole fleet would leave no cluster to move to: name a provider, region, datacenter or cluster"
            elif domain in seen:
                sentence = f"{domain} is listed twice"
            seen.add(domain)
        if sentence:
            yield item.marked.problem(("spec", "domains", number), sentence)


def _check_how(item: Parsed) -> Iterator[Problem]:
    """Checks that `applications` and `databases` suit the drill's method, which is its `how` field."""
    spec = item.document.spec
    if spec.how == "application" and not spec.applications and not item.repaired:
        yield item.marked.problem(
            ("spec", "how"), "`how: application` needs `applications`: list the applications to move"
        )
    if spec.how == "traffic" and spec.databases:
        sentence = "`how: traffic` moves only traffic and performs no database switchover: remove `databases`, or set `how: region`"
        yield item.marked.problem(("spec", "databases"), sentence)
    if spec.how == "standby":
        for field, key in (("databases", "databases"), ("stop_at", "stopAt")):
            if field in spec.model_fields_set:
                yield item.marked.problem(
                    ("spec", key), f"`how: standby` moves neither clients nor databases: remove `{key}`"
                )
    if spec.how == "region" and spec.applications:
        sentence = "`how: region` moves all applications: remove `applications`, or set `how: application`"
        yield item.marked.problem(("spec", "applications"), sentence)


def _check_names_exist(
    item: Parsed, kind: str, valid: Mapping[str, Any], broken: Sequence[MarkedDocument]
) -> Iterator[Problem]:
    if not all(one.get("kind") in tuple(KINDS) for one in broken):
        return
    names = {*valid, *(str(one.get("metadata", "name")) for one in broken if one.get("kind") == kind)}
    field = f"{kind.lower()}s"
    for number, name in enumerate(getattr(item.document.spec, field)):
        if name not in names:
            yield item.marked.problem(
                ("spec", field, number), describe_unknown_name(kind.lower(), name, names)
            )


def _check_movable(
    item: Parsed, applications: Mapping[str, Any], databases: Mapping[str, Any]
) -> Iterator[Problem]:
    """Reports databases that the drill cannot switch over, and applications that could move only with an unlisted database."""
    spec = item.document.spec
    for number, name in enumerate(spec.databases):
        if name in databases and databases[name].driver == "manual":
            sentence = f"database {name} has `driver: manual`, so a drill cannot switch it over: remove it from this list"
            yield item.marked.problem(("spec", "databases", number), sentence)
    for number, name in enumerate(
        spec.applications if spec.how == "application" and not item.repaired else ()
    ):
        for use in applications[name].databases if name in applications else ():
            if use.beside and use.name not in spec.databases:
                sentence = (
                    f"application {name} must run in the same region as the primary of database {use.name} "
                    f"(`beside`), so the two can only move together: add {use.name} to `databases`"
                )
                yield item.marked.problem(("spec", "applications", number), sentence)


def _check_schedule(item: Parsed) -> Iterator[Problem]:
    spec = item.document.spec
    for field, read in (("cron", parse_cron), ("timezone", zone_of)):
        try:
            if field != "cron" or spec.cron:
                read(getattr(spec, field))
        except CronError as error:
            yield item.marked.problem(("spec", field), str(error))


def _connection_drain_s(item: Parsed, applications: Mapping[str, Any]) -> float:
    """The longest `connectionDrain` for which the drill's drain waits, before the hold begins."""
    spec = item.document.spec
    if spec.how in ("traffic", "standby"):
        return 0.0
    moving = (one for name, one in applications.items() if not spec.applications or name in spec.applications)
    return max((one.connection_drain or 0.0 for one in moving), default=0.0)


def _check_overlaps(timed: Sequence[tuple[Parsed, Any, float]]) -> Iterator[Problem]:
    """Reports drills whose schedules overlap. `timed` lists each drill with its trigger and its wait for open connections."""
    for (at, (item, own, wait_s)), (other_at, (other, theirs, _)) in product(enumerate(timed), repeat=2):
        spec, name = item.document.spec, other.document.metadata.name
        if other_at < at and (met := _find_close_starts(own, theirs, timedelta(0), SECOND)):
            sentence = f"is due at the same time as drill {name}, for example on {met[0]:%d %B, %H:%M} UTC; only one drill runs at a time"
            yield item.marked.problem(("spec", "cron"), sentence)
        elif spec.how != "plan" and (
            met := _find_close_starts(own, theirs, SECOND, timedelta(seconds=wait_s + spec.hold) + SECOND)
        ):
            whose = "this drill's next run" if other is item else f"drill {name}"
            does = "waiting for the standby" if spec.how == "standby" else "keeping the domain drained"
            waits = f", after {short_duration(wait_s)} of `connectionDrain`," * bool(wait_s)
            yield item.marked.problem(
                ("spec", "hold" if "hold" in spec.model_fields_set else "cron"),
                f"{does} for {short_duration(spec.hold)}{waits} overlaps with "
                f"{whose}, which can be due {short_duration((met[1] - met[0]).total_seconds())} after "
                "this drill starts: shorten `hold`, or change `cron`",
            )


def _find_close_starts(
    first: Any, second: Any, least: timedelta, below: timedelta
) -> tuple[datetime, datetime] | None:
    """Returns start times at which `second` fires at least `least` and less than `below` after `first`, or None.

    The search skips start times that cannot match.
    """
    at = FIRST
    for _ in range(STARTS_MAX):
        one = _next_start(first, at)
        other = _next_start(second, one + least) if one is not None else None
        if one is None or other is None:
            return None
        if other - one < below:
            return one, other
        at = other - below + SECOND
    return None


def _next_start(trigger: Any, at: datetime) -> datetime | None:
    found: datetime | None = trigger.get_next_fire_time(None, at) if at < LAST else None
    return found and found.astimezone(UTC)
