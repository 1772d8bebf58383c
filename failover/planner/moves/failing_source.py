"""Lets a person drain a region that partly fails: neither its vantages nor its API servers may keep the clients there."""

from collections.abc import Collection

from failover.model.ids import ClusterName, VantageName
from failover.model.plan import RunKind
from failover.model.policy import Fleet
from failover.model.reasons import KEEPS_WRITER, SOURCE_UNREACHABLE, Refusal
from failover.model.values import replace
from failover.model.verdict import Judgement, SignalState, SignalView, Verdict, VerdictKind, Vote
from failover.planner.fleet_view import FleetView
from failover.planner.steps.builder import ApplicationSteps

WITHOUT_QUORUM = (VerdictKind.UNKNOWN, VerdictKind.PATH_PROBLEM, VerdictKind.CONTROL_PLANE_UNKNOWN)


def without_votes_from(sources: Collection[ClusterName], judgement: Judgement, fleet: Fleet) -> Judgement:
    """The verdicts for a person's drain: a cluster is healthy if only vantages in the drained regions doubt that.

    With three vantages, the one behind a bad network is one of the two that vote on each other region.
    """
    regions = {fleet.region_of.get(name) for name in sources}
    ignored = {one.name for one in fleet.vantages if one.region in regions}

    def rejudged(verdict: Verdict) -> Verdict:
        region = fleet.region_of.get(verdict.subject.cluster)
        if region is None or region in regions:
            return verdict
        data, control = _without(verdict.data, ignored), _without(verdict.control, ignored)
        voters = {one.name for one in fleet.outside_vantages(region)} - ignored
        if not voters or not voters <= {one.vantage for one in data.votes if one.vote is Vote.UP}:
            return verdict
        if not any(one.failures for one in data.votes):
            verdict = replace(verdict, data=data, first_failure_mono=None)
        answers = {one.vote for one in control.votes} - {Vote.UNKNOWN} == {Vote.UP}
        if verdict.kind not in WITHOUT_QUORUM or not (answers or control.state is SignalState.UP):
            return verdict
        return replace(
            verdict,
            kind=VerdictKind.HEALTHY,
            data=replace(data, state=SignalState.UP),
            control=replace(control, state=SignalState.UP),
        )

    return replace(judgement, verdicts=tuple(map(rejudged, judgement.verdicts))) if ignored else judgement


def _without(signal: SignalView, ignored: Collection[VantageName]) -> SignalView:
    return replace(signal, votes=tuple(one for one in signal.votes if one.vantage not in ignored))


def unreachable_sources(fleet: FleetView) -> list[ClusterName]:
    """The sources in which a drain cannot stop replicas."""
    return [name for name in sorted(fleet.sources) if not (fleet.control_is_up(name) and fleet.fresh(name))]


def moves_only_clients(fleet: FleetView) -> bool:
    """Whether this is a person's drain that must do without an API server. A lost cluster is evacuated instead."""
    request = fleet.request
    if request.run_kind is not RunKind.DRAIN or not request.by_person or request.assume_down:
        return False
    silent = unreachable_sources(fleet) if SOURCE_UNREACHABLE not in request.overrides else []
    return bool(silent) and not any(
        name not in fleet.verdicts or fleet.verdicts[name].lost for name in silent
    )


def with_replicas_left(fleet: FleetView, part: ApplicationSteps) -> ApplicationSteps:
    """The part of such a drain, with the reason why its replicas, or its writer and clients, stay."""
    plan = part.plan
    why = f"the API server of {', '.join(unreachable_sources(fleet))} does not answer reliably"
    refusal = Refusal(
        code=SOURCE_UNREACHABLE,
        sentence=f"{why}, so this drain moves the clients and stops no replicas",
        application=plan.application,
        overridable=True,
    )
    if plan.left_out is not None and plan.left_out.code == KEEPS_WRITER:
        sentence = f"{why}, so the writer cannot be stopped there, and its clients must stay with it"
        return replace(part, plan=replace(plan, left_out=replace(refusal, sentence=sentence)))
    if plan.left_out is not None:
        return part
    return replace(part, plan=replace(plan, held_back=(*plan.held_back, refusal)))
