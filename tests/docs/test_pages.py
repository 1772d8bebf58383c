"""Everything that the pages tell to type is typed, in one lab, and does what they say."""

import json
import re
import shutil
import signal
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from itertools import takewhile
from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes as exits
from failover.lab.faults import switch
from failover.lab.truth import answers
from failover.status.failback_readiness import failback_blockers
from failover.store.reader import NoStore, open_reader
from failover.web.tokens import token_digest
from tests.docs.pages import PAGES, ROOT, Reader, commands_of, parse
from tests.docs.untyped import UNTYPED
from tests.federation.worlds import write_files
from tests.support.shop import Shop

STABLE_S = 10.5
"""Longer than a region has to be healthy in the lab before anything returns to it."""
ALL, AWAY = ("127.0.1.1", "127.0.1.2", "127.0.1.3"), ("127.0.1.2", "127.0.1.3")
LOOKS = {"": (exits.DONE, exits.UNHEALTHY, exits.REFUSED)}
"""Exit codes for lines that a reader looks up without the trouble that they are for."""
STORIES = "".join(file.read_text() for file in ROOT.glob("tests/*/test_pages*.py"))
LOOKED_UP = [page for page in PAGES if f'"{page}"' not in STORIES]
"""Pages without a story of their own here."""


def reader_beside_a_lab(folder: Path, **lab: Any) -> Iterator[Reader]:
    shop = Shop(
        folder / "lab",
        timing={"holdDown": {"changes": 100}},  # one region is lost again and again
        guards={"perHour": 100, "perDay": 100},
        **lab,
    )
    applications = shop.lab.policies / "applications.yaml"
    applications.write_text(applications.read_text().replace("ttl: 5s", "ttl: 1s"))
    try:
        shop.open()
        (folder / "desk").mkdir()
        yield Reader(shop, folder / "desk")
    finally:
        shop.lab.stop()


