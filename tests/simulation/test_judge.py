"""The judge's rules, on notes that are written by hand, and the classes into which a sweep sorts findings."""

import json
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from failover.cli import render
from failover.cli.actions.simulation import simulate
from failover.cli.views.simulation import show_sweep
from failover.lab.simulation import sweep
from failover.lab.simulation.findings import HARM_OF_ORACLES, Harm, Violation
from failover.lab.simulation.judge.balance import Balance, balances_of
from failover.lab.simulation.judge.cost import Cost
from failover.lab.simulation.judge.record import (
    FOREIGN,
    NO_ADDRESS,
    BeforeAndAfter,
    Failures,
    JudgedChange,
    JudgedFleet,
    JudgeRecord,
    Mandate,
    PageableFault,
    Second,
    ServedPlace,
    WorkloadCounts,
    failures_of,
)
from failover.lab.simulation.judge.rules import judge
from failover.lab.simulation.oracles import DATABASE_ORACLES, ORACLES, VOLUME_ORACLES
from failover.lab.simulation.player import Result
from failover.lab.simulation.unfixed import UnfixedError, read_unfixed

WELL = ServedPlace(answers=1.0, carries=0.75)
FAILING = {"shop": Failures(dead_addresses=0.3)}
PAGE = frozenset({"loss/region/north"})
FLEET = JudgedFleet(
    replicas={"web": {"a": WorkloadCounts(4), "b": WorkloadCounts(4)}}, published={"shop": frozenset("ab")}
)


def notes(seconds: range = range(0), total: int = 300, **during: Any) -> JudgeRecord:
    """A fleet in which all is well, except in these seconds."""
    well = [Second(at=float(at), failures={"shop": Failures()}) for at in range(total)]
    return JudgeRecord(
        ttl_s={"shop": 5},
        seconds=[one._replace(**during) if one.at in seconds else one for one in well],
    )


def found(record: JudgeRecord) -> list[tuple[str, Harm]]:
    return [(one.check, one.harm) for one in judge(record)]


@pytest.mark.parametrize(
    ("shares", "second", "expected"),
    [
        ({"a": 0.5, "b": 0.5}, WELL, Failures()),
        ({"a": 0.5, "b": 0.5}, WELL._replace(answers=0.0), Failures(dead_addresses=0.5)),
        ({"a": 0.5, "b": 0.5}, WELL._replace(carries=0.0), Failures(dead_addresses=0.5)),
        ({"a": 0.5, "b": 0.5}, WELL._replace(answers=0.5), Failures(errors=0.25)),
        ({"a": 0.5, "b": 0.5}, WELL._replace(carries=0.25), Failures(too_few_replicas=0.25)),
        ({"a": 0.5, "b": 0.5}, WELL._replace(writes=False), Failures(no_writer=0.5)),
        ({"a": 1.0}, WELL, Failures(too_few_replicas=0.25)),
        ({"a": 0.5, FOREIGN: 0.5}, WELL, Failures()),
        ({NO_ADDRESS: 1.0}, WELL, Failures(dead_addresses=1.0)),
    ],
)
def test_requests_fail_by_four_causes(
    shares: dict[str, float], second: ServedPlace, expected: Failures
) -> None:
    assert failures_of(shares, {"a": WELL, "b": second}) == expected


@pytest.mark.parametrize(
    ("record", "expected"),
    [
        (notes(), []),
        (notes(range(50, 125), failures=FAILING), []),
        (notes(range(50, 135), failures=FAILING, word="WARNING"), [("unpaged", Harm.LESSER)]),
        (notes(range(50, 150), failures=FAILING, word="WARNING"), [("unpaged", Harm.CLIENTS)]),
        (notes(range(220, 300), failures=FAILING, word="WARNING"), [("unpaged", Harm.CLIENTS)]),
        (notes(range(50, 150), failures={"shop": Failures(errors=0.04)}), []),
        (notes(range(50, 150), failures=FAILING, word="OUTAGE", pages=PAGE), []),
        (notes(range(50, 150), failures=FAILING, word="WARNING", received=PAGE), []),
        (notes(range(50, 150), failures=FAILING, word=None), []),
        (notes(range(50, 150), failures=FAILING, received=PAGE), [("untrue-ok", Harm.CLIENTS)]),
        (notes(range(50, 65), pages=PAGE), [("needless-page", Harm.CLIENTS)]),
        (notes(range(50, 64), pages=PAGE), []),
        (notes(range(50, 65), pages=PAGE, broken=True), []),
        (replace(notes(range(50, 65), pages=PAGE), commands=[64.0]), []),
        (replace(notes(range(50, 65), pages=PAGE), troubles=[PageableFault(name="crash", began=10.0)]), []),
        (replace(notes(range(50, 65), pages=PAGE), troubles=[PageableFault(name="path", began=1.0, ended=47.0)]), []),
        (replace(notes(range(50, 65), pages=PAGE), troubles=[PageableFault(name="path", began=1.0, ended=45.0)]), [("needless-page", Harm.CLIENTS)]),
        (replace(notes(range(90, 105), pages=PAGE), troubles=[PageableFault(name="crash", began=10.0)]), [("needless-page", Harm.CLIENTS)]),
        (notes(range(50, 52), writers=("a", "b")), [("second-writer", Harm.DATA)]),
        (replace(notes(range(50, 52), writers=("a", "b")), second_writer_accepted_at=40.0), []),
        (replace(notes(range(50, 150), writers=("a", "b")), second_writer_accepted_at=40.0), [("unpaged", Harm.CLIENTS)]),
    ],
)  # fmt: skip
def test_failures_pages_and_writers_over_time(record: JudgeRecord, expected: list[tuple[str, Harm]]) -> None:
    assert found(record) == expected


