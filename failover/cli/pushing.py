"""Implements `failover policy diff`, `push`, `get`, `history` and `rollback`.

A push packs the local policy folder and its rendered manifests into a `Bundle`, which replaces the controller's active policy
(`held`) as a new numbered revision. The user first sees the changed fields and their consequences for the running fleet.
"""

import shlex
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from failover.cli import exit_codes, render
from failover.cli.actions.forecasting import forecast_by
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import KEY_FILES, ignore_patterns
from failover.cli.policy_source import FetchedPolicy, fetch_policy, load_local_policy
from failover.cli.run_plan import confirm
from failover.cli.views.objectives import ObjectiveChange, objective_changes, stated_rpos
from failover.cli.views.policy_diff import PolicyChange, changes_between, show_changes, with_consequences
from failover.model import api
from failover.model.codec import from_newer, to_plain
from failover.model.errors import PolicyError
from failover.model.text import counted, join_abbreviated, one_line
from failover.policy.bundle import Bundle, bundle_of, documents_by_name, rolled_back
from failover.policy.confinement import is_safe_relative_path, load_bundle
from failover.policy.consequences import PolicyChangeContext, consequences_of

RENDERED_FIELDS = ("manifests", "namespace", "values", "jobs", "replicas", "overrides")
"""The fields of an application that go into its rendered manifests."""


def active_and_local_policy(
    place: Place, edits: Mapping[str, str] | None = None
) -> tuple[FetchedPolicy, Bundle]:
    """Return the controller's policy and the local folder's. Raises PolicyError if the folder is invalid.

    `edits`: new file contents, by file, that `failover install` has checked but not yet written.
    """
    result = load_local_policy(place, with_teams=False, all_problems=True, vantages_follow=bool(edits))
    result = replace(result, texts={**result.texts, **(edits or {})})
    if result.manifest_problems:
        raise PolicyError(one for found in result.manifest_problems.values() for one in found)
    held = fetch_policy(place)
    bundle = bundle_of(result, place.policies, held.key)
    _require_folders(result.absent, held.bundle, bundle)
    return held, held.comparable(bundle)


def _require_folders(absent: Collection[str], held: Bundle, bundle: Bundle) -> None:
    """Raises Stop if a change requires rendering manifests whose folder is not on this machine."""
    old, new = (documents_by_name(one, "Application") for one in (held, bundle)) if absent else ({}, {})
    for name in sorted(old.keys() & new.keys() & set(absent)):
        if changed := [
            key for key in RENDERED_FIELDS if old[name]["spec"].get(key) != new[name]["spec"].get(key)
        ]:
            raise Stop(
                exit_codes.ERROR,
                f"application {name}: changing `{changed[0]}` requires rendering the manifests again, but their "
                f"folder {new[name]['spec']['manifests']} was not found on this machine",
            )


def diff(place: Place, output: render.Format, *, check_objectives: bool = False) -> int:
    held, bundle = active_and_local_policy(place)
    changes, objectives = preview_changes(place, held.bundle, bundle), []
    try:
        objectives = _objective_changes(place, held, bundle)
    except (Stop, PolicyError) as error:
        sentence = f"cannot determine what this change does to the objectives: {error}"
        if check_objectives:
            raise Stop(exit_codes.ERROR, sentence) from None
        render.print_message(sentence)
    if objectives:  # the JSON is a list of changes
        changes[0]["objectives"] = objectives
    show_changes(changes, output)
    if not held.key and any(item.secret for one in bundle.manifests for item in one.objects):
        render.print_message(
            "the values of Secrets were not compared: that requires permission to push the policy"
        )
    _tell_limit(held)
    if check_objectives:
        return exit_codes.UNHEALTHY if any(one["lost"] for one in objectives) else exit_codes.DONE
    return exit_codes.CHANGES_PENDING if changes else exit_codes.DONE


def _tell_limit(held: FetchedPolicy) -> None:
    if held.limited_to:
        render.print_message(
            "the manifests and `overrides` of other applications are left out, because you are "
            f"limited to {join_abbreviated(held.limited_to)}"
        )