@pytest.fixture(scope="module")
def reader(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    yield from reader_beside_a_lab(tmp_path_factory.mktemp("pages"))


def lose_north(shop: Shop) -> None:
    """It is lost while automation is paused: the person does it."""
    assert shop.failover("pause", "--reason", "drill").returncode == exits.DONE
    switch(shop.lab, "datacenter", "north", on=True)
    shop.verdict("north-1", "DOWN")


def bring_home(shop: Shop, domain: str = "region/north") -> None:
    switch(shop.lab, "datacenter", "north", on=False)
    shop.verdict("north-1", "HEALTHY")
    shop.until(lambda seen: not failback_blockers(seen, domain))  # checks are less frequent than probes
    assert shop.failover("resume").returncode == exits.DONE
    done = shop.failover("failback", domain, "--override", "not-stable", "--yes")
    assert done.returncode == exits.DONE, done.stdout + done.stderr
    assert answers(shop.lab, "shop") == ALL


def refuse_updates(shop: Shop, on: bool) -> None:
    switch(shop.lab, "name-server", "primary", on=on, options={"refuse_updates": True} if on else {})


def evacuation(shop: Shop, state: str) -> str:
    """The run that is last, once it is an evacuation in this state."""
    last = shop.until(
        lambda seen: [(run["run_kind"], run["state"]) for run in seen["runs"][-1:]] == [("evacuation", state)]
    )
    return str(last["runs"][-1]["id"])


def epoch(shop: Shop) -> int:
    """Whose word counts now, as the store has it."""
    return int(json.loads(shop.failover("status", "-o", "json").stdout)["leader"]["epoch"])


def put_in_the_labs_clusters(shop: Shop, policy: Path) -> None:
    """Give the tutorial's policy the addresses, the contexts, the zone and a workload of the lab."""
    fleet, zone, application = yaml.safe_load_all(policy.read_text())
    fleet["spec"] |= {"profile": "fast", "probes": {"allowCidrs": ["127.0.0.0/8"]}}
    (provider,) = fleet["spec"]["providers"]
    clusters = [
        one for region in provider["regions"] for site in region["datacenters"] for one in site["clusters"]
    ]
    for cluster, ours in zip(clusters, shop.lab.lab.clusters[1:], strict=True):
        cluster["endpoint"] = {"ipv4": [ours.address]}
        cluster["probe"]["port"] = ours.endpoint_port
        cluster["access"] = {"kubeconfig": str(shop.lab.folder / "kubeconfig.yaml"), "context": ours.name}
    application["spec"]["workloads"][0]["name"] = "shop-000"
    zone["spec"] = yaml.safe_load((shop.lab.policies / "dns.yaml").read_text())["spec"]
    application["spec"]["dns"][0]["name"] = "shop.lab.test"
    policy.write_text(yaml.safe_dump_all([fleet, zone, application]))


def sees_replicas(state: Path) -> bool:
    """Whether the controller of this state directory has found ready replicas in every cluster."""
    with suppress(NoStore), closing(open_reader(state)) as store:
        clusters = (store.document("status") or {}).get("clusters", [])
        return bool(clusters) and all(cluster["replicas_ready"] for cluster in clusters)
    return False


def follow_tutorial(reader: Reader, request: pytest.FixtureRequest) -> None:
    shop, mine = reader.shop, reader.folder / "mine"
    request.addfinalizer(reader.close_terminals)

    def returned() -> None:
        shop.healthy()
        time.sleep(STABLE_S)

    def write_policy() -> None:
        text = (ROOT / "docs/tutorial.md").read_text()
        (reader.folder / "mine").mkdir()
        (reader.folder / "mine/policy.yaml").write_text(text.split("```yaml\n")[1].split("```")[0])

    before = {
        "failover report": lambda: evacuation(shop, "done"),
        "failover failback": returned,
        "failover validate --policies mine": write_policy,
        "failover probe": lambda: put_in_the_labs_clusters(shop, mine / "policy.yaml"),
        "failover status --state mine": lambda: reader.until(
            lambda: sees_replicas(mine / "state"), "replicas"
        ),
    }
    shows = {
        "failover probe": "(?s)east +D +127.0.1.2 +ok.*west +D +127.0.1.3 +ok",
        "failover status --state mine": r"(?s)east +us-east-1 [^\n]*2/2.*shop\.lab\.test",
        "kubectl": "(?s)ledger +ledger .*shop +shop-000 ",
        "failover rbac": "serviceaccount/failover ",
    }
    said = reader.follow("docs/tutorial.md", before=before, shows=shows)
    for word in (
        "OK: ",
        "   failover resume",
        "PAUSED: ",
        "evacuation of region/north",
    ):  # which the pages explain
        assert word in said, said
    assert answers(shop.lab, "shop") == ALL


def test_tutorial_and_readme(reader: Reader, request: pytest.FixtureRequest) -> None:
    follow_tutorial(reader, request)
    contexts, shows = {"east west central": "north-1 south-1 west-1"}, {"failover assess": "If region/"}
    reader.follow("README.md", again=False, names=contexts, shows=shows)


def test_first_look(reader: Reader) -> None:
    contexts = {"east west central": "north-1 south-1 west-1"}
    shows = {"failover assess east west central": r"(?s)Read 3 of 3 clusters.*If region/north is lost.*shop"}
    reader.follow("docs/guides/first-look.md", names=contexts, shows=shows)
    reader.follow("docs/two-regions.md", names=contexts, shows=shows, again=False)


def test_planned_drain(reader: Reader) -> None:
    reader.follow("runbooks/planned-drain.md")
    assert answers(reader.shop.lab, "shop") == AWAY
    bring_home(reader.shop)


def test_control_plane_lost(reader: Reader) -> None:
    shop = reader.shop
    switch(shop.lab, "control-plane", "north", on=True)
    shop.verdict("north-1", "CONTROL_PLANE_DOWN")

    def repaired() -> None:
        switch(shop.lab, "control-plane", "north", on=False)
        shop.verdict("north-1", "HEALTHY")

    # Its API server is still away when the page looks at the rights.
    looks = {"failover validate --live": (exits.ERROR,)}
    reader.follow("runbooks/control-plane-lost.md", before={"failover uncordon": repaired}, ends=looks)


def test_one_application_in_many_clusters(reader: Reader) -> None:
    shop = reader.shop
    written = write_files(shop.lab.policies)
    said = reader.follow(
        "docs/guides/federation.md",
        before={"failover status -w": lambda: evacuation(shop, "done")},
        ends={"failover diff": (exits.DONE, exits.CHANGES_PENDING)},
    )
    assert "Namespace/web created" in said
    assert "15 of 15 ready" in said
    switch(shop.lab, "region", "north", on=False)
    shop.verdict("north-1", "HEALTHY")
    shop.until(lambda seen: not seen["owed"] and all(run["closed_at"] for run in seen["runs"]))
    bring_home(shop)
    for path in written:
        path.unlink()


@pytest.mark.usefixtures("renderers")
def test_clusters_come_and_go(tmp_path: Path) -> None:
    """With nothing but other names of contexts."""
    shop = Shop(tmp_path / "lab")
    try:
        newcomer = Reader(shop, tmp_path)
        newcomer.begins_anew()
        names = {"east": "north-1", "west": "south-1", "central": "west-1", "CONTEXT...": "south-1 west-1"}
        died = {
            "failover deploy": lambda: write_files(tmp_path / "policies", "clusters.md"),
            "failover evacuate": lambda: switch(shop.lab, "region", "north", on=True),
        }
        shows = {
            "failover init": "west-1 is a member",
            "failover evacuate": "web: 9 of 9 ready",
            "failover join CONTEXT": "south-1 is a member",
            "failover unjoin CLUSTER": "west-1 has left the fleet",
        }
        said = newcomer.follow("docs/guides/clusters.md", names=names, before=died, shows=shows)
        assert [path.name for path in tmp_path.glob("policies/cluster-*")] == ["cluster-south-1.yaml"]
        assert "8 objects are deleted in 2 clusters" in said
        assert "north-1 has left the fleet" in said
    finally:
        shop.lab.stop()


def test_not_enough_room(reader: Reader) -> None:
    reader.follow("runbooks/not-enough-room.md")


def test_clients_fail(reader: Reader) -> None:
    reader.follow("runbooks/clients-fail.md")


def test_steps(reader: Reader) -> None:
    """The lab has no step, and so no run to abort or report. tests/team_steps does both."""
    reader.follow("runbooks/steps.md", without=("failover abort RUN --reason TEXT", "failover report RUN"))


def test_volumes(reader: Reader) -> None:
    """The lab has no volume, and so no run to report or abort. tests/recipes reports one, and tests/volumes aborts one."""
    reader.follow("runbooks/volumes.md", without=("failover report RUN", "failover abort RUN"))


def test_placement(reader: Reader) -> None:
    (reader.folder / "proposed").symlink_to(reader.shop.lab.policies)
    names = {"diff policies": "diff proposed", "--policies policies": "--policies proposed"}
    reader.follow("docs/guides/placement.md", names=names, ends=LOOKS, again=False)


def test_differences(reader: Reader) -> None:
    reader.follow("runbooks/differences.md")


def test_region_lost_and_failback(reader: Reader) -> None:
    shop = reader.shop
    lose_north(shop)
    reader.follow("runbooks/region-lost.md")
    assert answers(shop.lab, "shop") == AWAY
    switch(shop.lab, "datacenter", "north", on=False)
    shop.verdict("north-1", "HEALTHY")
    # At first it is too early, and the runbook says how to override that. On a busy machine `stable` may be over by then.
    maybe = (exits.REFUSED, exits.DONE)
    reader.follow("runbooks/failback.md", ends={"failover plan": maybe, "failover failback": maybe})
    assert answers(shop.lab, "shop") == ALL


def test_a_region_is_lost_while_a_vantage_is_cordoned(reader: Reader) -> None:
    shop = reader.shop
    assert shop.failover("cordon", "vantage/elsewhere", "--reason", "upgrade").returncode == exits.DONE
    lose_north(shop)

    def north_is_evacuated() -> None:
        assert answers(shop.lab, "shop") == AWAY

    said = reader.follow(
        "runbooks/two-things-broken.md",
        before={"failover plan provider/": north_is_evacuated},
        shows={
            "failover plan provider/": "evacuation of provider/alpha",
            "failover evacuate provider/": "still-serving",
        },
        ends={"failover plan provider/": (exits.REFUSED,), "failover evacuate provider/": (exits.REFUSED,)},
    )
    # The provider's other region still serves. The page says that the refusal ends with the command that overrides it.
    assert answers(shop.lab, "shop") == AWAY
    code, shown = reader.type(re.findall(r"failover evacuate provider/alpha --override [ \w-]+", said)[-1])
    assert code == exits.DONE, shown
    assert answers(shop.lab, "shop") == ("127.0.1.3",)
    assert shop.failover("uncordon", "vantage/elsewhere").returncode == exits.DONE
    bring_home(shop, "provider/alpha")


def test_controller_frozen_and_then_dead(reader: Reader) -> None:
    shop = reader.shop
    lose_north(shop)
    before = epoch(shop)
    shop.lab.send_signal("controller", signal.SIGSTOP)
    refused = shop.failover("evacuate", "region/north", "--reason", "frozen", "--yes")
    assert refused.returncode == exits.REFUSED
    assert "holds the lease" in refused.stderr
    page = "runbooks/controller-dead.md"
    if_dead, if_frozen, resume = (line for line in commands_of(page) if "--reason" in line)
    reader.follow(page, without=(if_dead, resume))
    assert epoch(shop) > before
    assert answers(shop.lab, "shop") == AWAY
    shop.lab.kill("controller")
    reader.follow(page, without=(if_frozen,))
    shop.lab.start_controller()
    bring_home(shop)


def test_dns_refuses_a_run_that_ends_partial(reader: Reader) -> None:
    shop = reader.shop
    lose_north(shop)
    refuse_updates(shop, True)
    half = shop.failover("evacuate", "region/north", "--reason", "region lost", "--yes")
    assert half.returncode == exits.PARTIAL, half.stderr
    follow_dns_refuses(reader, evacuation(shop, "partial"), resumes=exits.USAGE)  # that is for a halted one
    bring_home(shop)


def test_dns_refuses_a_run_that_is_halted(reader: Reader) -> None:
    shop = reader.shop
    for cluster in ("south", "west"):
        switch(shop.lab, "never-ready", cluster, on=True)
    switch(shop.lab, "datacenter", "north", on=True)
    evacuation(shop, "running")
    switch(
        shop.lab, "name-server", "primary", on=True
    )  # the run waits for a silent server: it cannot end first
    assert shop.failover("pause", "--reason", "what is DNS doing?").returncode == exits.DONE
    refuse_updates(shop, True)
    for cluster in ("south", "west"):
        switch(shop.lab, "never-ready", cluster, on=False)
    follow_dns_refuses(reader, evacuation(shop, "halted"), resumes=exits.DONE)
    bring_home(shop)


def follow_dns_refuses(reader: Reader, run: str, *, resumes: int) -> None:
    """Up to its second part DNS refuses."""

    def survivors_are_well() -> None:
        for cluster in ("south-1", "west-1"):
            reader.shop.verdict(cluster, "HEALTHY")

    broken = {
        "failover validate": (exits.ERROR,),
        "failover dns": (exits.DONE, exits.UNHEALTHY),
        "failover dns adopt": (exits.REFUSED,),  # while a run is halted
    }
    reader.follow(
        "runbooks/dns-refuses.md",
        before={
            "failover plan": lambda: refuse_updates(reader.shop, False),
            "failover resume-run": survivors_are_well,
        },
        ends={**broken, "failover plan": (exits.DONE, exits.REFUSED), "failover resume-run": (resumes,)},
        names={"RUN": run},
    )
    assert answers(reader.shop.lab, "shop") == AWAY


def test_dns_says_the_words_that_the_runbook_explains(reader: Reader) -> None:
    lab = reader.shop.lab
    key = lab.folder / "tsig.key"
    good = key.read_text()

    def said(word: str) -> None:
        done = reader.shop.failover("validate", "--live")
        assert done.returncode == exits.ERROR
        assert word in done.stdout
        assert f"`{word}`" in (ROOT / "runbooks/dns-refuses.md").read_text()

    refuse_updates(reader.shop, True)
    said("REFUSED")
    switch(lab, "name-server", "primary", on=True, options={"clock_offset_s": 900.0})
    said("BADTIME")
    refuse_updates(reader.shop, False)
    key.write_text(good.replace('key "', 'key "another-'))
    said("BADKEY")
    key.write_text(re.sub(r'secret "[^"]{4}', 'secret "AAAA', good))
    said("BADSIG")
    key.write_text(good)


def test_a_vantage_is_cordoned_and_comes_back(reader: Reader) -> None:
    cordons = {"failover cordon": "(?s)the loss of .*cordoned: vantage/elsewhere"}
    reader.follow("docs/concepts.md", shows=cordons, ends=LOOKS, again=False)
    uncordons = {"failover uncordon": "uncordoned: vantage/elsewhere"}
    reader.follow("runbooks/something-unseen.md", shows=uncordons, ends=LOOKS, again=False)


def test_a_cluster_takes_replicas_again(reader: Reader) -> None:
    reader.follow(
        "docs/reference/placement.md",
        before={"failover uncordon": lambda: reader.shop.follow(["failover cordon west-1"])},
        shows={
            "failover explain": "west-1",
            "failover uncordon": "uncordoned: .*west-1",
            "failover ack": "released: west-1",
        },
        ends=LOOKS,
        again=False,
    )


def test_a_zone_that_is_in_order_stays_as_it_is(reader: Reader) -> None:
    reader.follow(
        "docs/guides/dns.md",
        shows={
            "failover dns repair": "repair of zone/lab-test",
            "failover dns adopt": "adoption of zone/lab-test",
            "failover dns prepare": "nothing to do",  # the lab's zone is not at Route 53
            "failover dns discover": "shop.lab.test",
        },
        ends=dict.fromkeys(("failover dns status", "failover dns verify", "failover dns plan"), LOOKS[""]),
        again=False,
    )
    assert answers(reader.shop.lab, "shop") == ALL


@pytest.mark.parametrize("page", LOOKED_UP)
def test_what_is_looked_up(page: str, reader: Reader) -> None:
    """In a fleet that is well: a guard may refuse, and there may be nothing to do."""
    reader.follow(page, ends=LOOKS, again=False)


def lines_before_the_installation() -> tuple[str, ...]:
    lines = commands_of("docs/guides/installation.md")
    return tuple(takewhile(lambda line: not line.startswith("failover install"), lines))


def test_the_installation_guide_leaves_the_clone_before_it_writes_a_policy(tmp_path: Path) -> None:
    examples = shutil.copytree(ROOT / "policies", tmp_path / "clone/policies")
    before = sorted(examples.rglob("*"))
    later = set(commands_of("docs/guides/installation.md")) - set(lines_before_the_installation())
    shop = Shop(tmp_path / "lab")
    try:
        newcomer = Reader(shop, examples.parent)
        newcomer.begins_anew()
        newcomer.follow(
            "docs/guides/installation.md",
            names={"east west central": "north-1 south-1 west-1"},
            shows={"failover init": "west-1 is a member"},
            without=tuple(later),
        )
    finally:
        shop.lab.stop()
    assert (tmp_path / "fleet/policies/cluster-west-1.yaml").is_file()
    assert sorted(examples.rglob("*")) == before


def test_what_is_looked_up_after_an_installation(reader: Reader) -> None:
    reader.follow(
        "docs/guides/installation.md", ends=LOOKS, again=False, without=lines_before_the_installation()
    )


def test_a_new_token_admits_heartbeats_once_the_policy_has_its_digest(reader: Reader) -> None:
    lab = reader.shop.lab
    fleet = lab.policies / "fleet.yaml"
    original = fleet.read_text()
    names = {
        "--cluster east": "--cluster west-1 --every 0.2",
        "failover.example.net:7443": f"127.0.0.1:{lab.lab.listen_port}",
        "heartbeat.token": "elsewhere.token",
        "ca.pem": str(lab.folder / "ca.pem"),
    }
    shows = {"failover rbac --user": "name: alice", "failover vantage-token": "[0-9a-f]{64}"}
    try:
        said = reader.follow(
            "docs/guides/installation-by-hand.md", names=names, shows=shows, ends=LOOKS, again=False
        )
        token = reader.folder / "elsewhere.token"
        digest = token_digest(token.read_text().strip())
        assert digest in said
        assert token.stat().st_mode & 0o777 == 0o600
        (sender,) = reader.running
        reader.until(lambda: "HTTP 401" in sender.log_tail(), "refusal")
        fleet.write_text(
            re.sub(r"( +)- name: west-1\n", rf"\g<0>\1  heartbeatSHA256: '{digest}'\n", original)
        )
        reader.until(lambda: "heartbeats reach" in sender.log_tail(), "heartbeat")
    finally:
        reader.close_terminals()
        fleet.write_text(original)


def test_every_untyped_line_is_on_a_page() -> None:
    assert UNTYPED - {line for page in PAGES for line in commands_of(page)} == set()


@pytest.mark.parametrize("page", PAGES)
def test_every_line_is_a_command(page: str) -> None:
    for line in commands_of(page):
        if line.startswith("failover "):
            parse(line)
        elif line.startswith("make "):
            target = line.split()[1]
            assert re.search(rf"^{target}:", (ROOT / "Makefile").read_text(), re.M), line
        elif line.startswith("python -m "):
            module = Path(*line.split()[2].split("."))
            assert (ROOT / module).is_dir() or (ROOT / f"{module}.py").exists(), line


def test_every_page_is_in_the_index_or_the_list_of_runbooks() -> None:
    linked = (ROOT / "docs/README.md").read_text() + (ROOT / "runbooks/README.md").read_text()
    assert [page for page in PAGES if page != "README.md" and page.rpartition("/")[2] not in linked] == []
