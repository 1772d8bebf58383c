"""Prints the results of `failover simulate`: the safety rules that were violated, and the situations that were exercised
(coverage).

A seed is the number that determines one random simulation, and a sweep simulates many seeds. A finding is one violation, and
its `class` says how harmful it is.
"""

from collections.abc import Sequence
from heapq import merge
from typing import TYPE_CHECKING, Any

from failover.cli import exit_codes, render

if TYPE_CHECKING:
    from failover.lab.simulation.findings import Violation
    from failover.lab.simulation.judge.balance import Balance, Balances
    from failover.lab.simulation.player import Result
    from failover.lab.simulation.sweep import Sweep
    from failover.lab.simulation.unfixed import UnfixedFindings
UNCOVERED_SHOWN_MAX = 12
"""How many never-exercised situations are listed by name. A sweep of few seeds leaves many."""
COSTLIEST_SHOWN = 5
REQUEST_COLUMNS = ["FLEET", "SEEDS", "FAILED UNTOUCHED", "SAVED", "HARMED", "NET AVOIDED", "SAVED/HARMED", "END WORSE", "SHOP FAILED"]  # fmt: skip
"""`shop` is the more important application of a simulated fleet."""


def sweep_summary(
    found: Sweep, known: UnfixedFindings, faults: list[str], hours: float, fault_count: int | None = None
) -> dict[str, Any]:
    """Summarise a sweep as plain data.

    `unfixed` marks a seed whose findings are all `known` already. `never_met` and `below_the_mark` list the situations that
    occurred never, or too rarely. `failed` begins with the costliest seed.
    """
    violations = {one.seed: one.violations for one in found.failed}
    passed = [seed for seed, cost in found.costs.items() if cost.avoidable_s and seed not in violations]
    return {
        "seeds": found.seeds,
        "logs": found.digest,
        "simulated_s": round(found.simulated_s),
        "seconds": round(found.seconds, 1),
        "times_real_time": round(found.simulated_s / max(found.seconds, 1e-9)),
        "failed": [
            {
                "seed": one.seed,
                "class": one.violations[0].harm.value,
                "violations": [str(item) for item in one.violations],
                "findings": [_finding(item) for item in one.violations],
                "unfixed": not known.new(one.seed, one.violations),
                "replay": _replay_command(one.seed, faults, hours, fault_count),
                "cost": one.cost._asdict(),
            }
            for one in sorted(found.failed, key=lambda one: one.cost, reverse=True)
        ],
        "avoidable_s": round(sum(one.avoidable_s for one in found.costs.values()), 2),
        "requests": _requests_of_sweep(found),
        "costliest_without_finding": [
            {"seed": seed, "cost": found.costs[seed]._asdict()}
            for seed in sorted(passed, key=found.costs.__getitem__, reverse=True)[:COSTLIEST_SHOWN]
        ],
        "intolerable": [
            {"seed": seed, "reasons": [one.value for one in reasons]}
            for seed, reasons in found.intolerable.items()
        ],
        "no_longer_failing": [
            {"seed": seed, "invariants": gone}
            for seed in found.costs
            if (gone := known.gone(seed, violations.get(seed, ())))
        ],
        "classes": {harm.value: seeds for harm, seeds in found.by_class().items()},
        "coverage": {
            name: dict(sorted(getattr(found, name).items()))
            for name in ("fleets", "faults", "verdicts", "refusals", "runs", "steps", "checks")
        },
        "never_met": found.never_met(),
        "below_the_mark": found.below_the_mark(),
    }


def _requests_of_sweep(found: Sweep) -> dict[str, Any]:
    """The requests saved and harmed: by kind of fleet, in all fleets, and in each seed."""
    with_room = [balances for seed, balances in found.balances.items() if seed not in found.shedding]
    full = [balances for seed, balances in found.balances.items() if seed in found.shedding]
    return {
        "with_room": _requests_of_fleets(with_room),
        "full": _requests_of_fleets(full),
        "all": _requests_of_fleets([*with_room, *full]),
        "seeds": [
            {"seed": seed, "full": seed in found.shedding, **_requests_of_fleet(balances)}
            for seed, balances in found.balances.items()
        ],
    }


