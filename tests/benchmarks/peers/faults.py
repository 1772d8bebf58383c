"""The faults. Those of one scene happen at the same time to different applications, and hit all contenders alike."""

import json
import os
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.benchmarks.peers import clients
from tests.benchmarks.peers.arena import CA_FILE, TTL_S, Arena, Contender, Copy
from tests.benchmarks.peers.pod import CAPACITY_PER_S, PodKind
from tests.benchmarks.peers.results import STEP_S, Result
from tests.e2e.fleet import REPLICAS
from tests.e2e.rig.laptop import make_folder, write_file
from tests.e2e.rig.region import Region
from tests.e2e.rig.rig import REGIONS
from tests.e2e.rig.waiting import RigError, until
from tests.e2e.traffic import Traffic

LOADED_PER_S = 0.8 * CAPACITY_PER_S * REPLICAS * len(REGIONS)
LONGEST_S = 240
CUT_S, ERRORS_S, RELEASE_S, ROLLBACK_STEP_S = 45, 120, 60, 10
AFTERMATH_S = 30
"""A fault that has ended is watched for at least this long, because an address may still be removed late."""


@dataclass(frozen=True, kw_only=True)
class PeerFault:
    """`follow` begins the fault unless its scene does, and returns when the measurement is over."""

    name: str
    application: str
    follow: Callable[[Watch], None]
    pods: PodKind = PodKind.AMPLE

    @property
    def requests_per_s(self) -> float:
        return clients.NEW_CONNECTIONS_PER_S if self.pods is PodKind.AMPLE else LOADED_PER_S


@dataclass(frozen=True, kw_only=True)
class Scene:
    faults: tuple[PeerFault, ...]
    kills: bool = False
    hits_leader: bool = False


