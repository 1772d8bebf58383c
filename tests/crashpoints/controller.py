"""`failover run` with its ports watched: `python -m tests.crashpoints.controller TRACE POINTS SIGNAL -- run …`."""

import sys
from pathlib import Path
from typing import Any

from tests.crashpoints.points import (
    Points,
    Trace,
    watch_cluster,
    watch_connections,
    watch_store,
    watch_zone,
)

TTL_MARGIN_S = 0.5


def main() -> None:
    """Arm, then become the shipped program."""
    trace, armed, signal, dashes, *arguments = sys.argv[1:]
    assert dashes == "--"
    points = Points(Trace(Path(trace)), frozenset(armed.split(",")) - {"-"}, signal)
    _wait_less()
    _watch_what_is_opened(points)
    from failover.cli.main import main as failover

    sys.argv = ["failover", *arguments]
    failover()


def _wait_less() -> None:
    """A drain waits five seconds beyond the old TTL. That no policy can shorten; here it would be a third of a cycle."""
    from failover.planner.steps import builder

    builder.WAIT_MARGIN_S = TTL_MARGIN_S


def _watch_what_is_opened(points: Points) -> None:
    from failover.cli import controller_process
    from failover.controller.adapters import open_ports as real

    async def open_ports(*arguments: Any, **named: Any) -> Any:
        # A worker process changes nothing outside, and starting one would be a third of a cycle's work.
        opened = await real(*arguments, **named | {"compute": None})
        watch_store(opened.ports.store, points)
        for cluster in opened.ports.clusters.values():
            watch_cluster(cluster, points)
        for zone in opened.ports.zones.values():
            watch_zone(zone, points)
        watch_connections(points)
        return opened

    controller_process.open_ports = open_ports  # type: ignore[attr-defined]


if __name__ == "__main__":
    main()