def _requests_of_fleets(fleets: Sequence[Balances]) -> dict[str, Any]:
    """The sums over these fleets. A ratio is None if it would divide by zero."""
    from failover.lab.simulation.judge.balance import total_of

    applications = dict.fromkeys(name for fleet in fleets for name in fleet)
    sums = _requests_of_fleet({name: total_of(fleet[name] for fleet in fleets) for name in applications})
    untouched, saved, harmed = sums["failed_untouched"], sums["saved"], sums["harmed"]
    return {
        "fleets": len(fleets),
        "fleets_worse": sum(total_of(fleet.values()).is_worse for fleet in fleets),
        "net_avoided": round((saved - harmed) / untouched, 3) if untouched else None,
        "saved_per_harmed": round(saved / harmed, 2) if harmed else None,
        **sums,
    }


def _requests_of_fleet(balances: Balances) -> dict[str, Any]:
    from failover.lab.simulation.judge.balance import total_of

    applications = {name: _requests(balance) for name, balance in balances.items()}
    return {**_requests(total_of(balances.values())), "applications": applications}


def _requests(balance: Balance) -> dict[str, float]:
    return {
        "failed_untouched": round(balance.untouched, 2),
        "failed": round(max(0.0, balance.failed), 2),
        "saved": round(balance.saved, 2),
        "harmed": round(balance.harmed, 2),
        "harmed_by_shedding": round(balance.by_shedding, 2),
        "harmed_by_second_fault": round(balance.by_second_fault, 2),
        "harmed_by_mistake": round(balance.by_mistake, 2),
    }


def _format_requests(name: str, requests: dict[str, float]) -> str:
    return (
        f"requests of {name}: {requests['saved']:.1f} saved, {requests['harmed']:.1f} harmed; "
        f"{requests['failed']:.1f} failed, and {requests['failed_untouched']:.1f} without a controller"
    )


def _show_requests_of_sweep(requests: dict[str, Any]) -> None:
    rows = []
    for key, title in (("with_room", "spare capacity"), ("full", "full, sheds"), ("all", "all")):
        sums = requests[key]
        if not sums["fleets"]:
            continue
        shop = sums["applications"].get("shop")
        rows.append(
            [
                title,
                str(sums["fleets"]),
                *(f"{sums[name]:.0f}" for name in ("failed_untouched", "saved", "harmed")),
                "-" if sums["net_avoided"] is None else f"{sums['net_avoided']:.0%}",
                "-" if sums["saved_per_harmed"] is None else f"{sums['saved_per_harmed']:.1f}",
                str(sums["fleets_worse"]),
                f"{shop['failed']:.0f}" if shop else "-",
            ]
        )
    render.table(REQUEST_COLUMNS, rows, wide=True)
    render.line(_format_harm(requests["all"]))


def _format_harm(sums: dict[str, Any]) -> str:
    mistakes = sums["harmed_by_mistake"]
    ratio = f", which is one for {sums['saved'] / mistakes:.1f} saved" if mistakes else ""
    return (
        f"harmed: {sums['harmed_by_shedding']:.0f} by shedding that the policy orders, "
        f"{sums['harmed_by_second_fault']:.0f} by a second fault before its detection, {mistakes:.0f} by mistake{ratio}"
    )


def _finding(one: Violation) -> dict[str, Any]:
    return {
        "class": one.harm.value,
        "invariant": one.invariant,
        "check": one.check or one.invariant,
        "at": round(one.at, 2),
        "sentence": one.sentence,
    }


def format_violation(one: Violation) -> str:
    return f"{one} [{one.harm.words}]"


def _format_cost(cost: dict[str, float]) -> str:
    return (
        f"avoidable failed requests: {cost['avoidable_s']:.1f} s of all traffic, for up to {cost['longest_avoidable_s']} s "
        f"in a row; clients fail under OK for up to {cost['longest_under_ok_s']} s"
    )


def _replay_command(seed: int, faults: list[str], hours: float, fault_count: int | None) -> str:
    longer = [f"--hours {hours:g}"] if hours else []
    fewer = [f"--fault-count {fault_count}"] if fault_count else []
    return " ".join(
        [
            "failover simulate --seed",
            str(seed),
            *longer,
            *fewer,
            "--log",
            *(f"--faults {name}" for name in faults),
        ]
    )


