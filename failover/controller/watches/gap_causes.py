"""Finds monitoring gaps: problems that would keep `failover` from noticing or handling an outage, each with its remedy.

Examples are an unreadable cluster, zone or policy file, an expiring credential, and a vantage that cannot vote (`blind`). A gap
that a health verdict already explains is omitted: a dead cluster is unreadable, and the vantage in a dead region is silent.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime
from functools import lru_cache

from failover.controller.state.context import Context
from failover.controller.watches.cause import Cause
from failover.forecast.witnesses import (
    BlindVantages,
    blind_vantages,
    short_of_witnesses,
    undetectable_losses,
)
from failover.health.sentences import duration
from failover.model.expiry import (
    PAGES_BEFORE,
    ExpiryStage,
    dated_expiry_stage,
    expiry_stage,
    expiry_warnings,
    lifetime,
)
from failover.model.ids import ApplicationName, ClusterName, RegionName, Subject, VantageName
from failover.model.inventory import lacks_permission
from failover.model.policy import FenceMode, Policy, VantageEntry
from failover.model.reasons import Problem, if_rebuilt, rebuilt_command
from failover.model.text import join_abbreviated
from failover.model.verdict import SignalState, Verdict, VerdictKind
from failover.probes import why_probe_forbidden

REFERENCES_MIN = 2

VANTAGE_REMEDIES = {
    "vantage-silent": "Restart the vantage, or check the network between the vantage and the controller.",
    "self-suspect": "Check the vantage's network: the vantage failed its own network check, "
    "because too few of its reference addresses answer.",
}
"""The health detector's alerts about monitoring gaps, with their remedies."""

WARN_AFTER_EXPIRY = PAGES_BEFORE


def find_causes(context: Context, problems: Sequence[Problem]) -> Iterator[Cause]:
    """Yields the causes of all current monitoring gaps."""
    judged = {
        item.subject.cluster: item for item in context.judgement.verdicts if not item.subject.application
    }
    yield from _policy_causes(problems)
    yield from _cluster_causes(context, judged)
    yield from _application_causes(context, judged)
    yield from _access_causes(context)
    yield from expiring_credentials(context.policy, context.now().wall)
    yield from _zone_causes(context)
    yield from _reference_causes(context)
    if context.judgement.warm_up is None:
        yield from _vantage_causes(context, judged)


def _policy_causes(problems: Sequence[Problem]) -> Iterator[Cause]:
    if problems:
        more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
        yield Cause(
            code="policy-refused",
            subject="",
            sentence=f"the policy files cannot be used, and the last valid policy stays in force: "
            f"{problems[0].sentence}{more}",
            remedy="Fix the policy files. `failover validate` lists every error.",
            commands=("failover validate",),
        )


def _cluster_causes(context: Context, judged: dict[ClusterName, Verdict]) -> Iterator[Cause]:
    observed, ports, now = context.observed, context.ports, context.now().mono
    limit = context.policy.fleet.timing.inventory_max_age_s
    for entry in context.policy.fleet.clusters:
        name = entry.name
        seen, error = observed.inventories.get(name), observed.inventory_errors.get(name, "")
        fresh = seen is not None and now - seen.taken_mono <= limit
        closed = ports.closed.get(name, "")
        if name in observed.unfenced and entry.fence is FenceMode.POLICY:
            yield Cause(
                code="fence-missing",
                subject=name,
                sentence=f"cluster {name} would not reject changes from a former leader: failover's admission policy is missing "
                "or out of date, or the API server no longer reads the leader marker (fence). Only resourceVersion "
                "checks and the safety margin of the leader lease protect the cluster",
                remedy="Apply failover's admission policy (the fence) in the cluster, or set `fence: "
                "best-effort` in your policy to accept the risk. `failover validate --live` shows "
                "whether the API server has to be restarted.",
                commands=(f"failover rbac --fence --cluster {name}",),
            )
        if name in observed.identity_mismatches:
            yield Cause(
                code="cluster-replaced",
                subject=name,
                sentence=f"the kubeconfig of {name} now points to a different cluster than before, so "
                "failover neither reads nor changes that cluster",
                remedy="If the cluster was rebuilt, take it back. Otherwise, fix the kubeconfig.",
                commands=(rebuilt_command(name),),
            )
            continue
        if (fresh and not error) or _is_down(judged.get(name)):
            continue
        age = f"has not been read for {duration(now - seen.taken_mono)}" if seen else "has never been read"
        why = _without_name(closed or error, name) or "the API server does not finish its response"
        is_local_fault = bool(closed) or name in observed.refused_clusters
        yield Cause(
            code="cluster-unreadable",
            subject=name,
            sentence=f"cluster {name} {age}, and receives no new replicas until failover can read its nodes and workloads: {why}",
            remedy=f"Fix that; {if_rebuilt(name)}."
            if is_local_fault
            else "Vantages may still reach the cluster's API server. Check the API server's "
            "load, and the network path from the controller.",
            commands=("failover validate --live",) if is_local_fault else (),
            page=is_local_fault,
            reason=_grouping_key(why, name),
            explains=(
                ("kubeconfig-unreadable", name),
                *_alerts_about(context, VerdictKind.CONTROL_PLANE_UNKNOWN, [name]),
            ),
        )


