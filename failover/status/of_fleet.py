"""Derives the conditions (findings) that `failover status` reports about clusters, vantages and DNS zones, other than outages.

A "verdict" is the health state that follows from the vantages' votes; a cluster is "not judged" if too few vote or they
disagree. A "blind spot" is a monitoring gap, such as a silent vantage. "Alerts" are entries of the status document that the
controller's health monitoring has already worded.
"""

from collections.abc import Iterator

from failover.model.text import capitalised, join_abbreviated, without_name
from failover.status.condition import DEFAULT, Condition, Rank, Severity, Shown
from failover.status.document import AlertRow, ClusterRow, Status
from failover.status.outages import OutagePlace, failed_before_takeover, move_command, reachable
from failover.status.slow_clusters import badly_served
from failover.status.suspension_texts import is_suspended, suspended_clusters
from failover.status.table import TABLE, kind_of
from failover.status.times import ago, inspected_at, is_current, seconds_of

PAGE, WARN, INFO = Severity.PAGE, Severity.WARN, Severity.INFO
VERDICT_CODES = {
    "CONTROL_PLANE_DOWN": "control-plane-down",
    "CONTROL_PLANE_UNKNOWN": "control-plane-unknown",
    "PATH_PROBLEM": "path-problem",
    "UNKNOWN": "unknown",
    "DEGRADED": "degraded",
}
"""The code for each verdict that is neither healthy nor an outage."""
NOT_JUDGED_S = 30.0
"""A cluster that stays UNKNOWN for this long needs an operator's attention."""
CATCHING_UP_S = 60.0
"""How long a name server may differ from its zone, because a change takes time to reach the server and to be read back."""
FIRST_START_CAUSES = ("start", "leadership")
"""The possible causes of the warm-up (the wait for enough probe results) when a fleet's very first controller starts."""
PROBE = ("failover probe",)


def verdict_conditions(status: Status) -> Iterator[Condition]:
    """Clusters and applications that are neither healthy nor lost."""
    failing = [item for item in status["alerts"] if item["code"] == "intermittent"]
    for alert in failing:
        yield Condition.of("intermittent", alert["subject"], sentence=alert["sentence"])
    for item in status["clusters"]:
        verdict = item["verdict"]
        if (
            verdict not in VERDICT_CODES
            or item.get("reached")
            or item.get("blocked")
            or (item.get("witness") and not reachable(item))
        ):
            continue
        told = any(alert["subject"] == item["name"] for alert in failing)
        expected = verdict == "UNKNOWN" and (bool(status["warm_up"]) or not reachable(item))
        yield Condition.of(
            VERDICT_CODES[verdict],
            item["name"],
            sentence=item["sentence"],
            since=item["since"],
            rank=Rank.NONE if told or expected else DEFAULT,
            place=item["name"],
        )
    healthy = {
        item["name"] for item in status["clusters"] if item["verdict"] == "HEALTHY" and not status["warm_up"]
    }
    for application in status["applications"]:
        for one in application["clusters"]:
            if (
                one["cluster"] in healthy
                and one.get("published")
                and one["verdict"] in ("PATH_PROBLEM", "UNKNOWN")
            ):
                yield Condition.of(
                    VERDICT_CODES[str(one["verdict"])],
                    f"{application['name']}@{one['cluster']}",
                    severity=INFO,
                    sentence=one["sentence"],
                    place=f"{application['name']} in {one['cluster']}",
                )


def is_split_by_errors(status: Status, subject: str) -> bool:
    """Whether the vantages disagree by chance: a quorum loses some probes, and one has lost several in a row.

    That needs no page of its own if the clients have left, or if `clients-fail` counts their minute.
    """
    if not any((one["code"], one["subject"]) == ("degraded", subject) for one in status["alerts"]):
        return False
    name, _, cluster = subject.rpartition("@")
    places = (
        place
        for one in status["applications"]
        for place in one["clusters"]
        if name in ("", one["name"]) and place["cluster"] == cluster
    )
    return cluster in suspended_clusters(status) or any(
        ("failure" in one and one.get("published")) or (name and is_suspended(one)) for one in places
    )