def show_seed(result: Result, *, log: bool, output: render.Format) -> int:
    requests = _requests_of_fleet(result.balances)
    found = {
        "seed": result.seed,
        "fleet": result.shape,
        "digest": result.digest,
        "simulated_s": round(result.simulated_s, 1),
        "faults_from_s": round(result.faults_from_s, 2),
        "schedule": [
            {
                "fault": item.fault,
                "at": round(item.at, 2),
                "seconds": round(item.seconds, 2),
                "lasts": item.lasts,
            }
            for item in result.schedule
        ],
        "violations": [str(item) for item in result.violations],
        "findings": [_finding(item) for item in result.violations],
        "cost": result.cost._asdict(),
        "requests": requests,
        "intolerable": [one.value for one in result.intolerable],
        "log": result.lines if log else [],
        "timeline": result.timeline if log else [],
    }
    if not render.data(found, output):
        for line in merge(result.lines, result.timeline, key=lambda line: line[:10]) if log else ():
            render.line(line)
        rows = [
            [
                f"{result.faults_from_s + item.at:.1f} s",
                item.fault,
                "to the end" if item.lasts else f"{item.seconds:.1f} s",
            ]
            for item in result.schedule
        ]
        render.table(["AT", "FAULT", "FOR"], rows, wide=True)
        for name, of_application in requests["applications"].items():
            render.line(_format_requests(name, of_application))
        render.line(_format_cost(result.cost._asdict()))
        if result.intolerable:
            render.line(f"INTOLERABLE: {', '.join(result.intolerable)}")
        render.line(
            f"seed {result.seed}, fleet {result.shape}: {found['simulated_s']} simulated s, log {result.digest[:12]}, "
            f"{len(result.violations) or 'no'} violation{'s' if len(result.violations) > 1 else ''}"
        )
        for one in result.violations:
            render.line(f"VIOLATION {format_violation(one)}")
    return exit_codes.ERROR if result.violations else exit_codes.DONE


def show_sweep(summary: dict[str, Any]) -> None:
    for name in ("fleets", "runs", "steps", "verdicts", "refusals", "checks"):
        cells = ", ".join(f"{key} {count}" for key, count in summary["coverage"][name].items())
        render.line(f"{name}: {cells}")
    met = summary["coverage"]["faults"]
    render.line(f"faults: {len(met)} kinds, {sum(met.values())} times")
    if never := summary["never_met"]:
        more = (
            f", and {len(never) - UNCOVERED_SHOWN_MAX} more (-o json names all)"
            if len(never) > UNCOVERED_SHOWN_MAX
            else ""
        )
        render.line(f"never covered: {', '.join(never[:UNCOVERED_SHOWN_MAX])}{more}")
    if summary["below_the_mark"]:
        render.line(f"covered too rarely: {', '.join(summary['below_the_mark'])}")
    for one in summary["failed"]:
        listed = ", listed as unfixed" if one["unfixed"] else ""
        render.line(
            f"FAILED seed {one['seed']}: {one['violations'][0]} [{one['class'].replace('-', ' ')}{listed}]"
        )
        render.line(f"  {one['replay']}")
        render.line(f"  {_format_cost(one['cost'])}")
    for one in summary["intolerable"]:
        render.line(f"INTOLERABLE seed {one['seed']}: {', '.join(one['reasons'])}")
    for one in summary["no_longer_failing"]:
        render.line(
            f"seed {one['seed']} does not violate {', '.join(one['invariants'])}: remove that from the --unfixed file"
        )
    _show_requests_of_sweep(summary["requests"])
    render.line(
        f"avoidable failed requests of all seeds: {summary['avoidable_s']:.1f} s of a fleet's traffic"
    )
    if costliest := summary["costliest_without_finding"]:
        named = (f"{one['seed']} ({one['cost']['avoidable_s']:.1f} s)" for one in costliest)
        render.line(f"costliest seeds without a finding: {', '.join(named)}")
    counts = (f"{name.replace('-', ' ')} {len(seeds)}" for name, seeds in summary["classes"].items())
    render.line(f"seeds by their worst finding: {', '.join(counts)}")
    render.line(
        f"{summary['seeds']} seeds, {summary['simulated_s']} simulated s in {summary['seconds']} s "
        f"({summary['times_real_time']} x real time), logs {summary['logs'][:12]}: {len(summary['failed'])} failed"
    )
