"""The claims of a stopped workload show in which cluster its volumes are."""

from typing import Any

import pytest

from failover.controller.clock import SystemClock
from failover.kube.workloads.claims import Claims
from failover.kube.workloads.objects import workload_state
from failover.model.errors import LocalFault, NotFound
from failover.model.policy import WorkloadRef

DATA = WorkloadRef(object_kind="StatefulSet", namespace="shop", name="db")
STOPPED = {
    "metadata": {"name": "db"},
    "spec": {
        "replicas": 0,
        "template": {"spec": {"containers": []}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
    },
}


class OneClaim:
    """An API server that answers for the first replica's claim."""

    target, patience_s = "east", 1.0

    def __init__(self, answer: Any) -> None:
        self._answer = answer

    async def get(self, path: str, timeout_s: float) -> Any:
        assert path == "/api/v1/namespaces/shop/persistentvolumeclaims/data-db-0"
        if isinstance(self._answer, Exception):
            raise self._answer
        return self._answer


@pytest.mark.parametrize(
    ("answer", "has_volumes"),
    [
        ({"status": {"phase": "Bound"}}, True),
        ({"status": {"phase": "Pending"}}, False),
        (NotFound("it does not exist"), False),
        (LocalFault("it may not be read"), None),
    ],
)
async def test_only_a_bound_claim_counts_and_an_unreadable_one_is_unknown(
    answer: Any, has_volumes: bool | None
) -> None:
    (state,) = await Claims(OneClaim(answer), SystemClock()).judge([workload_state(DATA, STOPPED, [])])
    assert state.has_volumes is has_volumes
