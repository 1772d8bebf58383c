"""Decides which pages an incident sends: one, and another only for a new decision or another region's clients.

A page keeps the key of the condition that first paged, while its text follows the cause. The open pages are the only memory
of what people were told.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence

from failover.model.observation import Signal
from failover.model.values import replace
from failover.model.verdict import Vote
from failover.paging.alert import (
    CHANGED_NOTE,
    CLEARING_NOTE,
    DECISION_CODES,
    INCIDENT,
    MORE,
    RESOLVE_AFTER_MAX_S,
    RESOLVE_AFTER_S,
    SPREAD,
    PagingAlert,
    alert_for_condition,
    as_outdated,
)
from failover.paging.page_texts import (
    is_cluster_outage,
    left_to_people,
    who_is_hurt,
    worded,
)
from failover.status.cause_texts import REQUESTS_FAIL
from failover.status.causes import IncidentCause, as_one_cause, lost_together
from failover.status.condition import Condition, Rank, Severity, Shown
from failover.status.document import RunRow, Status
from failover.status.incident_rows import IncidentRow
from failover.status.kind import CausePart, PersonNeeded
from failover.status.missing_replicas import is_about_capacity
from failover.status.outages import TOGETHER_S, automation_hold, domains_of
from failover.status.scopes import Scopes
from failover.status.table import kind_of
from failover.status.times import seconds_of

FAULT_PARTS = (*REQUESTS_FAIL, CausePart.UNSEEN)
SERVICE_PARTS = (*FAULT_PARTS, CausePart.REPLICAS, CausePart.RESPONSE)
"""One failure of requests shows as any of these in turn, so their pages cover each other."""
SHORTAGE_CODES = ("clients-fail", "uneven")
"""While no request fails, these only count the replicas that are missing."""
NEXT_ATTEMPT_S = 10.0
"""A further page must outlast automation's next attempt."""
RUN_OPENS_S = 2.0
"""A loss's page waits this long for the run that needs approval, so that one page can report both."""
SAME_QUESTION_S = 300.0
"""A step that asks later than this after a fault began has a page of its own."""
RECOVERY_S = 30.0
"""Vantages find a cluster healthy within this time of its first answer."""
UNCONFIRMED_AFTER_S = 90.0
AFTERMATH_S = 120.0
"""For this long after its cause, a page also stands for the incident's other failures. Then they page under their own name."""


def incident_pages(
    status: Status, causes: Sequence[IncidentCause], opened: Collection[PagingAlert]
) -> list[PagingAlert]:
    """Return the pages that stay open, and those to send once they have lasted for their `begins_after_s`."""
    over, found = ended_pages(status, opened), dict[str, PagingAlert]()
    pages = [one for one in opened if one.severity == Severity.PAGE and not one.key.endswith(MORE)]
    pages = [page for page in pages if not kind_of(page.code).forecast]
    known = {one["id"] for one in status.get("incidents", ()) if not one["ended_at"]}
    for row in (one for one in status.get("incidents", ()) if not one["ended_at"]):
        # A cause that has ended here may have returned as another incident.
        keys = {cause["key"] for cause in row["causes"] if not cause["until"]}
        own = [_led_by_what_pages(one) for one in causes if one.key in keys]
        sent = [
            one
            for one in pages
            if one.incident == row["id"] or (one.incident not in known and _concerns(one, row, own))
        ]
        for page in IncidentPager(status, row, own, sent, anyone_paged=bool(pages)).pages():
            found.setdefault(page.key, page)
    return [one for one in found.values() if one.key not in over]


def ended_pages(status: Status, opened: Collection[PagingAlert]) -> set[str]:
    """The keys of the pages to resolve at once."""
    rows = status.get("incidents", ())
    ended, hurting = ({one["id"] for one in rows if one.get(key)} for key in ("ended_at", "hurts"))
    # A new leader may find a cause again only after its incident has ended. The next incident then takes the page over.
    current = {cause["key"] for one in rows if not one["ended_at"] for cause in one["causes"]}
    return {
        one.key
        for one in opened
        if (one.incident in ended and one.cause not in current)
        or (one.code == INCIDENT and _has_failed_back(status, one, hurts=one.incident in hurting))
    }