@pytest.mark.parametrize(
    ("failing", "accepted", "harms"),
    [(range(52, 62), False, True), (range(52, 61), False, False), (range(70, 90), False, False), (range(52, 62), True, False)],
)  # fmt: skip
def test_a_change_harms_if_the_failures_follow_it_and_last(
    failing: range, accepted: bool, harms: bool
) -> None:
    change = JudgedChange(
        at=50.0, application="shop", what="a DNS name", run="r1", before=0.0, after=0.3, accepted=accepted
    )
    record = replace(notes(failing, failures=FAILING), changes=[change, change])
    assert found(record) == [("harm", Harm.CLIENTS)] * harms


NONE, ALL = {"shop": 0.0}, {"shop": 0.3}
MANUAL, ADAPTIVE = {"shop": Mandate(acts=True)}, {"shop": Mandate(acts=True, returns=True)}
STOPPED = {"shop": Mandate()}


@pytest.mark.parametrize(
    ("seconds", "during", "expected"),
    [
        (86, {"untouched": NONE, "mandates": ADAPTIVE}, [("lasting-harm", Harm.CLIENTS)]),
        (85, {"untouched": NONE, "mandates": ADAPTIVE}, []),
        (86, {"untouched": NONE, "mandates": MANUAL}, [("lasting-harm", Harm.LESSER)]),
        (86, {"untouched": NONE, "mandates": STOPPED}, []),
        (86, {"untouched": NONE, "mandates": ADAPTIVE, "reference": ALL}, []),
        (86, {"untouched": NONE, "mandates": MANUAL, "shed_needlessly": ALL}, [("needless-shedding", Harm.CLIENTS)]),
        (61, {"shed_needlessly": ALL, "mandates": MANUAL}, [("needless-shedding", Harm.CLIENTS)]),
        (60, {"shed_needlessly": ALL, "mandates": MANUAL}, []),
        (61, {"shed_needlessly": ALL, "mandates": STOPPED}, []),
        (71, {"stranded": ALL}, [("inaction", Harm.CLIENTS)]),
        (70, {"stranded": ALL}, []),
        (71, {"stranded": ALL, "reference": ALL}, []),
        (200, {"stranded": NONE}, []),
    ],
)  # fmt: skip
def test_an_open_page_excuses_no_lasting_failure(
    seconds: int, during: dict[str, Any], expected: list[tuple[str, Harm]]
) -> None:
    paged = {"failures": FAILING, "word": "OUTAGE", "pages": PAGE, "untouched": ALL, "reference": NONE}
    record = replace(notes(range(50, 50 + seconds), **(paged | during)), pod_start_s=10.0)
    assert found(record) == expected


def test_saved_requests_hide_no_harmed_ones() -> None:
    record = notes(range(10), untouched=ALL)
    record.seconds += notes(range(20), failures=FAILING, untouched=NONE).seconds
    balance = balances_of(record)["shop"]
    assert balance == pytest.approx(Balance(untouched=3, saved=3, harmed=6))
    assert balance.failed == pytest.approx(6)
    assert balance.is_worse


def running(a: WorkloadCounts, b: WorkloadCounts) -> JudgedFleet:
    return replace(FLEET, replicas={"web": {"a": a, "b": b}})


DIFFERS = [("differs-in-the-end", Harm.LESSER)]
AUTOSCALED = running(WorkloadCounts(4, (2, 5)), WorkloadCounts(4, (2, 5)))
UNEVEN = running(WorkloadCounts(5), WorkloadCounts(3))


