"""On a terminal, `init` and `join` list what they create, and change nothing until a person agrees."""

import os
import pty
import subprocess
import sys
from pathlib import Path

from failover.cli import exit_codes as exits
from tests.cli.running import environment
from tests.support.shop import Shop


def on_terminal(shop: Shop, folder: Path, line: str, answer: str) -> tuple[int, str]:
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, f"{answer}\n".encode())
        done = subprocess.run(
            [
                sys.executable,
                "-m",
                "failover",
                *line.split(),
                "--kubeconfig",
                str(shop.lab.folder / "kubeconfig.yaml"),
            ],
            env=environment(folder / "state", folder / "policies"),
            stdin=terminal,
            stdout=subprocess.PIPE,
            stderr=terminal,
            text=True,
            timeout=120,
            check=False,
        )
    finally:
        os.close(terminal)
        os.close(keyboard)
    return done.returncode, done.stdout


def test_nothing_is_created_without_a_yes(tmp_path: Path) -> None:
    shop, mine = Shop(tmp_path / "lab", applications=[["shop", 1, 6]]), tmp_path / "mine"
    try:
        code, declined = on_terminal(shop, mine, "init north-1 south-1", "no")
        assert (code, mine.exists()) == (exits.ERROR, False)
        assert "In north-1, south-1, failover will create:" in declined
        assert "ServiceAccount failover/failover" in declined
        code, agreed = on_terminal(shop, mine, "init north-1 south-1", "yes")
        assert code == exits.DONE
        assert agreed.startswith(declined), "the first attempt has left the clusters as they were"

        fleet = (mine / "policies/fleet.yaml").read_text()
        code, declined = on_terminal(shop, mine, "join west-1 --witness", "")
        assert (code, (mine / "policies/fleet.yaml").read_text()) == (exits.ERROR, fleet)
        assert "shop/failover" not in declined, "a witness runs no application"
        assert not (mine / "policies/cluster-west-1.yaml").exists()
        code, unasked = on_terminal(shop, mine, "join west-1 --witness --yes", "no")
        assert code == exits.DONE
        assert "Created in west-1:" in unasked
        assert "ServiceAccount failover/failover" in unasked
    finally:
        shop.lab.stop()