def _application_causes(context: Context, judged: dict[ClusterName, Verdict]) -> Iterator[Cause]:
    """Applications whose workloads or objects cannot be read in a cluster that answers otherwise."""
    observed = context.observed
    troubled = {name for name, _ in observed.object_troubles}
    for name, seen in observed.inventories.items():
        if not (seen.unread or name in troubled) or not observed.reads(name) or _is_down(judged.get(name)):
            continue
        deployed = context.releases.not_deleted()
        for application in context.policy.applications:
            unread = [ref for ref in application.workloads_at(name) if seen.why_unread(ref)]
            trouble = observed.object_troubles.get((name, application.name))
            if unread:
                what = (
                    f"the replica counts of {join_abbreviated(map(str, unread), 3)} in cluster {name} are "
                    "unknown, so failover cannot scale these workloads up in that cluster"
                )
                yield _unreadable_application(
                    context,
                    name,
                    application.name,
                    what,
                    seen.why_unread(unread[0]),
                    right=dict(seen.forbidden).get(unread[0], ""),
                    at_once=True,
                )
            elif trouble is not None and application.name in deployed and name in application.clusters:
                what = (
                    f"the objects of application {application.name} in cluster {name} cannot be "
                    "read, so failover does not create any that are missing"
                )
                yield _unreadable_application(
                    context,
                    name,
                    application.name,
                    what,
                    _without_name(trouble.sentence, name),
                    right=trouble.right,
                )


def _unreadable_application(
    context: Context,
    cluster: ClusterName,
    application: ApplicationName,
    what: str,
    why: str,
    *,
    right: str,
    at_once: bool = False,
) -> Cause:
    """Describes an unreadable application. A missing permission (`right`) pages, unless the application still awaits its first deploy."""
    releases, forbidden = context.releases, bool(right)
    has_manifests = application in releases.wanted
    remedy, commands = "Other applications are not affected.", ("failover validate --live",)
    if forbidden:
        why = lacks_permission(right)
        remedy = (
            "Grant the permission with an administrator's kubeconfig: run `failover join CONTEXT`, "
            "or apply the output of the suggested `failover rbac` command."
        )
        commands = (f"failover rbac --cluster {cluster}",)
    if forbidden and has_manifests:
        remedy = (
            "Grant the permission with an administrator's kubeconfig: run `failover "
            "join CONTEXT` or the suggested deploy command."
        )
        commands = (f"failover deploy {application} --grant",)
    return Cause(
        code="application-unreadable",
        subject=str(Subject(cluster=cluster, application=application)),
        sentence=f"{what}: {why}",
        remedy=remedy,
        commands=commands,
        page=forbidden and (not has_manifests or application in releases.deployed),
        reason=f"{application}: {_grouping_key(why, cluster)}",
        at_once=at_once,
    )


def _alerts_about(
    context: Context, kind: VerdictKind, clusters: Collection[ClusterName]
) -> tuple[tuple[str, str], ...]:
    """The detector's alerts about this verdict on clusters, and on every application there."""
    code = kind.value.lower().replace("_", "-")
    found = (item.subject for item in context.judgement.verdicts if item.kind is kind)
    return tuple((code, str(subject)) for subject in found if subject.cluster in clusters)


def _without_name(sentence: str, name: str) -> str:
    return sentence.removeprefix(f"cluster {name}: ").removeprefix(f"zone {name}: ").removeprefix(f"{name}: ")


_ADDRESS = re.compile(r"\S+:\d+\b")