def _objective_changes(place: Place, held: FetchedPolicy, bundle: Bundle) -> list[ObjectiveChange]:
    """Compares the objectives of both policies if they differ, with a forecast where one is needed. Raises Stop, PolicyError."""
    if not held.bundle.files or held.bundle.files == bundle.files:
        return []
    policies = [load_bundle(replace(one, teams=held.teams)).policy for one in (held.bundle, bundle)]
    before, after = map(stated_rpos, policies)
    if any(one.survives or one.rto_s for policy in policies for one in policy.applications):
        # The new policy is asked for first, since an older controller refuses it.
        after += forecast_by(place, bundle)["objective_results"]
        before += forecast_by(place, None)["objective_results"]
    return objective_changes(before, after)


def preview_changes(place: Place, before: Bundle, after: Bundle) -> list[PolicyChange]:
    """Lists the changes of a push and their consequences, without pushing. Every role may request them."""
    return with_consequences(changes_between(before, after), _consequences(place, before, after), before)


def _consequences(place: Place, before: Bundle, after: Bundle) -> list[api.Data]:
    """Return the consequences of a push. Empty if the controller cannot supply the data, for example an older version."""
    if not before.files or before.files == after.files:
        return []
    try:
        stakes: PolicyChangeContext = from_newer(
            PolicyChangeContext, command(place, api.POLICY_STAKES, api.Nothing(), read_only=True)
        )
        old, new = (
            load_bundle(replace(bundle, teams=fetch_policy(place).teams)).policy for bundle in (before, after)
        )
    except (Stop, PolicyError) as error:
        render.print_message(f"cannot determine the consequences of this change: {error}")
        return []
    return [to_plain(one) for one in consequences_of(old, new, stakes.moves, stakes.owned)]


def push(
    place: Place,
    *,
    reason: str,
    yes: bool,
    dry_run: bool,
    restores_tokens: bool,
    undoes: Sequence[str],
    output: render.Format,
) -> None:
    _replace_policy(
        place,
        *active_and_local_policy(place),
        reason=reason,
        yes=yes,
        dry_run=dry_run,
        output=output,
        restores_tokens=restores_tokens,
        undoes=undoes,
    )


def rollback(
    place: Place,
    revision: int,
    *,
    reason: str,
    yes: bool,
    dry_run: bool,
    undoes: Sequence[str],
    output: render.Format,
) -> None:
    """Push an earlier revision again. `revision` 0 means the revision before the latest."""
    held = fetch_policy(place)
    if not revision and held.revision < 2:
        raise Stop(exit_codes.USAGE, "there is no earlier revision of the policy")
    revision = revision or held.revision - 1
    bundle = rolled_back(fetch_policy(place, revision).bundle, held.bundle)
    render.print_message(
        f"rolling back to revision {revision}; users, Issuers and token digests stay as they "
        "are, and nothing is deployed"
    )
    reason = f"back to revision {revision}{f': {reason}' if reason else ''}"
    _replace_policy(
        place, held, bundle, reason=reason, yes=yes, dry_run=dry_run, undoes=undoes, output=output
    )


