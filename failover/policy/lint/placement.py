"""Checks the placement of workloads: each entry selects a cluster, and minimums, spreads and prices can be satisfied."""

from collections.abc import Iterator
from typing import Any

from pydantic.alias_generators import to_camel

from failover.model.ids import ClusterName, DomainKind
from failover.model.policy import PlacementRule
from failover.model.reasons import Problem
from failover.model.workload_kinds import DEFAULT_KINDS
from failover.policy.compile import Parsed
from failover.policy.fields import closest_name, quote_value
from failover.policy.fleet_index import FleetIndex, ResolvedPlacement
from failover.policy.lint.amounts import check_amounts
from failover.policy.lint.known_names import KnownNames
from failover.policy.placing import clusters_of, excluded_clusters, resolve_placement

SELECTOR_FIELDS = ("cluster", "domain", "labels")
PolicyPath = tuple[str | int, ...]


def check_placement(
    item: Parsed, path: PolicyPath, one: Any, known: KnownNames, *, inherited: bool = False
) -> Iterator[Problem]:
    """Yields the problems of the placement of the workload entry `one`.

    `inherited` says that the workload uses the application's `placement`, whose entries are checked with the application.
    """
    if not inherited:
        yield from _check_entries(item, path, one, known)
    for at, text in enumerate(one.exclude):
        if sentence := known.domain_problem(text):
            yield item.marked.problem((*path, "exclude", at), sentence)
    if one.placement and not inherited and not any(rule.weight for rule in one.placement):
        yield item.marked.problem((*path, "placement"), "every weight is 0, so no replicas can be placed")
    if one.standby and not any(rule.group for rule in one.placement):
        sentence = (
            "`standby` keeps replicas running in fallback clusters, but the placement has no fallback clusters: "
            "all clusters have the same `group`, and a fallback cluster needs a higher one"
        )
        yield item.marked.problem((*path, "standby"), sentence)
    yield from _check_requests(item, path, one)
    yield from _check_kind(item, path, one)
    if known.index is not None:
        placed = resolve_placement(known.index, one)
        yield from _check_single_writer(item, path, one, placed.rules)
        yield from _check_spreads(item, path, one, placed, known.index)
        yield from _check_prices(item, path, one, placed, known.index)


def _check_kind(item: Parsed, path: PolicyPath, one: Any) -> Iterator[Problem]:
    usual = DEFAULT_KINDS.get(one.kind)
    if usual is None and one.api_version is None:
        close = closest_name(one.kind, list(DEFAULT_KINDS))
        near = (
            f"; did you mean {close!r}?"
            if close
            else f": any kind other than {', '.join(DEFAULT_KINDS)} needs `apiVersion`"
        )
        yield item.marked.problem(
            (*path, "kind"), f"{quote_value(one.kind)} is not a known workload kind{near}"
        )
    elif usual is not None and (one.api_version or usual.group).partition("/")[0] == usual.group:
        for name in sorted(one.model_fields_set & {"plural", "replicas_field"}):
            yield item.marked.problem(
                (*path, to_camel(name)),
                f"does not apply to a workload of kind {one.kind}: remove this field",
                key=True,
            )
    elif one.api_version.partition("/")[0] in ("apps", "batch"):
        yield item.marked.problem(
            (*path, "kind"), f"a {one.kind} has no `scale` subresource, so it cannot be listed as a workload"
        )


def _check_entries(item: Parsed, path: PolicyPath, one: Any, known: KnownNames) -> Iterator[Problem]:
    """Checks that each placement entry is well formed, and selects a usable cluster that no earlier entry selects."""
    covered: set[ClusterName] = set(excluded_clusters(known.index, one)) if known.index else set()
    never = frozenset(covered)
    for at, rule in enumerate(one.placement):
        here = (*path, "placement", at)
        ways = [way for way in SELECTOR_FIELDS if getattr(rule, way) is not None]
        if len(ways) != 1:
            said = " and ".join(ways) or "none of them"
            yield item.marked.problem(
                here, f"must set exactly one of cluster, domain and labels, but sets {said}"
            )
            continue
        if rule.max is not None and rule.max < rule.min:
            yield item.marked.problem((*here, "max"), f"max ({rule.max}) is less than min ({rule.min})")
        if sentence := _selector_problem(rule, known):
            yield item.marked.problem((*here, ways[0]), sentence)
            continue
        if known.index is None:
            continue
        meant = {entry.name for entry in clusters_of(known.index, rule)}
        if not meant:
            sentence = f"matches no cluster: none has the labels {quote_value(rule.labels)}"
            yield item.marked.problem((*here, "labels"), sentence)
        elif sentence := known.witness_problem(meant):
            yield item.marked.problem((*here, ways[0]), sentence)
        elif meant.difference(known.index.fleet.witnesses) <= covered:
            meant = meant.difference(known.index.fleet.witnesses)
            yield item.marked.problem((*here, ways[0]), _describe_redundant_entry(rule, meant <= never))
        covered |= meant


