"""During an upgrade old and new processes speak with each other: vantages, clusters that push heartbeats, and commands."""

import asyncio
import hashlib
import json
import re
import shutil
import ssl
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import trustme
import yaml

from tests.promises import doors, offers
from tests.promises.exit_codes import exit_codes
from tests.promises.messages import OldController, differences, exchanges, send, unlike
from tests.promises.readings import keys

RELEASES = [path.parent for path in sorted(Path(__file__).parent.glob("*/wire"))]


@pytest.fixture(params=RELEASES, ids=lambda release: release.name)
def release(request: pytest.FixtureRequest) -> Path:
    found: Path = request.param
    return found


@pytest.fixture
def place(release: Path, tmp_path: Path) -> tuple[Path, Path, Path]:
    """The release, a copy of its state, and its policies with the tokens that the recorded requests carry."""
    shutil.copy(release / "ca.pem", tmp_path)
    policies = Path(shutil.copytree(release / "policies", tmp_path / "policies"))
    fleet = yaml.safe_load((policies / "fleet.yaml").read_text())
    with_known_tokens(fleet)
    (policies / "fleet.yaml").write_text(yaml.safe_dump(fleet))
    for file in policies.glob("*.yaml"):
        # The changelog's step that keeps the old default. Adaptive traffic gives the vantages more to do.
        if "traffic:" not in (text := file.read_text()):
            file.write_text(re.sub(r"(?m)^( +)mode: auto\b", r"\1traffic: after-capacity\n\g<0>", text))
    return release, Path(shutil.copytree(release / "state", tmp_path / "state")), policies


def with_known_tokens(value: Any) -> None:
    for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        with_known_tokens(item)
    for key in ("tokenSHA256", "heartbeatSHA256"):
        if isinstance(value, dict) and key in value:
            value[key] = hashlib.sha256(f"token-of-{value['name']}".encode()).hexdigest()


def test_an_old_vantage_is_understood_and_understands(place: tuple[Path, Path, Path]) -> None:
    """It refuses an answer with a key that it does not know, as any of our readers does."""

    async def story() -> None:
        async with doors.listening(*place) as ports:
            for name, request, then in exchanges(place[0] / "wire" / "vantages"):
                now = await send(ports["vantages"], request.raw)
                assert now.status == then.status, f"{name}: {now.body!r}"
                if then.status == 200:
                    assert not unlike(then.data, now.data, exactly=True), name
                if "observations" in request.body.decode():
                    lists = (request.data.get(key, ()) for key in ("observations", "checks", "by_name"))
                    assert now.data["taken"] == sum(map(len, lists))

    asyncio.run(story())


def test_what_an_old_vantage_saw_still_counts(release: Path) -> None:
    """An observation counts where the probe's definition has the same hash on both sides."""
    found = {name: (request, answer) for name, request, answer in exchanges(release / "wire" / "vantages")}
    listed = found["get-v1-vantage-probes-200"][1].data["definitions"]
    seen = found["post-v1-vantage-report-200"][0].data["observations"]
    known = {doors.definition_hash(definition) for definition in listed}
    assert {observation["definition"] for observation in seen} <= known


PLANS = ("plan", "plan --assume-down", "plan --rebalance", "drain --dry-run", "dns plan")
PEOPLE_SAY = ("pause", "cordon", "uncordon", "ack")


def shown_by(release: Path, *commands: str) -> Iterator[str]:
    """Keys that these commands showed with `-o json`, without their names."""
    for line in (release / "offers" / "json-keys-live.txt").read_text().splitlines():
        command, _, key = line.partition(":")
        if command in commands:
            yield key


def test_an_old_command_is_understood_and_answered_as_before(place: tuple[Path, Path, Path]) -> None:
    """Keys may be added: the command line takes what it knows. Plans are compared together, for this fleet needs other steps."""
    recorded = {name: pair for name, *pair in exchanges(place[0] / "wire" / "commands")}

    answers: list[tuple[str, Any, Any]] = []

    async def story() -> None:
        async with doors.listening(*place) as ports:

            async def again(name: str, **changed: Any) -> Any:
                request, then = recorded[name]
                sent = request.with_data({**request.data, **changed}) if changed else request.raw
                now = await send(ports["commands"], sent)
                assert now.status == then.status, f"{name}: {now.body!r}"
                if then.body.startswith(b"{"):
                    answers.append((name, then.data, now.data))
                return now.data if then.body.startswith(b"{") else None

            last = json.loads((place[0] / "runs.json").read_text())["history"][-1]
            await again("abort-200", run=last["id"])
            for verb in PEOPLE_SAY:
                await again(f"{verb}-200")
            for name in sorted(recorded):
                if name.startswith(("plan", "survivability", "get", "post")) or not name.endswith("200"):
                    await again(name)
            asked = recorded["start-drain-200"][0].data
            plan = await again("plan-drain-200", domain=asked["domain"])
            started = await again("start-drain-200", hash=plan["hash"])
            assert started["run"]
            saved = json.loads((place[0] / "plan.json").read_text())
            applied = recorded["plan-400"][0].with_data({**saved, "verb": "apply", "actor": "ada@desk"})
            now = await send(ports["commands"], applied)
            assert now.status == 409, f"it is a plan, and no longer fits: {now.body!r}"

            for verb in sorted({name.split("-")[0] for name, *_ in answers}):
                both = [(then, now) for name, then, now in answers if name.startswith(verb)]
                assert not unlike([then for then, _ in both], [now for _, now in both]), verb
            plans = [now for name, _, now in answers if name.startswith("plan") and "plan" in now]
            assert not differences(
                shown_by(place[0], *PLANS), (line for now in plans for line in keys(now, ""))
            )

    asyncio.run(story())


