"""Runs the benchmarks by name, or all of them."""

import argparse
import sys
from pathlib import Path

from failover.cli import render
from tests.benchmarks import (
    checks,
    dns,
    etcd,
    etcd_faults,
    federation,
    installing,
    intents,
    lab_loss,
    large_fleet,
    many_objects,
    memory,
    owed_objects,
    policies,
    probe_pace,
    real_clients,
    real_loss,
    remote,
    telling,
    years,
)
from tests.benchmarks.peers import command as peers
from tests.benchmarks.planner import figures as planner
from tests.benchmarks.running import run_all

BENCHMARKS = {
    "memory": memory.measure,
    "probe-pace": probe_pace.measure,
    "checks": checks.measure,
    "intents": intents.measure,
    "policies": policies.measure,
    "lab-loss": lab_loss.measure,
    "many-names": lab_loss.measure_many_names,
    "many-suspensions": lab_loss.measure_many_suspensions,
    "large-fleet": large_fleet.measure,
    "pages": telling.measure_pages,
    "told": telling.measure_delays,
    "page": telling.measure_rendering,
    "remote": remote.measure,
    "etcd": etcd.measure,
    "etcd-faults": etcd_faults.measure,
    "install": installing.measure,
    "long-journal": etcd.measure_long_journal,
    "journal-month": years.measure_month,
    "journal-year": years.measure_year,
    "dns-race": dns.measure_race,
    "dns-flip": dns.measure_flip,
    "dns-load": dns.measure_load,
    "real-clients-balanced": real_clients.measure_balanced,
    "real-clients-fast": real_clients.measure_fast,
    "peers": peers.measure,
    "real-loss": real_loss.measure,
    "deploy": federation.measure_deploy,
    "deploy-missing": federation.measure_missing,
    "many-objects": many_objects.measure,
    "owed-objects": owed_objects.measure,
    "planner-big": planner.big,
    "planner-bounds": planner.against_bounds,
    "planner-cost": planner.cost,
    "planner-weights": planner.weights,
    "planner-growth": planner.grows,
}


def main(arguments: list[str]) -> int:
    """Returns 1 when a figure is missed or a benchmark crashes, 64 for a name that there is not."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"of {', '.join(BENCHMARKS)}")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the figures to this file")
    peers.add_options(parser)
    given = parser.parse_intermixed_args(arguments)
    benchmarks = BENCHMARKS | {"peers": lambda: peers.measure(given.faults, given.runs, given.results)}
    unknown = [name for name in given.names if name not in BENCHMARKS]
    if unknown:
        render.print_message(f"there is no benchmark {unknown[0]!r}; there are {', '.join(BENCHMARKS)}")
        return 64
    return run_all({name: benchmarks[name] for name in given.names or BENCHMARKS}, given.json)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