def standby(web: int, cart: int) -> BeforeAndAfter:
    """A person has started 2 replicas of `web` in the empty cluster b. `cart` stays together with `web`."""

    def fleet(**in_b: int) -> JudgedFleet:
        return replace(
            FLEET,
            replicas={name: {"a": WorkloadCounts(4), "b": WorkloadCounts(one)} for name, one in in_b.items()},
        )

    return BeforeAndAfter(
        first=fleet(web=0, cart=0),
        last=fleet(web=web, cart=cart),
        set_by_others=frozenset({("web", "b", 2)}),
        together=frozenset({"web", "cart"}),
    )


@pytest.mark.parametrize(
    ("ending", "expected"),
    [
        (BeforeAndAfter(first=FLEET, last=FLEET), []),
        (BeforeAndAfter(first=FLEET, last=running(WorkloadCounts(4), WorkloadCounts(5))), DIFFERS),
        (BeforeAndAfter(first=FLEET, last=running(WorkloadCounts(4), WorkloadCounts(5)), set_by_others=frozenset({("web", "b", 5)})), []),
        (BeforeAndAfter(first=FLEET, last=running(WorkloadCounts(4), WorkloadCounts(6)), set_by_others=frozenset({("web", "b", 5)})), DIFFERS),
        (standby(web=2, cart=1), []),
        (replace(standby(web=2, cart=1), divided_anew=frozenset({"cart"})), []),
        (replace(standby(web=1, cart=1), divided_anew=frozenset({"web"})), []),
        (replace(standby(web=0, cart=1), divided_anew=frozenset({"web"})), DIFFERS),
        (standby(web=2, cart=2), DIFFERS),
        (standby(web=0, cart=1), DIFFERS),
        (replace(standby(web=2, cart=1), together=frozenset()), DIFFERS),
        (BeforeAndAfter(first=FLEET, last=UNEVEN), DIFFERS),
        (BeforeAndAfter(first=FLEET, last=UNEVEN, divided_anew=frozenset({"web"})), []),
        (BeforeAndAfter(first=AUTOSCALED, last=running(WorkloadCounts(5, (2, 5)), WorkloadCounts(3, (2, 5)))), []),
        (BeforeAndAfter(first=AUTOSCALED, last=running(WorkloadCounts(4, (4, 5)), WorkloadCounts(4, (2, 5)))), DIFFERS),
        (BeforeAndAfter(first=FLEET, last=replace(FLEET, published={"shop": frozenset("a")})), DIFFERS),
        (BeforeAndAfter(first=FLEET, last=replace(FLEET, published={"shop": frozenset("a")}), unlisted=frozenset({("shop", "b")})), []),
        (BeforeAndAfter(first=FLEET, last=FLEET, lost_writes=1), [("lost-write", Harm.DATA)]),
    ],
)  # fmt: skip
def test_the_fleet_ends_as_it_began(ending: BeforeAndAfter, expected: list[tuple[str, Harm]]) -> None:
    assert found(replace(notes(), ending=ending)) == expected


def test_no_page_stays_open_and_no_client_fails_in_the_end() -> None:
    record = notes(range(290, 300), failures=FAILING, received=PAGE)
    assert found(record) == []
    record.ending = BeforeAndAfter(first=FLEET, last=FLEET)
    assert found(record) == [("endless-page", Harm.CLIENTS), ("failing-in-the-end", Harm.CLIENTS)]


def test_the_table_of_classes_names_only_oracles_that_exist() -> None:
    oracles = (*ORACLES, *DATABASE_ORACLES, *VOLUME_ORACLES)
    assert set(HARM_OF_ORACLES) <= {
        "liveness",
        *(one.label() for one in oracles),
        *(one.invariant for one in oracles),
    }


