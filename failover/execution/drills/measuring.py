"""Measures what clients experience while a drill moves traffic.

Vantages request each application's DNS names as clients do, and each request gives a sample. The samples yield the recovery
time, the request counts, and whether so many requests fail that the drill must stop.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from failover.health.checks.significance import VANTAGES_MIN, significantly_exceeds
from failover.model.drills import DrillBegan, Recovery, Requests
from failover.model.ids import ClusterName
from failover.model.name_samples import NameSample
from failover.model.policy import Application
from failover.model.text import join_abbreviated
from failover.model.values import replace, value_type


@value_type
class MoveTimes:
    """The monotonic times of one application's move away from the clusters in `sources`.

    The DNS records changed at `named_mono`. After `proxied_mono`, a successful request through a proxy cannot have been served
    by the sources. A vantage with no request since `fresh_mono` counts as silent.
    """

    sources: Collection[ClusterName]
    began_mono: float
    named_mono: float
    proxied_mono: float
    fresh_mono: float


def recovery_of(application: Application, samples: Iterable[NameSample], move: MoveTimes) -> Recovery:
    """Measures the recovery time: from the start of the move until every vantage had left the source clusters for good, and was
    served by another.
    """
    unknown = Recovery(application=application.name, rto_s=application.rto_s)
    if not application.dns:
        return replace(unknown, note="the application has no DNS name that vantages could send requests to")
    series: dict[tuple[str, str], list[NameSample]] = defaultdict(list)
    for sample in (one for one in samples if one.succeeded is not None):
        series[sample.vantage, sample.name].append(sample)
    heard = {key: each for key, each in series.items() if each[-1].at_mono >= move.fresh_mono}
    if unheard := {one.name for one in application.dns} - {name for _, name in heard}:
        return replace(unknown, note=f"no vantage could send requests to {join_abbreviated(sorted(unheard))}")
    arrivals = {key: _recovered_at(each, move) for key, each in heard.items()}
    if waiting := sorted({vantage for (vantage, _), at in arrivals.items() if at is None}):
        return replace(
            unknown,
            note=f"no request from {join_abbreviated(waiting)} has succeeded at a cluster other than the drained ones",
        )
    seconds = round(max(at for at in arrivals.values() if at is not None) - move.began_mono, 1)
    if all(map(_resolves_to_cluster, heard.values())):
        return replace(unknown, seconds=seconds)
    note = (
        "the application's DNS addresses match no cluster (for example behind a "
        "proxy), so the cluster that served the requests is unknown"
    )
    return replace(unknown, seconds=seconds, at_most=True, note=note)


def reportable_recoveries(recoveries: Iterable[Recovery], began: DrillBegan) -> Iterator[Recovery]:
    """The recoveries to report. An application that the drill cannot measure is included only if it has an `rto`, which counts as
    missed.
    """
    for one in recoveries:
        if began.can_prove(one.application):
            yield one
        elif one.rto_s is not None:
            note = "the application's recovery time cannot be measured with test requests, so its objective (`rto`) counts as missed"
            yield Recovery(application=one.application, rto_s=one.rto_s, note=note)


def _resolves_to_cluster(series: Sequence[NameSample]) -> bool:
    return any(one.leads_to for one in series)


def _recovered_at(series: Sequence[NameSample], move: MoveTimes) -> float | None:
    if _resolves_to_cluster(series):
        old = [one.at_mono for one in series if any(name in move.sources for name in one.leads_to)]
        after = max([move.named_mono, *old])
    else:
        after = max([move.proxied_mono, *(one.at_mono for one in series if not one.succeeded)])
    return next((one.at_mono for one in series if one.at_mono > after and one.succeeded), None)


def add_samples(
    before: Requests, samples: Sequence[NameSample], excused: Callable[[NameSample], bool]
) -> Requests:
    """Adds the samples to the counts in `before`. Failures for which `excused` is true are counted separately."""
    failed = [one for one in samples if one.succeeded is False]
    waived, heard = sum(map(excused, failed)), {one.vantage for one in samples if one.succeeded is not None}
    return Requests(
        succeeded=before.succeeded + sum(one.succeeded is True for one in samples),
        failed=before.failed + len(failed) - waived,
        excused=before.excused + waived,
        unknown=before.unknown + sum(one.succeeded is None for one in samples),
        vantages=tuple(sorted({*before.vantages, *heard})),
    )


def too_many_failures(samples: Sequence[NameSample], stop_at: float) -> str:
    """A sentence if more than `stop_at` percent of one application's requests fail, and neither chance nor one vantage explains it."""
    known = [one for one in samples if one.succeeded is not None]
    failed = [one for one in known if not one.succeeded]
    vantages = sorted({one.vantage for one in failed})
    if len(vantages) < min(VANTAGES_MIN, len({one.vantage for one in known})):
        return ""
    if not significantly_exceeds(len(failed), len(known), stop_at):
        return ""
    last = failed[-1]
    return (
        f"{len(failed)} of {len(known)} requests to the DNS names of {last.application} failed, as "
        f"seen by {join_abbreviated(vantages)}; the drill's limit is {stop_at:g} % (for example "
        f"{last.name.rstrip('.')}: {last.detail or 'no answer'})"
    )
