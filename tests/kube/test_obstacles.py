"""Which missing permissions defeat a move, at the lab's API server."""

from pathlib import Path

import pytest

from failover.lab.kubeapi.access import AccessRule
from tests.kube import places

READ = AccessRule(("get", "list", "watch"), ("*",))
SCALE = AccessRule(("patch",), ("deployments/scale",))
AUTOSCALE = AccessRule(("patch",), ("horizontalpodautoscalers",))
EVENTS = AccessRule(("create",), ("events",))


@pytest.mark.parametrize(
    ("rules", "fence", "subjects"),
    [
        ((READ, AUTOSCALE, EVENTS), False, [str(places.WEB)]),
        ((READ, SCALE, EVENTS), False, []),
        ((READ, SCALE, AUTOSCALE), False, []),
        ((READ, SCALE, AUTOSCALE, EVENTS), True, [""]),
    ],
    ids=["scale", "unused autoscalers", "events", "fence"],
)
async def test_only_a_permission_that_the_scaling_needs(
    rules: tuple[AccessRule, ...],
    fence: bool,
    subjects: list[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(places, "ALLOW_ALL_RULES", rules)
    async for place in places.the_lab(tmp_path):
        problems = await place.cluster.check_permissions([places.WEB], fence=fence)
    (problem,) = problems
    assert "does not allow" in problem.sentence
    assert [scope.subject for scope in problem.defeats] == subjects
