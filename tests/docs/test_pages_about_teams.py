"""docs/guides/teams.md with its own files and commands, and its workflows under actionlint."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from failover.cli import exit_codes as exits
from failover.lab.processes import LAB_ADMIN
from tests.docs.pages import ROOT, Reader, parse
from tests.docs.test_pages import reader_beside_a_lab
from tests.servers.conda import ACTIONLINT

PAGE = "docs/guides/teams.md"
FILES = dict(re.findall(r"^```yaml\n# (\S+)\n(.*?)^```$", (ROOT / PAGE).read_text(), re.M | re.S))


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    yield from reader_beside_a_lab(tmp_path, remote=True)


def write_files(folder: Path) -> None:
    for name, text in FILES.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def test_a_team_is_enabled_deploys_and_rolls_back(reader: Reader) -> None:
    reader.takes_client_file(reader.shop.lab.folder / f"{LAB_ADMIN}.config")
    assert reader.type("failover policy get")[0] == exits.DONE
    write_files(reader.folder)
    reader.follow(
        PAGE,
        before={"export": lambda: reader.takes_client_file(reader.folder / "checkout-ci.config")},
        ends={"failover app diff": (exits.CHANGES_PENDING,)},
        shows={"failover app history": "checkout-ci"},
    )
    assert '"nginx:1.28"' in reader.type("kubectl --context west-1 -n checkout get deployment web -o json")[1]


def test_the_workflows_pass_actionlint(tmp_path: Path) -> None:
    if not ACTIONLINT.found():
        ACTIONLINT.install()
    write_files(tmp_path)
    workflows = [name for name in FILES if name.startswith(".github/")]
    subprocess.run([ACTIONLINT.found()["actionlint"], *workflows], cwd=tmp_path, check=True)
    lines = [line for name in workflows for line in re.findall(r"run: (failover [^|\n]+)", FILES[name])]
    assert len(lines) == 4
    for line in lines:
        parse(line)
