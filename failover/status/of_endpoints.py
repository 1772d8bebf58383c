"""Derives the conditions about a cluster's endpoint that are no outage: one dead address, and a firewall that turns probes away."""

from collections.abc import Collection, Iterator

from failover.model.text import join_abbreviated
from failover.status.condition import DEFAULT, Condition, Rank, Severity
from failover.status.document import DeadAddressRow, Status
from failover.status.times import seconds_of

PAGE_AFTER_S = 20.0
CHECKS_LAG_S = 45.0
"""How long after the TTL the checks may still report the failures of a removed address."""
COMMANDS_MAX = 5


def blocked_probe_conditions(status: Status) -> Iterator[Condition]:
    """One condition for all such clusters, because they usually share the firewall's rule."""
    blocked = [one for one in status["clusters"] if one.get("blocked")]
    if not blocked:
        return
    names = join_abbreviated(one["name"] for one in blocked)
    statuses = " or ".join(sorted({str(one["blocked"]) for one in blocked}))
    unseen = [one for one in blocked if not one.get("reached")]
    effect = (
        "Automation cannot tell whether clients are served there, and moves none there; `failover evacuate` still does."
        if unseen
        else "Too few vantages get through for a verdict."
    )
    yield Condition.of(
        "probes-blocked",
        sentence=f"Probes of {names} get HTTP {statuses}, as from a firewall, a login or a rate limit. {effect} "
        "Let the vantages through, or add the status to the probe's `statuses`.",
        since=min(filter(None, (one["since"] for one in blocked)), default=None),
        severity=DEFAULT if any(_has_lasted(status, one["since"]) for one in unseen) else Severity.WARN,
        commands=("failover probe",),
        clusters=names,
        statuses=statuses,
    )


def dead_address_conditions(status: Status) -> Iterator[Condition]:
    """One condition for each dead address. It pages while DNS sends clients to it, unless they would fail in that cluster anyway."""
    for cluster in (one for one in status["clusters"] if one["serves"] and one.get("dead_addresses")):
        places = {
            one["name"]: place
            for one in status["applications"]
            for place in one["clusters"]
            if place["cluster"] == cluster["name"]
        }
        empty = {
            one["application"] for one in status.get("differences", ()) if cluster["name"] in one["failing"]
        }
        for row in cluster["dead_addresses"]:
            harms = any(
                name not in empty and (name not in places or places[name]["serves"])
                for name in row["applications"]
            )
            pages = harms and _has_lasted(status, row["since"])
            what = f"{'IPv6 address' if ':' in row['address'] else 'address'} {row['address']} of {cluster['name']} fails its probes"
            if row["no_such_name"]:
                what = f"host name {row['address']} of {cluster['name']} does not exist"
            yield Condition.of(
                "address-down",
                f"{cluster['name']}/{row['address']}",
                sentence=f"The {what}, although the cluster answers. {_advice(row)}",
                summary=f"the {what}",
                since=row["since"],
                severity=DEFAULT if pages else Severity.WARN if row["applications"] else Severity.INFO,
                rank=DEFAULT if harms else Rank.NONE,
                commands=tuple(f"failover sync {name}" for name in row["removable"][:COMMANDS_MAX])
                or ("failover probe",),
            )


def waits_for_resolvers(status: Status, application: str) -> bool:
    """Whether its clients fail only where a sync has just taken a dead address out of DNS. Nobody can shorten the TTL."""
    dead = {one["name"] for one in status["clusters"] if one.get("dead_addresses")}
    row = next((one for one in status["applications"] if one["name"] == application), None) if dead else None
    if row is None or row.get("lacking_replicas"):
        return False
    if any(one["cluster"] not in dead for one in row.get("failures", ())):
        return False
    since = (
        seconds_of(status["at"]) - max((one["ttl"] or 0 for one in row["records"]), default=0) - CHECKS_LAG_S
    )
    return any(
        run["state"] == "running" or seconds_of(run["closed_at"]) >= since
        for run in status["runs"]
        if run["run_kind"] == "sync" and application in run["applications"]
    )


def missing_hosts_note(status: Status, clusters: Collection[str]) -> str:
    """A sentence for each host name of a DNS name's own endpoint that no longer exists in these clusters."""
    rows = (
        row for one in status["clusters"] if one["name"] in clusters for row in one.get("dead_addresses", ())
    )
    return "".join(f" The host name {row['address']} does not exist." for row in rows if row["no_such_name"])


def _advice(row: DeadAddressRow) -> str:
    if not row["applications"]:
        return "No DNS name of the policy sends clients to it."
    sent = f"DNS sends clients of {join_abbreviated(row['applications'])} to it."
    if row["removable"]:
        return f"{sent} To take it out of DNS:"
    return f"{sent} It cannot be taken out of DNS by itself: repair the load balancer, or drain the cluster."


def _has_lasted(status: Status, since: str | None) -> bool:
    return since is not None and seconds_of(status["at"]) - seconds_of(since) >= PAGE_AFTER_S
