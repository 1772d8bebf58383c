"""Turns journal entries into the sentences of `failover audit show` and of a run's progress: who changed what, where and why.

A run carries out the steps of a plan. For each change, the journal has an `intent` entry from before the change was sent, and
an `effect` entry with the result. A fence is a marker in a cluster or DNS zone that rejects leaders with an older number
(epoch).
"""

from collections.abc import Callable, Sequence
from typing import Any

from failover.cli.views.object_names import object_name
from failover.model.command_words import command_sentence
from failover.model.drills import DRILLS
from failover.model.reasons import OPEN_CONNECTIONS
from failover.model.records import PROXIED, label_of
from failover.model.text import ToldErrors, exact_duration, join_abbreviated, run_kind_text

Row = dict[str, Any]
"""An entry as the store's reader gives it; `entry` is the event."""
SUCCESS_RESULTS = ("applied", "unchanged")


class JournalFormatter:
    """Formats journal entries. Remembers each run's steps, so that a change can name its cluster and workload.

    `entries_of`: fetches a run's entries when the formatter has missed the start of that run.
    """

    def __init__(self, entries_of: Callable[[str], Sequence[Row]]) -> None:
        self._entries_of = entries_of
        self._steps: dict[str, dict[str, Row]] = {}
        self._actors: dict[str, str] = {}
        self._errors = ToldErrors()

    def progress(self, row: Row) -> str:
        """Return a progress line for the entry, or "" for bookkeeping and for an error that was shown before."""
        kind, event = row["entry"]["kind"], row["entry"]
        step = self._step(row)
        if kind == "step-failed" or (kind == "effect" and event["result"] not in SUCCESS_RESULTS):
            return self._error(event, step)
        if kind == "effect" and step.get("kind") == "team-step":
            return (
                f"{step_text(step)} is running, for at most {exact_duration(step['definition']['timeout_s'])}"
            )
        if kind == "effect" and _is_fence(step):
            return ""
        if kind == "run-closed" and event["state"] in ("partial", "failed"):
            return f"run {row['run']}: {event['state']}"
        stays = step.get("action") and not event.get("forgets")  # an object that should have gone
        quiet = kind == "intent" or (
            kind == "step-done"
            and step.get("kind") in ("scale", "object", "database", "restart")
            and not stays
        )
        if quiet or (kind == "step-done" and not event["note"] and not event.get("verification")):
            return ""
        return self.sentence(row)

    def _error(self, event: Row, step: Row) -> str:
        about = step_text(step)
        if step.get("kind") == "change-records":
            about = f"DNS change of {join_abbreviated((one['after']['name'].rstrip('.') for one in step['changes']), 2)}"
        if event["kind"] == "effect":
            said, error = f"{about}: {event['result']}", event["detail"]
        elif event["refusal"]["code"] != "needed-step-failed":
            said, error = f"{about} failed", event["refusal"]["sentence"]
        else:
            return ""
        if step.get("kind") == "team-step" and event["kind"] == "step-failed":  # each attempt is news
            return f"{said}: {error}"
        news = self._errors.news(about, error)
        return "" if news is None else f"{said}{news}{'; trying again' if event.get('not_before') else ''}"

    def has_team_steps(self, run: str) -> bool:
        return any(step["kind"] == "team-step" for step in self._steps.get(run, {}).values())

    def sentence(self, row: Row) -> str:
        """One line for any entry."""
        event = row["entry"]
        sentence_of = _SENTENCES.get(event["kind"])
        return sentence_of(row, event, self._step(row)) if sentence_of is not None else str(event["kind"])

    def actor(self, row: Row) -> str:
        """The entry's actor: a person or automation. A run's changes count for the actor of the run."""
        event = row["entry"]
        self._step(row)
        named = event.get("actor") or event.get("holder") or event.get("schedule")
        return str(named or self._actors.get(row["run"], ""))

    def _step(self, row: Row) -> Row:
        """The step that an entry is about, {} for none."""
        run, event = row["run"], row["entry"]
        if run not in ("", DRILLS) and run not in self._steps and event["kind"] != "run-opened":
            self._steps[run] = {}
            for earlier in self._entries_of(run):
                self._remember_steps(earlier)
        self._remember_steps(row)
        step = event["intent"]["step"] if event["kind"] == "intent" else event.get("step", "")
        return self._steps.get(run, {}).get(step, {"id": step})

    def _remember_steps(self, row: Row) -> None:
        event = row["entry"]
        if event["kind"] in ("run-opened", "run-widened"):
            known = self._steps.setdefault(row["run"], {})
            known.update({step["id"]: step for step in event["plan"]["steps"]})
        if event["kind"] == "run-opened":
            self._actors[row["run"]] = event["actor"]


