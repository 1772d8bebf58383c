"""Says why a command was refused: every rule with its reason, and the command that overrides them."""

from collections.abc import Sequence
from typing import Any

from failover.cli import exit_codes
from failover.cli.advice import with_target
from failover.cli.exit_codes import Stop
from failover.model.text import without_name

REFUSED = "refused, nothing was changed:"
WITH_OWN_REMEDY = frozenset({"no-team", "team-boundary", "team-push"})
"""Refusals whose own message already says how to get the command allowed."""


def refusal_text(
    refusals: list[dict[str, Any]],
    command: str,
    also_overridden: Sequence[str] = (),
    *,
    heading: str = REFUSED,
) -> str:
    """Format the refusals, one rule per line. `command`: the command that overrides them all, or "" if there is none."""
    lines = [heading]
    for item in refusals:
        about = f"{item['application']}: " if item["application"] else ""
        lines.append(f"  {about}{item['code']}: {without_name(item['sentence'], item['application'])}")
        lines += [f"    {fact}" for fact in evidence_lines(item["sentence"], item["evidence"])]
    firm = sorted({item["code"] for item in refusals if not item["overridable"]} - WITH_OWN_REMEDY)
    if command:
        lines += [f"  {line}" for line in also_overridden_lines(also_overridden)]
        lines.append(f"  to proceed anyway: {with_target(command)}")
    elif firm:
        lines.append(f"  {', '.join(firm)} cannot be overridden")
    return "\n".join(lines)


def evidence_lines(sentence: str, evidence: Sequence[str]) -> list[str]:
    """A refusal's evidence. Bare names and values share one labelled line, unless the sentence has them already."""
    said = {word.strip(".,;:()`") for word in sentence.split()}
    bare = [fact for fact in evidence if " " not in fact and fact not in said]
    return [*(fact for fact in evidence if " " in fact), *([f"evidence: {', '.join(bare)}"] if bare else [])]


def also_overridden_lines(reasons: Sequence[str]) -> list[str]:
    """List the additional rules that the suggested command overrides, beyond the refusals shown."""
    return ["the command below also overrides:", *(f"  {one}" for one in reasons)] if reasons else []


def stop_for(answer: dict[str, Any]) -> Stop:
    """Convert the controller's refusal or error into a Stop with the matching exit code."""
    if "refusals" in answer:
        return Stop(
            exit_codes.REFUSED,
            refusal_text(
                answer["refusals"], answer.get("override_command", ""), answer.get("also_overridden", ())
            ),
            rules=tuple(item["code"] for item in answer["refusals"]),
        )
    return Stop(
        exit_codes.USAGE if answer.get("usage") else exit_codes.ERROR,
        str(answer.get("error", "the controller failed")),
    )
