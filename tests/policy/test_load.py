"""An Application's `load`: its values, and what `validate` says about mistakes."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from failover.model.errors import PolicyError
from failover.model.traffic import StatedLoad
from failover.policy import load
from tests.policy.test_metrics import SHARED, write_policy
from tests.teams.repositories import platform, review, sent


def stated(folder: Path, fields: Any, *, metrics: bool = True) -> StatedLoad:
    file = write_policy(folder, SHARED) / "shop.yaml"
    shop = yaml.safe_load(file.read_text())
    shop["spec"]["load"] = fields
    if not metrics:
        del shop["spec"]["metrics"]
    file.write_text(yaml.safe_dump(shop))
    return load(folder).policy.applications[0].load


@pytest.mark.parametrize("utilisation", [40, "40%", "40 %"])
def test_a_utilisation_is_a_percentage(tmp_path: Path, utilisation: Any) -> None:
    fields = {"utilisation": utilisation, "requestsPerReplica": 50, "collapses": True}
    assert stated(tmp_path, fields) == StatedLoad(utilisation=0.4, requests_per_replica=50, collapses=True)


@pytest.mark.parametrize(
    ("fields", "sentence"),
    [
        ({"utilisation": 0.4}, "is a percentage: for 40%, write 40"),
        ({"utilisation": 0}, "should be greater than 0"),
        ({"utilisation": 140}, "less than or equal to 100"),
        ({"utilisation": "high"}, "valid number"),
        ({"utilisation": True}, "valid number"),
        ({"utilization": 40}, "did you mean 'utilisation'?"),
        ({"requestsPerReplica": 50}, "add `metrics`"),
        (40, "must be a mapping"),
    ],
)
def test_a_mistake_is_explained_at_its_line(tmp_path: Path, fields: Any, sentence: str) -> None:
    with pytest.raises(PolicyError, match=r"shop\.yaml:\d+:\d+") as raised:
        stated(tmp_path, fields, metrics=False)
    assert sentence in str(raised.value)


def test_a_team_states_its_load_once_the_platform_allows_that(tmp_path: Path) -> None:
    allowing = platform(tmp_path, {"fields": ["load"]})
    accepted = review(allowing, sent(allowing, tmp_path, load={"utilisation": "40%", "collapses": True}))
    assert accepted.result.policy.application("alpha").load == StatedLoad(utilisation=0.4, collapses=True)
    with pytest.raises(PolicyError, match=r"failover\.yaml:\d+:\d+: .* write 40"):
        review(allowing, sent(allowing, tmp_path, load={"utilisation": 0.4}))