class IncidentPager:
    """The pages of one open incident in one status. `sent`: those that are open."""

    def __init__(
        self,
        status: Status,
        row: IncidentRow,
        causes: Sequence[IncidentCause],
        sent: Sequence[PagingAlert],
        *,
        anyone_paged: bool,
    ) -> None:
        self._status, self._row, self._sent, self._anyone_paged = status, row, sent, anyone_paged
        self._causes = causes
        self._paging = [one for one in causes if one.severity is Severity.PAGE]
        self._outlived = {one.key for one in sent if self._has_outlived_its_cause(one)}

    def pages(self) -> Iterator[PagingAlert]:
        """Of several pages with one key, the first counts."""
        decisions, new = list(self._decisions()), list[PagingAlert]()
        told = [*(one for one in self._sent if one.key not in self._outlived), *decisions]
        for cause in sorted(self._paging, key=lambda one: not self._is_lost(one)):
            if (news := self._news(cause, told)) is not None:
                page = self._page(cause, news)
                if any(one.key == page.key and one.regions != page.regions for one in self._sent):
                    page = replace(page, key=page.key + SPREAD)
                told += [] if page.begins_after_s else [page]
                new.append(page)
        yield from (decision for decision in decisions if not self._is_asked_already(decision, told))
        yield from (self._refreshed(one) for one in self._sent if self._stays_open(one))
        yield from new

    def _is_asked_already(self, decision: PagingAlert, told: Sequence[PagingAlert]) -> bool:
        """Whether the page about the fault has offered this decision. An open page keeps its first message's commands."""
        if any(page.key == decision.key for page in self._sent):
            return False
        faults = [page for page in told if not _is_decision(page.code)]
        if decision.code in ("step-asks", "restore-waits", "restore-blocked"):
            # Its command names no run, so a later move's question has the same one.
            return any(
                decision.commands[0] in page.commands
                and seconds_of(decision.since) - seconds_of(page.since) < SAME_QUESTION_S
                for page in faults
            )
        return decision.code == "approval" and any(decision.commands[-1] in page.commands for page in faults)

    def _has_outlived_its_cause(self, page: PagingAlert) -> bool:
        """A page about an application is true as long as its clients fail, for whichever cause. A region's loss lasts until
        its failback, because its clients are among those that fail elsewhere.
        """
        ends = [one["until"] for one in self._row["causes"] if one["key"] == page.cause]
        present = {one.key for cause in self._causes for one in cause.conditions}
        return (
            bool(ends and ends[-1])
            and seconds_of(self._status["at"]) - seconds_of(ends[-1]) >= AFTERMATH_S
            and not self._has_failed_lately(page.cause)
            and (page.code, page.subject) not in present
            and not _place_fails(self._status, page)
            and not (page.code == INCIDENT and _awaits_failback(self._status, page.regions[0]))
        )

    def _has_failed_lately(self, cause_key: str) -> bool:
        """Whether the cause is an application whose clients have failed within `AFTERMATH_S`."""
        kind, _, name = cause_key.partition("/")
        if kind != "application":
            return False
        now = self._status["at"]
        ends = [clients["until"] or now for clients in self._row["clients"] if clients["application"] == name]
        # The incident lists only so many applications, so one that is missing may still fail.
        return not ends or seconds_of(now) - seconds_of(ends[0]) < AFTERMATH_S

    def _decisions(self) -> Iterator[PagingAlert]:
        """A promotion has its own page, so that receivers can route it by its code. So has an approval that comes later."""
        for cause in self._paging:
            for one in (one for one in _paging_conditions(cause) if _is_decision(one.code)):
                page = alert_for_condition(one, Scopes(self._status).of(one).applications)
                yield replace(
                    page,
                    details=(*page.details, *filter(None, [who_is_hurt(self._row)])),
                    incident=self._row["id"],
                    cause=cause.key,
                    begins_after_s=0.0 if one is cause.lead or one.code in DECISION_CODES else NEXT_ATTEMPT_S,
                )

    def _news(self, cause: IncidentCause, told: Sequence[PagingAlert]) -> Condition | None:
        """The condition to page about; None if the pages in `told` cover the cause."""
        conditions = [one for one in _paging_conditions(cause) if not _is_decision(one.code)]
        if not conditions:
            return None
        first = conditions[0]
        own = [page for page in told if _is_about(page, cause) or _names_loss(self._status, page, cause)]
        if (
            self._is_lost(cause)
            and first.code == "loss"
            and not any(_part(page) in FAULT_PARTS and not _is_earlier_doubt(page, cause) for page in own)
        ):
            return first
        if not _is_service_fault(cause):
            return None if any(one.code not in DECISION_CODES for one in own) else first
        related = [one for one in told if _covers(one, cause)]
        if not related or self._has_spread(cause, related):
            return first
        if not all(one.left_to_automation for one in related):
            return first if not own and self._is_later_fault(cause, related) else None
        # An incident's `lasting` counts failed requests only. A lack of replicas pages when it has lasted as long.
        short = {row["name"] for row in self._status["applications"] if row.get("lacking_replicas")}
        lacking = [one for one in conditions if one.code == "clients-fail" and one.subject in short]
        if not own:
            return (
                first
                if self._row["lasting"] or lacking or not _regions(related).issuperset(cause.regions)
                else None
            )
        if not cause.decision or any(_is_decision(one.code) for one in _paging_conditions(cause)):
            return None
        asking = (
            *filter(_asks_for_help, conditions),
            *(
                one
                for one in conditions
                if one.kind.person is PersonNeeded.ALWAYS and one.shown is Shown.NOTE
            ),
            *(one for one in conditions if one.code == "clients-fail" and self._row["lasting"]),
            *lacking,
        )
        if cause.lacks_replicas and any(page.runbook == "not-enough-room" for page in own):
            # The page has named the shortage. Only failing clients or another obstacle are news.
            news = [one for one in asking if not self._is_shortage(cause, one)]
            return next((one for one in news if self._row["lasting"] or one.code not in SHORTAGE_CODES), None)
        return next(iter(asking), None)

    def _is_later_fault(self, cause: IncidentCause, related: Sequence[PagingAlert]) -> bool:
        """Whether an application fails anew, after the loss that a person was paged for has been failed over."""
        losses = [other for other in self._causes if is_cluster_outage(other.lead)]
        if not self._row["lasting"] or any(loss.lead.rank is not Rank.MOVED for loss in losses):
            return False
        rows = (row for row in self._status["applications"] if cause.key == f"application/{row['name']}")
        began_s = seconds_of(next((row.get("failing_since") for row in rows), None))
        return all(
            page.code == INCIDENT and began_s - seconds_of(page.since) > TOGETHER_S for page in related
        )

    def _has_spread(self, cause: IncidentCause, related: Sequence[PagingAlert]) -> bool:
        """Whether the fault has reached another region. A page about several regions has already said that it spreads."""
        lost = {one.key for one in self._paging if self._is_lost(one)}
        short = any(one.kind.part is CausePart.REPLICAS for one in cause.conditions)
        if any(
            _part(one) is CausePart.RESPONSE
            or (short and one.code == INCIDENT and not one.left_to_automation)
            for one in related
            if one.cause not in lost
        ):
            return False  # the overload after an incomplete failover outlasts the loss
        spreads = any(len(page.regions) > 1 and page.code != INCIDENT for page in related)
        return not spreads and not _regions(related).issuperset(cause.regions)

    def _is_lost(self, cause: IncidentCause) -> bool:
        confirmed = (one["confirmed"] for one in self._status["clusters"] if one["name"] in cause.clusters)
        return (
            bool(cause.regions)
            and is_cluster_outage(cause.lead)
            and (cause.lead.code == "intermittent" or any(confirmed))
        )

    def _page(self, cause: IncidentCause, condition: Condition) -> PagingAlert:
        status, row = self._status, self._row
        page = replace(
            alert_for_condition(condition, self._applications([cause])),
            incident=row["id"],
            cause=cause.key,
            since=row["began_at"],
            regions=tuple(sorted({*cause.regions, *row["regions"]})),
            begins_after_s=self._delay_s(cause, condition),
            ends_after_s=row["calm_s"],
            left_to_automation=cause.runbook == "not-enough-room" and self._is_shortage(cause, condition),
        )
        if condition is cause.lead and self._is_lost(cause):
            region, together = cause.regions[0], lost_together(status, cause, self._causes)
            whole = as_one_cause(status, together)
            page = replace(
                page,
                key=f"{INCIDENT}/{region}",
                code=INCIDENT,
                subject=f"region/{region}",
                since=max(page.since, _unserved_since(status, whole), key=seconds_of)
                if together[1:]
                else page.since,
                applications=tuple(sorted({*page.applications, *self._applications(together)})),
                regions=(region, *(other for other in whole.regions if other != region and together[1:])),
                left_to_automation=condition.code == "loss"
                and not (
                    any(
                        _asks_for_help(one) and not self._is_shortage(whole, one)
                        for one in _paging_conditions(whole)
                    )
                    or left_to_people(status, whole)
                ),
                ends_after_s=min(max(status.get("stable_s", 0.0), RESOLVE_AFTER_S), RESOLVE_AFTER_MAX_S),
                after_failback=run["id"] if (run := _last_failback(status, region)) else "",
            )
        return worded(page, status, row, cause, self._causes)

    def _is_shortage(self, cause: IncidentCause, condition: Condition) -> bool:
        """A page about missing replicas asks for no decision, so it must not stand for clients that fail later."""
        return cause.lacks_replicas and is_about_capacity(self._status, condition, cause.clusters)

    def _expects_approval(self, cause: IncidentCause) -> bool:
        """Whether automation is about to open a run for this loss, which will wait for approval."""
        status = self._status
        if not (self._is_lost(cause) and cause.lead.commands) or cause.decision or automation_hold(status):
            return False
        return any(
            row["mode"] == "approve" for row in status["applications"] if row["name"] in cause.applications
        )

    def _delay_s(self, cause: IncidentCause, condition: Condition) -> float:
        hurts = self._row["lasting"]
        if hurts and not any(_covers(one, cause) for one in self._sent):
            return 0.0
        if condition.kind.part is CausePart.UNSEEN and self._anyone_paged and not hurts:
            return UNCONFIRMED_AFTER_S
        if (
            not hurts
            and condition.code != "intermittent"
            and condition.runbook != "address-suspended"
            and _is_service_fault(cause)
            and _answers_again(self._status, cause)
        ):
            return RECOVERY_S
        if cause.lead.code == "frozen" and not hurts:
            return NEXT_ATTEMPT_S  # a freeze can precede the verdicts that explain it
        if self._expects_approval(cause):
            return RUN_OPENS_S
        if condition is cause.lead:
            return (
                NEXT_ATTEMPT_S
                if self._sent and _is_service_fault(cause) and not self._is_lost(cause)
                else 0.0
            )
        if is_cluster_outage(cause.lead) and not self._sent:
            return UNCONFIRMED_AFTER_S  # the loss pages when it is confirmed or overdue
        return NEXT_ATTEMPT_S if self._sent else 0.0

    def _stays_open(self, page: PagingAlert) -> bool:
        """A page lasts as long as its incident, unless its own part is over while another page remains."""
        others = [one for one in self._sent if one is not page]
        if _is_decision(page.code):
            return page.code not in DECISION_CODES and not others and self._row["failed_from"] is not None
        # A repaired zone hurts until its changes are made and cached, unless they now wait for a database's page.
        handed_over = _part(page) is CausePart.ZONE and CausePart.DATABASE in map(_part, others)
        if (self._row["hurts"] and not handed_over and page.key not in self._outlived) or any(
            _is_about(page, one)
            for one in self._causes
            if one.severity is Severity.PAGE or one.lead.kind.part in REQUESTS_FAIL
        ):
            return True
        return not any(_is_about(one, cause) for one in others for cause in self._paging)

    def _refreshed(self, page: PagingAlert) -> PagingAlert:
        """Return an open page with the present facts. It gains the applications that it covers, so their teams get it too."""
        covered = [one for one in self._paging if _is_about(page, one)]
        if covered and not page.cause:  # restored from a cluster's copy, which names only the first symptom
            page = replace(page, cause=covered[0].key)
        covered += [
            one
            for one in self._paging
            if _is_service_fault(one)
            and _covers(page, one)
            and not any(_is_about(other, one) for other in self._sent)
        ]
        if not covered:
            notes = (CLEARING_NOTE,) if self._row["quiet_since"] else (who_is_hurt(self._row), CHANGED_NOTE)
            return as_outdated(page, *filter(None, notes))
        present = {one.key for cause in covered for one in _paging_conditions(cause)}
        holds = self._is_lost(covered[0]) if page.code == INCIDENT else (page.code, page.subject) in present
        page = replace(page, applications=tuple(sorted({*page.applications, *self._applications(covered)})))
        page = worded(page, self._status, self._row, covered[0], self._causes)
        return page if holds else replace(page, details=(*page.details, CHANGED_NOTE))

    def _applications(self, causes: Iterable[IncidentCause]) -> tuple[str, ...]:
        scopes = Scopes(self._status)
        conditions = (one for cause in causes for one in _paging_conditions(cause))
        return tuple(sorted({name for one in conditions for name in scopes.of(one).applications}))


