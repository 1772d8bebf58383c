"""Incidents in virtual time, read as the person on call reads them.

Every few seconds a reader looks at `status`, the runs and the notifications. No sentence may hold a step id or a Python error, and
each command that is offered must pass a dry run, unless the same screen names the rule that refuses it.
"""

import io
import re
import shlex
from collections.abc import Awaitable, Callable, Iterator
from contextlib import redirect_stdout
from dataclasses import replace
from typing import Any

import pytest

from failover.cli import render
from failover.cli.views.plan import show_plan
from failover.cli.views.report import write_report
from failover.execution.runs.report import report
from failover.lab.virtual import run_virtual
from failover.model.checks import Answer
from failover.model.codec import to_plain
from failover.model.drills import Drill, DrillMethod
from failover.model.observation import Outcome
from failover.model.policy import PlacementRule, Writers
from failover.model.timing import Timing
from failover.paging.messages import headline, plain_text
from failover.status.conditions import conditions_of
from failover.status.headline import headline_of
from failover.status.suggested_commands import tasks_of
from tests.controller.test_region_loss_in_virtual_time import PERSON, runs
from tests.paging.stories import CHAT, PAGER, a_told_fleet
from tests.support.fake_fleet import FakeFleet
from tests.support.policies import NAME, SLOW_PROBES, WEB, policy

TIMING: Timing = replace(SLOW_PROBES, stable_s=40.0)
LOOK_EVERY_S = 4.0
FOR_PROGRAMS = re.compile(r"\b[a-z-]+:shop:[\w.-]|\b[A-Z]\w+Error\b|object at 0x")
"""A step id, the class of a Python error, or the address of a Python object."""
KINDS = {"evacuate": "evacuation", "drain": "drain", "failback": "failback", "sync": "sync"}
FAILBACK = "failover failback region/north"


def printed(write: Callable[[], None]) -> str:
    with redirect_stdout(io.StringIO()) as out:
        write()
    return " ".join(out.getvalue().split())


def request_of(command: str) -> dict[str, Any] | None:
    """The request that a command line sends; None for a command that makes no plan."""
    _, verb, *words = shlex.split(command)
    if verb not in KINDS:
        return None
    about = {"applications": words[:1]} if verb == "sync" else {"domain": words[0]}
    for option, key in (("--override", "overrides"), ("--application", "applications")):
        if values := [value for flag, value in zip(words[1::2], words[2::2], strict=True) if flag == option]:
            about[key] = values
    return {**PERSON, "kind": KINDS[verb], **about}


class Reader:
    """`seen`: every sentence so far. `tried`: the commands that have had a dry run. `now`: the last screen."""

    def __init__(self, fleet: FakeFleet) -> None:
        self.fleet, self.controller = fleet, fleet.controller
        self.seen: set[str] = set()
        self.tried: set[str] = set()
        self.now = ""

    def has_seen(self, words: str) -> bool:
        return any(words in one for one in self.seen)

    async def look(self) -> None:
        status, now = self.controller.status(), self.fleet.clock.now().wall.timestamp()
        conditions = conditions_of(status, now)
        tasks = tasks_of(status, conditions, now, None)
        sentences = [
            headline_of(status, conditions)[1],
            *(one.sentence for one in conditions),
            *(text for task in tasks for text in task.later),
            *(run[key] for run in status["runs"] for key in ("sentence", "missing", "waits_for")),
        ]
        self.now = "\n".join(sentences)
        self.seen.update(sentences)
        for task in tasks:
            if not any(command.startswith("failover ack") for command in task.commands):
                for command in task.commands:
                    await self._try(command)

    async def _try(self, command: str) -> None:
        if (request := request_of(command)) is not None:
            answer = await self.controller.command({**request, "verb": "plan"})
            left_out = filter(None, (part["left_out"] for part in answer["plan"]["applications"]))
            untold = [one for one in (*answer["refusals"], *left_out) if f"`{one['code']}`" not in self.now]
            assert not untold, f"{command} is offered on this screen:\n{self.now}"
            self.tried.add(command)

    async def watch(self, until: Callable[[], Any], seconds: float = 300.0) -> None:
        for _ in range(int(seconds / LOOK_EVERY_S)):
            await self.fleet.clock.sleep(LOOK_EVERY_S)
            await self.look()
            if until():
                return
        raise TimeoutError(self.now)

    async def types(self, command: str) -> None:
        """Starts the run, and watches it to its end."""
        run = (await self.controller.command({**request_of(command), "verb": "start"}))["run"]
        await self.watch(lambda: self.controller.context.runs[run].state.final)

    async def dry_run(self, command: str) -> str:
        answer = await self.controller.command({**request_of(command), "verb": "plan"})
        shown = printed(lambda: show_plan(answer, render.Format.WIDE))
        self.seen.add(shown)
        return shown

    async def loses(self, cluster: str) -> None:
        before = len(runs(self.fleet))
        self.fleet.kill_cluster(cluster)
        await self.watch(lambda: runs(self.fleet)[before:] and runs(self.fleet)[-1].state.final)

    def notifications(self) -> Iterator[str]:
        for one in self.fleet.receivers.received:
            yield f"{headline(one.message)}\n{plain_text(one.message)}"

    def reports(self) -> Iterator[str]:
        for run in runs(self.fleet):
            made = to_plain(report(run, [line for line in self.fleet.disk.journal if line.run == run.id]))
            yield printed(lambda made=made: write_report(made))


