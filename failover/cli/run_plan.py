"""Implements the steps that commands such as `evacuate` and `deploy` share: request a plan, confirm it, start its run and follow
it.

In the controller's `answer`, `refusals` lists the safety rules that block the plan, and `missing_rights` the permissions that a
deploy lacks. `owes_more` means that a change is saved for clusters that are unreachable now. `alone` means that this process
did the work itself, without a controller.
"""

import json
import sys
import time
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.actions.follow_run import end_of_run, follow
from failover.cli.client.sending import command
from failover.cli.directories import Place, actor
from failover.cli.exit_codes import Stop
from failover.cli.named_folder import controller_reads_other_folder, warn_if_unused, warning_on_refusal
from failover.cli.policy_source import policy_of, secrets_for
from failover.cli.state_lock import unlock_state
from failover.cli.views.outcome import print_outcome
from failover.cli.views.plan import Row, domain_of, show_plan
from failover.model import api
from failover.model.text import one_line
from failover.store.reader import open_reader

NOTHING_CHANGED = "nothing was changed"
GRANT_READ_WITHIN_S = 5
PLANS_MAX = 10
"""Another run or a changing verdict can outdate a plan before it starts. A command makes at most this many plans."""
RUN_DEFAULTS = api.Planning(
    domain="", overrides=(), applications=(), moves=0, replace=(), cluster="", previous=False, strict=False
)
PLAN_DEFAULTS = api.Planning(
    domain="", overrides=(), applications=(), moves=0, replace=(), assume_down=(), looks=False
)
"""These fields are sent even if the command leaves them empty."""


def confirmed_name(plan: Row) -> str:
    """The name that a person types to confirm a plan: its domain, or the one application that it is about."""
    from failover.model.plan import RunKind

    parts = plan["applications"]
    one = len(parts) == 1 and RunKind(plan["run_kind"]).about_applications
    return str(parts[0]["application"]) if one else domain_of(plan)


