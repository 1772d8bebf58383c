"""A lab with a database, through the shipped driver for CloudNativePG."""

import json
import subprocess
import sys
from pathlib import Path

from failover.lab.database.truth import check_recovery_point

STORY = """
story: The writer moves by plan, is replaced after a loss, is cloned anew, and returns.
victim: south
lab: {database: true, applications: [[shop, 1, 2]]}
steps:
  - wait-healthy
  - wait-copy: {within: 60}
  - command: [database, switch, orders, --to, south-1, --yes, --reason, a test]
  - wait-writers: {are: [south-1], within: 60}
  - wait-copy: {within: 60}
  - fault: {kind: database, target: south}
  - wait-writers: {are: [], within: 60}
  - command: [database, promote, orders, --to, north-1, --accept-loss, --yes, --reason, a test]
  - clear: {kind: database, target: south}
  - wait-finding: {code: copy-diverged, within: 60}
  - fault: {kind: clone, target: south}
  - wait-copy: {within: 60}
  - command: [validate, --live]
expect:
  state: done
  placed: {shop: {north-1: 2, south-1: 0}}
"""


def test_a_switch_a_fenced_promotion_and_a_clone(tmp_path: Path) -> None:
    (tmp_path / "story.yaml").write_text(STORY)
    line = [sys.executable, "-m", "failover", "lab", "run", str(tmp_path / "story.yaml"), "-o", "json"]
    done = subprocess.run(line, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert json.loads(done.stdout)["database"]["writers"] == ["north-1"]


def test_a_lost_write_before_the_printed_time_is_a_violation() -> None:
    early, late = "2026-01-01T12:00:03+00:00", "2026-01-01T12:00:04+00:00"
    assert check_recovery_point({"first_lost": late, "safe_until": early}) == []
    (violation,) = check_recovery_point({"first_lost": early, "safe_until": late})
    assert "12:00:03.0 UTC is lost" in violation
    assert "until 12:00:04.0 UTC" in violation
    assert check_recovery_point({"first_lost": early, "safe_until": None}) != []
