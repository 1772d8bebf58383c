"""The commands of the lab and of the simulation: `lab run`, `lab up`, `lab fault`, `lab list`, `simulate`."""

import json
import re
from pathlib import Path
from typing import Annotated, Any

import typer

from failover.cli import exit_codes, render
from failover.cli.app import PRACTICE_PANEL, Output, app, lab_app
from failover.cli.directories import chosen_context
from failover.cli.exit_codes import Stop


@lab_app.command("run")
def lab_run(
    scenario: Annotated[
        str, typer.Argument(metavar="SCENARIO", help="A name (see `lab list`) or a YAML file.")
    ],
    output: Output = render.Format.TABLE,
    keep: Annotated[
        Path | None, typer.Option("--keep", help="Work in this directory, and keep it afterwards.")
    ] = None,
) -> None:
    """Run a scenario and report on it. Exit with 0 only if everything went as the scenario expects."""
    from failover.lab.play import play

    raise Stop(
        play(
            scenario,
            machine=output is not render.Format.TABLE,
            write=lambda value: render.data(value, output),
            talk=render.print_message,
            line=render.line,
            keep=keep,
        )
    )


DnsProviders = Annotated[
    list[str] | None,
    typer.Option(
        "--dns",
        metavar="PROVIDER",
        help="DNS provider: rfc2136 (default), route53, clouddns, cloudflare or azure. Repeat to use several.",
    ),
]
WeightedRecords = Annotated[
    bool,
    typer.Option(
        "--weights",
        help="Use weighted DNS records. With route53, also set `prepare: true`, so that you can try `dns prepare`.",
    ),
]
SteerOption = Annotated[
    bool,
    typer.Option(
        "--steer",
        help="Create DNS records, weighted 50/30/20, as if another tool owned them, to try `steer: "
        "true`. They are aliases at route53, and addresses at clouddns.",
    ),
]
ControllerCount = Annotated[
    int | None,
    typer.Option(
        "--controllers",
        help="Number of controllers: 1, or 3 (one per region) with `--store etcd`.",
        show_default=False,
    ),
]
StoreKind = Annotated[
    str,
    typer.Option(
        "--store", metavar="KIND", help="State store: sqlite, or etcd (one etcd member per region)."
    ),
]
RegionCount = Annotated[
    int,
    typer.Option("--regions", help="Number of regions that run applications: 3, or 2 and a witness."),
]
VantageCount = Annotated[
    int,
    typer.Option(
        "--vantages",
        help="Number of vantages: 5 or 3. Choosing 3 requires `--store etcd`; only the "
        "controllers then probe, as after `failover install`.",
    ),
]


@lab_app.command("up")
def lab_up(
    directory: Annotated[Path, typer.Argument(metavar="DIRECTORY")] = Path("failover-lab"),
    controller: Annotated[
        bool, typer.Option("--controller/--no-controller", help="Also run the controller.")
    ] = True,
    regions: RegionCount = 3,
    dns: DnsProviders = None,
    weights: WeightedRecords = False,
    steer: SteerOption = False,
    controllers: ControllerCount = None,
    store: StoreKind = "sqlite",
    vantages: VantageCount = 5,
    distance: Annotated[
        str,
        typer.Option("--distance", metavar="TIME", help="Round-trip time between etcd members, e.g. 80ms."),
    ] = "",
    database: Annotated[
        bool,
        typer.Option(
            "--database", help="Add a database with its primary in north and a standby database in south."
        ),
    ] = False,
    drill: Annotated[bool, typer.Option("--drill", help="Add the Drill `monthly`.")] = False,
) -> None:
    """Start a lab and keep it running, so that you can try every command on it. Ctrl-C ends it."""
    from failover.lab.play import up

    etcd, milliseconds = store == "etcd", re.fullmatch("([0-9]{1,3})ms", distance or "0ms")
    if store not in ("sqlite", "etcd") or controllers not in (None, 3 if etcd else 1):
        raise Stop(
            exit_codes.USAGE,
            "a lab supports either one controller on sqlite, or `--controllers 3 --store etcd`",
        )
    if milliseconds is None or (distance and not etcd):
        raise Stop(
            exit_codes.USAGE,
            "--distance requires `--store etcd` and a value in milliseconds below one second, such as 80ms",
        )
    up(
        directory,
        controller=controller,
        dns=dns or (),
        weights=weights,
        steer=steer,
        etcd=etcd,
        database=database,
        drill=drill,
        regions=regions,
        vantages=vantages,
        distance_s=int(milliseconds[1]) / 1000,
        line=render.line,
        talk=render.print_message,
    )