@lru_cache(maxsize=256)
def _grouping_key(why: str, name: str) -> str:
    """Strips the target's name and address from an error, so that equal errors of several targets are grouped as one cause."""
    return _ADDRESS.sub("", re.sub(rf"\b{re.escape(name)}\b", "", why))


def _access_causes(context: Context) -> Iterator[Cause]:
    """Yields upcoming access problems of readable clusters, and policy entries that point to the same cluster."""
    told = set()
    for item in context.ports.access_warnings:
        told.add(item.cluster)
        yield Cause(
            code=item.code,
            subject=item.cluster,
            sentence=item.sentence,
            remedy=item.remedy,
            page=item.page or None,
            reason=_grouping_key(item.sentence, item.cluster),
        )
    first: dict[str, ClusterName] = {}
    for name, seen in context.observed.inventories.items():
        other = first.setdefault(seen.uid, name)
        if seen.uid and other != name and name not in told:
            yield Cause(
                code="same-cluster",
                subject=name,
                sentence=f"clusters {other} and {name} are one and the same (kube-system has UID "
                f"{seen.uid}), so that cluster's capacity is counted twice",
                remedy="Fix the kubeconfig context of one of the two clusters, or remove one from the policy.",
            )


def _is_down(verdict: Verdict | None) -> bool:
    """Whether the verdict already says that the cluster's data plane or control plane is down."""
    return verdict is not None and (
        verdict.kind.no_longer_serves or verdict.control.state is SignalState.DOWN
    )


def _zone_causes(context: Context) -> Iterator[Cause]:
    for zone in context.policy.zones:
        error = context.observed.zone_errors.get(zone.name, "")
        lost = context.ports.unreadable_keys.get(zone.name, "")
        if lost and not error:
            yield Cause(
                code="key-unreadable",
                subject=zone.name,
                sentence=f"zone {zone.name}: {lost}; the credentials that were read earlier stay in use",
                remedy="Fix the credentials file before the controller restarts and loses the credentials that it read earlier.",
                reason=lost,
            )
        if error:
            is_local_fault = zone.name in context.observed.refused_zones
            yield Cause(
                code="zone-unreadable",
                subject=zone.name,
                sentence=f"zone {zone.name} cannot be read, so its records stay as they are: "
                f"{_without_name(error, zone.name)}",
                reason=_grouping_key(_without_name(error, zone.name), zone.name),
                remedy="Fix this error, then check that failover can read every DNS zone."
                if is_local_fault
                else "Check the zone's provider or primary name server, and the network path from the controller.",
                commands=("failover validate --live",) if is_local_fault else (),
                page=True,
            )


def _reference_causes(context: Context) -> Iterator[Cause]:
    """Yields a cause for each vantage that cannot probe some of the references with which it tests its own network."""
    fleet = context.policy.fleet
    for vantage in fleet.vantages:
        if not vantage.references:
            continue
        refused = [
            f"{item.name} ({reason})"
            for item in vantage.references
            if (reason := why_probe_forbidden(item.address, fleet.probe_allow_cidrs))
        ]
        left = len(vantage.references) - len(refused)
        if len(vantage.references) in range(1, REFERENCES_MIN):
            refused = [
                f"{item.name} (a vantage requires {REFERENCES_MIN} reference addresses to test its own network)"
                for item in vantage.references
            ]
        if refused:
            yield Cause(
                code="reference-unasked",
                subject=vantage.name,
                sentence=f"vantage {vantage.name} cannot check its own network with the reference "
                f"address{'es' if len(refused) > 1 else ''} {', '.join(refused)}",
                remedy="In the Fleet document, fix the vantage's `references`: the addresses with which it checks its own network.",
                commands=("failover validate",),
                reason=" ".join(refused),
                explains=(("self-suspect", vantage.name),) if left < REFERENCES_MIN else (),
            )


# -- vantages ----------------------------------------------------------------------------------------------------------


