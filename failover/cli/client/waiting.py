"""Tells the user that a command is waiting for the first inventory (`reading`) of some clusters."""

from functools import cache

from failover.cli.render import print_message
from failover.model.text import counted


@cache
def print_inventory_wait(clusters: int) -> None:
    """Print how many clusters are left, once for each count."""
    if clusters:
        print_message(
            f"waiting for the controller to read the nodes and workloads of {counted(clusters, 'cluster')} for the first time"
        )