def play(story: Callable[[Reader], Awaitable[None]], **changes: Any) -> None:
    async def played() -> None:
        chat = replace(CHAT, severities=("page", "warn", "info"))
        reader = Reader(await a_told_fleet(PAGER, chat, timing=TIMING, **changes))
        await story(reader)
        texts = (*reader.seen, *reader.notifications(), *reader.reports())
        assert [one for one in texts if FOR_PROGRAMS.search(one)] == []
        resolved = [one.message.title for one in reader.fleet.receivers.received if one.message.ended]
        assert [one for one in resolved if " ago" in one] == []
        await reader.fleet.stop()

    run_virtual(played())


def shop(**changes: Any) -> dict[str, Any]:
    return {"applications": (replace(policy().applications[0], **changes),)}


def test_a_failback_is_offered_only_once_it_would_pass() -> None:
    async def story(reader: Reader) -> None:
        await reader.loses("north-1")
        reader.fleet.revive_cluster("north-1")
        await reader.watch(lambda: reader.has_seen("Only from"))
        assert "north-1 is back" in reader.now
        await reader.watch(lambda: FAILBACK in reader.tried)
        await reader.types(FAILBACK)
        await reader.watch(lambda: not reader.fleet.receivers.open)

    play(story)


def test_a_region_in_which_the_application_fails_does_not_serve_again() -> None:
    async def story(reader: Reader) -> None:
        reader.fleet.paths.applications["shop", "north-1"] = Outcome.WRONG_ANSWER
        await reader.watch(lambda: runs(reader.fleet) and runs(reader.fleet)[-1].state.final)
        later = reader.fleet.clock.now().mono + 2 * TIMING.stable_s
        await reader.watch(lambda: reader.fleet.clock.now().mono > later)
        assert "shop fails its health check in north-1" in reader.now
        assert f"Only once application shop passes its health check in north-1: `{FAILBACK}`" in reader.now
        assert not reader.has_seen("again")
        assert not reader.has_seen("is back")
        await reader.watch(
            lambda: any("Only once application shop passes" in one for one in reader.notifications())
        )
        assert not any(f"Run: {FAILBACK}" in one for one in reader.notifications())
        reader.fleet.paths.applications.clear()
        await reader.watch(lambda: FAILBACK in reader.tried)

    play(story, **shop(data_probe=policy().fleet.clusters[0].data_probe))


def test_a_region_that_returns_without_its_ingress_is_not_back() -> None:
    async def story(reader: Reader) -> None:
        await reader.loses("north-1")
        reader.fleet.paths.answers["shop", "north-1"] = Answer.NOT_FOUND
        reader.fleet.revive_cluster("north-1")
        await reader.watch(
            lambda: "Only once application shop passes its health check in north-1" in reader.now
        )
        assert "is back" not in reader.now
        reader.fleet.paths.answers.clear()
        await reader.watch(lambda: FAILBACK in reader.tried)
        assert "north-1 is back" in reader.now

    play(story)


def test_the_evacuation_of_the_wrong_region_names_the_right_one() -> None:
    async def story(reader: Reader) -> None:
        await reader.controller.command({**PERSON, "verb": "pause"})
        reader.fleet.paths.data["north-1"] = Outcome.REFUSED
        await reader.watch(
            lambda: reader.has_seen("is paused") and "failover evacuate region/north" in reader.tried
        )
        shown = await reader.dry_run("failover evacuate region/south")
        assert re.search(r"region north[^.]* DATA_PLANE_DOWN\W+`failover evacuate region/north`", shown)
        reader.fleet.revive_cluster("north-1")
        await reader.watch(lambda: reader.controller.status()["clusters"][0]["verdict"] == "HEALTHY")
        await reader.types("failover evacuate region/south --override still-serving")
        await reader.watch(lambda: "failover failback region/south" in reader.tried)
        assert not reader.has_seen("is back")
        assert not reader.has_seen("again")

    play(story)


