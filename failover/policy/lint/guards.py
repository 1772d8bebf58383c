"""Reports which region losses would need a person's decision because they exceed the limits in the Guards document."""

from collections.abc import Iterator

from failover.model.guard_settings import GuardSettings
from failover.model.ids import RegionName
from failover.model.policy import Fleet, Policy
from failover.model.reasons import Problem
from failover.policy.compile import Parsed
from failover.policy.lint.known_names import KnownNames

LIMITS = (("regions_at_once", "regionsAtOnce"), ("per_hour", "perHour"), ("per_day", "perDay"))


def check_guards(item: Parsed, known: KnownNames) -> Iterator[Problem]:
    """Warns of written limits that are tighter than the defaults of a fleet of this size."""
    if known.fleet is None:
        return
    spec, regions = item.document.spec, known.fleet.regions()
    usual = GuardSettings.for_regions(len(regions))
    for name, field in LIMITS:
        limit = getattr(spec, name)
        if name in spec.model_fields_set and limit < getattr(usual, name):
            sentence = f"{_describe_successive_loss(regions, field, limit)}; the default for this fleet is {getattr(usual, name)}"
            yield item.marked.problem(("spec", field), sentence, warning=True)
    usual_at_once = Policy(generation="", fleet=known.fleet).correlated_limit
    if spec.correlated_limit is not None and spec.correlated_limit < usual_at_once:
        sentence = f"{_describe_correlated_loss(regions, spec.correlated_limit)}; the default for this fleet is {usual_at_once}"
        yield item.marked.problem(("spec", "correlatedLimit"), sentence, warning=True)


def manual_failover_cases(policy: Policy) -> tuple[str, ...]:
    """Returns messages for `failover validate` that describe the smallest outages that require a manual failover."""
    return tuple(_describe_manual_cases(policy.fleet, policy.guards, policy.correlated_limit))


def _describe_manual_cases(fleet: Fleet, guards: GuardSettings, correlated_limit: int) -> Iterator[str]:
    regions = fleet.regions()
    if correlated_limit + 1 < len(regions):
        yield _describe_correlated_loss(regions, correlated_limit)
    name, field = min(LIMITS, key=lambda pair: int(getattr(guards, pair[0])))
    limit = getattr(guards, name)
    if limit + 1 < len(regions):
        yield _describe_successive_loss(regions, field, limit)


def _describe_successive_loss(regions: tuple[RegionName, ...], field: str, limit: int) -> str:
    """Describes an example loss that exceeds `limit`. `regions` must have more than `limit` entries."""
    when = {"perHour": " within an hour", "perDay": " within a day"}.get(field, "")
    return (
        f"if region {regions[limit]} failed after {_join_regions(regions[:limit])}{when}, you would have "
        "to fail it over manually as long as "
        f"{'the earlier region is' if limit == 1 else 'the earlier regions are'} still unhealthy, "
        f"because {field} is {limit}"
    )


def _describe_correlated_loss(regions: tuple[RegionName, ...], limit: int) -> str:
    lost = _join_regions(regions[: limit + 1])
    return (
        f"if regions {lost} failed at the same time, you would have to fail over "
        f"manually, because correlatedLimit is {limit}"
    )


def _join_regions(regions: tuple[RegionName, ...]) -> str:
    *most, last = regions
    return f"{', '.join(most)} and {last}" if most else last
