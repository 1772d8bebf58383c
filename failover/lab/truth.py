"""Checks the true state of a lab (a test fleet on this machine) by asking its name servers and API servers, not the controller.

Each `check_` function returns one sentence per problem, or an empty list if all is as expected. `server` is the index of a name
server. A fence is a TXT record that holds the current leader's number (`epoch`), so that a former leader's changes are refused.
"""

import contextlib
import json
import threading
import time
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import dns.exception
import dns.message
import dns.query
import dns.rdatatype
import yaml

from failover.lab.owner_records import owner_records
from failover.lab.processes import LabProcesses
from failover.lab.providers.clouddns_routing import as_listed
from failover.lab.refusals import refusals_in
from failover.lab.sleeper import outcomes_in
from failover.lab.topology import ZONE, workload_names
from failover.tls_trust import client_context

QUERY_EVERY_S = 0.1
WEIGHTED_QUERIES = 60


def answers(lab: LabProcesses, application: str, server: int = 0) -> tuple[str, ...] | None:
    """Addresses that a name server returns for an application; None if it does not answer."""
    question = dns.message.make_query(f"{application}.{ZONE}", dns.rdatatype.A)
    with contextlib.suppress(dns.exception.DNSException, OSError):
        answer = dns.query.udp(question, "127.0.0.1", port=lab.lab.dns_ports[server], timeout=1.0)
        return tuple(
            sorted(item.address for rrset in answer.answer for item in rrset if hasattr(item, "address"))
        )
    return None


def fence_epoch(lab: LabProcesses, application: str, server: int) -> int | None:
    """The epoch in an application's fence at a name server; None without an answer or a fence."""
    question = dns.message.make_query(f"_failover-fence.{application}.{ZONE}", dns.rdatatype.TXT)
    with contextlib.suppress(dns.exception.DNSException, OSError):
        answer = dns.query.udp(question, "127.0.0.1", port=lab.lab.dns_ports[server], timeout=1.0)
        texts = [b"".join(item.strings).decode() for rrset in answer.answer for item in rrset]
        found = [word for text in texts for word in text.split() if word.startswith("epoch=")]
        return int(found[0].partition("=")[2]) if found else None
    return None


def _addresses_over_many_answers(lab: LabProcesses, application: str, server: int) -> tuple[str, ...]:
    """All addresses of a weighted record set, collected over many queries: each answer has only one."""
    found = (answers(lab, application, server) for _ in range(WEIGHTED_QUERIES))
    return tuple(sorted({address for one in found for address in one or ()}))


def read_api(lab: LabProcesses, cluster: str, path: str) -> dict[str, Any] | None:
    """What a cluster's API server has under a path; None if it does not answer, or has nothing there."""
    one = next(item for item in lab.lab.clusters if item.name == cluster)
    assert lab.certificates is not None
    token = yaml.safe_load((lab.folder / "kubeconfig.yaml").read_text())["users"][0]["user"]["token"]
    context = client_context(cafile=str(lab.certificates.authority))
    request = urllib.request.Request(
        f"https://127.0.0.1:{one.api_port}{path}",
        headers={"Authorization": f"Bearer {token}"},
    )
    try:
        with urllib.request.urlopen(request, timeout=2.0, context=context) as response:  # noqa: S310
            found: dict[str, Any] = json.load(response)
    except OSError, ValueError:
        return None
    return found


def workloads(lab: LabProcesses, cluster: str) -> dict[str, tuple[int, int]] | None:
    """Deployments of a cluster: `namespace/name` -> (wanted, ready replicas); None if its API server does not answer."""
    answer = read_api(lab, cluster, "/apis/apps/v1/deployments")
    if answer is None:
        return None
    found: dict[str, tuple[int, int]] = {}
    for item in answer["items"]:
        name = f"{item['metadata']['namespace']}/{item['metadata']['name']}"
        found[name] = (item["spec"]["replicas"], item.get("status", {}).get("readyReplicas", 0))
    return found


