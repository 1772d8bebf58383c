"""Loads the policy for a command: either the controller's active policy (`FetchedPolicy`) or the user's local files.

A `Bundle` is a policy folder packed for `failover policy push`. A `TeamPush` is one application that its own team has sent with
`failover app deploy`, on top of that bundle. The controller stores only digests of Secrets, so a deploy reads their contents
from the local files.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

from failover.cli import exit_codes, render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.model import api
from failover.model.text import join_abbreviated

if TYPE_CHECKING:
    from failover.policy import LoadResult
    from failover.policy.bundle import Bundle
    from failover.policy.teams.push import TeamPush


@dataclass(frozen=True, slots=True, kw_only=True)
class FetchedPolicy:
    """The controller's active policy, decoded from `api_answers.PolicyInForce`.

    `takes_pushes`: False if the controller reads a folder on its own machine. `key`: the key for computing the digests of
    Secrets; empty for a user who may not push. `limited_to`: the applications whose manifests the user may read; () for all.
    """

    revision: int
    takes_pushes: bool
    bundle: Bundle
    key: bytes
    teams: tuple[TeamPush, ...] = ()
    limited_to: tuple[str, ...] = ()

    def comparable(self, local: Bundle) -> Bundle:
        """Returns a local bundle without what the controller keeps from this user."""
        from failover.policy.bundle import for_reader

        return local if self.key else for_reader(local, self.limited_to)

    @property
    def with_teams(self) -> Bundle:
        """The fleet-wide bundle plus the applications that teams have pushed: the complete policy that the controller follows."""
        return replace(self.bundle, teams=self.teams)


@cache
def fetch_policy(place: Place, revision: int = 0) -> FetchedPolicy:
    """Fetch the active policy, or the given revision, from the controller. Raises Stop."""
    from failover.model.codec import DecodeError, from_plain
    from failover.policy.bundle import Bundle

    answer = command(place, api.POLICY_GET, api.Revision(revision=revision), read_only=True)
    try:
        bundle: Bundle = from_plain(
            Bundle, (answer["bundle"] or {"files": {}}) | {"teams": answer.get("teams", [])}
        )
    except DecodeError as error:
        raise Stop(
            exit_codes.ERROR,
            f"the controller is newer than this client, which cannot read its policy: {error}",
        ) from None
    return FetchedPolicy(
        revision=answer["revision"],
        takes_pushes=answer["takes_pushes"],
        bundle=replace(bundle, teams=()),
        teams=bundle.teams,
        key=answer.get("key", "").encode(),
        limited_to=tuple(answer.get("limited_to", ())),
    )


def policy_of(place: Place) -> LoadResult:
    """Load the active policy. Raises PolicyError, Stop."""
    from failover.controller.policies.stored_policy import saved_confinement, stored_policy
    from failover.policy import load
    from failover.policy.confinement import load_bundle

    if place.remote is not None:
        return load_bundle(fetch_policy(place).with_teams)
    if (confinement := saved_confinement(place.state)) is None:
        return load(place.policies, as_new=False)
    with place.reader() as reader:
        return stored_policy(reader, confinement)


def load_local_policy(place: Place, *, with_teams: bool = True, **options: Any) -> LoadResult:
    """Load and render the local policy folder, or the pushed policy if there is no folder. Raises PolicyError, Stop.

    An application without local manifests keeps the pushed ones. `with_teams` adds the teams' pushes. `options` go to
    `load_rendered`.
    """
    from failover.rendering import load_rendered

    if place.is_pushed and not place.has_folder:
        if str(place.policies) != "store:":
            render.print_message(f"there is no folder {place.policies}, so the controller's policy is used")
        return policy_of(place)
    result = load_rendered(place.policies, elsewhere=place.is_pushed, **options)
    with_teams = with_teams and bool(result.teams)
    if not place.is_pushed or not (result.absent or with_teams):
        return result
    pushes = fetch_policy(place).teams if with_teams else ()
    kept = {
        one.application: one
        for one in fetch_policy(place).bundle.manifests
        if one.application in result.absent
    }
    if kept:
        render.print_message(
            "this machine has no folder of manifests for application "
            f"{join_abbreviated(kept)}, so the previously pushed manifests are kept"
        )
    if kept or pushes:
        result = load_rendered(
            place.policies, elsewhere=True, manifests_before=kept, pushes=pushes, **options
        )
    return replace(
        result,
        manifest_problems={name: one for name, one in result.manifest_problems.items() if name not in kept},
    )


def refusing_changes(place: Place, result: LoadResult) -> LoadResult:
    """Makes an error of each unmet requirement that a push of the folder would be refused for.

    Without a pushed policy to compare with, everything counts as added. Raises PolicyError for a cluster's requirement.
    """
    from failover.model.errors import FailoverError, PolicyError
    from failover.policy.requirements import added_clusters, added_or_changed

    refused, clusters = result.unmet, result.unmet_clusters
    if (refused or clusters) and place.is_pushed:
        try:
            accepted = policy_of(place)
            refused = added_or_changed(refused, accepted.unmet)
            clusters = added_clusters(clusters, accepted.unmet_clusters)
            if readable := fetch_policy(place).limited_to:  # nothing shows whether the others have changed
                refused = {name: unmet for name, unmet in refused.items() if name in readable}
        except (Stop, FailoverError) as error:
            render.print_message(
                f"every application counts as new, because the controller's policy cannot be read: {error}"
            )
    if clusters:
        raise PolicyError(clusters.values())
    return result.refusing(refused)


def read_team_push(place: Place, path: Path) -> TeamPush:
    """Reads and renders a team's repository. Raises PolicyError, Refused, Stop."""
    from failover.kube.built_in_kinds import GeneratedModels
    from failover.policy.teams.repository import find_application, read_push
    from failover.policy.teams.review import team_named
    from failover.rendering import RENDERER

    own = find_application(path)
    team = team_named(policy_of(place), own.document.metadata.name)
    push, warnings = read_push(own, team, RENDERER.render, GeneratedModels())
    for warning in warnings:
        render.print_message(warning)
    return push