def _failure_text(step: Any, refusal: Any) -> str:
    if refusal["code"] == OPEN_CONNECTIONS:  # nothing has failed, and the sentence says what stays
        return str(refusal["sentence"])
    return f"{step_text(step)} failed: {refusal['sentence']}"


def step_text(step: Row) -> str:
    """A step in words: `south-1: deployment/shop/web replicas 6 -> 9`."""
    kind = step.get("kind")
    if kind == "scale":
        word = "replicas" if step["field"] == "replicas" else "minReplicas"
        return f"{step['cluster']}: {workload(step['workload'])} {word} {step['before']} -> {step['after']}"
    if kind == "object":
        word = step.get("action") or ("change" if step["uid"] else "create")
        return f"{step['cluster']}: {word} {object_name(step['object'])}"
    if kind == "change-records":
        return f"zone {step['zone']}: " + "; ".join(record_change(item) for item in step["changes"])
    if kind == "prove-gone":
        return f"{step['cluster']}: {workload(step['workload'])} is gone"
    if kind == "wait-object":
        return f"{step['cluster']}: wait for {object_name(step['object'])}"
    if kind == "dry-run":
        return f"{step['cluster']}: dry run of the remaining objects of {step['application']}"
    if kind == "team-step":
        return f"{step['cluster']}: step {step['definition']['name']} of {step['move']['application']}"
    if kind is not None:
        return f"{step['application']}: {step['reason']}"
    return f"{step['id'].removeprefix('fence/')}: fence" if _is_fence(step) else "a step"


def _is_fence(step: Row) -> bool:
    return str(step["id"]).startswith("fence/")


def step_subject(step: Row) -> str:
    """The kind of a step and where it acts, for a table: `scale shop in south-1`."""
    place = step.get("cluster") or step.get("zone")
    return f"{step['kind']} {step['application']}{f' in {place}' if place else ''}"


def workload(ref: Row) -> str:
    """Format a workload reference, such as `deployment/shop/web`."""
    return f"{ref['object_kind'].lower()}/{ref['namespace']}/{ref['name']}"


def _object_done(step: Row, done: str) -> str:
    """Describe a completed object step, such as `north-1: Namespace/web created`."""
    return f"{step['cluster']}: {object_name(step['object'])} {done}"


def plan_title(plan: Row) -> str:
    """Return a plan's title, such as `evacuation of region/north` or `deploy of web`."""
    from failover.model.overloads import rise_text
    from failover.model.plan import subject_of

    domain = f"{plan['domain']['kind']}/{plan['domain']['name']}"
    rows = (row for part in plan["applications"] for row in part.get("placements", ()))
    if rise := rise_text(row.get("rule", "") for row in rows):
        return f"{rise} in {domain}"
    names = [part["application"] for part in plan["applications"]]
    return f"{run_kind_text(plan['run_kind'])} of {subject_of(plan['run_kind'], domain, names)}"


def record_change(change: Row) -> str:
    """Format a record change, with any weights: `shop.example. A: 192.0.2.1, 192.0.2.2 -> 192.0.2.2`."""
    before = _values(change["before"]) if change["before"] else "(none)"
    after = change["after"]
    return f"{label_of(after['name'], after['record_type'])}: {before} -> {_values(after)}"


