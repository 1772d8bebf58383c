"""The session: what a person types, what is shown, and what must be true after each step."""

import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from failover.store.reader import open_reader
from tests.federation.worlds import CLUSTERS, World
from tests.servers.kubernetes.build import find_kubectl

PATIENCE_S = 120.0
CREATED = (
    "Namespace/web created",
    "ConfigMap/web/nginx created",
    "ReplicaSet/web/nginx created",
    "replicas 0 ->",
)
"""What the cluster without a namespace gets, in this order."""


class Session:
    """Types lines into a shell and writes them down with their answers. `broken`: the claims that did not hold."""

    def __init__(self, world: World, say: Callable[[str], object]) -> None:
        self.world, self.say = world, say
        self.broken: list[str] = []
        self._environment = {
            **os.environ,
            "PATH": os.pathsep.join(
                [
                    str(Path(sys.executable).parent),
                    str((find_kubectl() or Path("kubectl")).parent),
                    os.environ["PATH"],
                ]
            ),
            "FAILOVER_STATE": str(world.lab.state),
            "FAILOVER_POLICIES": str(world.lab.policies),
            "KUBECONFIG": str(world.kubeconfig),
            "KUBECACHEDIR": str(world.lab.folder / "kubectl-cache"),
        }

    def type(self, line: str, *, ends: int = 0) -> str:
        """Run a line, show it with its answer, and claim that it ends with this code."""
        self.say(f"$ {line}")
        done = subprocess.run(
            ["bash", "-c", line],
            env=self._environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PATIENCE_S,
            check=False,
        )
        self.say(f"{done.stdout.rstrip()}\n")
        if done.returncode != ends:
            self.claim(f"`{line}` ends with {ends}, not with {done.returncode}", False)
        return done.stdout

    def claim(self, sentence: str, holds: bool) -> None:
        """Say whether something is true."""
        self.say(f"{'   true' if holds else 'NOT TRUE'}: {sentence}\n")
        if not holds:
            self.broken.append(sentence)

    def ready(self, *clusters: str) -> list[int]:
        """Ready replicas of nginx in these clusters, as kubectl shows them; 0 where it shows none."""
        found = []
        for cluster in clusters:
            heading, *rows = self.type(
                f"kubectl --context {cluster} -n web get replicaset nginx"
            ).splitlines()
            found.append(int(rows[0].split()[heading.split().index("READY")]) if rows else 0)
        return found

    def until(self, sentence: str, line: str) -> None:
        """Type a line again and again until its answer holds the sentence."""
        deadline = time.monotonic() + PATIENCE_S
        while sentence not in (told := self.type(line)) and time.monotonic() < deadline:
            time.sleep(0.5)
        self.claim(sentence, sentence in told)

    def evacuated(self) -> None:
        """Wait until automation has answered the loss."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            with open_reader(self.world.lab.state) as reader:
                runs = (reader.document("status") or {}).get("runs", [])
            if any(run["run_kind"] == "evacuation" and run["closed_at"] for run in runs):
                return
            time.sleep(0.1)
        self.claim(f"the lost region is evacuated within {PATIENCE_S:.0f} s", False)


def play(world: World, say: Callable[[str], object]) -> list[str]:
    """Play it all. Returns the claims that did not hold."""
    session = Session(world, say)
    _deploy(session)
    _scale(session)
    _lose(session)
    _delete(session)
    return session.broken


def begin(world: World, say: Callable[[str], object]) -> list[str]:
    """Play how a fleet begins, loses a cluster and lets it go. Returns the claims that did not hold."""
    session = Session(world, say)
    session.say("== nothing is set up: three clusters, and an administrator's kubeconfig\n")
    began = time.monotonic()
    session.type(f"failover init {' '.join(CLUSTERS[:2])} --example web --namespaces")
    session.type("failover deploy web --yes")
    session.claim("nginx runs, 9 replicas", sum(session.ready(*CLUSTERS[:2])) == 9)
    session.say(f"(that took {time.monotonic() - began:.0f} s)\n")
    session.say("== a third cluster joins\n")
    session.type(f"failover join {CLUSTERS[2]} --namespaces")
    session.type("failover deploy web --yes")
    session.type("failover rebalance --yes")
    session.claim("each has 3 of them", session.ready(*CLUSTERS) == [3, 3, 3])
    session.say(f"(region {CLUSTERS[0]} is killed)\n")
    world.lose()
    session.type(f"failover evacuate {CLUSTERS[0]} --yes")
    session.claim("9 replicas run in the other two", sum(session.ready(*CLUSTERS[1:])) == 9)
    session.say("== the application goes, and the dead cluster leaves\n")
    began = time.monotonic()
    session.type("failover delete web --yes")
    for cluster in CLUSTERS[1:]:
        left = session.type(f"kubectl --context {cluster} -n web get replicaset,service nginx", ends=1)
        session.claim(f"nothing of it is left in {cluster}", left.count("not found") == 2)
    session.say(f"(that took {time.monotonic() - began:.0f} s)\n")
    owed = session.type("failover get --owed")
    session.claim(f"{CLUSTERS[0]} is owed the deletion", f"{CLUSTERS[0]} still has 3 objects" in owed)
    session.type(f"failover unjoin {CLUSTERS[0]} --gone")
    return session.broken


def _deploy(session: Session) -> None:
    session.say("== nginx as a ReplicaSet of 9, over all clusters\n")
    session.type("cat $FAILOVER_POLICIES/web.yaml $FAILOVER_POLICIES/web/nginx.yaml")
    session.type("failover diff web", ends=2)
    session.type("failover deploy web --yes")
    session.type("failover get web")
    session.claim("9 replicas are ready, 3 in each cluster", session.ready(*CLUSTERS) == [3, 3, 3])


def _scale(session: Session) -> None:
    session.say("== from 9 to 15, by an edited file\n")
    session.type("sed -i 's/replicas: 9/replicas: 15/' $FAILOVER_POLICIES/web/nginx.yaml")
    session.type("failover deploy web --yes")
    session.claim("15 replicas are ready, 5 in each cluster", session.ready(*CLUSTERS) == [5, 5, 5])
    again = session.type("failover diff web")
    session.claim("a second deploy would change nothing", "nothing would change" in again)


def _lose(session: Session) -> None:
    session.say("== a namespace is missing in west-1, and region north dies\n")
    session.type("kubectl --context west-1 delete namespace web")
    shown = session.type("failover get web")
    session.claim("west-1 lacks all three objects", shown.count("missing") == 3)
    session.say("(region north is killed)\n")
    session.world.lose()
    session.evacuated()
    session.type("failover status")
    # A conflict changes nothing. It occurs if the evacuation takes over while pre-scaling creates an object.
    told = session.type(
        "failover audit show -n 1000 | grep -E ' effect .* west-1: .*/web' | grep -v ': conflict: ' | tail -n 5"
    )
    places = [told.find(text) for text in CREATED]
    session.claim(
        "west-1 got what it lacked, and its replicas after that",
        -1 not in places and places == sorted(places),
    )
    session.type("kubectl --context west-1 get namespace web")
    session.claim(
        "the replicas that north ran are ready elsewhere",
        sorted(session.ready("south-1", "west-1")) == [7, 8],
    )
    session.type("failover deploy web --yes")
    session.type("failover get web")
    session.claim(
        "15 replicas are ready in the two clusters that are left",
        sum(session.ready("south-1", "west-1")) == 15,
    )


def _delete(session: Session) -> None:
    session.say("== the application goes, also from the region that is down\n")
    session.type("failover delete web --yes")
    for cluster in ("south-1", "west-1"):
        left = session.type(f"kubectl --context {cluster} -n web get replicaset,configmap nginx", ends=1)
        session.claim(f"nothing of it is left in {cluster}", left.count("not found") == 2)
    session.until("north-1 still has 3 objects of application web to remove", "failover get --owed")