def no_verdict_conditions(status: Status) -> Iterator[Condition]:
    """Reports regions whose health the vantages cannot determine, so that a person must check whether clients are served."""
    unclear = [
        item
        for item in status["clusters"]
        if item["verdict"] in ("UNKNOWN", "PATH_PROBLEM") and reachable(item) and not item.get("blocked")
    ]
    if not is_current(status):
        return
    if status["warm_up"] and len(unclear) == len(status["clusters"]):
        if not _starts_for_the_first_time(status):
            sentence = (
                "Automation is warming up and has no health verdicts yet. If clients fail now, do not wait: `failover evacuate "
                "region/NAME` moves a region at once. To check from this machine which region fails:"
            )
            since = status["warm_up"].get("since")
            lasting = seconds_of(status["at"]) - seconds_of(since or status["at"]) >= NOT_JUDGED_S
            unseen = [item for item in unclear if not item.get("reached")]
            # A warm-up that begins again must not put the page off.
            lasting |= any(item.get("unserved_since") and _is_overdue(status, item) for item in unseen)
            yield Condition.of(
                "not-judged",
                severity=DEFAULT if lasting and unseen else WARN,
                sentence=sentence,
                since=since,
                commands=PROBE,
            )
        return
    suspended = suspended_clusters(status)
    unclear = [item for item in unclear if not item.get("reached") and item["name"] not in suspended]
    for region in dict.fromkeys(item["region"] for item in unclear):
        here = [item for item in unclear if item["region"] == region]
        names, lasting = (
            ", ".join(item["name"] for item in here),
            any(_is_overdue(status, item) for item in here),
        )
        if any(item["verdict"] == "PATH_PROBLEM" for item in here):
            what = f"Vantages disagree about the health of {names}, so automation takes no action for region {region}"
        elif lasting:
            what = f"Too few vantages can determine the health of {names}, so automation takes no action for region {region}"
        else:
            what = f"Too few vantages have reported on {names} so far, so automation waits for more probe results"
        told = any(alert["page"] and alert["subject"] in names.split(", ") for alert in status["alerts"])
        sentence = f"{what}. Check from this machine whether the region serves its clients:"
        yield Condition.of(
            "not-judged",
            region,
            severity=DEFAULT if lasting and not told else WARN,
            sentence=sentence,
            commands=PROBE,
        )


def _starts_for_the_first_time(status: Status) -> bool:
    """Whether the fleet has never had a leader before, so that no run can be in progress."""
    epoch, warm = status["leader"].get("epoch"), status["warm_up"]
    before = status["leader"].get("journal_head") if epoch is None else epoch > 1
    return warm is not None and warm["cause"] in FIRST_START_CAUSES and not before


def _is_overdue(status: Status, cluster: ClusterRow) -> bool:
    return _unknown_for_s(status, cluster) >= NOT_JUDGED_S or failed_before_takeover(status, cluster)


def _unknown_for_s(status: Status, cluster: ClusterRow) -> float:
    """Seconds since the cluster was last seen to serve, or else got its verdict; 0 for one that was never judged."""
    since = cluster.get("unserved_since") or cluster["since"]
    return seconds_of(status["at"]) - seconds_of(since) if since else 0.0


def few_vantages_conditions(status: Status) -> Iterator[Condition]:
    """Yields one warning for all clusters that answer but have too few votes for a verdict. Clients may still fail there."""
    if reached := [item for item in status["clusters"] if item.get("reached")]:
        names = join_abbreviated(item["name"] for item in reached)
        yield Condition.of(
            "loss-unseen",
            sentence=f"Probes reach {names}, but a future outage could not be confirmed, "
            "because too few vantages report usable probe results.",
            since=min(filter(None, (item["since"] for item in reached)), default=None),
            shown=Shown.NOWHERE if status["warm_up"] else Shown.NOTE,
            rank=Rank.NONE if status["warm_up"] else DEFAULT,
        )


def slow_cluster_conditions(status: Status) -> Iterator[Condition]:
    """Reports clusters that serve slowly or with errors while others serve well."""
    for cluster, applications, all_there in badly_served(status):
        only = () if all_there else applications
        sentence = (
            f"cluster {cluster} serves clients of {', '.join(applications)} slowly or with errors, while other "
            "clusters respond normally. Automation has not moved this traffic; a drain moves it."
        )
        yield Condition.of(
            "badly-served", cluster, sentence=sentence, commands=(move_command(cluster, *only),)
        )


def _subjects(item: AlertRow) -> str:
    also = len(item.get("also", ()))
    return f"{item['subject']} (and {also} more)" if also else item["subject"]


def _is_blind_spot(item: AlertRow) -> bool:
    """Whether an alert is a monitoring gap: it has a remedy, or is `loss-unseen`, which has none if the vantages' region is lost."""
    return bool(item.get("remedy")) or item["code"] == "loss-unseen"