@lab_app.command("fault")
def lab_fault(
    context: typer.Context,
    fault: Annotated[
        str,
        typer.Argument(
            metavar="FAULT",
            help="region, datacenter, control-plane, data-plane, path, store-path, slow, gray, flapping, throttle, name-server, "
            "dns-provider, never-ready, quota, clients; with a database also replication, database, clone",
        ),
    ],
    target: Annotated[
        str,
        typer.Argument(
            metavar="TARGET",
            help="What to break: usually a domain, such as north or region/north. For `path`: vantage:domain. For `name-server`: primary "
            "or secondary. For `dns-provider`: a provider, such as route53.",
            show_default=False,
        ),
    ] = "",
    off: Annotated[bool, typer.Option("--off", help="End the fault.")] = False,
    option: Annotated[
        list[str] | None,
        typer.Option(
            "--set",
            metavar="NAME=VALUE",
            help="Details of the fault, e.g. silent=true for a region, down=true for a DNS provider's API alone (repeatable).",
        ),
    ] = None,
    directory: Annotated[
        Path,
        typer.Option(
            "--lab",
            help="The lab's directory. Not needed if $FAILOVER_STATE or $FAILOVER_CONFIG points to the lab.",
        ),
    ] = Path("failover-lab"),
) -> None:
    """Switch a fault on or off in a running lab. A domain alone, such as `region/north`, is lost entirely."""
    from failover.lab.fault_requests import exported_lab, switch_fault

    if not target:
        if "/" not in fault:
            raise Stop(
                exit_codes.USAGE,
                "name a fault and its target, such as `gray north`, or a domain to lose, such as `region/north`",
            )
        fault, target = "region" if fault.startswith("region/") else "datacenter", fault
    source = context.get_parameter_source("directory")
    if source is None or source.name == "DEFAULT":
        context_of_lab = chosen_context()
        directory = (
            Path(context_of_lab.lab) if context_of_lab and context_of_lab.lab else exported_lab() or directory
        )
    switch_fault(
        directory,
        fault,
        target,
        on=not off,
        options=_parse_fault_options(option or []),
        talk=render.print_message,
    )


def _parse_fault_options(words: list[str]) -> dict[str, Any]:
    """Parse `NAME=VALUE` words. A value that is valid JSON, such as `3` or `true`, is decoded."""
    found: dict[str, Any] = {}
    for word in words:
        name, given, value = word.partition("=")
        if not given or not name:
            raise Stop(exit_codes.USAGE, f"--set {word}: expected NAME=VALUE")
        try:
            found[name] = json.loads(value)
        except ValueError:
            found[name] = value
    return found


@lab_app.command("list")
def lab_list() -> None:
    """List the scenarios."""
    from failover.lab.scenario import known_scenarios

    render.table(["SCENARIO", "STORY"], known_scenarios(), wide=True)


