"""Works out which vantages (probe locations) would see the loss of a region now.

A quorum of the configured vantages must see the loss, and only vantages outside the region count (I3). Cordoned, silent or
cut-off vantages are `blind` but do not lower the quorum, so a few of them make a loss undetectable.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence

from failover.model.endpoints import has_endpoint
from failover.model.ids import RegionName, VantageName
from failover.model.policy import Fleet
from failover.model.text import counted
from failover.model.time import Now
from failover.model.values import value_type
from failover.model.verdict import Judgement, Vote, VoteView

CORDONED = "cordoned"

BlindVantages = Mapping[RegionName, Mapping[VantageName, str]]
"""By region: the vantages that see nothing of it, each with the reason."""


@value_type
class Witnesses:
    """The vantages outside a region: those that see it now, and the `blind` ones, each with its reason."""

    region: RegionName
    seeing: tuple[VantageName, ...]
    blind: tuple[tuple[VantageName, str], ...]
    quorum: int

    @property
    def enough(self) -> bool:
        """Whether enough vantages see the region to confirm its loss."""
        return len(self.seeing) >= self.quorum

    @property
    def none_to_spare(self) -> bool:
        """Whether exactly a quorum sees the region, so that one more failed vantage would make its loss undetectable."""
        return len(self.seeing) == self.quorum


def blind_vantages(
    fleet: Fleet, judgement: Judgement, cordoned: Collection[VantageName], now: Now
) -> BlindVantages:
    """Returns the vantages that cannot see each region, by the latest votes. Without evidence, a vantage is assumed to see a
    region.
    """
    away = dict.fromkeys(judgement.suspect_vantages, "failed its own network check") | dict.fromkeys(
        cordoned, CORDONED
    )
    found: dict[RegionName, dict[VantageName, str]] = {region: {} for region in fleet.regions()}
    if judgement.warm_up is None:
        _add_blind_by_votes(fleet, judgement, now, found)
    return {region: {**blind, **away} for region, blind in found.items()} if away else found


def _add_blind_by_votes(
    fleet: Fleet, judgement: Judgement, now: Now, found: dict[RegionName, dict[VantageName, str]]
) -> None:
    """Add the vantages that see no cluster of a region."""
    regions = fleet.region_of
    oldest = now.mono - fleet.timing.evidence_max_age_s
    seen: set[tuple[RegionName, VantageName]] = set()
    for verdict in judgement.verdicts:
        cluster = verdict.subject.cluster
        region = regions.get(cluster)
        if verdict.subject.application is not None or region is None or not has_endpoint(fleet, cluster):
            continue
        for view in verdict.data.votes:
            if _sees(view, oldest):
                seen.add((region, view.vantage))
                found[region].pop(view.vantage, None)
            elif (region, view.vantage) not in seen:
                silent = view.vantage in judgement.silent_vantages
                found[region][view.vantage] = "silent" if silent else view.reason or "has no vote"


def _sees(view: VoteView, oldest_mono: float) -> bool:
    """Whether the vantage votes, or has a recent probe result and is only waiting for more, or would miss a firewall's answers."""
    recent = view.measured_mono is not None and view.measured_mono >= oldest_mono
    return recent or bool(view.blocked) or view.vote is not Vote.UNKNOWN


def witnesses_of(fleet: Fleet, region: RegionName, blind: BlindVantages) -> Witnesses:
    """Returns the vantages that would detect the loss of `region`."""
    here = blind.get(region, {})
    outside = [item.name for item in fleet.outside_vantages(region)]
    return Witnesses(
        region=region,
        seeing=tuple(name for name in outside if name not in here),
        blind=tuple((name, here[name]) for name in outside if name in here),
        quorum=fleet.quorum,
    )


def witnesses_by_region(fleet: Fleet, blind: BlindVantages) -> tuple[Witnesses, ...]:
    """Returns the witnesses of every region, or nothing for a fleet without vantages."""
    if not fleet.vantages:
        return ()
    return tuple(witnesses_of(fleet, region, blind) for region in fleet.regions())


def short_of_witnesses(fleet: Fleet, blind: BlindVantages) -> tuple[Witnesses, ...]:
    """The witnesses of each region whose loss too few vantages would see."""
    spared = all(
        len(fleet.outside_vantages(region)) - len(blind.get(region, ())) >= fleet.quorum
        for region in fleet.regions()
    )
    return () if spared else tuple(item for item in witnesses_by_region(fleet, blind) if not item.enough)


# -- sentences ---------------------------------------------------------------------------------------------------------


def undetectable_losses(found: Iterable[Witnesses]) -> tuple[str, ...]:
    """Returns messages such as `the loss of north could not be detected: ...`, one for all regions with the same reason."""
    groups: dict[tuple[object, ...], list[Witnesses]] = {}
    for item in found:
        if not item.enough:
            groups.setdefault((len(item.seeing), item.quorum, item.blind), []).append(item)
    return tuple(_describe_undetectable(items) for items in groups.values())


def _describe_undetectable(items: Sequence[Witnesses]) -> str:
    first = items[0]
    why = f" ({'; '.join(f'{name}: {reason}' for name, reason in first.blind)})" if first.blind else ""
    seeing = len(first.seeing)
    count = f"only {seeing} vantage{'s' if seeing > 1 else ''}" if seeing else "no vantage"
    return (
        f"the loss of {_region_names(items)} would go undetected: {count} outside the region "
        f"would vote, but a quorum needs {counted(first.quorum, 'vote')}{why}"
    )


def needed_vantages(found: Iterable[Witnesses]) -> tuple[str, ...]:
    """Returns warnings for the regions whose loss would become undetectable if one more vantage failed."""
    groups: dict[tuple[VantageName, ...], list[Witnesses]] = {}
    for item in found:
        if item.none_to_spare:
            groups.setdefault(item.seeing, []).append(item)
    return tuple(
        f"if vantage {_join_with_or(seeing)} were unavailable, the loss of {_region_names(items)} could not be detected"
        for seeing, items in groups.items()
    )


def cordon_warnings(fleet: Fleet, blind: BlindVantages, vantage: VantageName) -> tuple[str, ...]:
    """Returns warnings for the regions whose loss becomes undetectable, or needs every other vantage, once this vantage is
    cordoned.
    """
    after = {region: {**here, vantage: CORDONED} for region, here in blind.items()}
    found = [
        item
        for item in witnesses_by_region(fleet, after)
        if any(name == vantage for name, _ in item.blind) and vantage not in blind.get(item.region, {})
    ]
    tight = [item for item in found if item.none_to_spare]
    told = list(undetectable_losses(found))
    if tight:
        told.append(
            f"the loss of {_region_names(tight)} could be detected only if all remaining vantages vote"
        )
    return tuple(told)


def _join_with_or(names: Sequence[str]) -> str:
    return f"{', '.join(names[:-1])} or {names[-1]}" if len(names) > 1 else names[0]


def _region_names(items: Sequence[Witnesses]) -> str:
    return _join_with_or([item.region for item in items])