def _led_by_what_pages(cause: IncidentCause) -> IncidentCause:
    """A lost API server only warns. If requests fail beside it, the page is about them."""
    lead = next((one for one in _paging_conditions(cause) if one.kind.part in REQUESTS_FAIL), None)
    if lead is None or cause.lead.kind.part is not CausePart.API_SERVER:
        return cause
    return replace(
        cause,
        lead=lead,
        symptoms=tuple(one for one in cause.conditions if one is not lead),
        doing=lead.doing,
        runbook=lead.runbook,
    )


def _paging_conditions(cause: IncidentCause) -> list[Condition]:
    """A run that is under way needs nobody."""
    return [one for one in cause.conditions if one.severity is Severity.PAGE and one.code != "moving"]


def _asks_for_help(condition: Condition) -> bool:
    return condition.kind.person is PersonNeeded.ALWAYS and condition.shown is Shown.TASK


def _is_decision(code: str) -> bool:
    return kind_of(code).person is PersonNeeded.SEPARATELY


def _is_service_fault(cause: IncidentCause) -> bool:
    return cause.lead.kind.part in SERVICE_PARTS


def _part(page: PagingAlert) -> CausePart:
    return CausePart.LOSS if page.code == INCIDENT else kind_of(page.code).part


def _regions(pages: Iterable[PagingAlert]) -> set[str]:
    return {region for one in pages for region in one.regions}


