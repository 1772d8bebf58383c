"""Keeps the Fleet's list of witnesses: clusters that run a controller and never an application."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from failover.cli.membership.files import write_texts
from failover.policy import LoadResult
from failover.policy.yaml_edits import set_fields


def texts_with_witnesses(before: LoadResult, names: Iterable[str]) -> dict[str, str]:
    """The new text of the Fleet's file, by its path; empty if the list is already so."""
    fleet, texts, wanted = before.policy.fleet, dict(before.texts), sorted(set(names))
    if wanted != list(fleet.witnesses):
        set_fields(texts, "Fleet", fleet.name, {"witnesses": wanted})
    return {file: text for file, text in texts.items() if text != before.texts[file]}


@contextmanager
def witnesses_set(before: LoadResult, names: Iterable[str]) -> Iterator[None]:
    """Writes the list into the Fleet's file. An error in the block puts the file back."""
    changed = texts_with_witnesses(before, names)
    write_texts(changed)
    try:
        yield
    except BaseException:
        write_texts({file: before.texts[file] for file in changed})
        raise
