"""Checks that clusters, zones and databases are ready for a failover, for `validate --live` and scheduled checks. Changes nothing.

Each control plane is judged as a running controller would: by reading the inventory with the kubeconfig's credentials, and by
requesting `/readyz` anonymously, as vantages do. The vantages' votes come from the status of a running controller.
"""

import asyncio
from collections.abc import Collection, Iterable, Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from failover.controller.clock import SystemClock
from failover.controller.diagnostics.delivery_warnings import revert_warnings
from failover.controller.diagnostics.name_checks import as_served_by, name_problems
from failover.controller.diagnostics.step_checks import check_steps
from failover.controller.diagnostics.volume_warnings import volume_warnings
from failover.controller.state.observed import entries_at, workloads_at, zone_names
from failover.controller.state.selection import selected_policy
from failover.model.codec import to_plain
from failover.model.errors import LocalFault, TargetError
from failover.model.ids import ClusterName
from failover.model.inventory import ClusterInventory, PermissionProblem
from failover.model.objects import Manifests
from failover.model.observation import Outcome, ProbeResult, Signal
from failover.model.policy import FenceMode, Policy
from failover.model.ports import Cluster, DNSZone, Sender
from failover.model.records import CAPABILITIES, RecordType
from failover.model.store_member import StoreMember
from failover.model.values import replace
from failover.planner.placement.eligibility import no_capacity
from failover.status.document import ClusterRow, Status, VantageRow
from failover.status.of_etcd import layout_warnings, member_warnings

if TYPE_CHECKING:
    from failover.dnszones.switches.baselines import Documents
    from failover.kube.cluster import KubeCluster
    from failover.kube.connection.config import ClusterConfig

Row = dict[str, Any]
PROBE_TIMEOUT_S = 10.0
"""The probe timeout. As long as that of an inventory read, so that a busy machine does not fail the single probe."""
NAMED_MAX = 5
UNPROBED_API_CONSEQUENCE = (
    "an outage of the cluster would be reported as `DATA_PLANE_DOWN`, never "
    "`DOWN` (see docs/reference/states.md for the consequences)"
)


async def check_live(
    policy: Policy, seen: Status | None, manifests: Collection[Manifests], documents: Documents
) -> list[Row]:
    """Run all checks, and return a row for each problem or warning. `seen` is the running controller's status, if any."""
    from failover.controller.diagnostics.database_checks import check_databases
    from failover.dnszones import open_zones
    from failover.kube import access_warnings, open_clusters

    clock = SystemClock()
    clusters, closed = open_clusters(policy, clock)
    zones = open_zones(policy, clock, documents=documents)
    found = [PermissionProblem(target=name, sentence=sentence) for name, sentence in closed.items()]
    found += [
        PermissionProblem(target=item.cluster, sentence=f"{item.sentence}. {item.remedy}", warning=True)
        for item in access_warnings(clusters, closed, clock.now().wall)
    ]
    found += unusable_probe_secrets(policy)
    try:
        policy = await selected_policy(policy, clusters)
        found += [
            PermissionProblem(target=one.name, sentence=gap.sentence, warning=True)
            for one in policy.applications
            for gap in one.selection_gaps
        ]
        told = await asyncio.gather(
            _check_clusters(policy, clusters, manifests, alone=seen is None),
            *(check_zone(policy, item) for item in zones.values()),
            check_databases(policy, clusters, manifests, clock),
        )
    finally:
        await asyncio.gather(
            *(cluster.close() for cluster in clusters.values()), *(zone.close() for zone in zones.values())
        )
    found += [item for items in told for item in items]
    if seen is not None:
        named = {item.target for item in found if not item.warning}
        found += [item for item in problems_from_vantages(seen) if item.target not in named]
    return [to_plain(item) for item in found]


def unusable_probe_secrets(policy: Policy) -> list[PermissionProblem]:
    """Reads the files of every probe as this controller's vantage would."""
    from failover.probes import build_definitions
    from failover.probes.credentials import read_credentials

    found = {}
    probes_here = any(one.controller for one in policy.fleet.vantages)
    for one in build_definitions(policy, {}, lambda path: "") if probes_here else ():
        try:
            read_credentials(one, Path)
        except LocalFault as error:
            found[one.subject.application or one.subject.cluster] = f"its probe cannot be sent: {error}"
    return [PermissionProblem(target=name, sentence=sentence) for name, sentence in found.items()]