def expected_workloads(lab: LabProcesses) -> dict[str, int]:
    """Replicas that the whole fleet needs: `namespace/name` -> number."""
    return {
        f"{app.name}/{name}": app.replicas // len(lab.lab.clusters) * len(lab.lab.clusters)
        for app in lab.lab.applications
        for name in workload_names(app)
    }


@dataclass(slots=True)
class AnswerWatch:
    """Queries the name servers continuously in a thread, and records answers that are empty or contain an address of no cluster
    (invariant I13).
    """

    lab: LabProcesses
    violations: list[str] = field(default_factory=list)
    queries: int = 0
    _stop: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def start(self) -> None:
        """Start the thread."""
        self._thread = threading.Thread(target=self._query_until_stopped, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop the thread and wait for its end."""
        self._stop.set()
        if self._thread is not None:
            self._thread.join()

    def _query_until_stopped(self) -> None:
        known = {cluster.address for cluster in self.lab.lab.clusters}
        while not self._stop.is_set():
            for app in self.lab.lab.applications:
                server = self.queries % len(self.lab.lab.dns_ports)
                found = answers(self.lab, app.name, server) if server not in self.lab.dead_servers else None
                if found is None:
                    self.queries += server in self.lab.dead_servers
                    continue
                self.queries += 1
                if not found:
                    self._add_violation(f"a DNS answer for {app.name}.{ZONE} was empty")
                elif set(found) - known:
                    self._add_violation(
                        f"a DNS answer for {app.name}.{ZONE} contained addresses that belong to no "
                        f"cluster: {', '.join(sorted(set(found) - known))}"
                    )
            time.sleep(QUERY_EVERY_S)

    def _add_violation(self, sentence: str) -> None:
        if sentence not in self.violations:
            self.violations.append(sentence)


def check_removed_from_dns(lab: LabProcesses, domain: str) -> list[str]:
    """Check that every name server answers, and returns no address of this failure domain."""
    gone = {one.address for one in lab.lab.in_domain(domain)}
    wrong = []
    for app in lab.lab.applications:
        for server in range(len(lab.lab.dns_ports)):
            found = _addresses_over_many_answers(lab, app.name, server)
            if not found or gone & set(found):
                wrong.append(
                    f"name server {server} answers {', '.join(found) or 'nothing'} for {app.name}, "
                    f"but should answer only with addresses outside {domain}"
                )
    return wrong


def check_moved(lab: LabProcesses, moved: list[str], risen: Mapping[str, int] | None = None) -> list[str]:
    """Check that traffic and replicas have moved away from exactly these clusters.

    `risen`: by NAMESPACE/NAME, the replicas that rises have added. Those may still run.
    """
    wrong: list[str] = []
    serving = sorted(one.address for one in lab.lab.clusters if one.name not in moved)
    for app in lab.lab.applications:
        for server in range(len(lab.lab.dns_ports)):
            if server in lab.dead_servers:
                continue
            found = answers(lab, app.name, server)
            if lab.lab.weights or lab.lab.steer:
                found = _addresses_over_many_answers(lab, app.name, server)
            if found != tuple(serving):
                wrong.append(
                    f"name server {server} answers {found} for {app.name}, expected {', '.join(serving)}"
                )
    totals: dict[str, int] = {}
    unreachable = (
        0  # a cluster that serves but whose API server does not answer keeps its share: it cannot be asked
    )
    for one in lab.lab.clusters:
        if one.name in moved:
            continue
        states = workloads(lab, one.name)
        unreachable += states is None
        for name, (_, ready) in (states or {}).items():
            totals[name] = totals.get(name, 0) + ready
    for name, fleet_wide in expected_workloads(lab).items():
        wanted = fleet_wide - unreachable * (fleet_wide // len(lab.lab.clusters))
        if not wanted <= totals.get(name, 0) <= wanted + (risen or {}).get(name, 0):
            wrong.append(
                f"{name} has {totals.get(name, 0)} ready replicas, expected {wanted} (excluded clusters: {moved or 'none'})"
            )
    return wrong


def check_placed(lab: LabProcesses, placed: dict[str, dict[str, int]]) -> list[str]:
    """Check each application's ready replicas by cluster, for example {"shop": {"west-1": 6, "rest": 6}}.

    `rest` is the total of all other clusters that answer.
    """
    wrong = []
    for name, rows in placed.items():
        found = {
            one.name: sum(ready for key, (_, ready) in states.items() if key.startswith(f"{name}/"))
            for one in lab.lab.clusters
            if (states := workloads(lab, one.name)) is not None
        }
        rest = sum(count for cluster, count in found.items() if cluster not in rows)
        for where, count in rows.items():
            real = rest if where == "rest" else found.get(where)
            if real != count:
                wrong.append(f"{name} has {real} ready replicas in {where}, expected {count}")
    return wrong


def check_fenced_off(lab: LabProcesses) -> list[str]:
    """Check that every DNS provider refused the stale changes of a former leader whose process was frozen.

    Each provider's log must show that it refused a change with an older epoch than its fence. The controller must also have got
    the error FencedOff, rather than another conflict or a refusal by its own lease.
    """
    wrong = []
    refused = refusals_in((lab.folder / "names.log").read_text(errors="replace"))
    outcomes = outcomes_in(lab.asleep)
    for provider, zone in zip(lab.lab.dns, lab.lab.zone_names(), strict=True):
        stale = [item for item in refused if item.provider == provider]
        if not any(item.current is not None and item.sent.epoch < item.current.epoch for item in stale):
            wrong.append(
                f"DNS provider {provider} should have refused a change from a former leader, but its log shows no such refusal"
            )
        outcome, sentence = outcomes.get(zone, ("never sent", ""))
        if outcome != "FencedOff":
            wrong.append(
                f"zone {zone} should have rejected the change that the frozen former leader sent "
                f"after resuming, but the change ended as: {outcome} {sentence}"
            )
    return wrong


def check_owner_records(lab: LabProcesses) -> list[str]:
    """Check that the DNS records which another tool owns are exactly as that tool wrote them."""
    wrong: list[str] = []
    names = {f"{app.name}.{ZONE}." for app in lab.lab.applications}
    names |= {prefix + name.rstrip(".") for name in names for prefix in ("", "_failover-kept.")}
    for number, provider in enumerate(lab.lab.dns):
        if not owner_records(lab.lab, provider):
            continue
        file = lab.folder / f"{provider}.records"
        lab.tell("names", {"provider": number, "list_into": str(file)})
        held = [row for row in json.loads(file.read_text()) if row.get("Name", row.get("name")) in names]
        written = [
            as_listed(row) if provider == "clouddns" else row for row in owner_records(lab.lab, provider)
        ]
        wrong += [
            f"DNS provider {provider} is missing one of the original DNS records, which another tool owns: {json.dumps(row)}"
            for row in written
            if row not in held
        ]
        wrong += [
            f"DNS provider {provider} has an unexpected DNS record, which the tool that "
            f"owns the records did not write: {json.dumps(row)}"
            for row in held
            if row not in written
        ]
    return wrong


def check_failed_back(lab: LabProcesses) -> list[str]:
    """Return the problems that show that the fleet is not back in its initial state."""
    wrong = check_moved(lab, []) + check_owner_records(lab)
    share = {name: count // len(lab.lab.clusters) for name, count in expected_workloads(lab).items()}
    for one in lab.lab.clusters:
        states = workloads(lab, one.name) or {}
        wrong += [
            f"{name} has {states.get(name, (0, 0))[0]} replicas in {one.name}, expected the original {count}"
            for name, count in share.items()
            if states.get(name, (0, 0))[0] != count
        ]
    return wrong