def has_terminal() -> bool:
    """Whether a person can see a question and answer it."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def confirm(
    place: Place,
    name: str,
    *,
    yes: bool,
    if_declined: str = NOTHING_CHANGED,
    what: str = "carry out this plan",
) -> None:
    """Ask the user to confirm the action `what` by typing `name`. Without a terminal, `--yes` is required. Raises Stop.

    `if_declined`: tells the user what the command has changed if it stops here.
    """
    if yes:
        return
    if not has_terminal():
        raise Stop(
            exit_codes.USAGE, f"{if_declined}: there is no terminal to ask for confirmation; add --yes"
        )
    bare = name.rpartition("/")[2]
    if place.remote is not None:
        from failover.cli.client.remote import remote_of

        what += f" in fleet {one_line(remote_of(place.remote).hello['fleet'])}"
    sys.stderr.write(f"\nType {bare} to {what}, anything else to stop: ")
    sys.stderr.flush()
    try:
        typed = sys.stdin.readline().strip()
    except KeyboardInterrupt:
        raise Stop(exit_codes.INTERRUPTED, f"\nnot confirmed; {if_declined}") from None
    if typed not in (bare, name):
        raise Stop(exit_codes.ERROR, f"not confirmed; {if_declined}")


def move(
    place: Place,
    request: api.Planning,
    *,
    yes: bool,
    dry_run: bool = False,
    wait: bool = True,
    output: render.Format = render.Format.TABLE,
    if_declined: str = NOTHING_CHANGED,
    grant_by: str = "",
) -> int:
    """Plan, show, confirm and start a user's command, and follow the run to its end. Returns the exit code.

    `grant_by`: the kubeconfig used to grant a deploy's missing permissions first; "" for none.
    """
    request = api.Planning(**vars(RUN_DEFAULTS) | vars(request))
    if request.kind in ("deploy", "prune"):
        found = secrets_for(place, request.applications, compare=not request.previous)
        if found and request.kind == "deploy":
            request = api.Planning(**vars(request), secrets=found)
    try:
        # A command that waits for its person's answer holds up no other.
        with warning_on_refusal(place):
            answer = command(place, api.PLAN, request, read_only=dry_run, keeps_turn=yes)
        require_supported_options(request, answer)
        # Comparing policies takes time. A run that needs no confirmation starts first, and `finish` warns.
        if not yes or dry_run or answer["refusals"] or answer["empty"]:
            warn_if_unused(place)
        if (why := answer.get("not_permitted")) and not dry_run:
            raise Stop(exit_codes.REFUSED, f"refused, {NOTHING_CHANGED}: {one_line(why)}")
        if grant_by and answer.get("missing_rights"):
            from failover.cli.membership.grant import make_grants, plan_grants, show_grants

            grants = plan_grants(place, answer, grant_by, previous=request.previous)
            show_grants(grants, answer["notes"], output)
            if dry_run:
                render.data(answer, output)
                render.print_message(
                    "nothing was granted, because this is a dry run. The deploy's changes can "
                    "be shown only after these permissions are granted"
                )
                return exit_codes.DONE
            confirm(place, confirmed_name(answer["plan"]), yes=yes, what="grant these permissions")
            make_grants(grants)
            answer, if_declined = (
                _replan_after_grant(place, request),
                "the permissions remain granted, and nothing was deployed",
            )
        # Data loss is planned again only if the controller can hold the new plan to the first one's.
        plans_left = PLANS_MAX - 1 if yes and (not request.accept_loss or answer.get("accepted_loss")) else 0
        shows_last_only = yes and render.is_machine_format(output)  # a program expects one document
        try:
            while True:
                if not shows_last_only:
                    show_plan(answer, output)
                if (code := end_without_run(answer, request.kind, dry_run=dry_run)) is not None:
                    return code
                confirm(
                    place, request.domain or confirmed_name(answer["plan"]), yes=yes, if_declined=if_declined
                )
                if (started := start_plan(place, request, answer, may_replan=plans_left > 0)) is not None:
                    break
                answer, plans_left = _plan_again(place, request, answer), plans_left - 1
        finally:
            if shows_last_only:
                show_plan(answer, output)
        return finish(place, started, wait=wait, strict=request.strict)
    finally:
        unlock_state(place.state)


def start_plan(place: Place, request: api.Planning, answer: Row, *, may_replan: bool) -> Row | None:
    """Start the plan in `answer`. Returns None if it is out of date and the caller `may_replan`. Raises Stop."""
    confirmed = api.Starting(**vars(request), hash=answer["hash"], last_run=answer.get("last_run", ""))
    if accepted := answer.get("accepted_loss"):
        confirmed = api.Starting(**vars(confirmed), accepted_loss=accepted)
    try:
        return command(place, api.START, confirmed)
    except Stop as stop:
        if stop.rules != ("stale-plan",) or not may_replan:
            raise
    render.print_message(
        f"the fleet has changed since this plan was made, so the {request.kind} is planned again"
    )
    return None


def _plan_again(place: Place, request: api.Planning, stale: Row) -> Row:
    """A promotion keeps the loss that was accepted first. Raises Stop if a deploy would now roll out another version."""
    answer = command(place, api.PLAN, request, keeps_turn=True)
    require_supported_options(request, answer)
    versions = {one["application"]: one.get("release") for one in stale["plan"]["applications"]}
    for part in answer["plan"]["applications"] if request.kind == "deploy" else ():
        name, now = part["application"], part.get("release")
        if now and (was := versions.get(name)) and now != was:
            sentence = f"nothing was deployed, because the version for {name} has changed from {was} to {now} meanwhile"
            raise Stop(exit_codes.REFUSED, sentence)
    if not request.accept_loss:
        return answer
    if "accepted_loss" not in answer:
        raise Stop(exit_codes.REFUSED, f"{NOTHING_CHANGED}: an older controller leads now; review a new plan")
    return {**answer, "accepted_loss": stale["accepted_loss"]}


def end_without_run(answer: Row, kind: str, *, dry_run: bool) -> int | None:
    """Print the outcome of a refused, empty or dry-run plan, and return the exit code. Returns None if a run should start."""
    if answer["refusals"]:
        if answer.get("missing_rights") and "expected_outcome" in answer:
            print_outcome(answer["expected_outcome"])
        return exit_codes.REFUSED
    if kind == "sync" and dry_run:
        differs = not answer["empty"] or answer["expected_outcome"]["missing"]
        return exit_codes.CHANGES_PENDING if differs else exit_codes.DONE
    if answer["empty"] and (dry_run or not answer.get("owes_more")):
        return print_outcome(answer["expected_outcome"]) if "expected_outcome" in answer else exit_codes.DONE
    if dry_run:
        if "expected_outcome" in answer:
            print_outcome(
                {**answer["expected_outcome"], "warnings": [], "next_command": ""}, head="would stay missing"
            )
        return exit_codes.DONE
    return None


def _replan_after_grant(place: Place, request: api.Planning) -> Row:
    """Plan again, retrying briefly until the API servers honour the new permissions."""
    for _ in range(GRANT_READ_WITHIN_S):
        answer = command(place, api.PLAN, request)
        if not answer.get("missing_rights"):
            break
        time.sleep(1.0)
    return answer


def plan_only(place: Place, request: api.Planning, *, by_named_folder: bool = False) -> dict[str, Any]:
    """Request a plan for display only, without taking the lease from a controller.

    `by_named_folder`: plan in this process if `--policies` names another folder than the local controller's.
    """
    request = api.Planning(**vars(PLAN_DEFAULTS) | vars(request))
    if request.looks and (found := secrets_for(place, request.applications, compare=True, only_warn=True)):
        request = api.Planning(**vars(request), secrets=found)
    if by_named_folder and place.named and place.has_folder and controller_reads_other_folder(place):
        from failover.cli.without_controller import run_standalone
        from failover.controller.state.caller import Caller

        render.print_message(
            f"planning by the policy in {place.policies}, which is not the controller's, with probes from this machine"
        )
        return run_standalone(place, api.PLAN, request, Caller(actor=actor()), after=0)
    with warning_on_refusal(place):
        answer = command(place, api.PLAN, request, read_only=True)
    warn_if_unused(place)
    require_supported_options(request, answer)
    return answer


def require_supported_options(request: api.Planning, answer: Row) -> None:
    """Raises Stop if the plan lacks an option of the request. On its local socket, an older controller skips unknown fields."""
    for field, flag in (("connection_drain_s", "--connection-drain"), ("keep_running", "--keep-running")):
        if field in vars(request) and answer["plan"].get(field) != vars(request)[field]:
            raise Stop(
                exit_codes.USAGE,
                f"{NOTHING_CHANGED}: the controller is older than this command and does not know {flag}; upgrade it",
            )


def plan_of_run(place: Place, name: str) -> dict[str, Any]:
    """Return a run's plan from the journal, with its status row. The blast radius requires a valid policy."""
    from failover.cli.actions.history import entries_about, find_run
    from failover.controller.status.run_rows import run_row
    from failover.model.errors import PolicyError
    from failover.planner import blast_radius

    run = find_run(entries_about(place, name), name)
    try:
        radius = list(blast_radius(run.plan, policy_of(place).policy))
    except PolicyError:
        radius = ["the policy files are invalid, so the blast radius of this plan is unknown"]
    return {
        "plan": json.loads(run.plan.to_json()),
        "hash": run.plan.hash,
        "empty": run.plan.is_empty,
        "refusals": [],
        "blast_radius": radius,
        "run": run_row(run),
    }


def finish(
    place: Place, answer: Row, *, wait: bool, verb: str = "", after: int = 0, strict: bool = False
) -> int:
    """Follow a command's run, or print its result if it ran in this process. Returns the exit code."""
    warn_if_unused(place)
    run, planned = answer.get("run"), answer.get("expected_outcome")
    if not run:
        if answer.get("owes_more"):
            render.print_message(
                "no cluster is changed now. The change is saved, and stays pending for each cluster that cannot take it yet"
            )
        elif planned is None or not planned["missing"]:
            render.print_message("nothing to do")
        return print_outcome(planned) if planned is not None else exit_codes.DONE
    if answer.get("alone"):
        with open_reader(place.state) as reader:
            return end_of_run(reader, run, verb=verb, strict=strict)
    if not after:
        render.print_message(f"run {run} started")
    if wait:
        return follow(place, run, after=after, verb=verb, strict=strict)
    return print_outcome(planned, head="will stay missing") if planned is not None else exit_codes.DONE
