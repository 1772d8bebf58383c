"""Derives a cluster's name from its kubeconfig context, and words the `join` command that reaches the same cluster again."""

import re
import shlex
from contextlib import suppress

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.policy.fields import NAME_PATTERN


def cluster_name_of(context: str) -> str:
    """Derive a cluster name from a context name, such as `arn:aws:eks:eu-west-1:1:cluster/prod` or `gke_project_zone_prod`."""
    last = context.rpartition("/")[2]
    if last.startswith("gke_"):
        last = last.rpartition("_")[2]
    found = re.sub(r"[^a-z0-9.-]+", "-", last.lower()).strip("-.")[:63]
    if not re.match(NAME_PATTERN, found):
        raise Stop(
            exit_codes.USAGE, f"cannot derive a cluster name from the context {context!r}; add --name NAME"
        )
    return found


def join_command(context: str, name: str, *options: str) -> str:
    """Has `--name` unless `join` would derive that name from the context."""
    with suppress(Stop):
        if cluster_name_of(context) == name:
            return shlex.join(("failover", "join", context, *options))
    return shlex.join(("failover", "join", context, "--name", name, *options))
