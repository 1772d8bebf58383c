"""Presents a survivability check, which computes what the loss of each region or cluster would do to the applications.

The result becomes plain data, one sentence, and an event for metrics. A `promise` is an objective in the policy: for example,
`survives: region` asks for enough capacity to lose any one region.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import Any

from failover.forecast.outcome import ForecastAnswer, LossOutcome, Survivability
from failover.forecast.witnesses import needed_vantages, undetectable_losses
from failover.model.codec import to_plain
from failover.model.ids import ApplicationName, ClusterName, Domain, DomainKind
from failover.model.telemetry import TelemetryEvent
from failover.model.text import exact_duration
from failover.status.drill_rows import Allowance

SURVIVES = "survivability"
"""Name of the event that metrics are made from; `domains`, `broken` and the least headroom travel in its fields."""
SURVIVES_PREFIX = "survives:"
UNKNOWN = "unknown"
OBJECTIVES_LISTED = 5
DOMAINS_LISTED = 8
FORECASTS_KEPT = 50


def survivability_row(found: Survivability, rto: Sequence[Allowance] = ()) -> dict[str, Any]:
    """Converts a survivability result to plain data, with one outcome for each assumed loss.

    `broken` lists the missed objectives, marked `by_check` if a failing check or a certificate is the only cause, and
    `by_outage` if the present outage is. `unshown` lists those that could not be proven. `unseen_losses` describes regions whose loss too few vantages would see, and
    `needed_vantages` regions with no vantage to spare. `idle` lists workloads that run in no cluster. `rto` is present only if
    the policy sets one.
    """
    marks = {"by_check": found.broken_by_checks, "by_outage": found.broken_by_outage}
    rto_rows = [_rto_row(allowance, found) for allowance in rto]
    return {
        "outcomes": [_outcome_row(item) for item in found.outcomes],
        "broken": [
            _objective_row(*one) | {mark: True for mark, marked in marks.items() if one in marked}
            for one in found.broken
        ],
        "unshown": [_objective_row(name, domain) for name, domain in found.unshown],
        "unknown": list(found.unknown),
        "unseen_losses": list(undetectable_losses(found.witnesses)),
        "needed_vantages": list(needed_vantages(found.witnesses)),
        "idle": [to_plain(item) for item in found.idle],
        **({"notes": list(found.notes)} if found.notes else {}),
        **({"rto": rto_rows} if rto else {}),
        "reserve": list(_reserve_rows(found)),
        "objectives": len(found.promises) + len(rto),
        "objective_results": [*_survives_results(found), *(_rto_result(row, found) for row in rto_rows)],
        "holds": not found.broken
        and all(row["holds"] for row in rto_rows)
        and not found.unshown
        and all(item.enough for item in found.witnesses)
        and not any(item.promised for item in found.idle),
    }


def brief_outcome(row: Mapping[str, Any]) -> dict[str, Any]:
    """An outcome for the status, which must stay small. It keeps the worst answers."""
    forecasts = sorted(row["forecast"], key=lambda forecast: -ForecastAnswer(forecast["answer"]).rank)
    return {key: value for key, value in row.items() if key != "clients"} | {
        "forecast": forecasts[:FORECASTS_KEPT]
    }


def _usual_losses(found: Survivability) -> list[LossOutcome]:
    """The losses to prepare for: of one domain, and of a whole provider only if an objective or the question asks for that."""
    singles = [outcome for outcome in found.outcomes if len(outcome.domains) == 1]
    return [
        one for one in singles if one.promised or one.domains[0].kind is not DomainKind.PROVIDER
    ] or singles


def _reserve_rows(found: Survivability) -> Iterator[dict[str, Any]]:
    """For each cluster and resource, the loss that needs the most."""
    most: dict[ClusterName, dict[str, tuple[int, Domain]]] = {}
    for outcome in _usual_losses(found):
        for cluster, needs in outcome.needs.items():
            for resource, amount in needs.amounts():
                if amount > most.setdefault(cluster, {}).get(resource, (0,))[0]:
                    most[cluster][resource] = (amount, outcome.domains[0])
    for cluster, resources in sorted(most.items()):
        free = found.free[cluster].by_name() if cluster in found.free else None
        needs_rows = [
            {"resource": name, "needed": amount, "free": free and free.get(name, 0), "loss": str(loss)}
            for name, (amount, loss) in resources.items()
        ]
        yield {"cluster": cluster, "needs": needs_rows}


def _rto_row(allowance: Allowance, found: Survivability) -> dict[str, Any]:
    """Nobody can predict how long a person takes, so `needed_s` is then None. `least_s` is the time without them.

    An application that would not recover from a loss misses its `rto`, however short that time is.
    """
    name, least_s = allowance["application"], allowance["needed_s"]
    stuck = (
        (outcome.domains[0], forecast.answer)
        for outcome in _usual_losses(found)
        for forecast in outcome.forecasts
        if forecast.application == name and (forecast.commands or forecast.answer is ForecastAnswer.NO)
    )
    loss, answer = max(stuck, key=lambda pair: pair[1].rank, default=(None, None))
    if loss is None:
        return {**allowance, "least_s": least_s}
    sentence = (
        f"{name} has an rto objective of {allowance['rto_s']:g} s, but no recovery time is predicted: "
        f"{'it would not recover fully from' if answer is ForecastAnswer.NO else 'it needs a person after'} the loss of {loss}. "
        f"The automatic parts alone take {least_s:g} s"
    )
    if "remedy" in allowance:
        sentence += f". {allowance['remedy']}"
    holds = allowance["holds"] and answer is not ForecastAnswer.NO
    return {**allowance, "needed_s": None, "least_s": least_s, "holds": holds, "sentence": sentence}


def _survives_results(found: Survivability) -> Iterator[dict[str, Any]]:
    idle = {workload.application for workload in found.idle}
    for name, kind in found.promises.items():
        answers = [
            (outcome, forecast)
            for outcome in found.outcomes
            if name in outcome.promised
            for forecast in outcome.forecasts
            if forecast.application == name
        ]
        missed = [f"loss of {one.domains[0]}: {own.why}" for one, own in answers if name in one.broken]
        missed += ["a workload runs in no cluster"] * (name in idle)
        unknown = [f"loss of {one.domains[0]}: {own.why}" for one, own in answers if name in one.unshown]
        yield {
            "application": name,
            "objective": "survives",
            "value": str(kind),
            "state": "missed" if missed else "unknown" if unknown else "met",
            "needs_person": any(forecast.commands for _, forecast in answers),
            "why": next(iter(missed or unknown), ""),
        }


def _rto_result(row: Mapping[str, Any], found: Survivability) -> dict[str, Any]:
    unknown = [
        f"loss of {outcome.domains[0]}: {forecast.why}"
        for outcome in found.outcomes
        for forecast in outcome.forecasts
        if forecast.application == row["application"] and forecast.answer is ForecastAnswer.UNKNOWN
    ]
    return {
        "application": row["application"],
        "objective": "rto",
        "value": exact_duration(row["rto_s"]),
        "state": "missed" if not row["holds"] else "unknown" if unknown else "met",
        "needs_person": row["needed_s"] is None,
        "why": next(iter(unknown), "") if row["holds"] else row["sentence"],
    }


def _objective_row(application: ApplicationName, domain: Domain) -> dict[str, Any]:
    return {"application": application, "domain": str(domain), "promise": f"survives: {domain.kind}"}


def _outcome_row(item: LossOutcome) -> dict[str, Any]:
    """Converts the outcome of one assumed loss to plain data. `survives` is null if unknown."""
    return {
        "domains": [str(domain) for domain in item.domains],
        "survives": item.survives,
        "answer": item.answer.value,
        "forecast": to_plain(item.forecasts),
        "lost": item.lost,
        "replaced": item.replaced,
        "waiting": item.waiting,
        "unplaced": item.unplaced,
        "shed": item.shed,
        "tightest": item.tightest,
        "headroom_percent": item.headroom_percent,
        "short": [
            {"application": one.application, "workload": to_plain(one.workload), "missing": one.missing}
            for one in item.short
        ],
        "waits": list(item.waits),
        "unseen": list(item.unseen),
        "witnessed": item.witnessed,
        "broken": list(item.broken),
        "capacity_lost": item.capacity_lost,
        "need_new_nodes": list(item.need_new_nodes),
        "names": list(dict.fromkeys(one.sentence for one in item.names)),
        **({"uncertain": list(item.uncertain)} if item.uncertain else {}),
        **({"unproven": list(item.unproven)} if item.unproven else {}),
        **({"clients": {name: dict(one) for name, one in item.clients.items()}} if item.clients else {}),
        **({"databases": to_plain(item.databases)} if item.databases else {}),
    }


def sentence_of(found: Survivability) -> str:
    """One sentence for the journal and for who is paged."""
    return "; ".join((*undetectable_losses(found.witnesses), _summarise_objectives(found)))


def _summarise_objectives(found: Survivability) -> str:
    if found.broken:
        return f"`survives` objectives are not met: {_list_objectives(found.broken, 'would not survive the loss of')}"
    if found.unshown:
        told = _list_objectives(found.unshown, "may not survive the loss of")
        return f"`survives` objectives may not be met: {told}; {_describe_unknowns(found)}"
    if idle := [f"{item.workload} of {item.application}" for item in found.idle if item.promised]:
        return (
            f"`survives` objectives cannot be met: {', '.join(idle[:OBJECTIVES_LISTED])} runs in no cluster"
        )
    lost = [str(item.domains[0]) for item in found.outcomes if item.survives is False]
    unknown = [str(item.domains[0]) for item in found.outcomes if item.survives is None]
    told = f"; the effect of losing {', '.join(unknown[:DOMAINS_LISTED])} is unknown" if unknown else ""
    if stuck := [one.sentence for item in found.outcomes for one in item.names if one.certain]:
        return (
            "all `survives` objectives are met, but clients would not be moved after the "
            f"loss of {', '.join(lost[:DOMAINS_LISTED])}: {stuck[0]}"
        )
    if waiting := [one.sentence for item in found.outcomes for one in item.databases if not one.automatic]:
        return (
            "all `survives` objectives are met, but the loss of "
            f"{', '.join(lost[:DOMAINS_LISTED])} needs manual action: {waiting[0]}"
        )
    if lost and not any(item.short for item in found.outcomes):
        return f"all `survives` objectives are met, but the loss of {', '.join(lost[:DOMAINS_LISTED])} needs a person{told}"
    if lost:
        return (
            "all `survives` objectives are met, but replicas would be missing after "
            f"the loss of {', '.join(lost[:DOMAINS_LISTED])}{told}"
        )
    if unknown:
        return f"all `survives` objectives are met{told}: {_describe_unknowns(found)}"
    return f"any one of the {len(found.outcomes)} failure domains can be lost without a shortage of replicas"


def _list_objectives(objectives: Sequence[tuple[ApplicationName, Domain]], verb: str) -> str:
    told = "; ".join(f"{name} {verb} {domain}" for name, domain in objectives[:OBJECTIVES_LISTED])
    more = len(objectives) - OBJECTIVES_LISTED
    return told + (f"; and {more} more" if more > 0 else "")


def _describe_unknowns(found: Survivability) -> str:
    unseen = sorted({str(name) for item in found.outcomes for name in item.unseen})
    names = [one.sentence for item in found.outcomes for one in item.names if not one.certain]
    return "; ".join(
        [
            *(
                [f"cluster{'s' * (len(unseen) > 1)} {', '.join(unseen)} could not be read recently"]
                if unseen
                else []
            ),
            *names[:1],
        ]
    )


def event_of(found: Survivability, at: datetime) -> TelemetryEvent:
    """Returns the event from which the survivability metrics are made."""
    survived = sum(item.survives is True for item in found.outcomes)
    least = min((item.headroom_percent for item in found.outcomes), default=100.0)
    rows = [
        (
            f"{SURVIVES_PREFIX}{'+'.join(map(str, item.domains))}",
            UNKNOWN if item.survives is None else str(int(item.survives)),
        )
        for item in found.outcomes
    ]
    return TelemetryEvent(
        name=SURVIVES,
        at=at,
        sentence=sentence_of(found),
        fields=(
            ("broken", str(len(found.broken))),
            ("domains", str(len(found.outcomes))),
            ("headroom_percent", f"{least:g}"),
            ("survived", str(survived)),
            ("unshown", str(len(found.unshown))),
            *rows,
        ),
    )
