"""Chooses the tasks and suggested commands that `failover status` and the live page show, without duplicates.

A command that cannot run yet is shown with what it waits for, or with the role that it needs.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from failover.model.text import join_abbreviated
from failover.model.user import Role, User
from failover.model.values import value_type
from failover.status.condition import Condition, Shown
from failover.status.conditions import SEVERITIES
from failover.status.document import Status
from failover.status.failback_readiness import ack_reasons, failback_wait_reason
from failover.status.headline import headline_of
from failover.status.of_etcd import local_copy_problem
from failover.status.outages import UNFINISHED_STATES
from failover.status.suspension_rows import (
    ADDRESS_RUN_KINDS,
    BACKGROUND_RUN_KINDS,
)

MOVE_COMMANDS = frozenset({"evacuate", "drain", "failback", "sync", "rebalance", "dns repair"})
WRITER_COMMANDS = frozenset({"database switch", "database promote"})
OBJECT_COMMANDS = frozenset({"deploy", "prune", "delete", "dns adopt"})
"""With `MOVE_COMMANDS`, the commands that start a run."""
RUN_COMMANDS = frozenset({"approve", "resume-run", "abort"})
STEP_COMMANDS = frozenset({"step retry", "step skip", "step confirm"})
FLEET_COMMAND_ROLES = {
    **dict.fromkeys(("resume", "ack", "cordon", "uncordon", "notify test"), Role.RESPONDER),
    **dict.fromkeys(
        ("store detach", "store attach", "dns release", "dns prepare", "policy push"), Role.ADMIN
    ),
}
"""Fleet-wide commands with their lowest role. A user who is limited to some applications may not run them."""
ROLES = {
    **dict.fromkeys(MOVE_COMMANDS | RUN_COMMANDS | WRITER_COMMANDS | STEP_COMMANDS, Role.RESPONDER),
    "database rejoin": Role.ADMIN,
    **dict.fromkeys(OBJECT_COMMANDS, Role.ADMIN),
    **FLEET_COMMAND_ROLES,
}
"""The lowest role for each command that changes something."""
MOVING_KINDS = (
    "evacuation",
    "steering",
    "drain",
    "failback",
    "rebalance",
    "repair",
    "sync",
    "switch",
    "fencing",
    "owed-steps",
    *ADDRESS_RUN_KINDS,
)
"""The kinds of run that a responder may approve and resume."""
GROUPS = ("database", "dns", "notify", "step", "store", "policy")


@value_type
class Task:
    """A task for the operator. `commands` can run now, in this order.

    `later` is shown below them. It says why an `ack` is needed, and when, or by whom, each other command can run.
    """

    condition: Condition
    commands: tuple[str, ...] = ()
    later: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SuggestedCommand:
    """A suggested command. `unless` is what it waits for, such as `from 12:00:30 UTC`, or "" if the guards allow it now."""

    command: str
    unless: str
    overrides: str = ""
    """The options to append, with which a refused command runs."""

    @property
    def sentence(self) -> str:
        return f"Only {self.unless}: `{self.command}{self.overrides}`"


def suggest_commands(
    status: Status, commands: Iterable[str], now: float, user: User | None = None
) -> list[SuggestedCommand]:
    """Returns a suggestion for each distinct command, preceded by its prerequisite commands."""
    found = (one for command in commands for one in _with_prerequisites(status, command, now, user))
    return list({one.command: one for one in found}.values())


def tasks_of(status: Status, conditions: Sequence[Condition], now: float, user: User | None) -> list[Task]:
    """Returns the tasks, pages first. `user` is None if no role applies.

    Tasks with the same commands are grouped, and only the last in a group lists the commands.
    """
    groups: dict[object, list[Condition]] = {}
    tasks = (one for one in without_repeats(status, conditions) if one.shown is Shown.TASK)
    for one in sorted(tasks, key=lambda one: (SEVERITIES.index(one.severity), _only_explains(one))):
        groups.setdefault(one.commands or one.key, []).append(one)
    found, seen = list[Task](), set[str]()
    for *others, last in groups.values():
        offers = [
            one for one in suggest_commands(status, last.commands, now, user) if one.command not in seen
        ]
        seen.update(one.command for one in offers)
        found += [Task(condition=one) for one in others]
        commands = tuple(one.command for one in offers if not one.unless)
        found.append(
            Task(
                condition=last,
                commands=commands,
                later=(*ack_reasons(status, commands, now), *(one.sentence for one in offers if one.unless)),
            )
        )
    return found


def _only_explains(condition: Condition) -> bool:
    """A page that offers no remedy comes after those that do."""
    verbs = [command.split()[1:2] for command in condition.commands]
    return condition.severity is SEVERITIES[0] and verbs == [["explain"]]


def without_repeats(status: Status, conditions: Sequence[Condition]) -> list[Condition]:
    """Drops conditions whose whole sentence already appears in the headline or in an earlier condition."""
    headline, found = headline_of(status, conditions)[1].lower(), dict[object, Condition]()
    for one in conditions:
        words = one.sentence.lower().rstrip(".")
        if one.commands or one.shown is Shown.NOWHERE:
            found[one.key] = one
        elif words not in headline:
            found.setdefault(words, one)
    return list(found.values())


def _with_prerequisites(
    status: Status, command: str, now: float, user: User | None
) -> list[SuggestedCommand]:
    """Returns a command's prerequisites and then the command itself."""
    program, *words = command.split()
    count = 2 if words and words[0] in GROUPS else 1
    verb, rest = " ".join(words[:count]), words[count:]
    if program != "failover" or verb not in ROLES or "--dry-run" in rest:
        return [SuggestedCommand(command, "")]
    applications = _applications(status, verb, rest)
    waits, acks = _unmet_precondition(status, verb, rest, applications), list[str]()
    if verb == "failback" and not waits:
        waits, acks = failback_wait_reason(
            status,
            rest[0],
            now,
            may_ack=not _unmet_permission(status, user, "ack", (), set()),
            skips_stable="not-stable" in rest[1:],
        )
    permission = _unmet_permission(status, user, verb, rest, applications)
    overrides = ""
    if not waits and (why := status.get("refused_commands", {}).get(command)):
        waits = f"once its refusal ends ({why})"
        if not permission and (rules := status.get("needed_overrides", {}).get(command)):
            waits = f"if you accept the risk ({why})"
            overrides = "".join(f" --override {one}" for one in rules)
    unless = ", and ".join(filter(None, (waits, permission)))
    return [
        *(SuggestedCommand(one, "") for one in acks if not unless),
        SuggestedCommand(command, unless, overrides),
    ]