def passed_sentence(policy: Policy) -> str:
    """Return the message for a check without problems.

    It names the zones whose write permission is untested: a name server is sent an empty update, but a provider's API is only
    read.
    """
    granted = "every cluster grants the permissions that a failover needs"
    untried = [one.name for one in policy.zones if CAPABILITIES[one.provider].http_api]
    if not untried:
        return f"{granted}, and every zone accepts updates"
    return (
        f"{granted}, and every zone can be read. Permission to change {', '.join(untried)} "
        "was not tested: `failover dns selftest ZONE` tests it"
    )


# -- from here ---------------------------------------------------------------------------------------------------------


async def _check_clusters(
    policy: Policy,
    clusters: dict[ClusterName, KubeCluster],
    manifests: Collection[Manifests],
    *,
    alone: bool,
) -> list[PermissionProblem]:
    """Checks permissions, and whether each cluster could receive replicas. `alone`: no vantage results are available."""
    from failover.probes import ProberSet, build_definitions

    servers = {name: cluster.api_server for name, cluster in clusters.items()}
    asked = {
        item.subject.cluster: replace(item, timeout_s=PROBE_TIMEOUT_S)
        for item in build_definitions(policy, servers, lambda path: "")
        if item.signal is Signal.CONTROL_PLANE
    }
    prober = ProberSet()
    try:
        answers, checked = await asyncio.gather(
            asyncio.gather(*(prober.probe(item) for item in asked.values())),
            asyncio.gather(
                *(_cluster_problems(policy, name, cluster, manifests) for name, cluster in clusters.items())
            ),
        )
    finally:
        await prober.close()
    ready = dict(zip(asked, answers, strict=True))
    found = [item for items in checked for item in items]
    broken = {item.target for item in found if not item.warning}
    readable = {name: item for name, item in ready.items() if name not in broken}
    return [*found, *_unready_api_servers(readable), *(_local_readyz_warnings(readable) if alone else ())]


async def _cluster_problems(
    policy: Policy, name: ClusterName, cluster: KubeCluster, manifests: Collection[Manifests]
) -> list[PermissionProblem]:

    async def read() -> ClusterInventory | str:
        try:
            return await cluster.inventory(workloads_at(policy, name))
        except TargetError as error:
            return f"cannot receive replicas, because it cannot be read: {error}"

    found, seen = await asyncio.gather(check_cluster(policy, name, cluster, manifests), read())
    if isinstance(seen, str):
        problems, warnings = [PermissionProblem(target=name, sentence=seen)], []
    else:
        refusal = no_capacity(policy.fleet.cluster(name), seen)
        problems = [_no_target(name, refusal.sentence)] if refusal is not None else []
        problems += [
            PermissionProblem(target=name, sentence=f"the state of {ref} is unknown: {why}")
            for ref, why in seen.unread
        ]
        warnings = [
            *workload_warnings(policy, seen, serves_holds=await cluster.serves_holds()),
            *await growth_warnings(policy, name, cluster.config),
        ]
    if any(not item.warning for item in found):
        problems = []  # the check of the permissions has named the cause
    steps = await _missing_step_permissions(policy, cluster)
    if not steps and not isinstance(seen, str):
        steps = await check_steps(policy, name, cluster, manifests)
    return [*found, *steps, *problems, *warnings]


async def _missing_step_permissions(policy: Policy, cluster: KubeCluster) -> list[PermissionProblem]:
    from failover.kube.permissions.table import step_permissions

    try:
        return await cluster.direct.missing(step_permissions(policy, cluster.name))
    except TargetError as error:
        sentence = f"the permissions for steps could not be checked: {error}"
        return [PermissionProblem(target=cluster.name, sentence=sentence)]


def _no_target(cluster: str, why: str) -> PermissionProblem:
    return PermissionProblem(target=cluster, sentence=f"cannot receive replicas: {why}", about_placement=True)


