"""`failover policy suggest`: asks the controller which workloads have changed, and reads the policy files to edit."""

import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from failover.cli import render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.policy_source import fetch_policy
from failover.cli.views.policy_suggestions import suggestions, write_suggestions
from failover.model import api
from failover.model.policy_update import UpdateKind
from failover.policy import load


def suggest(place: Place, application: str, output: render.Format) -> None:
    """Ask the controller to compare the clusters with the active policy. The patch is for the user's policy directory, if any."""
    answer = command(place, api.POLICY_SUGGEST, api.OfApplication(application=application), read_only=True)
    found = suggestions(answer, _files(place) if answer["updates"] else {})
    if render.data(found, output):
        return
    write_suggestions(found)
    for sentence in _next_steps(place, found):
        render.print_message(sentence)


def _files(place: Place) -> Mapping[str, str]:
    """The texts of the policy files, by their paths in the policy directory."""
    if not place.has_folder:
        return fetch_policy(place).bundle.files
    root = place.policies if place.policies.is_dir() else place.policies.parent
    return {
        os.path.relpath(Path(file), root): text
        for file, text in load(place.policies, elsewhere=True).texts.items()
    }


def _next_steps(place: Place, found: Mapping[str, Any]) -> Iterator[str]:
    changes = {one["change"] for row in found["applications"] for one in row["changes"]}
    if found["patch"]:
        folder = place.policies if place.has_folder else "DIRECTORY"
        yield f"Nothing was changed. Edit these lines, or pipe this output into `patch -p0 -d {folder}`."
    if changes & {UpdateKind.ADD, UpdateKind.RENAME}:
        yield (
            "The controller needs permission to scale each new or renamed workload: after the "
            "edit, run `failover join` again for the workload's clusters."
        )
    if place.is_pushed and changes - {UpdateKind.DEPLOY}:
        yield "Run `failover policy push` to activate the edited files."