def _is_about(page: PagingAlert, cause: IncidentCause) -> bool:
    if page.cause or page.code == INCIDENT:
        return cause.key == (page.cause or page.subject)
    return any(one.key == (page.code, page.subject) for one in cause.conditions)


def _is_earlier_doubt(page: PagingAlert, loss: IncidentCause) -> bool:
    """Whether the page reported a broken network path, and the region served for a while before it was lost."""
    lasted_s = seconds_of(loss.lead.since) - seconds_of(page.since)
    return page.code in ("path-problem", "lone-dissenter") and lasted_s > TOGETHER_S


def _names_loss(status: Status, page: PagingAlert, cause: IncidentCause) -> bool:
    """Whether the page about a lost provider stands for this region too. It does not once the region has been back."""
    if page.code != INCIDENT or not cause.regions or cause.regions[0] not in page.regions[1:]:
        return False
    failback = _last_failback(status, cause.regions[0])
    if failback is not None and seconds_of(failback["closed_at"]) > seconds_of(page.since):
        return False
    # A new leader does not know since when a cluster has failed, only that it has never answered.
    return is_cluster_outage(cause.lead) and all(
        cluster.get("never_answered")
        or seconds_of(cluster.get("unserved_since")) - seconds_of(page.since) <= TOGETHER_S
        for cluster in status["clusters"]
        if cluster["name"] in cause.clusters
    )


