"""Derives the verdicts that a loss would cause, by the detector's own rules for a quorum, a verdict and a freeze.

Every vantage that sees a lost cluster now votes it down. The vantages in the regions of the loss fall silent.
"""

from collections.abc import Collection

from msgspec import structs

from failover.forecast.witnesses import BlindVantages
from failover.health import initial_state
from failover.health.freezing import update_freeze
from failover.health.quorum import state_of
from failover.health.verdict_table import verdict_of
from failover.model.endpoints import has_endpoint
from failover.model.ids import ClusterName, Subject, VantageName
from failover.model.observation import Outcome, Signal
from failover.model.policy import Fleet, Policy
from failover.model.snapshot import Snapshot
from failover.model.values import replace
from failover.model.verdict import (
    Evidence,
    Judgement,
    SignalState,
    SignalView,
    Verdict,
    VerdictKind,
    Vote,
    VoteView,
)

ANY_VANTAGE = VantageName("assumed")
"""Votes in a policy that names no vantages."""


def judgement_after(
    snapshot: Snapshot, policy: Policy, lost: Collection[ClusterName], blind: BlindVantages
) -> Judgement:
    """The verdicts at the moment at which the loss of these clusters is confirmed, or would be."""
    fleet, present, now = policy.fleet, snapshot.judgement, snapshot.now
    regions = {fleet.region_of[cluster] for cluster in lost}
    silent = {vantage.name for vantage in fleet.vantages if vantage.region in regions}
    speaking = [vantage.name for vantage in fleet.vantages if vantage.name not in silent]
    failed = []
    for cluster in sorted(lost):
        seeing = [name for name in speaking if name not in blind.get(fleet.region_of[cluster], ())]
        failed.append(_failed_verdict(snapshot, fleet, cluster, seeing if fleet.vantages else [ANY_VANTAGE]))
    watching = structs.replace(initial_state(now), warm_cause=None)
    freeze = update_freeze(watching, Judgement(verdicts=tuple(failed)), policy, {}, now, (), {}).freeze
    remaining = (
        _remaining_verdict(verdict, fleet, silent, now.mono)
        for verdict in present.verdicts
        if verdict.subject.cluster not in lost
    )
    return replace(present, verdicts=(*failed, *remaining), freeze=freeze or present.freeze, warm_up=None)


def _failed_verdict(
    snapshot: Snapshot, fleet: Fleet, cluster: ClusterName, seeing: Collection[VantageName]
) -> Verdict:
    """A cluster without an endpoint gets no votes on its data plane, and a hidden API server none on its control plane."""
    now, present = snapshot.now, snapshot.judgement.of_cluster(cluster)
    hidden = {view.vantage for view in present.control.votes if view.hidden} if present else set()
    data = _voted_down(Signal.DATA_PLANE, fleet, seeing if has_endpoint(fleet, cluster) else ())
    control = _voted_down(Signal.CONTROL_PLANE, fleet, [name for name in seeing if name not in hidden])
    kind = verdict_of(data.state, control.state)
    # A cluster that is down already does not fail at once with the others.
    began = present.first_failure_mono if present and present.kind.no_longer_serves else None
    return Verdict(
        subject=Subject(cluster=cluster),
        kind=kind,
        since=now.wall,
        sentence="",
        data=data,
        control=control,
        confirmed=kind.no_longer_serves,
        data_confirmed=kind.no_longer_serves,
        first_failure_mono=now.mono - fleet.timing.interval_s if began is None else began,
        evidence=tuple(
            Evidence(
                observation="",
                vantage=view.vantage,
                signal=Signal.DATA_PLANE,
                outcome=Outcome.TIMEOUT,
                measured_mono=now.mono,
            )
            for view in data.votes
        ),
    )


def _voted_down(signal: Signal, fleet: Fleet, voters: Collection[VantageName]) -> SignalView:
    return SignalView(
        signal=signal,
        state=state_of(len(voters), 0, 0, fleet.quorum),
        quorum=fleet.quorum,
        configured=len(fleet.vantages),
        votes=tuple(VoteView(vantage=name, vote=Vote.DOWN) for name in voters),
    )


def _remaining_verdict(
    verdict: Verdict, fleet: Fleet, silent: Collection[VantageName], now_mono: float
) -> Verdict:
    """A remaining cluster keeps its health, but may lose its quorum: of three vantages, one outside its region is left."""
    data = verdict.data
    # Without a controller, one probe from this machine stands for all vantages.
    if data.configured == len(fleet.vantages) and any(view.vantage in silent for view in data.votes):
        data = replace(data, votes=tuple(view for view in data.votes if view.vantage not in silent))
        if data.state is SignalState.UP and sum(view.vote is Vote.UP for view in data.votes) < data.quorum:
            verdict = replace(verdict, kind=VerdictKind.UNKNOWN)
            data = replace(data, state=SignalState.UNKNOWN)
    verdict = replace(verdict, data=data)
    return replace(verdict, last_success_mono=now_mono) if verdict.serves else verdict