@pytest.fixture
def swept(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> Callable[..., tuple[int, Any]]:
    """Sweeps seeds whose findings are given: 1 has none, 2 a lesser one, 3 a missing page, 4 a lost write."""
    spare = Violation(invariant="I44", check="I44 RestingTotal", at=1.0, sentence="a spare replica")
    unpaged = Violation(
        invariant="I43", check="unpaged", rated=Harm.CLIENTS, at=1.0, sentence="nothing pages"
    )
    lost = Violation(invariant="I49", check="I49 NoWriteIsLost", at=1.0, sentence="a write is lost")
    findings = {1: [], 2: [spare], 3: [unpaged, spare], 4: [lost]}
    costs = {1: Cost(2.0, 61, 0), 2: Cost(1.0, 5, 0), 3: Cost(7.0, 30, 120), 4: Cost(9.0, 9, 0)}

    def result_of(task: tuple[Any, ...]) -> Result:
        seed = task[0]
        shape, ledger = ("whole-short", Balance(10, 0, 12)) if seed == 4 else ("whole", Balance(10, 4, 0))
        balances = {"shop": Balance(10, 8, 0), "ledger": ledger}
        return Result(seed=seed, shape=shape, violations=findings[seed], cost=costs[seed], balances=balances)

    monkeypatch.setattr(sweep, "_play_seed", result_of)

    def run(seeds: str, unfixed: Path | None = None, *, strict: bool = False) -> tuple[int, Any]:
        code = simulate(
            seeds, None, [], log=False, shrink=False, save=None, processes=1, marks=False, hours=0.0, digests=None,
            unfixed=unfixed, strict=strict, output=render.Format.JSON,
        )  # fmt: skip
        return code, json.loads(capsys.readouterr().out)

    return run


def test_a_sweep_counts_each_seed_in_the_class_of_its_worst_finding(
    swept: Callable[..., tuple[int, Any]],
) -> None:
    code, summary = swept("1..4")
    assert code == 1
    assert summary["classes"] == {"data-at-risk": [4], "clients-harmed-or-people-misled": [3], "lesser": [2]}
    assert [one["class"] for one in summary["failed"][1]["findings"]] == [
        "clients-harmed-or-people-misled",
        "lesser",
    ]


def test_unfixed_seeds_are_counted_and_pass_unless_data_is_at_risk(
    swept: Callable[..., tuple[int, Any]], tmp_path: Path
) -> None:
    listed = tmp_path / "unfixed.txt"
    listed.write_bytes(
        b"\xef\xbb\xbf# known\r\n2 I44 a spare replica\r\n3 I43 no page\r\n4 I49 a lost write\r\n"
    )
    code, summary = swept("1..2", listed)
    assert (code, summary["classes"]["lesser"]) == (0, [2])
    assert swept("3..3", listed)[0] == 1, "its finding of I44 is not listed"
    assert swept("4..4", listed)[0] == 1
    listed.write_text("3 I43,I44 no page\n")
    assert swept("3..3", listed)[0] == 0
    listed.write_text("\n3 I43\n")
    with pytest.raises(UnfixedError, match=r"line 2 .*seed.*invariant.*cause"):
        read_unfixed(listed)


def test_a_sweep_ranks_seeds_by_cost_and_names_the_intolerable(
    swept: Callable[..., tuple[int, Any]], capsys: pytest.CaptureFixture[str]
) -> None:
    _, summary = swept("1..4")
    assert [one["seed"] for one in summary["failed"]] == [4, 3, 2]
    assert [one["seed"] for one in summary["intolerable"]] == [1, 3, 4]
    assert summary["avoidable_s"] == 19.0
    show_sweep(summary)
    assert "costliest seeds without a finding: 1 (2.0 s)\n" in capsys.readouterr().out


def test_a_sweep_adds_up_saved_and_harmed_requests_by_kind_of_fleet(
    swept: Callable[..., tuple[int, Any]], capsys: pytest.CaptureFixture[str]
) -> None:
    _, summary = swept("1..4")
    requests = summary["requests"]
    columns = (
        "fleets",
        "failed_untouched",
        "saved",
        "harmed",
        "net_avoided",
        "saved_per_harmed",
        "fleets_worse",
    )
    assert [requests["with_room"][name] for name in columns] == [3, 60, 36, 0, 0.6, None, 0]
    assert [requests["full"][name] for name in columns] == [1, 20, 8, 12, -0.2, 0.67, 1]
    assert requests["all"]["applications"]["shop"]["failed"] == 8
    assert requests["seeds"][3]["applications"]["ledger"]["harmed"] == 12
    show_sweep(summary)
    assert "full, sheds 1 20 8 12 -20% 0.7 1 2" in " ".join(capsys.readouterr().out.split())


def test_strict_fails_on_a_listed_finding_that_is_gone_or_intolerable(
    swept: Callable[..., tuple[int, Any]], tmp_path: Path
) -> None:
    listed = tmp_path / "unfixed.txt"
    listed.write_text("2,3 I43,I44 a cause\n")
    for seeds in ("2..2", "3..3"):
        assert (swept(seeds, listed)[0], swept(seeds, listed, strict=True)[0]) == (0, 1)
    assert swept("1..3", listed)[1]["no_longer_failing"] == [{"seed": 2, "invariants": ["I43"]}]
    listed.write_text("1,2,99 I44 a saved seed, a seed, and one that is not played\n")
    (tmp_path / "1.json").touch()
    assert swept("1..2", listed, strict=True)[0] == 0


def test_a_controller_that_acts_for_a_moment_does_not_put_off_the_alert_on_its_absence() -> None:
    record = notes(range(50, 160), failures=FAILING, word=None)
    record.seconds[90] = record.seconds[90]._replace(word="WARNING")
    assert judge(record) == []
