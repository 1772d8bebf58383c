"""Real Patroni with real PostgreSQL, on loopback. Patroni is pinned in `requirements.txt`, and installed once into the cache."""

import os
import shutil
import subprocess
import sys
from hashlib import sha256
from pathlib import Path

REQUIREMENTS = Path(__file__).parent / "requirements.txt"
INSTALL_TIMEOUT_S = 1800


def packages() -> Path:
    """A folder of packages and no environment: an unprivileged user runs a copy of it."""
    base = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    digest = sha256(REQUIREMENTS.read_bytes() + sys.version.encode()).hexdigest()[:12]
    return Path(base) / "failover" / "patroni" / digest


def missing() -> bool:
    return not (packages() / "installed").exists()


def install() -> None:
    """Raises subprocess.SubprocessError or OSError."""
    shutil.rmtree(packages(), ignore_errors=True)
    command = [sys.executable, "-m", "pip", "install", "--quiet", "--root-user-action", "ignore"]
    arguments = ["--no-deps", "--require-hashes", "--target", str(packages()), "-r", str(REQUIREMENTS)]
    subprocess.run([*command, *arguments], check=True, timeout=INSTALL_TIMEOUT_S)
    (packages() / "installed").touch()


def find_postgresql() -> Path | None:
    """The folder of its programs: Debian's, or that of the `initdb` on the PATH."""
    found = [*sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"), reverse=True), shutil.which("initdb")]
    return next((Path(one).resolve().parent for one in found if one), None)
