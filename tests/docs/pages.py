"""The pages as their readers use them: commands in the order in which they stand, typed at a terminal."""

import contextlib
import os
import pty
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from failover.lab.faults import switch
from tests.docs.untyped import SWITCHED, UNTYPED
from tests.promises.doors import command_line
from tests.servers.kubernetes.build import find_kubectl
from tests.servers.process import Process, kill_all, wait_until
from tests.servers.tiers import kubectl_problem, servers_required
from tests.support.shop import Shop

ROOT = Path(__file__).parents[2]
PAGES = sorted(
    str(path.relative_to(ROOT))
    for pattern in ("*.md", "docs/**/*.md", "runbooks/*.md")
    for path in ROOT.glob(pattern)
)
NAMES = {
    "vantage/NAME": "vantage/elsewhere",
    "provider/NAME": "provider/alpha",
    "--user NAME": "--user alice",
    "--seed N": "--seed 7",
    "CLUSTER": "west-1",
    "ZONE": "lab-test",
}
"""The lab's names for the placeholders of all pages."""
PATIENCE_S = 120.0
WATCH_S = 2.5
_CODE = re.compile(r"^```(\w*)\n(.*?)^```$|`([^`\n]+(?:\n[^`\n]+)?)`", re.M | re.S)
"""A fenced block, or code in a sentence, which may go on in the next line."""
_PLACEHOLDER = re.compile(r"(^|/)[A-Z]+($|[/.-])")
"""Such as RUN or vantage/NAME, but not the option -A."""
_EXAMPLE = re.compile(r"\bexample\.(com|net|org)\b|\b(192\.0\.2|198\.51\.100|203\.0\.113|0\.0\.0)\.\d")
_NEVER_ENDS = ("failover run ", "failover vantage ", "failover heartbeat ")


def commands_of(page: str) -> Iterator[str]:
    """The lines of its `sh` blocks, and what its sentences tell to run: commands of `failover` with their arguments."""
    written = re.sub(r"<!-- generated.*?<!-- end -->", "", (ROOT / page).read_text(), flags=re.S)
    for language, block, code in _CODE.findall(written):
        if language == "sh":
            yield from filter(None, (re.sub(r"(^|\s+)# .*", "", line) for line in block.splitlines()))
        elif (line := " ".join(code.split())).startswith("failover ") and parse(line) is not None:
            yield line


def parse(line: str) -> dict[str, Any] | None:
    """The parameters of a `failover` line, by the real command line; None where it only names a command. Raises UsageError."""
    name, *words = shlex.split(re.split(r" [|>] ", line)[0])
    command = command_line()
    while words and hasattr(command, "commands") and words[0][0] != "-":
        name = words.pop(0)
        assert name in command.commands, f"{line}: there is no command {name!r}"
        command = command.commands[name]
    if not words or words[0] == "--help" or hasattr(command, "commands"):
        return None
    return dict(command.make_context(name, ["1" if word == "N" else word for word in words]).params)


