"""Derives the conditions of a state store on etcd: a lost quorum, failing etcd members and unavailable standby controllers."""

from collections.abc import Iterator, Sequence

from failover.model.store_member import LEFT_BEHIND
from failover.model.text import capitalised, short_duration
from failover.status.condition import DEFAULT, Condition, Rank
from failover.status.controller_rows import EtcdMemberRow
from failover.status.document import ClusterRow, Status
from failover.status.of_space import QUOTA_REMEDY, quota_of
from failover.status.older_statuses import is_left_behind
from failover.status.outages import reachable

RUNBOOK = "runbooks/store-without-quorum.md"


def local_copy_problem(status: Status, now: float) -> str:
    """Returns why the store's local copy, the source of this status, is out of sync with etcd, and its age. "" if in sync."""
    copy = status["leader"].get("copy")
    if copy is None or not copy["trouble"]:
        return ""
    return (
        f"{copy['trouble']}. The local copy of the store is "
        f"{short_duration(max(0.0, now - copy['at'])) + ' old' if 'at' in copy else 'empty'}"
    )


def etcd_conditions(status: Status, now: float) -> Iterator[Condition]:
    if status.get("detached"):
        failed = (
            f" The last `failover store attach` failed: {why}."
            if (why := status.get("attach_failure"))
            else ""
        )
        sentence = (
            "The store is detached from etcd: this controller runs alone on a local store, and gets no "
            "probe results from the other controllers. Once etcd has a quorum again, run `failover "
            f"store attach` to return to etcd ({RUNBOOK}).{failed}"
        )
        yield Condition.of("detached", sentence=sentence)
    trouble = local_copy_problem(status, now)
    if trouble and is_left_behind(status["leader"]["copy"]):
        yield Condition.of("left-by-detach", sentence=f"{capitalised(LEFT_BEHIND)} ({RUNBOOK}).")
        return
    if trouble:
        yield Condition.of(
            "no-quorum",
            sentence=f"{trouble}. Automation has stopped, and traffic is not moved. Bring etcd back ({RUNBOOK}). If you cannot "
            "wait and the other controllers are dead, let this controller run without etcd:",
            commands=("failover store detach",),
        )
        return
    members = {one["address"]: one for one in status.get("members", ())}
    for subject, sentence in member_warnings([one for one in members.values() if one["trouble"]]):
        yield _etcd_member_condition(status, members[subject], sentence)
    for one in status.get("controllers", ()):
        if one["state"] not in ("acts", "stands by"):
            name, state = (
                one["vantage"] or one["holder"],
                "is not reporting" if one["state"] == "silent" else f"cannot lead: {one['state']}",
            )
            yield Condition.of("standby", name, state=state)


def _etcd_member_condition(status: Status, member: EtcdMemberRow, sentence: str) -> Condition:
    """Returns the condition for a failing etcd member. `failover install` names a member and its controller after their cluster."""
    name, rank = member["name"], DEFAULT
    summary = f"etcd member {name or member['address']} is unavailable" if member["trouble"] else sentence
    cluster = next((one for one in status["clusters"] if one["name"] == name), None)
    runs = any(one["vantage"] == name and one["state"] != "silent" for one in status.get("controllers", ()))
    if member["trouble"] and cluster is not None:
        if cluster.get("witness") and cluster["inventory_error"] and not runs:
            rank, summary = (
                Rank.VERDICT,
                f"the etcd witness cluster {name} in region {cluster['region']} is unreachable",
            )
            risk = ""
            if not _can_lose_another(status["members"]):
                summary += ", so losing another etcd member would prevent failover"
                risk = ", so nothing would fail over if another region were lost"
            sentence = (
                f"The API server, the controller and the etcd member in witness cluster {name} do not "
                f"answer{risk}. Bring that cluster back. If it is lost for good, join another cluster as the "
                f"witness. Then run `failover install --replace {name}` with the kubeconfig contexts of "
                "the new witness and the two remaining clusters."
            )
        elif runs and not member["voters"] and _is_hard_to_reach(cluster):
            sentence += f". Other requests to cluster {name} fail too, so check its network first."
        elif runs and not member["voters"]:  # a member that answers tells its voters
            sentence += (
                f". The controller in cluster {name} is running, so check the etcd pod. If the etcd "
                "member has lost its volume, recreate the member with `failover install --replace "
                f"{name}`. That command deletes failover's volumes in {name}."
            )
    return Condition.of("store-member", member["address"], sentence=sentence, rank=rank, summary=summary)


def _is_hard_to_reach(cluster: ClusterRow) -> bool:
    votes = (vote for signal in cluster["signals"] for vote in signal["votes"])
    unwell = reachable(cluster) and cluster["verdict"] != "HEALTHY"
    return unwell or bool(cluster["inventory_error"]) or any(one.get("failures") for one in votes)


def _can_lose_another(members: Sequence[EtcdMemberRow]) -> bool:
    voters = max(one["voters"] for one in members)
    return voters - sum(bool(one["trouble"]) for one in members) - 1 > voters // 2


def member_warnings(members: Sequence[EtcdMemberRow]) -> Iterator[tuple[str, str]]:
    """Yields (address, sentence) for each etcd member that is unavailable or nearly full."""
    for one in members:
        name = f"etcd member {one['name'] or one['address']}"
        if one["trouble"]:
            yield one["address"], f"{name}: {one['trouble']}"
        elif (quota := quota_of(one)).fullness:
            yield one["address"], f"{name} uses {quota.share:.0%} of its storage quota. {QUOTA_REMEDY}"


def layout_warnings(members: Sequence[EtcdMemberRow], regions: Sequence[str]) -> Iterator[str]:
    """Warns if losing one etcd member or one region would end the quorum. Infers a member's region from its name or address."""
    voters = max((one["voters"] for one in members), default=0)
    if voters in (1, 2):
        yield f"etcd has {'one member' if voters == 1 else 'two members'}, so the loss of one ends its quorum: run three, in three regions"
    for region in regions:
        inside = [one["name"] or one["address"] for one in members if _region_of(one, regions) == region]
        if len(inside) > 1 and 2 * len(inside) >= voters:
            yield f"etcd members {', '.join(inside)} are in region {region}, so etcd loses its quorum if that region fails"


def _region_of(member: EtcdMemberRow, regions: Sequence[str]) -> str:
    return max(
        (one for one in regions if one in member["name"] or one in member["address"]), key=len, default=""
    )
