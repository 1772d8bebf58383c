"""Implements `failover app`, with which a team deploys its own application from its own repository.

A push sends the application's document and manifests to the controller as a new numbered revision, leaving the rest of the
policy unchanged. A deploy then rolls that revision out to the clusters.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from failover.cli import exit_codes, render
from failover.cli.actions.follow_run import follow
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.policy_source import fetch_policy, is_admin, read_team_push
from failover.cli.refusals import stop_for
from failover.cli.run_plan import PLANS_MAX, confirm, end_without_run, finish, plan_of_run, start_plan
from failover.cli.views.plan import show_plan
from failover.cli.views.policy_diff import PolicyChange, changes_between, show_changes, with_consequences
from failover.model import api
from failover.model.codec import from_plain, to_plain
from failover.model.errors import Refused
from failover.policy.bundle import Bundle, without_secret_digests
from failover.policy.confinement import load_bundle
from failover.policy.teams.push import TeamPush
from failover.policy.teams.repository import secret_bodies
from failover.policy.teams.review import accept, application_bundle, team_named


@dataclass(frozen=True, slots=True, kw_only=True)
class TeamDeploy:
    """A push and its deploy. `request` holds the options of the deploy. The public methods return the exit code."""

    place: Place
    request: api.Planning
    yes: bool
    dry_run: bool
    wait: bool
    output: render.Format

    def from_repository(self, path: Path) -> int:
        push = read_team_push(self.place, path)
        pushing = api.PushingApplication(
            application=push.application, push=to_plain(push), reason=self.request.reason
        )
        return self._push_and_deploy(pushing, secret_bodies(push))

    def from_revision(self, application: str, number: int) -> int:
        """Push and deploy an earlier revision. `number` 0 means the revision before the latest."""
        earlier = [row["number"] for row in _revisions(self.place, application)[:-1] if not row["undone"]]
        if not number and not earlier:
            raise Stop(
                exit_codes.USAGE,
                f"cannot roll back application {application}: its team has pushed no earlier revision to go back to",
            )
        number = number or earlier[-1]
        reason = f"back to revision {number}: {self.request.reason}".removesuffix(": ")[: api.REASON_MAX]
        render.print_message(f"{application} goes back to revision {number}")
        return self._push_and_deploy(
            api.PushingApplication(application=application, revision=number, reason=reason), ()
        )

    def _push_and_deploy(self, pushing: api.PushingApplication, secrets: Sequence[str]) -> int:
        name = pushing.application
        checked = command(self.place, api.APP_CHECK, pushing, read_only=True)
        changes = _changes(checked)
        if self.dry_run or not render.is_machine_format(self.output):
            show_changes(changes, self.output)
        if self.dry_run:
            return exit_codes.DONE
        if changes:
            confirm(self.place, name, yes=self.yes, what="push this application")
        pushed = command(self.place, api.APP_PUSH, replace(pushing, base=checked["base"]))
        revision = f"revision {pushed['revision']} of {name}"
        render.print_message(
            f"{revision} {'was pushed before' if pushed['revision'] == checked['base'] else 'is pushed'}"
        )
        fields: dict[str, Any] = {"applications": [name], "secrets": secrets, "reason": pushing.reason}
        code = exit_codes.ERROR
        try:
            code = self._deploy(api.Planning(**vars(self.request) | fields), pushed["version"])
        finally:
            if code != exit_codes.DONE:
                render.print_message(
                    f"the deploy may be incomplete, but {revision} remains the pushed revision; "
                    f"`failover get {name}` shows which clusters run it"
                )
        return code

    def _deploy(self, request: api.Planning, version: str) -> int:
        (name,) = request.applications
        for attempts_left in reversed(range(PLANS_MAX)):
            answer = self._plan_after_other_rollout(request)
            if any(part.get("release") not in (None, "", version) for part in answer["plan"]["applications"]):
                sentence = f"nothing was deployed, because another push has changed {name} meanwhile: see `failover app history {name}`"
                raise Stop(exit_codes.REFUSED, sentence)
            show_plan(answer, self.output, if_refused="refused, nothing was deployed:")
            if answer.get("missing_rights"):
                render.print_message(
                    f"a cluster administrator must run `failover deploy {name} --grant` once"
                )
            if (code := end_without_run(answer, request.kind, dry_run=False)) is not None:
                return code
            confirm(self.place, name, yes=self.yes, if_declined="nothing was deployed")
            if (started := start_plan(self.place, request, answer, may_replan=attempts_left > 0)) is not None:
                break
        assert started is not None
        return finish(self.place, started, wait=self.wait, strict=request.strict)

    def _plan_after_other_rollout(self, request: api.Planning) -> api.Data:
        """Plan the deploy, first waiting for an earlier rollout, such as one that a cancelled CI job left running."""
        answer = command(self.place, api.PLAN, request)
        busy = [
            run for refusal in answer["refusals"] if refusal["code"] == "busy" for run in refusal["evidence"]
        ]
        if not (busy and self.wait):
            return answer
        run = plan_of_run(self.place, busy[0])["run"]
        if (run["run_kind"], run["state"]) == ("deploy", "running"):
            render.print_message(
                f"waiting for the earlier rollout {run['id']}, started by {run['actor']}; to "
                "replace that rollout instead, use `--override busy`"
            )
            if follow(self.place, run["id"]) == exit_codes.INTERRUPTED:
                raise Stop(exit_codes.INTERRUPTED)
        return command(self.place, api.PLAN, request)


def _changes(checked: api.Data) -> list[PolicyChange]:
    """Print the warnings of an `app-check` answer, and return its policy changes."""
    for warning in checked["warnings"]:
        render.print_message(warning)
    before: Bundle = from_plain(Bundle, checked["before"])
    after: Bundle = from_plain(Bundle, checked["after"])
    return with_consequences(changes_between(before, after), checked["consequences"], before)


def diff(place: Place, path: Path, output: render.Format) -> int:
    push = read_team_push(place, path)
    if is_admin(place):
        request = api.PushingApplication(application=push.application, push=to_plain(push))
        changes = _changes(command(place, api.APP_CHECK, request, read_only=True))
    else:
        changes = _changes_for_a_viewer(fetch_policy(place).with_teams, push)
    show_changes(changes, output)
    for row in _revisions(place, push.application)[-1:]:
        if row["status"] != "deployed" and not row["undone"]:
            render.print_message(
                f"warning: this diff compares with revision {row['number']}, whose status is "
                f'"{row["status"]}" rather than "deployed", so the clusters may run another version'
            )
    return exit_codes.CHANGES_PENDING if changes else exit_codes.DONE


def _changes_for_a_viewer(bundle: Bundle, push: TeamPush) -> list[PolicyChange]:
    """Compute the changes and run the controller's checks locally, because a viewer sends the controller no objects."""
    before = load_bundle(bundle)
    try:
        accepted = accept(bundle, team_named(before, push.application), push, key=b"", load=load_bundle)
    except Refused as error:
        raise stop_for({"refusals": to_plain(error.refusals)}) from None
    for warning in accepted.warnings:
        render.print_message(str(warning))
    if accepted.secrets:
        render.print_message("the values of Secrets were not compared: that needs a token which may push")
    old, new = (
        without_secret_digests(application_bundle(result, push.application))
        for result in (before, accepted.result)
    )
    return changes_between(old, new)


def _revisions(place: Place, application: str) -> list[api.Data]:
    return list(
        command(place, api.APP_HISTORY, api.OfApplication(application=application), read_only=True)["results"]
    )


def history(place: Place, application: str, output: render.Format) -> None:
    found = _revisions(place, application)
    if render.data(found, output):
        return
    if not found:
        render.line(f"no team has pushed {application}")
        return
    rows = [
        [row["number"], row["at"][:19].replace("T", " "), row["by"], row["status"], row["reason"]]
        for row in found
    ]
    render.table(["REVISION", "AT (UTC)", "BY", "STATUS", "REASON"], rows)