def _unserved_since(status: Status, cause: IncidentCause) -> str | None:
    starts = (
        cluster.get("unserved_since") for cluster in status["clusters"] if cluster["name"] in cause.clusters
    )
    return min(filter(None, starts), key=seconds_of, default=None)


def _covers(page: PagingAlert, cause: IncidentCause) -> bool:
    """Whether the page tells of failing requests of the same applications."""
    shared = _part(page) in SERVICE_PARTS and not set(page.applications).isdisjoint(cause.applications)
    return not _is_decision(page.code) and (shared or _is_about(page, cause))


def _concerns(page: PagingAlert, row: IncidentRow, causes: Sequence[IncidentCause]) -> bool:
    """Whether the incident takes over a page from before an upgrade or a restore."""
    if any(_is_about(page, one) for one in causes):
        return True
    shared = _part(page) in SERVICE_PARTS and not set(page.applications).isdisjoint(row["applications"])
    return shared and not row["quiet_since"]


def _answers_again(status: Status, cause: IncidentCause) -> bool:
    """Whether a vantage outside the region has begun to count successes for each of the cause's clusters."""
    regions = {one["name"]: one["region"] for one in status["vantages"]}
    answering = {
        cluster["name"]
        for cluster in status["clusters"]
        for signal in cluster["signals"]
        if signal["signal"] == Signal.DATA_PLANE
        for vote in signal["votes"]
        if vote["vote"] != Vote.UP and vote["successes"]
        if regions.get(vote["vantage"]) != cluster["region"]
        if seconds_of(vote["seen_at"])
        > max(seconds_of(cluster["since"]), seconds_of(status["at"]) - NEXT_ATTEMPT_S)
    }
    return bool(cause.clusters) and answering.issuperset(cause.clusters)


