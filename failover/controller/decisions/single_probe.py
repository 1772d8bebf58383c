"""Probes the clusters once from this machine, for a person's command such as `failover evacuate east`.

The results are recorded as the run's evidence. They also give the clusters' health verdicts (a `Judgement`) when the vantages'
votes are not available: no controller runs, or it has only just started. `asked` holds each probe with its result.
"""

import asyncio
from collections.abc import Iterable, Mapping

from msgspec import structs

from failover.controller.ports import Ports
from failover.controller.state.context import Context
from failover.health import HealthState, Inputs, initial_state, judge
from failover.model.ids import ClusterName
from failover.model.observation import Observation, Outcome, ProbeDefinition, ProbeResult, Received, Signal
from failover.model.policy import Policy
from failover.model.time import Now
from failover.model.values import replace
from failover.model.verdict import Judgement

ProbeWithResult = tuple[ProbeDefinition, ProbeResult]


async def probe_once(
    ports: Ports, definitions: Iterable[ProbeDefinition], clusters: Iterable[ClusterName] | None = None
) -> tuple[ProbeWithResult, ...]:
    """Run every probe once, for these clusters or for all, at the same time."""
    wanted = None if clusters is None else set(clusters)
    chosen = [item for item in definitions if wanted is None or item.subject.cluster in wanted]
    results = await asyncio.gather(*(ports.prober.probe(item) for item in chosen))
    return tuple(zip(chosen, results, strict=True))


def citations(actor: str, asked: Iterable[ProbeWithResult]) -> tuple[str, ...]:
    """Return the evidence lines for a run's journal entry: who started the run, and what each probe found."""
    seen = tuple(f"{item.subject} {item.signal} {result.outcome} (own probe)" for item, result in asked)
    return (f"person={actor}", *seen)


async def probe_and_judge(context: Context, definitions: Iterable[ProbeDefinition]) -> Judgement:
    """Read all clusters and zones while probing, so that an unreachable cluster costs one timeout rather than two."""
    asked, _ = await asyncio.gather(
        probe_once(context.ports, definitions), context.observed.refresh_all(context.policy)
    )
    return await _judge_results(context, asked)


async def judge_once(context: Context, definitions: Iterable[ProbeDefinition]) -> Judgement:
    """Probe every cluster once from this machine, and derive verdicts from the probes and the inventories."""
    return await _judge_results(context, await probe_once(context.ports, definitions))


async def _judge_results(context: Context, asked: tuple[ProbeWithResult, ...]) -> Judgement:
    """Turn probe results into verdicts. Where no probe shows an API server's state, a recent read of the cluster counts."""
    observed, policy = context.observed, context.policy
    oldest = context.now().mono - policy.fleet.timing.inventory_interval_s
    silent = _readiness_unknown(policy, asked)
    old = [
        name
        for name, at in observed.read_at.items()
        if name in silent and at < oldest and observed.reads(name)
    ]
    await observed.refresh(policy, old, ())
    readings = {name: at for name, at in observed.read_at.items() if observed.reads(name)}
    return single_probe_judgement(policy, asked, context.health, context.now(), readings)


def _readiness_unknown(policy: Policy, asked: Iterable[ProbeWithResult]) -> frozenset[ClusterName]:
    """Return the clusters whose API server readiness is unknown: it rejects anonymous probes, or was not probed."""
    told = {
        item.subject.cluster
        for item, result in asked
        if item.signal is Signal.CONTROL_PLANE and result.outcome is not Outcome.LOCAL
    }
    return frozenset(entry.name for entry in policy.fleet.clusters) - told


def single_probe_judgement(
    policy: Policy,
    asked: tuple[ProbeWithResult, ...],
    known: HealthState,
    now: Now,
    readings: Mapping[ClusterName, float],
) -> Judgement:
    """Derive verdicts from one probe, with a quorum of one and no hysteresis. Only for manual commands.

    `known`: saved health; a cluster that flapped stays held down. `readings`: the time of each cluster's latest inventory, if
    that succeeded.
    """
    alone = next(
        (vantage for vantage in policy.fleet.vantages if vantage.controller), policy.fleet.vantages[0]
    )
    outside = replace(alone, region="")
    timing = replace(policy.fleet.timing, fall=1, rise=1, confirm_s=0.0, confirm_without_dissent_s=0.0)
    lone = replace(policy, fleet=replace(policy.fleet, vantages=(outside,), timing=timing))
    received = tuple(
        Received(
            observation=_observation(outside.name, number, pair),
            measured_mono=now.mono,
            received_mono=now.mono,
        )
        for number, pair in enumerate(asked)
    )
    definitions = {item.key: item.definition_hash for item, _ in asked}
    hidden = dict.fromkeys(_readiness_unknown(policy, asked), frozenset({outside.name}))
    state = structs.replace(initial_state(now), warm_cause=None, histories=known.histories, hidden=hidden)
    inputs = Inputs(policy=lone, definitions=definitions, received=received, readings=readings)
    _, judgement = judge(state, inputs, now)
    return replace(judgement, freeze=None, alerts=())


def _observation(vantage: str, number: int, pair: ProbeWithResult) -> Observation:
    definition, result = pair
    return Observation(
        vantage=vantage,  # type: ignore[arg-type]
        boot_id="once",
        sequence=number,
        subject=definition.subject,
        signal=definition.signal,
        outcome=result.outcome,
        age_s=0.0,
        latency_ms=result.latency_ms,
        definition=definition.definition_hash,
        detail=result.detail,
        partly=result.partly,
        failed_addresses=result.failed_addresses,
        unjudged_addresses=result.unjudged_addresses,
        no_such_name=result.no_such_name,
        status=result.status,
    )
