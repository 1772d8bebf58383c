"""Checks the placement of workloads: each entry selects a cluster, and minimums, spreads and prices can be satisfied."""

from collections.abc import Iterator
from typing import Any

from pydantic.alias_generators import to_camel

from failover.model.ids import ClusterName, DomainKind
from failover.model.policy import PlacementRule
from failover.model.reasons import Problem
from failover.model.workload_kinds import DEFAULT_KINDS
from failover.policy.compile import Parsed
from failover.policy.fields import closest, shown
from failover.policy.fleet_index import FleetIndex, Placed
from failover.policy.lint.amounts import check_amounts
from failover.policy.lint.known_names import Known
from failover.policy.placing import clusters_of, excluded, placed_of

WAYS = ("cluster", "domain", "labels")
PolicyPath = tuple[str | int, ...]


def check_placement(
    item: Parsed, path: PolicyPath, one: Any, known: Known, *, inherited: bool = False
) -> Iterator[Problem]:
    """Every problem of one workload's placement. `inherited`: the entries are the application's, and are checked there."""
    if not inherited:
        yield from _entries(item, path, one, known)
    for at, text in enumerate(one.exclude):
        if sentence := known.no_domain(text):
            yield item.marked.problem((*path, "exclude", at), sentence)
    if one.placement and not inherited and not any(rule.weight for rule in one.placement):
        yield item.marked.problem((*path, "placement"), "every weight is 0: nothing could be placed")
    if one.standby and not any(rule.group for rule in one.placement):
        sentence = "standby keeps replicas warm in later groups, and placement has one group only"
        yield item.marked.problem((*path, "standby"), sentence)
    yield from _requests(item, path, one)
    yield from _kind(item, path, one)
    if known.index is not None:
        placed = placed_of(known.index, one)
        yield from _single(item, path, one, placed.rules)
        yield from _spreads(item, path, one, placed, known.index)
        yield from _prices(item, path, one, placed, known.index)


def _kind(item: Parsed, path: PolicyPath, one: Any) -> Iterator[Problem]:
    usual = DEFAULT_KINDS.get(one.kind)
    if usual is None and one.api_version is None:
        close = closest(one.kind, list(DEFAULT_KINDS))
        near = (
            f"; did you mean {close!r}?"
            if close
            else f": another kind than {', '.join(DEFAULT_KINDS)} needs `apiVersion`"
        )
        yield item.marked.problem((*path, "kind"), f"{shown(one.kind)} is no workload by default{near}")
    elif usual is not None and (one.api_version or usual.group).partition("/")[0] == usual.group:
        for name in sorted(one.model_fields_set & {"plural", "replicas_field"}):
            yield item.marked.problem((*path, to_camel(name)), f"is not for a {one.kind}", key=True)
    elif one.api_version.partition("/")[0] in ("apps", "batch"):
        yield item.marked.problem(
            (*path, "kind"), f"a {one.kind} has no `scale` subresource, so it is no workload"
        )


def _entries(item: Parsed, path: PolicyPath, one: Any, known: Known) -> Iterator[Problem]:
    covered: set[ClusterName] = set(excluded(known.index, one)) if known.index else set()
    never = frozenset(covered)
    for at, rule in enumerate(one.placement):
        here = (*path, "placement", at)
        ways = [way for way in WAYS if getattr(rule, way) is not None]
        if len(ways) != 1:
            said = " and ".join(ways) or "none of them"
            yield item.marked.problem(
                here, f"names its clusters by cluster, domain or labels: one, not {said}"
            )
            continue
        if rule.max is not None and rule.max < rule.min:
            yield item.marked.problem((*here, "max"), f"max ({rule.max}) is less than min ({rule.min})")
        if sentence := _unknown(rule, known):
            yield item.marked.problem((*here, ways[0]), sentence)
            continue
        if known.index is None:
            continue
        meant = {entry.name for entry in clusters_of(known.index, rule)}
        if not meant:
            sentence = f"matches no cluster: none has {shown(rule.labels)}"
            yield item.marked.problem((*here, "labels"), sentence)
        elif sentence := known.only_witnesses(meant):
            yield item.marked.problem((*here, ways[0]), sentence)
        elif meant.difference(known.index.fleet.witnesses) <= covered:
            meant = meant.difference(known.index.fleet.witnesses)
            yield item.marked.problem((*here, ways[0]), _covered(rule, meant <= never))
        covered |= meant


