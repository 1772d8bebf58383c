"""The limits of blast radius: defaults by the number of regions, and which losses `validate` says would wait for a person."""

from pathlib import Path

import pytest
import yaml

from failover.model.guard_settings import GuardSettings
from failover.policy import load
from failover.policy.lint.guards import manual_failover_cases
from tests.policy.facts import mentions
from tests.policy.test_broken_input import POLICIES


def folder_with(tmp_path: Path, regions: int, **guards: int) -> Path:
    """The example's fleet with so many regions, and these limits."""
    (fleet,) = yaml.safe_load_all((POLICIES / "fleet.yaml").read_text())
    spec = fleet["spec"]
    spec["probes"] = {"allowCidrs": ["10.0.0.0/8"]}
    spec["vantages"] = [
        {key: value for key, value in one.items() if key != "region"} for one in spec["vantages"]
    ]
    for vantage in spec["vantages"]:
        for reference in vantage["references"]:
            reference.pop("region", None)
    spec["providers"] = [
        {
            "name": "alpha",
            "regions": [
                {
                    "name": f"r{number}",
                    "datacenters": [
                        {
                            "name": f"r{number}-a",
                            "clusters": [
                                {
                                    "name": f"r{number}-1",
                                    "endpoint": {"ipv4": [f"10.0.0.{number}"]},
                                    "access": {"inCluster": True},
                                    "fence": "policy",
                                    "probe": {"kind": "tcp"},
                                }
                            ],
                        }
                    ],
                }
                for number in range(1, regions + 1)
            ],
        }
    ]
    (tmp_path / "fleet.yaml").write_text(yaml.safe_dump(fleet))
    if guards:
        document = {"apiVersion": "failover/v1alpha1", "kind": "Guards", "metadata": {"name": "guards"}}
        (tmp_path / "guards.yaml").write_text(yaml.safe_dump({**document, "spec": guards}))
    return tmp_path


def limits(found: GuardSettings) -> tuple[int, int, int]:
    return found.regions_at_once, found.per_hour, found.per_day


@pytest.mark.parametrize(
    ("regions", "expected"),
    [(1, (1, 1, 2)), (3, (1, 1, 2)), (4, (2, 2, 2)), (5, (2, 2, 2)), (6, (3, 3, 3)), (11, (5, 5, 5))],
)
def test_automation_never_handles_the_loss_of_more_than_half_of_the_regions_by_default(
    tmp_path: Path, regions: int, expected: tuple[int, int, int]
) -> None:
    assert limits(load(folder_with(tmp_path, regions)).policy.guards) == expected
    assert limits(load(folder_with(tmp_path, regions, rebalanceMoves=7)).policy.guards) == expected


def test_a_written_limit_keeps_its_value_and_validate_says_what_it_leaves_to_people(tmp_path: Path) -> None:
    found = load(folder_with(tmp_path, 5, regionsAtOnce=1, perDay=9))
    assert limits(found.policy.guards) == (1, 2, 9)
    (warning,) = map(str, found.warnings)
    assert mentions(warning, "r2 failed after r1, ... manually")
    assert mentions(warning, "regionsAtOnce is 1; ... default ... is 2")


def test_validate_names_the_smallest_losses_that_wait(tmp_path: Path) -> None:
    at_once, one_more = manual_failover_cases(load(folder_with(tmp_path, 5)).policy)
    assert mentions(at_once, "regions r1 and r2 ... same time ... manually")
    assert mentions(one_more, "r3 failed after r1 and r2, ... manually")
    assert "regionsAtOnce is 2" in one_more


def test_a_tight_limit_on_failures_at_once_is_named(tmp_path: Path) -> None:
    (warning,) = load(folder_with(tmp_path, 9, correlatedLimit=1)).warnings
    assert mentions(str(warning), "regions r1 and r2 ... same time")
    assert mentions(str(warning), "default ... is 3")
