"""Keeps commands from silently ignoring the policy folder that `--policies` or `$FAILOVER_POLICIES` names.

A running controller acts by its own policy. A command that relies on it calls `warn_if_unused`, which never refuses the command.
"""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from failover.cli import exit_codes, render
from failover.cli.client.sending import greet_controller
from failover.cli.directories import POLICIES_VARIABLE, Place
from failover.cli.exit_codes import Stop
from failover.cli.policy_source import changed_applications, fetch_policy
from failover.model.errors import FailoverError, PolicyError
from failover.store.errors import NoStore

if TYPE_CHECKING:
    from failover.policy import LoadResult


@cache
def warn_if_unused(place: Place) -> None:
    """Say once, on stderr, that the controller's policy is used, if the user named a folder with another."""
    is_named = place.named or bool(os.environ.get(POLICIES_VARIABLE))
    if is_named and place.has_folder and (reason := _why_unused(place)):
        render.print_message(f"using the controller's policy, not the one in {place.policies}: {reason}")


@contextmanager
def warning_on_refusal(place: Place) -> Iterator[None]:
    """Also warn if the controller rejects a request, since the name or rule at fault may differ in the folder."""
    try:
        yield
    except Stop as stop:
        if stop.code in (exit_codes.USAGE, exit_codes.REFUSED):
            warn_if_unused(place)
        raise


def controller_reads_other_folder(place: Place) -> bool:
    """Whether a controller on this machine runs with another folder than the command's."""
    greeting = None if place.is_pushed else greet_controller(place.state)
    folder = greeting and greeting.get("policy_folder")
    return bool(folder) and Path(str(folder)).resolve() != place.policies.resolve()


def differs_from_controller(place: Place, local: LoadResult, *, manifests: bool = False) -> bool:
    """Whether the loaded folder's documents differ from the controller's, apart from comments and layout.

    `manifests`: also compare the rendered manifests, except those that teams push. Raises Stop, PolicyError.
    """
    from failover.policy.bundle import bundle_of, documents_by_name
    from failover.policy.documents import KINDS

    active = fetch_policy(place)
    bundle = active.comparable(bundle_of(local, place.policies, active.key))
    if bundle.files != active.bundle.files and any(
        documents_by_name(bundle, kind) != documents_by_name(active.bundle, kind) for kind in KINDS
    ):
        return True
    names = local.manifests.keys() - {push.application for push in active.teams}
    return manifests and bool(changed_applications(local, place, active, sorted(names)))


def _why_unused(place: Place) -> str:
    """Return "" if the folder holds the policy in use."""
    # A local controller names its folder. That spares a command in an emergency the time to load a policy.
    if not place.is_pushed:
        if (greeting := greet_controller(place.state)) is None:
            return ""  # the command does the work itself, by the folder
        if controller_reads_other_folder(place):
            return f"the controller reads {greeting['policy_folder']}"
        if "policy_folder" in greeting:
            is_invalid = greeting["policy_invalid"]
            return "those files are invalid, so it keeps the last valid ones" if is_invalid else ""
    from failover.policy import load
    from failover.policy.teams.repository import is_repository

    try:
        differs = differs_from_controller(place, load(place.policies, elsewhere=True))
    except PolicyError as error:
        if is_repository(place.policies):
            return "that folder holds only a team's application"
        return f"that folder cannot be used ({error.problems[0]})"
    except Stop, FailoverError, NoStore, OSError:
        return "the two could not be compared"
    return "they differ, as `failover policy diff` shows" if differs else ""
