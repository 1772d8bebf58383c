"""Brings all pairs to two real clusters, many in one command, and keeps what each command said and left behind."""

import json
import subprocess
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from failover.kube.apply.object_permissions import plural_of
from tests.differential.adoptions import APPLIERS, with_marks_of
from tests.differential.pair import RBAC, Item, Pair, thing
from tests.federation.newcomer import Newcomer
from tests.kube.object_places import ref_of
from tests.servers.kubernetes.controlplane import ADMIN, ControlPlane, write_kubeconfig

FIRST = ("Namespace", "CustomResourceDefinition", "PriorityClass", "LimitRange")
"""kubectl applies in the order of its input, and waits for nothing."""


@dataclass(slots=True)
class Outcome:
    """One pair in failover's cluster. `before`: the objects of the second version before its deploy; None for a missing one."""

    before: list[Item | None] = field(default_factory=list)
    diff: str = ""
    code: int = -1
    said: str = ""


class Cluster:
    """A control plane, and kubectl."""

    def __init__(self, plane: ControlPlane, kubectl: str) -> None:
        self.plane = plane
        self._command = [
            kubectl,
            f"--kubeconfig={plane.kubeconfig(ADMIN)}",
            f"--cache-dir={plane.folder / 'cache'}",
        ]

    def tries(self, *words: str, items: Iterable[Item] = ()) -> subprocess.CompletedProcess[str]:
        text = "\n".join(map(json.dumps, items))
        return subprocess.run(
            [*self._command, *words], input=text, text=True, capture_output=True, check=False
        )

    def kubectl(self, *words: str, items: Iterable[Item] = ()) -> None:
        done = self.tries(*words, items=items)
        assert done.returncode == 0, f"kubectl {' '.join(words)}: {done.stderr}"

    def bring(self, words: Sequence[str], items: Sequence[Item]) -> None:
        """Definitions come first. An account `default` is there before its manifest, as for a person who types two commands."""
        for part in (
            [one for one in items if one["kind"] in FIRST],
            [one for one in items if one["kind"] not in FIRST],
        ):
            if part:
                self.kubectl(*words, "-f", "-", items=part)
            if definitions := [one for one in part if one["kind"] == "CustomResourceDefinition"]:
                self.kubectl("wait", "--for=condition=Established", "-f", "-", items=definitions)
            for namespace in (one for one in part if one["kind"] == "Namespace"):
                path = f"/api/v1/namespaces/{namespace['metadata']['name']}/serviceaccounts"
                self.plane.admin.request("POST", path, {"metadata": {"name": "default"}})

    def read(self, item: Item) -> Item | None:
        ref = ref_of(item)
        inside = f"/namespaces/{ref.namespace}" if ref.namespace else ""
        path = f"/{'apis' if ref.group else 'api'}/{item['apiVersion']}{inside}/{plural_of(ref)}/{ref.name}"
        status, found = self.plane.admin.request("GET", path)
        assert status in (200, 404), found
        return dict(found) if status == 200 else None


class Comparison:
    """`ours` gets the pairs from failover, with the rights that failover asks for; `theirs` from kubectl."""

    def __init__(self, ours: Cluster, theirs: Cluster, folder: Path) -> None:
        self.ours, self.theirs = ours, theirs
        self.person = Newcomer(write_kubeconfig(folder / "admin.yaml", [ours.plane], user=ADMIN), folder)
        self.outcomes: dict[str, Outcome] = {}

    def play(self, pairs: Sequence[Pair]) -> None:
        """Both versions of every pair, in both clusters."""
        self._join()
        self._first_versions(pairs)
        for pair in pairs:
            for words in pair.meanwhile:
                for cluster in (self.ours, self.theirs):
                    cluster.kubectl(f"--namespace={pair.name}", *words)
            self._write(pair, pair.second)
            self.outcomes[pair.name] = Outcome(
                before=[self.ours.read(one) for one in pair.placed(pair.second)]
            )
        taken = [pair for pair in pairs if not pair.refused]
        anew = [one for pair in taken if pair.anew for one in pair.placed(pair.first)[1:]]
        if anew:
            self.theirs.kubectl("delete", "--wait=false", "-f", "-", items=anew)
        self.theirs.bring(["apply"], [one for pair in taken for one in pair.placed(pair.second)])
        plain = [pair for pair in taken if not pair.stuck]
        self._deploy([pair for pair in plain if not pair.applier and not pair.replace])
        self._deploy([pair for pair in plain if pair.applier], "--adopt")
        replaced = [pair for pair in plain if pair.replace]
        self._deploy(replaced, *(f"--replace {pair.replace}" for pair in replaced))
        for pair in pairs:
            if pair.refused or pair.stuck:
                self._deploy([pair])

    def _join(self) -> None:
        self.person.types(f"failover init {self.ours.plane.name} --region east")
        guards = thing("failover/v1alpha1", "Guards", "guards", spec={"soak": "1s", "changesPerSecond": 200})
        (self.person.policies / "guards.yaml").write_text(json.dumps(guards))
        # Kubernetes lets only an administrator write an aggregationRule.
        rules = [{"apiGroups": [RBAC], "resources": ["clusterroles"], "verbs": ["escalate"]}]
        self.ours.kubectl(
            "create", "-f", "-", items=[thing(f"{RBAC}/v1", "ClusterRole", "escalate", rules=rules)]
        )
        self.ours.kubectl(
            "create",
            "clusterrolebinding",
            "escalate",
            "--clusterrole=escalate",
            "--serviceaccount=failover:failover",
        )

    def _first_versions(self, pairs: Sequence[Pair]) -> None:
        self.theirs.bring(["apply"], [one for pair in pairs for one in pair.placed(pair.first)])
        for applier, words in APPLIERS.items():
            items = [one for pair in pairs if pair.applier == applier for one in pair.placed(pair.first)]
            self.ours.bring(words, [with_marks_of(applier, one) for one in items])
        own = [pair for pair in pairs if not pair.applier]
        for pair in own:
            self._write(pair, pair.first)
        if own:
            self.person.types(f"failover deploy {names(own)} --grant --yes")

    def _write(self, pair: Pair, version: Sequence[Item]) -> None:
        self.person.writes(pair.name, *pair.placed(version))
        if any(one["kind"] == "Job" for one in version):
            policy = self.person.policies / f"{pair.name}.yaml"
            document = json.loads(policy.read_text())
            policy.write_text(json.dumps({**document, "spec": {**document["spec"], "jobs": "each"}}))

    def _deploy(self, pairs: Sequence[Pair], *options: str) -> None:
        if not pairs:
            return
        words = " ".join((names(pairs), *options))
        diff = ""
        if any(pair.diff for pair in pairs):
            self.person.types(f"failover join {self.ours.plane.name}")
            diff = self.types(f"failover diff {words}")[1]
        code, said = self.types(f"failover deploy {words} --grant --yes")
        for pair in pairs:
            outcome = self.outcomes[pair.name]
            outcome.diff, outcome.code, outcome.said = diff, code, said

    def types(self, line: str) -> tuple[int, str]:
        """The exit code of a command, and its words on one line."""
        said, _, code = self.person.types(f"{line}; echo -n ' '$?").rpartition(" ")
        return int(code), " ".join(said.split())


def names(pairs: Iterable[Pair]) -> str:
    return " ".join(pair.name for pair in pairs)
