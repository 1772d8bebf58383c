"""People and pipelines that have no static token, for a lab's controllers."""

import os
import subprocess
import sys
from pathlib import Path

import yaml

from failover.model import api
from tests.remote.laptops import Laptop, ask
from tests.support.shop import Shop


def session_for(shop: Shop, id_token: str) -> str:
    status, answer = ask(shop, "", api.SIGN_IN, {"id_token": id_token})
    assert status == 200, answer
    return str(answer["session"])


def newcomer(shop: Shop, folder: Path) -> tuple[Laptop, str]:
    """A laptop without a client file, and the options of its first `failover login`."""
    laptop = Laptop(shop.lab.folder / "lab-admin.config", folder)
    (context,) = yaml.safe_load(laptop.file.read_text())["contexts"]
    laptop.file.unlink()
    (folder / "ca.pem").write_text(context["ca"])
    return laptop, " ".join((*(f"--controller {url}" for url in context["controllers"]), "--ca-file ca.pem"))


def in_pipeline(shop: Shop, folder: Path, line: str, code: int = 0, **variables: str) -> str:
    """All that the command shows. It has to end with this code."""
    (context,) = yaml.safe_load((shop.lab.folder / "lab-admin.config").read_text())["contexts"]
    fleet = {
        "FAILOVER_CONTROLLERS": ",".join(context["controllers"]),
        "FAILOVER_CA": context["ca"],
        "COLUMNS": "400",
    }
    done = subprocess.run(
        [sys.executable, "-m", "failover", *line.split()],
        cwd=folder,
        env={**os.environ, **fleet, **variables},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=200,
        check=False,
    )
    shown = done.stdout + done.stderr
    assert (done.returncode, "Traceback" in shown) == (code, False), f"{line}\n{shown}"
    return shown