def blind_spot_conditions(status: Status) -> Iterator[Condition]:
    """Yields the monitoring gaps. The first condition of each code lists the others, so that all fit on one screen."""
    kinds: dict[str, list[AlertRow]] = {}
    for item in status["alerts"]:
        if _is_blind_spot(item) and kind_of(item["code"]).as_alert is not None:
            kinds.setdefault(item["code"], []).append(item)
    ranked = [code for code, kind in TABLE.items() if code in kinds and kind.rank is Rank.BLIND]
    for code in dict.fromkeys((*ranked, *kinds)):
        found = kinds[code]
        also = f" Also look at {', '.join(map(_subjects, found[1:]))}." if found[1:] else ""
        typed = tuple(dict.fromkeys(command for item in found for command in item.get("commands", ())))
        for item in found:
            first, remedy = item is found[0], item.get("remedy", "")
            place = Shown.TASK if remedy and is_current(status) else Shown.ALERT
            yield Condition.of(
                code,
                item["subject"],
                severity=PAGE if item["page"] else WARN,
                sentence=f"{capitalised(item['sentence'])}.{also if first else ''} {remedy}".strip(),
                since=item.get("since"),
                commands=typed if first else tuple(item.get("commands", ())),
                shown=place if first else Shown.NOWHERE,
                rank=DEFAULT if code in ranked else Rank.NONE,
                summary=DEFAULT if code in ranked else "",
                subjects=_subjects(item),
            )


def alert_conditions(status: Status, found: list[OutagePlace]) -> Iterator[Condition]:
    """Yields the remaining alerts and the unavailable vantages, except those that an outage explains.

    These conditions never set the headline. The verdict or monitoring gap with the same code does.
    """
    lost = {name for item in found if not item.application for name in item.clusters}
    regions = {item["region"] for item in status["clusters"] if item["name"] in lost}
    expected = lost | {item["name"] for item in status["vantages"] if item["region"] in regions}
    reached = {item["name"] for item in status["clusters"] if item.get("reached") or item.get("blocked")}
    kinds: dict[str, list[AlertRow]] = {}
    for item in status["alerts"]:
        place = item["subject"].rpartition("@")[2]
        if item["code"] == "unknown" and place in reached:
            continue
        if not _is_blind_spot(item) and place not in expected:
            kinds.setdefault(item["code"], []).append(item)
    for code, alerts in kinds.items():
        if (shown := kind_of(code).as_alert) is None:
            continue
        more = f" (and {len(alerts) - 1} more like it)" if alerts[1:] else ""
        for item in alerts:
            first = item is alerts[0] and shown is not Shown.NOWHERE
            yield Condition.of(
                code,
                item["subject"],
                severity=PAGE if item["page"] else INFO,
                sentence=item["sentence"] + (more if first else ""),
                since=item.get("since"),
                commands=tuple(item.get("commands", ())),
                shown=shown if first else Shown.NOWHERE,
                rank=Rank.NONE,
                summary="",
            )
    for vantage in status["vantages"]:
        if vantage["state"] != "ok" and vantage["name"] not in expected:
            code = "self-suspect" if vantage["state"] == "suspects itself" else "vantage-silent"
            sentence = f"vantage {vantage['name']}: {vantage['state']}"
            if vantage["seen_at"] is None:
                sentence += "; check that it reaches the controller's `--listen`"
            yield Condition.of(
                code,
                vantage["name"],
                sentence=sentence,
                since=vantage["seen_at"],
                shown=Shown.NOWHERE,
                rank=Rank.NONE,
                summary="",
            )


def zone_conditions(status: Status) -> Iterator[Condition]:
    """Zones that cannot be read, records that somebody changed, name servers that differ, and old answers in resolvers."""
    for zone in status["zones"]:
        name = zone["name"]
        if zone["error"]:
            yield Condition.of(
                "zone-unreadable",
                name,
                sentence=f"zone {name} cannot be read, so its records stay as they are: {without_name(zone['error'], name)}",
            )
        texts = (
            []
            if zone["error"]
            else [without_name(text, name) for text in (*zone.get("drift", ()), *zone.get("warnings", ()))]
        )
        if until := zone.get("old_answers_until"):
            texts.append(
                "resolvers may still give clients addresses that were removed from the zone, until "
                f"{until[11:19]} UTC (`failover dns verify {name}` queries the resolvers)"
            )
        for number, text in enumerate(texts, 1):
            yield Condition.of("zone", f"{name}/{number}", sentence=f"zone {name}: {text}")
        for record in zone.get("unprobed", ()):
            yield Condition.of("unprobed-address", record)
        for server in (one for one in zone["servers"] if not one["matches"]):
            since = server.get("differs_since")
            recent = seconds_of(status["at"]) - seconds_of(since) < CATCHING_UP_S
            yield Condition.of(
                "name-server",
                f"{name}/{server['server']}",
                severity=INFO if recent or (server.get("delegated") and not server["answered"]) else DEFAULT,
                since=since,
                sentence=f"zone {name}: name server {server['server']}: {server['detail'] or 'does not answer'}",
            )


def newer_inventory_conditions(status: Status, now: float) -> Iterator[Condition]:
    """Notes when an outdated status shows replica counts and DNS records that a command has read more recently."""
    if not is_current(status) and seconds_of(inspected_at(status)) > seconds_of(status["at"]):
        sentence = (
            "The replica counts and DNS records shown are newer than the rest of this status: a "
            f"command read them {ago(inspected_at(status), now)} ago."
        )
        yield Condition.of("read-later", sentence=sentence)
