"""Entries of the journal as a person follows them."""

import re

from failover.cli.views.journal_text import JournalFormatter


def test_what_resolvers_gave_is_told_in_one_line() -> None:
    answers = [{"matches": True}, {"matches": False}]
    row = {"run": "run-1", "entry": {"kind": "resolvers-asked", "step": "records:shop", "answers": answers}}
    told = JournalFormatter(lambda run: [])
    assert re.fullmatch(r"a step: 1 of 2 resolvers .*after the old TTL.*", told.progress(row))


def test_objects_and_the_deploy_that_brings_them_are_told_by_their_names() -> None:
    namespace = {"group": "", "kind": "Namespace", "namespace": "", "name": "web"}
    step = {"id": "object:web", "kind": "object", "cluster": "north-1", "object": namespace, "uid": ""}
    plan = {
        "run_kind": "deploy",
        "domain": {"kind": "fleet", "name": "lab"},
        "applications": [{"application": "web"}],
        "steps": [step],
        "overrides": [],
    }
    opened = {"kind": "run-opened", "plan": plan, "approved": True, "actor": "ada", "reason": ""}
    effect = {"kind": "effect", "step": "object:web", "result": "applied", "after": "created"}
    refused = {**effect, "result": "rejected", "detail": "quota exceeded", "not_before": None}
    done = {"kind": "step-done", "step": "object:web", "note": "created", "verification": None}
    told = JournalFormatter(lambda run: [])
    assert [told.progress({"run": "run-1", "entry": entry}) for entry in (opened, effect, done, refused)] == [
        "run run-1 opened by ada: deploy of web",
        "north-1: Namespace/web created",
        "",
        "north-1: create Namespace/web: rejected: quota exceeded",
    ]