async def growth_warnings(
    policy: Policy, name: ClusterName, config: ClusterConfig
) -> list[PermissionProblem]:
    """Compares a cluster's `assumedFree` with the present limits of its node autoscaler."""
    from failover.kube.capacity.growth import describe_overestimate, find_growth
    from failover.kube.joining.owner import OwnedCluster

    if not (assumed := policy.fleet.cluster(name).assumed_free):
        return []
    cluster = OwnedCluster(config, SystemClock())
    try:
        sentence = describe_overestimate(assumed.by_name(), await find_growth(cluster))
    except TargetError as error:
        sentence = f"the extra capacity that the policy assumes for this cluster (`assumedFree`) cannot be confirmed: {error}"
    finally:
        await cluster.close()
    return [PermissionProblem(target=name, sentence=sentence, warning=True)] if sentence else []


async def check_cluster(
    policy: Policy, name: ClusterName, cluster: Cluster, manifests: Iterable[Manifests] = ()
) -> tuple[PermissionProblem, ...]:
    """Returns the missing permissions and the changes that the cluster refuses."""
    return await cluster.check_permissions(
        entries_at(policy, name),
        fence=policy.fleet.cluster(name).fence is FenceMode.POLICY,
        manifests=[item for each in manifests if name in each.clusters for item in each.objects],
    )


def workload_warnings(
    policy: Policy, seen: ClusterInventory, *, serves_holds: bool | None
) -> list[PermissionProblem]:
    """Workloads that automation does not move because of their volumes, and those whose count a tool would overrule."""
    ignoring = policy.fleet.replicas_ignored_by
    reverts = revert_warnings(seen, ignoring, serves_holds=serves_holds)
    return [*volume_warnings(policy, seen), *reverts, *_overruled_counts(seen)]


def _overruled_counts(seen: ClusterInventory) -> Iterator[PermissionProblem]:
    """Yield a warning for each workload whose autoscaler would not keep the replicas that a move adds."""
    for state in seen.workloads:
        if state.autoscaler is not None and (why := state.unscalable or state.autoscaler.activation_obstacle):
            yield PermissionProblem(
                target=seen.cluster,
                sentence=f"{state.ref} may not take over clients here: {why}",
                warning=True,
                cause=f"a workload may not take over clients here: {why}",
                subject=str(state.ref),
            )


def _unready_api_servers(answers: dict[ClusterName, ProbeResult]) -> Iterator[PermissionProblem]:
    for name, result in answers.items():
        if result.outcome is Outcome.SERVER_ERROR:
            yield _no_target(name, f"its API server says that it is not ready ({result.detail})")


def _local_readyz_warnings(answers: dict[ClusterName, ProbeResult]) -> Iterator[PermissionProblem]:
    """Warns of readable clusters whose `/readyz` this machine cannot probe anonymously. Vantages probably cannot either."""
    hidden: dict[str, list[str]] = {}
    for name, result in answers.items():
        if result.outcome not in (Outcome.OK, Outcome.SERVER_ERROR):
            hidden.setdefault(result.detail, []).append(name)
    for detail, names in hidden.items():
        yield _unprobed_api_warning(names, f"`/readyz` cannot be probed without credentials ({detail})")


def _unprobed_api_warning(names: Iterable[str], why: str) -> PermissionProblem:
    sentence = f"{why}, so only the controller's own requests show that the control plane is up; {UNPROBED_API_CONSEQUENCE}"
    return PermissionProblem(target=", ".join(names), sentence=sentence, warning=True)


async def check_zone(policy: Policy, zone: DNSZone) -> list[PermissionProblem]:
    """Problems that would hinder a failover in this zone, and names that no client can use yet, perhaps because the policy misspells them."""
    policy = await as_served_by(policy, zone)
    name, (names, _) = zone.name, zone_names(policy.publishers, zone.name)
    found = list(await zone.check(names))
    failed = any(not item.warning for item in found)
    try:
        state = await zone.read(names, ())
    except TargetError as error:
        return found if failed else [*found, PermissionProblem(target=name, sentence=str(error))]
    found += name_problems(policy, state, private=zone.private)
    there = {item.key for item in state.record_sets}
    absent = [
        f"{owner} {kind}"
        for owner, kind in names
        if (owner, kind) not in there and kind != RecordType.STEERED
    ]
    if absent and not failed:
        listed = ", ".join(absent[:NAMED_MAX]) + (" …" if len(absent) > NAMED_MAX else "")
        sentence = f"has no record {listed} yet: create it, or correct the name in the policy"
        found.append(PermissionProblem(target=name, sentence=sentence, warning=True))
    return found