Kinds = Annotated[
    list[str] | None, typer.Option("--faults", help="Inject only this kind of fault (repeatable).")
]
ScenarioOption = Annotated[
    str | None,
    typer.Option(
        "--scenario", metavar="NAME", help="Run a scripted scenario: a name (see --list), or a YAML file."
    ),
]
SaveOption = Annotated[
    Path | None,
    typer.Option(
        "--save", metavar="FILE", help="With --seed: save the simulated fleet and its faults to a file."
    ),
]
UnfixedOption = Annotated[
    Path | None,
    typer.Option(
        "--unfixed",
        metavar="FILE",
        help="File of seeds with known failures, which are counted but do not fail the command.",
    ),
]
StrictOption = Annotated[
    bool,
    typer.Option(
        "--strict",
        help="With --unfixed: also fail if a listed failure is gone, or is too severe to be listed.",
    ),
]
Digests = Annotated[
    Path | None,
    typer.Option(
        "--digests", metavar="FILE", help="With --seeds: write the digest of each seed's log to a file."
    ),
]
Marks = Annotated[
    bool,
    typer.Option(
        "--marks",
        help="Also fail on low coverage: when a situation that the simulation "
        "should test occurs too rarely per thousand seeds.",
    ),
]
Hours = Annotated[
    float,
    typer.Option(
        "--hours",
        min=0,
        max=48,
        help="Hours of repeated faults to simulate for each seed. With 0, each simulation covers only a few minutes.",
    ),
]
FaultCount = Annotated[
    int | None,
    typer.Option(
        "--fault-count", metavar="N", min=1, help="Inject only each seed's loss and N-1 of its other faults."
    ),
]
FullFleets = Annotated[
    int | None,
    typer.Option(
        "--full-fleets",
        metavar="N",
        min=1,
        help="Of --seeds, simulate only the first N whose fleet is full and sheds replicas.",
    ),
]


@app.command("simulate", rich_help_panel=PRACTICE_PANEL)
def simulate(
    seeds: Annotated[
        str | None,
        typer.Option(
            "--seeds",
            metavar="A..B",
            help="Range of random seeds to simulate; N means 1..N (default 1..100).",
        ),
    ] = None,
    seed: Annotated[
        int | None, typer.Option("--seed", help="Simulate one seed and show what happened.")
    ] = None,
    faults: Kinds = None,
    fault_count: FaultCount = None,
    full_fleets: FullFleets = None,
    scenario: ScenarioOption = None,
    log: Annotated[
        bool, typer.Option("--log", help="With --seed or --scenario: print the whole log.")
    ] = False,
    shrink: Annotated[
        bool,
        typer.Option(
            "--shrink", help="With --seed or --story: find the fewest faults that reproduce the failure."
        ),
    ] = False,
    save: SaveOption = None,
    story: Annotated[
        Path | None, typer.Option("--story", metavar="FILE", help="Replay a file that --save wrote.")
    ] = None,
    processes: Annotated[int, typer.Option("--processes", help="Worker processes; 0: one per core.")] = 0,
    marks: Marks = False,
    hours: Hours = 0.0,
    digests: Digests = None,
    unfixed: UnfixedOption = None,
    strict: StrictOption = False,
    list_scenarios: Annotated[bool, typer.Option("--list", help="List the scripted scenarios.")] = False,
    list_faults: Annotated[bool, typer.Option("--list-faults", help="List every kind of fault.")] = False,
    output: Output = render.Format.TABLE,
) -> None:
    """Run the controller in simulated fleets under random faults, and check every invariant."""
    from failover.cli.actions import simulation

    if list_faults:
        simulation.list_faults(output)
        return
    if list_scenarios:
        simulation.list_scenarios(output)
        return
    simulation.check_compatible_options(
        scenario=scenario, story=story, seed=seed, seeds=seeds, faults=faults, log=log, shrink=shrink,
        save=save, processes=processes, marks=marks, hours=hours,
        digests=digests, unfixed=unfixed, strict=strict, fault_count=fault_count, full_fleets=full_fleets,
    )  # fmt: skip
    if scenario is not None:
        raise Stop(simulation.run_scenario(scenario, log=log, output=output))
    if story is not None:
        raise Stop(simulation.play_saved_seed(story, log=log, shrink=shrink, save=save, output=output))
    raise Stop(
        simulation.simulate(
            seeds or "1..100",
            seed,
            list(faults or []),
            log=log,
            shrink=shrink,
            save=save,
            processes=processes,
            marks=marks,
            hours=hours,
            digests=digests,
            unfixed=unfixed,
            strict=strict,
            fault_count=fault_count,
            full_fleets=full_fleets,
            output=output,
        )
    )
