"""Prints what a policy push would change, for `failover policy diff`, `policy push` and `app diff`.

A `Bundle` holds the policy files and the applications' rendered Kubernetes objects; two bundles are compared as unified diffs.
A consequence is a message about the change's effect on the running fleet, and may say that the push is refused.
"""

import json
from collections.abc import Iterator, Sequence
from difflib import unified_diff
from typing import NotRequired, TypedDict

import yaml

from failover.cli import render
from failover.cli.render import Colour, Coloured
from failover.cli.views.objectives import ObjectiveChange, show_objectives
from failover.model.api import Data
from failover.model.codec import to_plain
from failover.model.objects import Manifest
from failover.policy.bundle import Bundle, documents_by_name

LINES_MAX = 200
"""The most diff lines shown for one file or object, except with `-o wide`."""
CONSEQUENCES_MAX = 50
"""The most consequences shown, except with `-o wide`."""
CAUSES = {"Application": "application", "Cluster": "cluster", "DNSZone": "zone"}
"""How a consequence names each kind of document as its `cause`."""
COLOURS = {"+": Colour.GREEN, "-": Colour.RED}


class PolicyChange(TypedDict):
    """A change to one file or object, with its diff and consequences. `change`: added, changed or removed."""

    name: str
    change: str
    diff: list[str]
    consequences: list[Data]
    objectives: NotRequired[list[ObjectiveChange]]
    """The objectives of the whole policy. Only the first change of a `policy diff` has them."""


def changes_between(before: Bundle, after: Bundle) -> list[PolicyChange]:
    """List the changes between two bundles: files first, then each application's objects."""
    found = [
        _change(name, before.files.get(name), after.files.get(name))
        for name in sorted({*before.files, *after.files})
        if before.files.get(name) != after.files.get(name)
    ]
    old, new = ({one.application: one for one in bundle.manifests} for bundle in (before, after))
    for application in sorted({*old, *new}):
        if old.get(application) == new.get(application):
            continue
        was, now = (
            {item.ref: item for item in one[application].objects} if application in one else {}
            for one in (old, new)
        )
        found += [
            _change(f"{application}: {ref}", _manifest_yaml(was.get(ref)), _manifest_yaml(now.get(ref)))
            for ref in {**now, **was}
            if was.get(ref) != now.get(ref)
        ]
        if was and now and old[application].clusters != new[application].clusters:
            found.append(
                _change(
                    f"{application}: clusters", *("\n".join(one[application].clusters) for one in (old, new))
                )
            )
    return found


def _manifest_yaml(manifest: Manifest | None) -> str | None:
    if manifest is None:
        return None
    bodies = {cluster: json.loads(body) for cluster, body in manifest.varied}
    more = {"replicas": manifest.replicas, "in some clusters": bodies, "job": to_plain(manifest.traits.job)}
    return str(
        yaml.safe_dump(
            json.loads(manifest.body) | {key: one for key, one in more.items() if one not in (None, {})},
            allow_unicode=True,
        )
    )


def _change(name: str, before: str | None, after: str | None) -> PolicyChange:
    word = "added" if before is None else "removed" if after is None else "changed"
    lines = list(unified_diff((before or "").splitlines(), (after or "").splitlines(), lineterm="", n=2))[2:]
    return PolicyChange(name=name, change=word, diff=lines, consequences=[])


def with_consequences(
    changes: list[PolicyChange], consequences: Sequence[Data], before: Bundle
) -> list[PolicyChange]:
    """Attach each consequence to the file that defined its cause, or else to the Fleet's file or the first change."""
    if not changes or not consequences:
        return changes
    places: dict[str, int] = {}
    for at, one in enumerate(changes):
        file = Bundle(files={one["name"]: before.files.get(one["name"], "")})
        for kind, word in CAUSES.items():
            places |= {f"{word}/{name}": at for name in documents_by_name(file, kind)}
        if documents_by_name(file, "Fleet"):
            places["fleet"] = at
    found: list[PolicyChange] = [{**one, "consequences": []} for one in changes]
    for item in consequences:
        found[places.get(item["cause"], places.get("fleet", 0))]["consequences"].append(item)
    return found


def show_changes(changes: list[PolicyChange], output: render.Format) -> None:
    if render.data(changes, output):
        return
    for one in changes:
        render.line(Coloured(f"{one['name']}: {one['change']}", Colour.BOLD))
        for text in _truncate_diff(one["diff"], whole=output is render.Format.WIDE):
            render.line(Coloured(f"  {text}", COLOURS[text[0]]) if text[:1] in COLOURS else f"  {text}")
    if not changes:
        render.line("no difference from the controller's policy")
    _show_consequences([item for one in changes for item in one["consequences"]], output)
    show_objectives(
        [item for one in changes for item in one.get("objectives", ())], wide=output is render.Format.WIDE
    )


def _show_consequences(consequences: list[Data], output: render.Format) -> None:
    """Show the consequences, refusals first. They follow the diff, so that they appear just above the confirmation prompt."""
    if not consequences:
        return
    render.line()
    render.line(Coloured("CONSEQUENCES", Colour.BOLD))
    ordered = sorted(consequences, key=lambda one: not one["refusal"])
    shown = ordered if output is render.Format.WIDE else ordered[:CONSEQUENCES_MAX]
    for one in shown:
        refusal = one["refusal"]
        said = f"a push is refused ({refusal['code']}): " if refusal else ""
        render.paragraph(
            Coloured(f"! {said}{one['sentence']}", Colour.RED if refusal else Colour.YELLOW), indent="  "
        )
    if len(shown) < len(ordered):
        render.line(f"  … {len(ordered) - len(shown)} more: `-o wide` shows all")


def _truncate_diff(lines: list[str], *, whole: bool) -> Iterator[str]:
    yield from lines if whole else lines[:LINES_MAX]
    if not whole and len(lines) > LINES_MAX:
        yield f"… {len(lines) - LINES_MAX} more lines: `-o wide` shows all"
