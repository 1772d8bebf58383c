"""The commands of docs/development/real-nodes.md for work by hand."""

import os
import subprocess
from pathlib import Path

from tests.e2e.rig.images import CHECKOUT
from tests.e2e.rig.rig import Rig


def test_the_rig_outlives_its_start_and_ends_on_request(tmp_path: Path) -> None:
    folder = tmp_path / "rig"

    def make(*words: str, given: str = "") -> tuple[bool, str]:
        environment = os.environ | {"E2E_DIR": str(folder)}
        done = subprocess.run(
            ["make", *words],
            cwd=CHECKOUT,
            env=environment,
            input=given,
            capture_output=True,
            text=True,
            check=False,
        )
        return done.returncode == 0, done.stdout + done.stderr

    try:
        started, said = make("e2e-up", "E2E_ARGS=--bare")
        assert started, said
        assert "containerd://" in make("e2e-shell", given="kubectl --context west get nodes -o wide")[1]
        started_again, said = make("e2e-up")
        assert (started_again, "A rig is running" in said, Rig(folder).is_running()) == (False, True, True)
    finally:
        make("e2e-down")
    assert not Rig(folder).is_running()
    assert "No rig is running" in make("e2e-shell")[1]
