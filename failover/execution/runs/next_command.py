"""Builds the `failover` command line that requests a given plan."""

import shlex
from collections.abc import Collection, Iterable

from failover.model import api
from failover.model.plan import Plan, RunKind
from failover.model.reasons import ACCEPT_LOSS, DISCARD
from failover.model.text import exact_duration

COMMANDS = {
    RunKind.EVACUATION: "evacuate",
    RunKind.DRAIN: "drain",
    RunKind.FAILBACK: "failback",
    RunKind.ADDRESS_RESTORE: "failback",
    RunKind.REBALANCE: "rebalance",
    RunKind.REPAIR: "dns repair",
    RunKind.ADOPTION: "dns adopt",
    RunKind.DEPLOY: "deploy",
    RunKind.SYNC: "sync",
    RunKind.DELETION: "delete",
    RunKind.PRUNE: "prune",
    RunKind.HANDOVER: "delete --orphan",
}

FLAGS = {"soak": "--all-at-once", "data": "--with-data", "not-ours": "--adopt"}
"""The safety rules that have a dedicated flag, instead of `--override RULE`."""


def command_line(kind: RunKind, domain: str, applications: Iterable[str], options: Iterable[str] = ()) -> str:
    """The command as it is typed: `failover evacuate west --application shop`. A prune with a `domain` empties a cluster."""
    if kind is RunKind.SUSPENSION:
        return "failover sync"
    if kind is RunKind.OWED_STEPS:
        return "failover step list"
    if kind.about_database:
        verb = (
            "rejoin"
            if kind is RunKind.REJOIN
            else "promote"
            if "--accept-loss" in (options := list(options))
            else "switch"
        )
        return shlex.join(["failover", "database", verb, domain.removeprefix("database/"), *options])
    words = ["failover", *COMMANDS.get(kind, "evacuate").split()]
    if kind is RunKind.PRUNE and domain:
        words = ["failover", "unjoin", domain.removeprefix("cluster/"), "--cascade"]
    elif kind.about_applications:
        words += applications
    else:
        words += [] if kind is RunKind.REBALANCE else [domain]
        words += (word for name in applications for word in ("--application", name))
    return shlex.join([*words, *options])


def connection_options(asked: Plan | api.Planning) -> list[str]:
    """The options about open connections that a command needs to ask for the same move again."""
    if asked.keep_running:
        return ["--keep-running"]
    seconds = asked.connection_drain_s
    return [] if seconds is None else ["--connection-drain", exact_duration(seconds)]


def volume_options(plan: Plan, applications: Collection[str], codes: Iterable[str]) -> list[str]:
    """The volume flags with which these applications were planned, or that the refusals `codes` ask for."""
    if plan.run_kind.about_database:
        return []
    moves = [move for part in plan.applications if part.application in applications for move in part.volumes]
    needed = {
        *codes,
        *(ACCEPT_LOSS for move in moves if move.backup),
        *(DISCARD for move in moves if move.discards),
    }
    possible = (ACCEPT_LOSS, DISCARD) if plan.run_kind.answers_loss else (DISCARD,)
    return [f"--{flag}" for flag in possible if flag in needed]


def override_options(kind: RunKind, rules: Iterable[str]) -> list[str]:
    """The options that override these rules: a rule's own flag where the command has it."""
    flags = ("soak", "not-ours") if kind is RunKind.DEPLOY else ("data",) if kind.removes_objects else ()
    return [word for rule in rules for word in ([FLAGS[rule]] if rule in flags else ["--override", rule])]