# -- present processes with a controller of the release ----------------------------------------------------------------


def test_an_old_controller_understands_a_vantage_and_heartbeats(release: Path, tmp_path: Path) -> None:
    """It refuses a report with a key that it does not know."""
    old = OldController(release / "wire" / "vantages")
    authority, server = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(server)
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    (tmp_path / "token").touch(mode=0o600)
    (tmp_path / "token").write_text("token-of-north")
    common = ["--token-file", str(tmp_path / "token"), "--ca-file", str(tmp_path / "ca.pem"), "--controller"]

    def said() -> set[str]:
        """What was said so far; a report counts with observations in it."""
        return {
            name.split("-")[-2]
            for name, request in old.asked
            if "report" not in name or request.data["observations"]
        }

    async def story() -> None:
        async with await asyncio.start_server(old.serve, "127.0.0.1", 0, ssl=server) as listener:
            port = listener.sockets[0].getsockname()[1]
            listed = old.recorded["get-v1-vantage-probes-200"][1].data
            listed.pop("by_name", None)  # these would ask the lab's resolver
            checks = [check["shared"] for check in listed.get("checks", ())]
            for item in (*listed["definitions"], *listed["references"], *checks):
                item |= {"address": "127.0.0.1", "port": port}  # it probes nothing but this test
            old.answer("get-v1-vantage-probes-200", listed)
            started = [
                await asyncio.create_subprocess_exec(
                    *(sys.executable, "-m", "failover", *words, *common, f"https://127.0.0.1:{port}"),
                    stderr=asyncio.subprocess.DEVNULL,
                )
                for words in (
                    ["vantage", "--name", "north"],
                    ["heartbeat", "--cluster", "south-1", "--every", "0.2"],
                )
            ]
            try:
                async with asyncio.timeout(60):
                    while not {"heartbeat", "report", "probes"} <= said():
                        old.heard.clear()
                        await old.heard.wait()
            finally:
                for process in started:
                    process.terminate()
                    await process.wait()

    asyncio.run(story())
    for name, request in old.asked:
        then = old.recorded[name][0]
        assert request.first == then.first
        for header in ("Authorization", "X-Failover-Vantage", "X-Failover-Cluster"):
            assert (f"{header}: " in request.head) == (f"{header}: " in then.head), f"{name}: {header}"
        if request.body:
            # A report leaves out these two lists while they are empty.
            empty = {"checks", "by_name"} - request.data.keys()
            recorded = {key: value for key, value in then.data.items() if key not in empty}
            # A check's result is an observation too, so the release reads its keys in both lists.
            known = {
                f".observations[].{key} is new" for check in then.data.get("checks", ()) for key in check
            }
            assert set(unlike(recorded, request.data, exactly=True)) <= known, name


ASKED = {
    "plan-drain-200": ["plan", "region/north", "--kind", "drain"],
    "plan-evacuation-200": ["plan", "--assume-down", "region/north"],
    "plan-rebalance-200": ["plan", "--rebalance"],
    "plan-failback-200": ["failback", "region/north", "--dry-run"],
    "plan-repair-200": ["dns", "plan", "lab-test"],
    "survivability-200": ["survivability", "--pairs"],
}


def test_an_old_controller_understands_commands_and_its_answers_are_shown(release: Path) -> None:
    old = OldController(release / "wire" / "commands")

    async def story(state: Path) -> None:
        async with await asyncio.start_unix_server(old.serve, state / "control.sock"):
            for name, words in ASKED.items():
                code, told = await asyncio.to_thread(
                    offers.ended, *words, "-o", "json", "--state", str(state)
                )
                assert code in (0, 3, 4), name
                assert old.asked[-1][0] == name
                assert not unlike(old.recorded[name][1].data, json.loads(told)), name
            for words in (
                ["pause"],
                ["cordon", "vantage/elsewhere"],
                ["uncordon", "vantage/elsewhere"],
                ["ack"],
            ):
                code, _ = await asyncio.to_thread(offers.ended, *words, "--state", str(state))
                assert code == 0, words

    with tempfile.TemporaryDirectory() as state:  # a short path: sockets have no room for long ones
        asyncio.run(story(Path(state)))
    for name, request in old.asked:
        if request.body:
            missing = unlike(old.recorded[name][0].data, request.data)
            # The recorded request may come from `drain`, which has more options than `plan`.
            optional = {f".{key} is gone" for key in ("reason", "cluster", "previous", "strict")}
            assert set(missing) <= optional, f"{name}: {missing}"


def test_commands_end_with_the_same_exit_codes(release: Path) -> None:
    then = (release / "offers" / "exit-codes.txt").read_text().splitlines()
    with tempfile.TemporaryDirectory() as folder:
        now = exit_codes(release, Path(folder))
    assert not set(then) - set(now), f"now: {sorted(set(now) - set(then))}"