def test_a_zone_that_refuses_changes_is_named_before_any_command() -> None:
    async def story(reader: Reader) -> None:
        next(iter(reader.fleet.zones.values())).servers[0].faults.refuse_updates = True
        await reader.loses("north-1")
        await reader.watch(lambda: "`retry-later`" in reader.now)
        before_commands = reader.now.partition("failover evacuate")[0]
        assert re.search(r"DNS zone example-test refuses updates for shop: .*REFUSED", before_commands), (
            reader.now
        )
        assert "The evacuation failed, and automation will try again." in reader.now
        assert any("! the change of shop.example.test" in one for one in reader.reports())

    play(story)


def test_a_drill_that_meets_a_loss_names_the_region_and_needs_no_sync() -> None:
    async def story(reader: Reader) -> None:
        await reader.controller.command({**PERSON, "verb": "drill-run"})
        await reader.fleet.until(lambda: reader.fleet.replicas(WEB)["west-1"][0] > 6, seconds=60)
        reader.fleet.kill_cluster("south-1")
        await reader.watch(lambda: reader.controller.context.journal.drills.under_way is None)
        assert "stopped: region south was lost during the drill; " in reader.now
        assert "failover sync shop" not in reader.tried

    play(
        story, drills=(Drill(name="monthly", domains=("region/north",), how=DrillMethod.REGION, hold_s=60.0),)
    )


def test_a_name_does_not_lack_the_standby_that_an_aborted_failback_has_taken_out() -> None:
    async def story(reader: Reader) -> None:
        fleet = reader.fleet
        for name, world in fleet.clusters.items():
            world.add(WEB, 0 if name == "west-1" else 2)
        await fleet.clock.sleep(30)
        await reader.loses("north-1")
        fleet.revive_cluster("north-1")
        await reader.watch(lambda: FAILBACK in reader.tried)
        run = (await reader.controller.command({**request_of(FAILBACK), "verb": "start"}))["run"]
        await fleet.until(lambda: "198.51.100.31" not in fleet.addresses("example-test", NAME), seconds=400)
        await reader.controller.command({**PERSON, "verb": "abort", "run": run})
        await reader.watch(lambda: "left over in west-1" in reader.now)
        assert not reader.has_seen("should also point to west-1")

    placement = (
        PlacementRule(cluster="north-1"),
        PlacementRule(cluster="south-1", max_replicas=2),
        PlacementRule(cluster="west-1", group=1),
    )
    play(story, **shop(workloads=(replace(policy().applications[0].workloads[0], placement=placement),)))


@pytest.mark.parametrize("cordoned", [False, True])
def test_every_offered_override_is_explained_on_the_same_screen(cordoned: bool) -> None:
    """A single writer runs twice after its region returns, and the failback is refused first as `not-stable`."""

    async def story(reader: Reader) -> None:
        for name, world in reader.fleet.clusters.items():
            world.add(WEB, int(name == "north-1"), single_writer=True)
        await reader.fleet.clock.sleep(30)
        reader.fleet.kill_cluster("north-1")
        await reader.watch(lambda: reader.has_seen("`single-writer`"))
        if cordoned:
            await reader.controller.command({**PERSON, "verb": "cordon", "target": "south"})
            shown = await reader.dry_run("failover evacuate region/north")
        else:
            await reader.types("failover evacuate region/north --override single-writer")
            reader.fleet.revive_cluster("north-1")
            await reader.watch(
                lambda: reader.has_seen("Only once the single-writer workload of application shop")
            )
            shown = await reader.dry_run(FAILBACK)
        offered = re.findall(r"--override ([a-z-]+)", shown.rsplit("to proceed anyway", 1)[1])
        assert len(offered) > 1, shown
        assert [code for code in offered if f" {code}: " not in shown] == []

    placement = (PlacementRule(cluster="north-1"), PlacementRule(cluster="south-1", group=1))
    solo = replace(policy().applications[0].workloads[0], placement=placement, writers=Writers.SINGLE)
    play(story, **shop(workloads=(solo,)))