@dataclass(frozen=True, kw_only=True)
class Watch:
    """One fault under way. `logs` is the folder of its clients."""

    arena: Arena
    run: str
    fault: PeerFault
    region: Region
    began: float
    logs: Path

    def file(self, name: str, region: str = "") -> Path:
        return self.arena.faults_folder(self.fault.application, region or self.region.name) / name

    def sleep_until(self, second: float) -> None:
        time.sleep(max(0.0, self.began + second - time.time()))

    def wait_until(self, is_over: Callable[[Result], bool], *contenders: Contender) -> None:
        """Gives up after LONGEST_S; the results then show what was missing."""
        while time.time() < self.began + LONGEST_S:
            if all(is_over(one) for one in self.results() if one.contender in contenders):
                return
            time.sleep(3)

    def results(self) -> list[Result]:
        """Leaves out the latest requests, of which only the quick ones have ended."""
        end = time.time() - clients.TIMEOUT_S
        ended = (
            one for one in Traffic.read(self.logs / "requests.jsonl", self.began).requests if one.at < end
        )
        traffic = Traffic(since=self.began, requests=tuple(ended))
        return [self._result(contender, traffic, end) for contender in Contender]

    def _result(self, contender: Contender, everyone: Traffic, end: float) -> Result:
        host = Copy(self.fault.application, contender).host
        traffic = everyone.of(host)
        sent, failed = (
            Counter((one.at - self.began) // STEP_S for one in some)
            for some in (traffic.requests, traffic.failed)
        )
        if sent.total() < 0.97 * self.fault.requests_per_s * (end - self.began):
            raise RigError(f"The clients of {host} have stopped, or the machine is too busy for their pace.")
        answers = map(json.loads, (self.logs / "answers.jsonl").read_text().split("\n")[:-1])
        return Result(
            run=self.run,
            fault=self.fault.name,
            contender=contender,
            region=self.region.name,
            began=self.began,
            lasted_s=round(end - self.began, 1),
            sent=sent.total(),
            failed=failed.total(),
            last_failure_s=round(traffic.failed_for_s, 1),
            percent_failed=[round(100 * failed[step] / sent[step]) for step in sorted(sent)],
            answers=[
                (round(at - self.began, 1), [self.arena.region_at[address] for address in addresses])
                for at, name, addresses in answers
                if name == host and at >= self.began
            ],
            load=round(os.getloadavg()[0], 1),
        )


def _await_move(watch: Watch) -> None:
    """PowerDNS is not awaited, since it cannot end an overload. So its count may be too low, but never too high."""

    def has_moved(result: Result) -> bool:
        return result.lasted_s > result.left_dns_s + TTL_S and not result.still_fails

    watch.sleep_until(TTL_S)
    watch.wait_until(has_moved, Contender.ADAPTIVE, Contender.PLAIN)


def _await_return(watch: Watch) -> None:
    time.sleep(AFTERMATH_S)
    watch.wait_until(
        lambda one: not (one.missing_at_end or one.still_fails), Contender.ADAPTIVE, Contender.POWERDNS
    )


def _crash_pods(watch: Watch) -> None:
    write_file(watch.file("crash"), "")
    _await_move(watch)
    watch.file("crash").unlink()
    watch.region.kubectl(f"delete pods -A -l application={watch.fault.application} --wait=false")


def _fail_some_requests(watch: Watch) -> None:
    write_file(watch.file("errors"), "0.3")
    watch.sleep_until(ERRORS_S + clients.TIMEOUT_S)
    watch.file("errors").unlink()


def _release_and_roll_back(watch: Watch) -> None:
    """The release fails everywhere at once, and is rolled back region by region."""
    for region in REGIONS:
        write_file(watch.file("errors", region), "1")
    for number, region in enumerate(sorted(REGIONS, key=lambda name: name == watch.region.name)):
        watch.sleep_until(RELEASE_S + number * ROLLBACK_STEP_S)
        watch.file("errors", region).unlink()
    _await_return(watch)


def _cut_and_heal(watch: Watch) -> None:
    watch.region.cut()
    watch.sleep_until(CUT_S)
    watch.region.heal()
    _await_return(watch)


SCENES = (
    Scene(
        faults=(
            PeerFault(name="pods-crash", application="blog", follow=_crash_pods),
            PeerFault(name="errors", application="wiki", follow=_fail_some_requests),
            PeerFault(name="bad-release", application="shop", follow=_release_and_roll_back),
        )
    ),
    Scene(faults=(PeerFault(name="cut", application="shop", follow=_cut_and_heal),)),
    Scene(
        faults=(PeerFault(name="leader-killed", application="shop", follow=_await_move),),
        kills=True,
        hits_leader=True,
    ),
    # This scene is the last, because its pods stay slow to start.
    Scene(
        faults=(
            PeerFault(name="standby-killed", application="shop", follow=_await_move),
            PeerFault(name="shedding", application="blog", follow=_await_move, pods=PodKind.SHEDDING),
            PeerFault(name="collapsing", application="wiki", follow=_await_move, pods=PodKind.COLLAPSING),
        ),
        kills=True,
    ),
)


def play(arena: Arena, scene: Scene, run: str) -> Iterator[list[Result]]:
    """Yields each fault's results when it is over. Nobody types a command meanwhile."""
    arena.prepare({fault.application: fault.pods for fault in scene.faults})
    leader, broken_at = arena.fleet.leader(), arena.fleet.broken_at
    candidates = [name for name in REGIONS if (name == leader) == scene.hits_leader]
    region = arena.regions[min(candidates, key=lambda name: broken_at.get(name, 0.0))]
    with _served_clients(arena, scene.faults) as logs, ThreadPoolExecutor() as pool:
        began = broken_at[region.name] = time.time()
        if scene.kills:
            region.kill()

        def follow(fault: PeerFault) -> list[Result]:
            watch = Watch(arena=arena, run=run, fault=fault, region=region, began=began, logs=logs)
            fault.follow(watch)
            results = watch.results()
            if not any(result.failed for result in results):
                raise RigError(f"The fault {fault.name} has hit no client.")
            return results

        for done in as_completed([pool.submit(follow, fault) for fault in scene.faults]):
            yield done.result()
    if scene.kills:
        region.start()


@contextmanager
def _served_clients(arena: Arena, faults: Sequence[PeerFault]) -> Iterator[Path]:
    """Starts clients with fresh caches, and waits until all regions serve them. Gives the folder of their logs."""
    logs, began = make_folder(arena.laptop.home / faults[0].name), time.time()
    rates = {Copy(fault.application, one): fault.requests_per_s for fault in faults for one in Contender}
    described = " ".join(",".join(map(str, (copy.host, *copy.server, rate))) for copy, rate in rates.items())
    # The machine's OpenSSL settings may prefer slow curves. The controllers have the image's own.
    process = arena.laptop.start(
        f"env OPENSSL_CONF={os.devnull} {sys.executable} -m {clients.__name__} {logs.name} {CA_FILE} {described}"
    )

    def are_served() -> bool:
        traffic = Traffic.read(logs / "requests.jsonl", began)
        each = [traffic.of(copy.host) for copy in rates]
        return all(
            one.served_for_s > clients.TIMEOUT_S and len(one.served_by) == len(REGIONS) for one in each
        )

    try:
        until("all clients to be served before the fault", are_served, TTL_S)
        yield logs
    finally:
        print(process.communicate()[0], end="")
