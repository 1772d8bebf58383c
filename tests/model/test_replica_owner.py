"""Who set a replica count: one row for each kind of evidence.

In most rows failover has scaled a workload from 4 to 6 replicas. Its request named version 100, and the answer named version 103.
"""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from failover.model.replica_owner import LastWrite, Owner, SeenNumber, owner_of

WRITTEN_AT = datetime(2030, 1, 1, tzinfo=UTC)
ANSWERED = LastWrite(at=WRITTEN_AT, number=6, version="103", version_before="100")
UNANSWERED = LastWrite(at=WRITTEN_AT, version_before="100", unanswered=(6,))
BEFORE_THE_UPGRADE = replace(ANSWERED, version="")
OVERWRITTEN = replace(ANSWERED, number=None)
"""A plan has found another number since."""
US = "failover-e7"


def seen(number: int, *managers: str, version: str = "110", after_s: float = 10, **more: Any) -> SeenNumber:
    at = WRITTEN_AT + timedelta(seconds=after_s)
    return SeenNumber(number=number, managers=managers, version=version, at=at, **more)


CASES: dict[Owner, dict[str, tuple[SeenNumber, int | None, LastWrite | None]]] = {
    Owner.OURS: {
        "our write": (seen(6, US), 6, ANSWERED),
        "the answer to our write, in an inventory that began before it": (seen(6, US, version="103", after_s=-1), 6, ANSWERED),
        "a tool has applied the same number": (seen(6, US, "argocd-controller"), 6, ANSWERED),
        "a tool has repeated a number without an owner, or met a hold": (seen(6, "argocd-controller"), 6, ANSWERED),
        "the same after a write without an answer": (seen(6, "helm"), 4, UNANSWERED),
        "our write landed, and its answer was lost": (seen(6, US), 4, UNANSWERED),
        "a superseded run or a run that the journal has lost wrote it": (seen(9, "failover-e3"), 6, ANSWERED),
        "a backup has brought our number back with its managers": (seen(6, US, version="9000"), 0, OVERWRITTEN),
        "our deploy has created the workload again": (seen(0, "failover", version="9000"), 6, ANSWERED),
        "there is no record": (seen(6, US), None, None),
        "our 0, which nobody owns": (seen(0), 0, replace(ANSWERED, number=0)),
        "our write of a number that has had no owner since it was 0": (seen(6), 6, ANSWERED),
        "the same without an answer": (seen(6), 4, UNANSWERED),
        "a move was open during the upgrade": (seen(6), 6, BEFORE_THE_UPGRADE),
    },
    Owner.PERSON: {
        "kubectl scale": (seen(7, "kubectl"), 6, ANSWERED),
        "a person has set another number, and then ours again": (seen(6, "kubectl"), 6, ANSWERED),
        "a person was faster with the number that we sent": (seen(6, "kubectl"), 4, UNANSWERED),
        "a person scaled while the run waited for approval": (seen(5, "kubectl-edit"), 4, None),
        "Git has a new number": (seen(5, "argocd-controller"), 6, ANSWERED),
        "kubectl scale back to the baseline": (seen(4, "kubectl"), 6, ANSWERED),
        "a tool has repeated a person's number": (seen(4, "kubectl", "argocd-controller"), 6, ANSWERED),
        "kubectl scale to 0, which nobody owns": (seen(0), 6, ANSWERED),
        "nobody owns a newer number that we have not sent": (seen(7), 6, ANSWERED),
        "the controller's clock was set back": (seen(7, "kubectl", after_s=-3600), 6, ANSWERED),
        "a person has deleted the workload and applied it again": (seen(3, "kubectl", version="9000"), 6, ANSWERED),
        "a move was open during the upgrade": (seen(7, "kubectl"), 6, BEFORE_THE_UPGRADE),
        "the versions are no numbers": (seen(7, "kubectl", version="a1"), 6, ANSWERED),
    },
    Owner.REVERTED: {
        "a GitOps tool has put its number back": (seen(4, "argocd-controller"), 6, ANSWERED),
        "two tools apply the same number": (seen(4, "helm", "kustomize-controller"), 6, ANSWERED),
        "Flux has upgraded a Helm release": (seen(4, "helm-controller"), 6, ANSWERED),
    },
    Owner.AUTOSCALER: {
        "it sizes the workload": (seen(9, "k3s", autoscaled=True), 6, ANSWERED),
        "it will overwrite a person's number": (seen(9, "kubectl", autoscaled=True), 6, ANSWERED),
        "it has been deleted since": (seen(9, "kube-controller-manager"), 6, ANSWERED),
        "KEDA has stopped the workload": (seen(0, "keda", autoscaled=True), 6, ANSWERED),
    },
    Owner.UNCHANGED: {
        "we have written nothing yet": (seen(4, "kubectl"), 4, None),
        "our write without an answer did not land": (seen(4, "kubectl"), 4, UNANSWERED),
        "a plan has recorded this number of a person already": (seen(6, "kubectl"), 6, OVERWRITTEN),
    },
    Owner.STALE: {
        "a cache lags": (seen(4, "kubectl", version="100"), 6, ANSWERED),
        "only the status had changed before our write": (seen(4, "kubectl", version="102"), 6, ANSWERED),
        "a stored inventory is days older than our write": (seen(4, "kubectl", version="90", after_s=-1e6), 6, ANSWERED),
        "a cache shows a pre-scaled standby cluster at 0": (seen(0, version="100"), 6, ANSWERED),
        "a second run read the number before the first one's write": (seen(4, "kubectl", version="100"), 4, UNANSWERED),
        "before the upgrade: the version that our write replaced": (seen(4, "kubectl", version="100"), 6, BEFORE_THE_UPGRADE),
        "before the upgrade: read before our write": (seen(4, "kubectl", version="102", after_s=-1), 6, BEFORE_THE_UPGRADE),
        "the versions are no numbers": (seen(4, "kubectl", version="a1", after_s=-1), 6, ANSWERED),
    },
    Owner.AMBIGUOUS: {
        "etcd was restored": (seen(4, "kubectl", version="100", after_s=121), 6, ANSWERED),
        "the workload was deleted": (seen(0, version="", exists=False), 6, ANSWERED),
        "Velero has restored it under its own name": (seen(2, "velero-server", version="9000"), 6, ANSWERED),
        "there are neither managers nor versions to compare": (seen(7, version="a1"), 6, ANSWERED),
        "there are neither managers nor a record": (seen(7), None, None),
    },
}  # fmt: skip


@pytest.mark.parametrize(
    ("owner", "case"), [(owner, case) for owner, cases in CASES.items() for case in cases], ids=str
)
def test_the_evidence_names_the_owner(owner: Owner, case: str) -> None:
    assert owner_of(*CASES[owner][case], baseline=4) is owner


@pytest.mark.parametrize(
    ("number", "manager", "owner"),
    [
        (2, "argocd-controller", Owner.AMBIGUOUS),
        (3, "helm-controller", Owner.AMBIGUOUS),
        (4, "argocd-controller", Owner.REVERTED),
        (8, "kustomize-controller", Owner.PERSON),
        (2, "kubectl", Owner.PERSON),
        (2, "helm", Owner.PERSON),
    ],
)
def test_a_gitops_tool_does_not_lower_the_baseline_of_a_drained_cluster(
    number: int, manager: str, owner: Owner
) -> None:
    assert owner_of(seen(number, manager), 0, replace(ANSWERED, number=0), baseline=4, away=True) is owner
