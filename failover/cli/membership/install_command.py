"""Words the `install` command that follows a `join`, whose kubeconfig may hold only the joining cluster."""

import shlex
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from failover.cli.directories import own_kubeconfig
from failover.kube.connection.files import load
from failover.model.errors import LocalFault
from failover.policy.path_lists import split_path_list


def absolute_paths(kubeconfig: str) -> list[str]:
    return [str(Path(name).expanduser().absolute()) for name in split_path_list(kubeconfig)]


def missing_contexts(kubeconfig: str, contexts: Sequence[str]) -> list[str]:
    """Raises LocalFault if the kubeconfig cannot be read."""
    entries = load(split_path_list(kubeconfig)).entries
    return [context for context in contexts if ("context", context) not in entries]


def install_suggestion(
    contexts: Sequence[str], *options: str, joined_with: str, installed_with: str = "", new: str = ""
) -> str:
    """The command in backticks, with a kubeconfig that has all its contexts. If none is known, says what the user must supply.

    `joined_with`, `installed_with`: the kubeconfigs of this `join` and of the last `install`. `new`: a context that must lead
    where it did for `join`, since another file may still describe the cluster that it replaces.
    """
    words, own = ["failover", "install", *contexts, *options], absolute_paths(joined_with)
    # The installation's file comes first: a context of the same name in another file may be another cluster's.
    for candidate in filter(None, (installed_with, joined_with, own_kubeconfig(""))):
        with suppress(LocalFault):
            files = absolute_paths(candidate)
            # `install` gives a new region its vantage if it can reach the cluster. Shared names would hide that cluster.
            if load(files).entries.keys().isdisjoint(load(own).entries):
                files += own
            if missing_contexts(":".join(files), contexts) or (
                new and _server(files, new) != _server(own, new)
            ):
                continue
            # `advice.py` repeats the option with which `join` was called.
            return f"`{shlex.join(words if files == own else [*words, '--kubeconfig', ':'.join(files)])}`"
    return (
        f"`{shlex.join([*words, '--kubeconfig', 'FILE'])}`, where FILE is a kubeconfig that has "
        f"{'all of these contexts' if contexts[1:] else 'that context'}"
    )


def _server(files: Sequence[str], context: str) -> str:
    merged = load(files)
    return merged.entry("cluster", merged.entry("context", context).text("cluster")).text("server")