def is_admin(place: Place) -> bool:
    if place.remote is None:
        return True
    from failover.cli.client.remote import remote_of

    return remote_of(place.remote).hello["role"] == "admin"


def secrets_for(
    place: Place, applications: Sequence[str], *, compare: bool, only_warn: bool = False
) -> list[str]:
    """Return the bodies of the folder's Secrets, for a controller that has only their digests.

    `compare`: raise Stop if the folder differs from the controller's policy, since the user expects the folder to apply.
    `only_warn` prints a warning instead.
    """
    if not (place.is_pushed and place.has_folder):
        return []
    if not is_admin(place):
        if compare and place.named:
            render.print_message(f"using the controller's manifests, not those in {place.policies}")
        return []
    from failover.model.errors import PolicyError
    from failover.policy.teams.kinds import may_deploy
    from failover.policy.teams.repository import is_repository, secret_bodies

    if fetch_policy(place).teams and is_repository(place.policies):
        if compare:
            render.print_message(
                "using the last pushed manifests; only Secrets are read from "
                f"{place.policies}. To push that folder, run `failover app deploy`"
            )
        return [] if only_warn else secret_bodies(read_team_push(place, place.policies))
    try:
        result, held = load_local_policy(place, with_teams=False), fetch_policy(place)
    except PolicyError as error:
        if not only_warn or place.named:
            raise
        render.print_message(
            f"{place.policies} holds no valid policy ({error.problems[0]}). Using the controller's policy instead."
        )
        return []
    names = list(applications or held.limited_to or (*result.manifests, *result.manifest_problems))
    if problems := [
        one for name, found in result.manifest_problems.items() if name in names for one in found
    ]:
        raise PolicyError(problems)
    if compare and (changed := changed_applications(result, place, held, names)):
        remedy = (
            "send your changes with `failover policy push`"
            if held.takes_pushes
            else "the controller reads its policy from a folder on its own machine"
        )
        sentence = (
            f"the local policy in {place.policies} and the controller's policy differ for "
            f"application {join_abbreviated(changed)}: {remedy}"
        )
        if not only_warn:
            raise exit_codes.RefusedUnchanged(sentence)
        render.print_message(f"{sentence}. Using the controller's policy.")
        return []
    teams = {push.application for push in held.teams}
    objects = (
        item
        for name, found in result.manifests.items()
        for item in (found.objects if name in names else ())
        if not (name in teams and name in result.teams and may_deploy(result.teams[name].boundary, item.ref))
    )
    return [one.body for one in objects if one.secret and not one.withheld] if held.revision else []


def changed_applications(
    result: LoadResult, place: Place, held: FetchedPolicy, names: Sequence[str]
) -> list[str]:
    """Return the applications in `names` whose document or manifests differ from the controller's."""
    from failover.policy.bundle import bundle_of, documents_by_name

    both = (held.comparable(bundle_of(result, place.policies, held.key)), held.bundle)
    local, theirs = (
        (documents_by_name(one, "Application"), {str(item.application): item for item in one.manifests})
        for one in both
    )
    return [name for name in names if [one.get(name) for one in local] != [one.get(name) for one in theirs]]


def secrets_for_run(place: Place, name: str) -> list[str]:
    """Return the Secrets that a halted deploy needs to resume. Other kinds of run need none."""
    if not place.is_pushed or not place.has_folder:
        return []
    with place.reader() as reader:
        run: dict[str, Any] = next(
            (one for one in (reader.document("status") or {}).get("runs", ()) if one["id"] == name), {}
        )
    return secrets_for(place, run["applications"], compare=False) if run.get("run_kind") == "deploy" else []