def _has_failed_back(status: Status, page: PagingAlert, *, hurts: bool) -> bool:
    """Whether a person has ended the region's page by a failback, so that its next loss pages again."""
    run = _last_failback(status, page.regions[0])
    if run is None or run["id"] == page.after_failback or run["actor"] == "automation":
        return False
    at = seconds_of(run["closed_at"])
    clusters = [one for one in status["clusters"] if one["region"] == page.regions[0]]
    return (
        at > seconds_of(page.since)
        and not (hurts and all(one["serves"] for one in clusters))
        and not _awaits_failback(status, page.regions[0])
        and all(one["serves"] or seconds_of(one["since"]) > at for one in clusters)
    )


def _place_fails(status: Status, page: PagingAlert) -> bool:
    """Whether the page is about one application in one cluster, and that still fails there."""
    return any(
        "failure" in place and page.subject == f"{row['name']}@{place['cluster']}"
        for row in status["applications"]
        if row["name"] in page.applications
        for place in row["clusters"]
    )


def _awaits_failback(status: Status, region: str) -> bool:
    away = {name for move in status.get("moves", ()) for name in move["clusters"]}
    return any(one["name"] in away for one in status["clusters"] if one["region"] == region)


def _last_failback(status: Status, region: str) -> RunRow | None:
    domains = {name for one in status["clusters"] if one["region"] == region for name in domains_of(one)}
    done = (
        run for run in reversed(status["runs"]) if (run["run_kind"], run["state"]) == ("failback", "done")
    )
    return next((run for run in done if run["domain"] in domains), None)