def _vantage_causes(context: Context, judged: dict[ClusterName, Verdict]) -> Iterator[Cause]:
    fleet, people = context.policy.fleet, context.operator_state
    blind = blind_vantages(fleet, context.judgement, people.cordoned_vantages, context.now())
    left = {item.region for item in fleet.clusters if not _is_lost(judged.get(item.name))}
    lost = set(fleet.regions()) - left
    gone = {item.name for item in fleet.vantages if item.region in lost}
    for cordon in people.cordons:
        name = cordon.target.removeprefix("vantage/")
        if name in people.cordoned_vantages:
            why = f": {cordon.reason}" if cordon.reason else ""
            yield Cause(
                code="vantage-cordoned",
                subject=name,
                sentence=f"vantage {name} does not vote, because {cordon.by} cordoned it{why}",
                commands=(f"failover uncordon {cordon.target}",),
            )
    for alert in context.judgement.alerts:
        if alert.code in VANTAGE_REMEDIES and alert.subject not in gone | people.cordoned_vantages:
            yield Cause(
                code=alert.code,
                subject=alert.subject,
                sentence=alert.sentence,
                remedy=VANTAGE_REMEDIES[alert.code],
                reason=alert.code,
            )
    yield from _voteless_vantages(context, blind, gone)
    yield from _undetectable_losses(context, blind, gone)


def _is_lost(verdict: Verdict | None) -> bool:
    return verdict is not None and verdict.kind.no_longer_serves


def _voteless_vantages(context: Context, blind: BlindVantages, gone: set[VantageName]) -> Iterator[Cause]:
    """Vantages that report, and yet have no vote on any region."""
    if not any(blind.values()):
        return
    judgement = context.judgement
    known = {
        *judgement.silent_vantages,
        *judgement.suspect_vantages,
        *context.operator_state.cordoned_vantages,
        *gone,
    }
    for vantage in context.policy.fleet.vantages:
        if vantage.name in known:
            continue
        reasons = [blind[region].get(vantage.name, "") for region in _regions_outside(context, vantage)]
        if reasons and all(reasons):
            yield Cause(
                code="vantage-voteless",
                subject=vantage.name,
                sentence=f"vantage {vantage.name} sends reports, but cannot vote on the health of any cluster: {reasons[0]}",
                remedy="Check the vantage's network and its log.",
                reason=reasons[0],
            )


def _regions_outside(context: Context, vantage: VantageEntry) -> Iterable[RegionName]:
    return [region for region in context.policy.fleet.regions() if region != vantage.region]


def _undetectable_losses(context: Context, blind: BlindVantages, gone: set[VantageName]) -> Iterator[Cause]:
    """Regions that could be lost now without a quorum noticing."""
    found = short_of_witnesses(context.policy.fleet, blind)
    if not found:
        return
    away = sorted({name for item in found for name, _ in item.blind} - gone)
    cordoned = [name for name in away if name in context.operator_state.cordoned_vantages]
    regions = {item.region for item in found}
    clusters = {entry.name for entry in context.policy.fleet.clusters if entry.region in regions}
    yield Cause(
        code="loss-unseen",
        subject="",
        sentence="; ".join(undetectable_losses(found)),
        remedy=f"Bring vantage {' or '.join(away)} back into service." if away else "",
        commands=tuple(f"failover uncordon vantage/{name}" for name in cordoned),
        explains=_alerts_about(context, VerdictKind.UNKNOWN, clusters),
    )


def expiring_credentials(policy: Policy, now: datetime) -> Iterator[Cause]:
    """Finds the credentials in the policy that expire soon: users' tokens and those of DNS providers.

    A user's token never pages. Two weeks after expiry it no longer warns either, since the expiry may have been intended.
    """
    for user in policy.users:
        if (
            user.expires is not None
            and expiry_stage(left := user.expires - now, lifetime(user.issued, user.expires))
            and -left < WARN_AFTER_EXPIRY
        ):
            ends = "expired" if user.has_expired(now) else "expires"
            yield Cause(
                code="user-token-ends",
                subject=user.name,
                sentence=f"the token of user {user.name} {ends} on {user.expires:%Y-%m-%d at %H:%M} UTC",
                remedy="Set a later `expires` in that User, or remove the User, and push the policy.",
            )
    for zone in (one for one in policy.zones if one.credentials_expire):
        if level := dated_expiry_stage(zone.credentials_expire, now.date(), zone.credentials_issued):
            yield Cause(
                code="zone-credentials-end",
                subject=zone.name,
                sentence=f"DNS zone {zone.name}: {expiry_warnings(zone.credentials_expire, now.date())[0]}",
                remedy="DNS records cannot be changed without valid credentials. Give the controllers new "
                "credentials, and set `credentialsExpire` to their expiry date.",
                page=level is ExpiryStage.PAGES,
            )