def _applications(status: Status, verb: str, rest: Sequence[str]) -> set[str]:
    """Returns the applications that a command names, directly or through a run, database or failback. Empty if unknown."""
    if verb in RUN_COMMANDS:
        return {name for run in status["runs"] if run["id"] in rest for name in run["applications"]}
    if verb in STEP_COMMANDS:
        return {rest[0]}
    if verb.startswith("database"):
        return {
            name
            for one in status.get("databases", ())
            if one["name"] == rest[0]
            for name in one["applications"]
        }
    if verb == "failback":
        return {
            name
            for move in status.get("moves", ())
            if move["domain"] in rest
            for name in move["applications"]
        }
    return {one["name"] for one in status["applications"]}.intersection(rest)


def _unmet_permission(
    status: Status, user: User | None, verb: str, rest: Sequence[str], applications: set[str]
) -> str:
    """Returns who may run the command, such as `for the role admin`, or "" if `user` may."""
    if user is None:
        return ""
    kinds = [run["run_kind"] for run in status["runs"] if run["id"] in rest]
    of_objects = verb in ("approve", "resume-run") and any(kind not in MOVING_KINDS for kind in kinds)
    role = Role.ADMIN if of_objects or "--discard" in rest else ROLES[verb]
    if not user.role.includes(role):
        return f"for the role {role}"
    if not user.applications:
        return ""
    if verb in FLEET_COMMAND_ROLES:
        return f"for a user with the role {role} and access to all applications"
    others = applications.difference(user.applications)
    own_part = verb == "failback" and others != applications  # the controller narrows it to the user's own
    return f"for a user who may change {join_abbreviated(sorted(others))}" if others and not own_part else ""


def _unmet_precondition(status: Status, verb: str, rest: Sequence[str], applications: set[str]) -> str:
    """Returns what the command must wait for, such as `once the store can be written`, or "" if nothing blocks it."""
    if local_copy_problem(status, 0.0):
        return "" if verb.startswith("store") else "once the store can be written"
    if verb not in MOVE_COMMANDS | OBJECT_COMMANDS:
        return ""
    if status["doubt"]:
        return "once an operator has reviewed the fleet and accepted the unverified journal"
    for run in status["runs"] if "busy" not in rest and verb not in ("evacuate", "drain") else ():
        if (
            run["state"] in UNFINISHED_STATES
            and run["run_kind"] not in BACKGROUND_RUN_KINDS
            and applications & set(run["applications"])
        ):
            return f"once run {run['id']} has ended"
    if verb in ("failback", "prune") and (zones := _unreadable_zones(status, applications)):
        return f"once zone {join_abbreviated(zones)} can be read"
    return ""


def _unreadable_zones(status: Status, applications: set[str]) -> list[str]:
    used = {
        record["zone"]
        for one in status["applications"]
        if one["name"] in applications
        for record in one["records"]
    }
    return [one["name"] for one in status["zones"] if one["name"] in used and not one["readable"]]