def _replace_policy(
    place: Place,
    held: FetchedPolicy,
    bundle: Bundle,
    *,
    reason: str,
    yes: bool,
    dry_run: bool,
    output: render.Format,
    undoes: Sequence[str],
    restores_tokens: bool = False,
) -> None:
    """Have the controller check the bundle, show the changes, ask for confirmation, and push it.

    `undoes`: applications whose version from `failover app deploy` is discarded. `restores_tokens`: revoked tokens may return.
    """
    request = api.Pushing(
        bundle=to_plain(bundle), base=held.revision, reason=reason, restores_tokens=restores_tokens
    )
    if undoes:  # an older controller refuses a field that it does not know
        request = replace(request, undoes=undoes)
    for last in command(place, api.POLICY_HISTORY, api.Nothing(), read_only=True)["results"][-1:]:
        said = f"{last['by']} at {last['at'][:19].replace('T', ' ')} UTC: {last['reason']}".rstrip(": ")
        render.print_message(
            f"this replaces the whole current policy, revision {last['number']}, pushed by {said}"
        )
    checked = command(place, api.POLICY_CHECK, request, read_only=True)
    foreseen = checked.get("consequences", [])
    show_changes(with_consequences(changes_between(held.bundle, bundle), foreseen, held.bundle), output)
    if render.is_machine_format(output):  # the person who confirms may not see the data
        _print_consequences(foreseen)
    for warning in checked["warnings"]:
        render.print_message(warning)
    if kept := [push.application for push in held.teams if push.application not in undoes]:
        render.print_message(
            f"these applications keep the versions that their teams pushed: {join_abbreviated(kept)}"
        )
    if dry_run or (bundle == held.bundle and held.revision and not undoes):
        return
    confirm(place, next(iter(documents_by_name(bundle, "Fleet"))), yes=yes, what="push this policy")
    pushed = command(place, api.POLICY_PUSH, request)
    state = "is stored, and takes effect when a controller starts" if pushed.get("alone") else "is in force"
    render.print_message(f"revision {pushed['revision']} {state} (generation {pushed['generation']})")
    _print_consequences(
        [one for one in pushed.get("consequences", ()) if one not in foreseen]
    )  # a move may have begun meanwhile
    old = {one.application: one for one in held.bundle.manifests}
    if changed := [one.application for one in bundle.manifests if old.get(one.application) != one]:
        render.print_message(
            f"run `failover deploy` to apply the manifests of {join_abbreviated(changed)} to their clusters"
        )


def _print_consequences(consequences: list[api.Data]) -> None:
    for one in consequences:
        render.print_message(f"! {one_line(one['sentence'])}")


def get(place: Place, revision: int, output: render.Format) -> None:
    """Writes the policy files into an empty folder."""
    held, folder = fetch_policy(place, revision), place.policies
    _tell_limit(held)
    if render.data({"revision": held.revision, **to_plain(held.with_teams)}, output):
        return
    if not held.bundle.files:
        raise Stop(exit_codes.ERROR, "the store holds no policy yet")
    if outside := [name for name in held.bundle.files if not is_safe_relative_path(name)]:
        raise Stop(
            exit_codes.ERROR,
            f"nothing was written: the policy has a file {outside[0]!r}, whose path points outside the folder",
        )
    try:
        if folder.exists() and any(folder.iterdir()):
            raise Stop(
                exit_codes.USAGE,
                f"{folder} is not empty: choose another folder, or compare this one with `failover policy diff {shlex.quote(str(folder))}`",
            )
        for name, text in held.bundle.files.items():
            _write(folder / name, text)
        for name in next(iter(documents_by_name(held.bundle, "Fleet").values()))["spec"].get("folders", ()):
            if is_safe_relative_path(f"{name.strip('/')}/a.yaml"):
                (folder / name.strip("/")).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{error.filename} cannot be written: {error.strerror}") from None
    ignore_patterns(folder, KEY_FILES)
    origin = f"revision {held.revision}" if held.revision else "the controller's folder"
    render.print_message(f"wrote {counted(len(held.bundle.files), 'policy file')} from {origin} to {folder}")
    if held.bundle.manifests:
        render.print_message(
            "the applications' manifests were not downloaded, because the store has only their rendered "
            "form. Pushing the downloaded policy leaves the stored manifests unchanged"
        )


def _write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.touch(mode=0o644)
    file.write_bytes(text.encode())


def history(place: Place, output: render.Format) -> None:
    found = command(place, api.POLICY_HISTORY, api.Nothing(), read_only=True)["results"]
    if render.data(found, output):
        return
    if not found:
        render.line(
            "there is no policy history, because no policy was pushed: the controller reads its policy from a folder"
        )
        return
    rows = [
        [one["number"], one["at"][:19].replace("T", " "), one["by"], one["generation"], one["reason"]]
        for one in found
    ]
    render.table(["REVISION", "AT (UTC)", "BY", "GENERATION", "REASON"], rows, optional=("GENERATION",))