async def check_notifiers(policy: Policy, sender: Sender) -> list[Row]:
    """Notifiers whose files cannot be used. Nothing is sent: only `notify test` shows that a receiver can be reached."""
    found = []
    for notifier in policy.notifiers:
        try:
            await sender.check(notifier)
        except TargetError as error:
            found.append(to_plain(PermissionProblem(target=f"notifier {notifier.name}", sentence=str(error))))
    return found


# -- from the vantages -------------------------------------------------------------------------------------------------


def problems_from_vantages(status: Status) -> Iterator[PermissionProblem]:
    """Reports vantages that cannot vote, and clusters whose verdict keeps them from receiving replicas."""
    if status["warm_up"]:
        yield PermissionProblem(target="vantages", sentence="are still warming up", warning=True)
        return
    away = [item for item in status["vantages"] if item["state"] != "ok" and not item["cordoned"]]
    for item in away:
        yield PermissionProblem(
            target=f"vantage {item['name']}", sentence=f"cannot vote: {_why_no_vote(item)}"
        )
    for cluster in status["clusters"]:
        if cluster["verdict"] != "HEALTHY" and not cluster.get("witness"):
            yield _no_target(cluster["name"], cluster["sentence"])
    yield from _unreachable_endpoints(status["clusters"], {item["name"] for item in away})
    if hidden := [item["name"] for item in status["clusters"] if _lacks_api_quorum(item)]:
        yield _unprobed_api_warning(
            hidden, "too few vantages can reach the API server and are allowed to probe it"
        )


_RELEASED_HIDDEN_REASONS = (
    "it cannot or may not ask this API server",
    "the vantage has no access to this API server",
)
"""Controllers up to 0.3.0 write no field `hidden`, only one of these reasons. They are stored data: do not reword them."""


def _lacks_api_quorum(cluster: ClusterRow) -> bool:
    """Whether too few vantages can probe the cluster's API server for a quorum ever to vote it down."""
    for signal in cluster["signals"]:
        if signal["signal"] == Signal.CONTROL_PLANE.value:
            away = sum(
                vote.get("hidden", vote["reason"] in _RELEASED_HIDDEN_REASONS) for vote in signal["votes"]
            )
            return bool(signal["configured"] - away < signal["quorum"])
    return False


def _why_no_vote(vantage: VantageRow) -> str:
    if vantage["state"] == "suspects itself":
        return "the vantage failed its own network check: fewer than two of its reference addresses answer; check its network"
    since = " since the controller started" if vantage["state"] == "never seen" else ""
    return (
        f"the vantage has sent no reports{since or ' recently'}; check that `failover vantage --name "
        f"{vantage['name']}` is running, and check its log for whether it reaches the controller"
    )


def _unreachable_endpoints(
    clusters: Sequence[ClusterRow], away: Iterable[str]
) -> Iterator[PermissionProblem]:
    """Endpoints that single vantages do not reach, although the cluster is healthy."""
    known = set(away)
    for cluster in clusters:
        for signal in cluster["signals"]:
            if signal["signal"] != Signal.DATA_PLANE.value or cluster["verdict"] != "HEALTHY":
                continue
            for vote in signal["votes"]:
                if vote["vote"] == "down" and vote["vantage"] not in known:
                    sentence = f"does not reach the endpoint of {cluster['name']} ({vote['outcome']})"
                    yield PermissionProblem(
                        target=f"vantage {vote['vantage']}", sentence=sentence, warning=True
                    )


def check_etcd_members(policy: Policy, members: Sequence[StoreMember]) -> list[Row]:
    """Warnings about a store on etcd."""
    rows = to_plain(members)
    found = [
        *(sentence for _, sentence in member_warnings(rows)),
        *layout_warnings(rows, list(policy.fleet.regions())),
    ]
    if all(one.trouble for one in members):
        found.append("this machine cannot reach an etcd quorum, so nothing can be changed")
    return [
        to_plain(PermissionProblem(target="store", sentence=sentence, warning=True)) for sentence in found
    ]