def _values(held: Row) -> str:
    weights = held.get("weights") or ()
    if not weights:
        return ", ".join(held["values"])
    if held.get("has_dials"):
        return ", ".join(f"{value} (dial {w:g} %)" for value, w in zip(held["values"], weights, strict=True))
    if held.get("routing", "weighted") != "weighted":
        return ", ".join(
            f"{value} ({'on' if w else 'off'})" for value, w in zip(held["values"], weights, strict=True)
        )
    return ", ".join(f"{value} (weight {w:g})" for value, w in zip(held["values"], weights, strict=True))


def overriding(rules: Sequence[str]) -> str:
    """Return a suffix such as ` overriding capacity-floor, cordoned`, or "" if no rule was overridden."""
    return f" overriding {', '.join(rules)}" if rules else ""


def _reason_suffix(text: str) -> str:
    return f": {text}" if text else ""


def _describe_run_opened(row: Row, event: Row, _: Row) -> str:
    plan = event["plan"]
    if event.get("carried"):
        return f"run {row['run']} continues the {plan_title(plan)} for {_part_names(plan)}"
    waits = "" if event["approved"] else ", waits for approval"
    done = f"{plan_title(plan)}{overriding(plan['overrides'])}{waits}"
    return f"run {row['run']} opened by {event['actor']}: {done}{_reason_suffix(event['reason'])}"


def _part_names(plan: Row) -> str:
    return join_abbreviated(part["application"] for part in plan["applications"])


def _describe_decision(row: Row, event: Row, step: Row) -> str:
    del row
    if event["actor"] == "automation":
        return f"{step_text(step)} begins anew{_reason_suffix(event['reason'])}"
    verb = {"retry": "retried", "skip": "skipped", "confirm": "confirmed"}[event["decision"]]
    return f"{step_text(step)} {verb} by {event['actor']}{_reason_suffix(event['reason'])}"


def _describe_intent(row: Row, event: Row, step: Row) -> str:
    del row
    intent = event["intent"]
    if (change := intent["change"])["kind"] == "step-job":
        return f"{step_text(step)}: about to create Job {change['template']['namespace']}/{change['name']}"
    return (
        f"about to apply {step_text(step)}{overriding(intent['overrides'])}{_reason_suffix(intent['reason'])}"
    )


def _describe_effect(row: Row, event: Row, step: Row) -> str:
    about = step_text(step)
    if step.get("kind") == "object" and event["result"] in SUCCESS_RESULTS:
        return _object_done(step, event["after"])
    if step.get("kind") == "team-step" and event["result"] in SUCCESS_RESULTS:
        return f"{about}: its Job exists"
    if _is_fence(step):
        about += f" raised to epoch {row['epoch']}"
    if event["result"] in SUCCESS_RESULTS:
        return about + (" (already up to date)" if event["result"] == "unchanged" else "")
    again = f"; tries again at {event['not_before'][11:19]} UTC" if event["not_before"] else ""
    return f"{about}: {event['result']}{_reason_suffix(event['detail'])}{again}"


def _describe_step_done(row: Row, event: Row, step: Row) -> str:
    del row
    if event.get("verification"):
        servers = event["verification"]["servers"]
        agree = sum(1 for item in servers if item["matches"])
        names = ", ".join(change["after"]["name"] for change in step.get("changes", ()))
        where = f"{agree} of {len(servers)} name servers"
        if any(item["server"] == PROXIED for item in servers):
            where = f"{agree - 1} of {len(servers) - 1} name servers; proxied DNS names were checked at the {PROXIED} only"
        if len(servers) == 1 and servers[0]["server"].endswith(" API"):
            where = f"the {servers[0]['server']}"
        return "; ".join(
            (f"{names or step_text(step)} read back at {where}", *event["verification"].get("unknown", ()))
        )
    if step.get("kind") == "wait":
        return f"{step['application']}: {event['note']}: {step['reason']}"
    if step.get("kind") == "object":
        return _object_done(step, event["note"])
    if step.get("kind") == "wait-served":
        return f"{step['served']} in {step['cluster']}: {event['note']}"
    if step.get("kind") in ("wait-ready", "wait-database"):
        return f"{step['application']}: {event['note']}"
    return f"{step_text(step)}{_reason_suffix(event['note'])}"


