"""A workload's `recovery` in the policy: its mistakes, and the permissions that it needs."""

from pathlib import Path

import pytest

from failover.kube.permissions.table import step_permissions
from failover.model.errors import PolicyError
from failover.model.policy import Writers
from tests.policy.test_steps import loaded
from tests.teams.repositories import Data

RECOVERY: Data = {"rpo": "15m", "report": "shop/report", "backup": "shop/backup", "restore": "shop/restore"}
WIKI: Data = {"namespace": "shop", "name": "wiki.v2", "volumes": "restored", "recovery": RECOVERY}


def test_the_workload_is_a_single_writer_with_named_jobs_and_least_permissions(tmp_path: Path) -> None:
    policy = loaded(tmp_path, workloads=[WIKI]).policy
    (workload,) = policy.applications[0].workloads
    assert workload.writers is Writers.SINGLE
    assert workload.recovery is not None
    assert [(step.name, step.timeout_s) for step in workload.recovery.steps] == [
        ("backup-wiki-v2", 1800),
        ("restore-wiki-v2", 1800),
    ]
    granted = {word for right in step_permissions(policy, None) for word in right if isinstance(word, str)}
    assert {"delete", "patch", "persistentvolumeclaims"}.isdisjoint(granted)
    assert granted >= {"get", "create", "list", "cronjobs", "jobs", "report", "backup", "restore"}


@pytest.mark.parametrize(
    ("fields", "sentence"),
    [
        ({"volumes": "local"}, "belong together"),
        ({"recovery": None}, "belong together"),
        ({"name": None, "names": ["a", "b"]}, "give its `name`"),
        ({"writers": "many"}, "runs in one cluster"),
        ({"standby": 1}, "single writer"),
        ({"recovery": RECOVERY | {"rpo": "0s"}}, "at least 1s"),
        ({"recovery": RECOVERY | {"restore": "restore"}}, "NAMESPACE/restore"),
        ({"recovery": RECOVERY | {"backup": "shop/restore"}}, "must be different CronJobs"),
        ({"recovery": RECOVERY | {"restore": "failover/restore"}}, "namespace"),
    ],
)
def test_a_mistake_gets_a_sentence(tmp_path: Path, fields: Data, sentence: str) -> None:
    with pytest.raises(PolicyError) as raised:
        loaded(tmp_path, workloads=[WIKI | fields])
    assert sentence in " ".join(problem.sentence for problem in raised.value.problems)