class Reader:
    """Somebody at a terminal, beside a lab that runs."""

    def __init__(self, shop: Shop, folder: Path) -> None:
        self.shop, self.folder, self._done = shop, folder, set[str]()
        self.running: list[Process] = []
        self._kubectl = find_kubectl() or shutil.which("kubectl")
        programs = [str(Path(program).parent) for program in (sys.executable, self._kubectl) if program]
        self._environment = {
            **shop.environment,
            "PATH": os.pathsep.join([*programs, os.environ["PATH"]]),
            "PYTHONPATH": str(ROOT),  # as in a clone, for `python -m tests.…`
            "KUBECONFIG": str(shop.lab.folder / "kubeconfig.yaml"),
        }
        (folder / ".venv").symlink_to(sys.prefix)  # as after `make install`

    def until(self, check: Callable[[], bool], what: str) -> None:
        """Wait for an effect of the commands that were left running. Fails if one of them ends."""
        wait_until(check, what=what, timeout_s=PATIENCE_S, processes=self.running)

    def close_terminals(self) -> None:
        """End the commands that were left running."""
        kill_all(self.running)
        self.running.clear()

    def begins_anew(self) -> None:
        """As somebody who has a kubeconfig, and neither policies nor a state yet."""
        self._environment.pop("FAILOVER_POLICIES", None)
        self._environment["FAILOVER_STATE"] = str(self.folder / "state")

    def takes_client_file(self, file: Path) -> None:
        """As somebody on another machine, who has nothing else."""
        for name in ("FAILOVER_STATE", "FAILOVER_POLICIES"):
            self._environment.pop(name, None)
        self._environment["FAILOVER_CONFIG"] = str(file)

    def follow(
        self,
        page: str,
        *,
        before: Mapping[str, Callable[[], object]] | None = None,
        ends: Mapping[str, tuple[int, ...]] | None = None,
        names: Mapping[str, str] | None = None,
        shows: Mapping[str, str] | None = None,
        again: bool = True,
        without: tuple[str, ...] = (),
    ) -> str:
        """Do everything that a page says; returns all that was shown.

        `before`: what happens before the line that begins so. `ends`: exit codes, other than 0, of one that begins so. `names`:
        what to put in for its capitals. `again`: also what another page had done already. `shows`: a pattern in the output
        of the line that begins so; such a line is always typed. `without`: lines that another test types.
        """
        said, shows = "", shows or {}
        lines = [line for line in commands_of(page) if line not in UNTYPED and line not in without]
        for start in shows:
            assert any(line.startswith(start) for line in lines), f"{page} no longer says {start}"
        for line in filter(self._has_programs, lines):
            patterns = [pattern for start, pattern in shows.items() if line.startswith(start)]
            for beginning, happens in (before or {}).items():
                if line.startswith(beginning):
                    happens()
            codes = {
                code for start, found in (ends or {}).items() if line.startswith(start) for code in found
            }
            for name, value in (*(names or {}).items(), *NAMES.items()):
                line = line.replace(name, value)
            if again or patterns or line not in self._done:
                code, shown = self.type(line)
                assert code in (codes or {0}), f"{page}: {line}\nended with {code}:\n{shown}"
                assert "Traceback" not in shown, shown
                for pattern in patterns:
                    assert re.search(pattern, shown), f"{page}: {line}\ndoes not show {pattern}:\n{shown}"
                said += shown
                self._done.add(line)
        return said

    def _has_programs(self, line: str) -> bool:
        """Warns instead of skipping the test: the rest of its story restores the shared lab."""
        if self._kubectl or "kubectl" not in shlex.split(line):
            return True
        assert not servers_required(), f"{line}\n{kubectl_problem()}"
        warnings.warn(f"Not run without kubectl: {line}", stacklevel=1)
        return False

    def type(self, line: str) -> tuple[int, str]:
        """Run a line as a shell does; one that watches gets Ctrl-C, one that asks for a name gets it."""
        words = shlex.split(line)
        assert not any(map(_PLACEHOLDER.search, words)), f"{line}: give it a name, or list it in untyped.py"
        assert not _EXAMPLE.search(line), f"{line}: give it the lab's address, or list it in untyped.py"
        assert not line.startswith(("failover lab up", "failover lab run")), f"{line}: list it in untyped.py"
        if line in SWITCHED:
            asked = parse(line) or {}
            switch(self.shop.lab, asked["fault"], asked["target"], on=not asked["off"])
            return 0, ""
        if words[-2:-1] == ["cd"]:
            subprocess.run(["bash", "-c", line], cwd=self.folder, check=True)
            self.folder = (self.folder / words[-1]).resolve()
            return 0, ""
        if line.startswith(_NEVER_ENDS):
            self.running.append(Process(words[1], words, folder=self.folder, environment=self._environment))
            self.running[-1].start()
            return 0, ""
        keyboard, terminal = pty.openpty()
        process = subprocess.Popen(
            ["bash", "-o", "pipefail", "-c", line],
            cwd=self.folder,
            env=self._environment,
            stdin=terminal,
            stdout=terminal,
            stderr=terminal,
        )
        os.close(terminal)
        if asks := re.match(
            r"failover (?:(?:evacuate|drain|failback|dns repair|dns adopt|dns selftest) (\S+)|deploy|delete|prune) ?(?!.*--yes)",
            line,
        ):
            os.write(keyboard, f"{(asks[1] or 'web').rpartition('/')[2]}\n".encode())
        if re.match(r"failover (init|join) (?!.*--(yes|dry-run))", line):
            os.write(keyboard, b"yes\n")
        if " -w" in line:
            select.select([keyboard], [], [], PATIENCE_S)  # it has started
            time.sleep(WATCH_S)
            process.send_signal(signal.SIGINT)
        shown = b""
        with contextlib.suppress(OSError):  # EIO is how Linux says that nobody holds the other end any more
            while chunk := os.read(keyboard, 65536):
                shown += chunk
        os.close(keyboard)
        return process.wait(timeout=PATIENCE_S) % 130, shown.decode()