def _describe_resolvers(row: Row, event: Row, step: Row) -> str:
    del row
    giving = sum(1 for item in event["answers"] if item["matches"])
    names = ", ".join(change["after"]["name"] for change in step.get("changes", ()))
    return (
        f"{names or step_text(step)}: {giving} of {len(event['answers'])} resolvers "
        "gave the new answer after the old TTL had expired"
    )


def _describe_user_command(row: Row, event: Row, step: Row) -> str:
    del row, step
    return command_sentence(event["actor"], event["verb"], event["target"], event["reason"])


def _describe_drill_start(row: Row, event: Row, step: Row) -> str:
    del row, step
    what = f"{event['domain']}, how: {event['drill']['how']}"
    return f"drill {event['id']} requested by {event['actor']} ({what}){_reason_suffix(event['reason'])}"


def _recoveries(event: Row) -> str:
    """Format recovery times, such as `shop served elsewhere after 12.5 s, ledger unknown`."""
    return (
        join_abbreviated(
            f"{one['application']} unknown"
            if one["seconds"] is None
            else f"{one['application']} served elsewhere after {'at most ' * one['at_most']}{one['seconds']:g} s"
            for one in event["recoveries"]
        )
        or "recovery time was not measured, because no application has a DNS name"
    )


_SENTENCES: dict[str, Callable[[Row, Row, Row], str]] = {
    "run-opened": _describe_run_opened,
    "run-approved": lambda row, event, step: (
        f"approved by {event['actor']}: {event.get('reason', '')}".rstrip(": ")
    ),
    "run-widened": lambda row, event, step: f"plan extended: {event['reason']}",
    "run-narrowed": lambda row, event, step: (
        f"the applications that wait for a person continue in run {event['rest']}"
    ),
    "step-decided": _describe_decision,
    "intent": _describe_intent,
    "effect": _describe_effect,
    "step-done": _describe_step_done,
    "resolvers-asked": _describe_resolvers,
    "step-failed": lambda row, event, step: _failure_text(step, event["refusal"]),
    "run-halted": lambda row, event, step: f"halted: {event['refusal']['sentence']}",
    "run-resumed": lambda row, event, step: f"resumed by {event['actor']}",
    "abort-requested": lambda row, event, step: (
        f"abort requested by {event['actor']}{_reason_suffix(event['reason'])}"
    ),
    "run-closed": lambda row, event, step: f"{event['state']}: {event['sentence']}",
    "person-said": _describe_user_command,
    "baselines-recovered": lambda row, event, step: str(event["sentence"]),
    "member-rejoined": lambda row, event, step: str(event["sentence"]),
    "request-answered": lambda row, event, step: f"answered {event['verb']} request {event['request']}",
    "leader-changed": lambda row, event, step: (
        f"{event['holder']} became the leader with epoch {event['epoch']}"
    ),
    "policy-loaded": lambda row, event, step: (
        f"policy {event['generation']} in force, replacing {event['previous']}"
    ),
    "job-finished": lambda row, event, step: (
        f"schedule {event['schedule']}: {event['result']}{_reason_suffix(event['sentence'])}"
    ),
    "drill-began": _describe_drill_start,
    "drill-measured": lambda row, event, step: (
        f"drill {event['id']} measured: {_recoveries(event)}"
        if "standbys" not in event
        else f"drill {event['id']} has checked the standby"
    ),
    "drill-turned": lambda row, event, step: f"drill {event['id']} is failing back: {event['reason']}",
    "drill-ended": lambda row, event, step: f"drill {event['id']} {event['outcome']}: {event['sentence']}",
    "incident-measured": lambda row, event, step: f"run {event['run']} measured: {_recoveries(event)}",
    "clock-jumped": lambda row, event, step: f"the wall clock jumped by {event['by_s']:+.1f} s",
}