def _unknown(rule: Any, known: Known) -> str:
    if rule.cluster is not None:
        return known.no_cluster(rule.cluster)
    return known.no_domain(rule.domain) if rule.domain is not None else ""


def _covered(rule: Any, excluded_all: bool) -> str:
    if excluded_all:
        return "matches no cluster: exclude names all of them"
    if rule.cluster is not None:
        return f"{rule.cluster} is listed twice"
    return "matches no cluster that an earlier entry does not name already"


def _single(item: Parsed, path: PolicyPath, one: Any, rules: tuple[PlacementRule, ...]) -> Iterator[Problem]:
    single = one.writers == "single" or (
        one.writers is None and one.kind == "StatefulSet" and one.replicas != "each"
    )
    if single and sum(1 for rule in rules if rule.min_replicas > 0) > 1:
        yield item.marked.problem(
            (*path, "placement"), "a single writer has a min above 0 in one cluster at most"
        )
    if single and (one.spread or one.standby):
        field = "spread" if one.spread else "standby"
        yield item.marked.problem((*path, field), "a single writer runs in one cluster only")


def _requests(item: Parsed, path: PolicyPath, one: Any) -> Iterator[Problem]:
    if not one.requests:
        return
    if "pods" in one.requests:
        yield item.marked.problem((*path, "requests", "pods"), "a replica is one pod; leave pods out")
    if not any(amount for name, amount in one.requests.items() if name != "pods"):
        sentence = "ask for nothing, so the number of replicas that fit in a cluster is unknown"
        yield item.marked.problem((*path, "requests"), sentence)
    yield from check_amounts(item, (*path, "requests"), one.requests, of_a_pod=True)


def _spreads(
    item: Parsed, path: PolicyPath, one: Any, placed: Placed, index: FleetIndex
) -> Iterator[Problem]:
    """A spread that can never be satisfied is an error if it leaves replicas without a place, else a warning."""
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
            sentence = f"asks for {spread.at_least} domains, and placement lies in {domains} ({spread.over})"
            yield item.marked.problem((*here, "atLeast"), sentence, warning=warning)
        if spread.at_most is not None and spread.at_most * domains < 100:
            sentence = (
                f"at most {spread.at_most} % in each of {domains} domains ({spread.over}) is {spread.at_most * domains} % "
                "in all: the rest would have no place"
            )
            yield item.marked.problem((*here, "atMost"), sentence, warning=warning)


def _prices(item: Parsed, path: PolicyPath, one: Any, placed: Placed, index: FleetIndex) -> Iterator[Problem]:
    if one.strategy != "cost":
        return
    chosen = index.chosen(placed.clusters)
    free = sorted(entry.name for entry in chosen if not entry.price)
    if free:
        sentence = f"cost needs a price, and {', '.join(free)} {'has' if len(free) == 1 else 'have'} none"
        yield item.marked.problem((*path, "strategy"), sentence)


def check_promise(item: Parsed, known: Known) -> Iterator[Problem]:
    """Checks the `survives` objective. For example, `survives: region` needs workloads that may run in several regions."""
    spec = item.document.spec
    if spec.survives is None or known.index is None:
        return
    if not spec.placed:
        yield item.marked.problem(("spec", "survives"), "needs workloads")
    for number, one in enumerate(spec.placed):
        found = known.index.domains_of(placed_of(known.index, one).clusters, DomainKind(spec.survives))
        if len(found) == 1:
            sentence = f"cannot survive the loss of a {spec.survives}: it may run in {min(found)} only"
            above = ("workloads", number) if number < len(spec.workloads) else ()
            yield item.marked.problem(("spec", *above, "placement"), sentence)