def _selector_problem(rule: Any, known: KnownNames) -> str:
    if rule.cluster is not None:
        return known.cluster_problem(rule.cluster)
    return known.domain_problem(rule.domain) if rule.domain is not None else ""


def _describe_redundant_entry(rule: Any, excluded_all: bool) -> str:
    if excluded_all:
        return "matches no cluster: all clusters that it selects are listed in `exclude`"
    if rule.cluster is not None:
        return f"{rule.cluster} is listed twice"
    return "has no effect: earlier placement entries already select every cluster that this entry matches"


def _check_single_writer(
    item: Parsed, path: PolicyPath, one: Any, rules: tuple[PlacementRule, ...]
) -> Iterator[Problem]:
    single = (
        one.writers == "single"
        or one.recovery
        or (one.writers is None and one.kind == "StatefulSet" and one.replicas != "each")
    )
    if single and sum(1 for rule in rules if rule.min_replicas > 0) > 1:
        yield item.marked.problem(
            (*path, "placement"),
            "sets `min` above 0 in several clusters, but a single-writer workload may run in only one cluster at a time",
        )
    if single and (one.spread or one.standby):
        field = "spread" if one.spread else "standby"
        yield item.marked.problem(
            (*path, field),
            "cannot be set for this workload: it is a single writer, which may run in only one cluster at a time",
        )


def _check_requests(item: Parsed, path: PolicyPath, one: Any) -> Iterator[Problem]:
    if not one.requests:
        return
    if "pods" in one.requests:
        yield item.marked.problem(
            (*path, "requests", "pods"), "a replica always counts as one pod; remove `pods` from `requests`"
        )
    if not any(amount for name, amount in one.requests.items() if name != "pods"):
        sentence = (
            "has no resource request above 0, so the number of replicas that fit in a cluster is unknown"
        )
        yield item.marked.problem((*path, "requests"), sentence)
    yield from check_amounts(item, (*path, "requests"), one.requests, of_a_pod=True)


def _check_spreads(
    item: Parsed, path: PolicyPath, one: Any, placed: ResolvedPlacement, index: FleetIndex
) -> Iterator[Problem]:
    """Reports spreads that can never be satisfied: as an error with `DoNotSchedule`, otherwise as a warning."""
    seen: set[str] = set()
    for at, spread in enumerate(one.spread):
        here = (*path, "spread", at)
        if spread.over in seen:
            yield item.marked.problem((*here, "over"), f"{spread.over} is listed twice")
        seen.add(spread.over)
        if not spread.at_least and spread.at_most is None:
            yield item.marked.problem(here, "needs atLeast or atMost")
            continue
        warning = spread.when_unsatisfiable == "ScheduleAnyway"
        domains = len(index.domains_of(placed.clusters, DomainKind(spread.over)))
        if spread.at_least > domains:
            sentence = f"requires replicas in at least {spread.at_least} {spread.over}s, but the placement covers only {domains}"
            yield item.marked.problem((*here, "atLeast"), sentence, warning=warning)
        if spread.at_most is not None and spread.at_most * domains < 100:
            sentence = (
                f"a limit of {spread.at_most} % of the replicas per {spread.over} adds up to only "
                f"{spread.at_most * domains} %, because the placement covers {domains} "
                f"{spread.over}{'' if domains == 1 else 's'}: the remaining replicas cannot be placed within this "
                "limit"
            )
            yield item.marked.problem((*here, "atMost"), sentence, warning=warning)


def _check_prices(
    item: Parsed, path: PolicyPath, one: Any, placed: ResolvedPlacement, index: FleetIndex
) -> Iterator[Problem]:
    if one.strategy != "cost":
        return
    chosen = index.chosen(placed.clusters)
    free = sorted(entry.name for entry in chosen if not entry.price)
    if free:
        sentence = (
            "`strategy: cost` needs a `price` for every cluster, but "
            f"{', '.join(free)} {'has' if len(free) == 1 else 'have'} none"
        )
        yield item.marked.problem((*path, "strategy"), sentence)


def check_survives(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    """Checks the `survives` objective. For example, `survives: region` needs workloads that may run in several regions."""
    spec = item.document.spec
    if spec.survives is None or known.index is None:
        return
    if not spec.placed:
        yield item.marked.problem(
            ("spec", "survives"), "`survives` needs workloads to check, but the application has none"
        )
    for number, one in enumerate(spec.placed):
        found = known.index.domains_of(
            resolve_placement(known.index, one).clusters, DomainKind(spec.survives)
        )
        if len(found) == 1:
            sentence = (
                f"allows the workload to run in {min(found)} only, but `survives` requires the "
                f"workload to survive the loss of a {spec.survives}"
            )
            above = ("workloads", number) if number < len(spec.workloads) else ()
            yield item.marked.problem(("spec", *above, "placement"), sentence)
