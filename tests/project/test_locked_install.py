"""`make install` takes the locked versions, whatever was released since."""

import hashlib
import os
import shlex
import subprocess
import sys
import zipfile
from pathlib import Path

ROOT = Path(__file__).parents[2]


def publish(index: Path, name: str, version: str, metadata: str) -> str:
    """Write an empty wheel, and return the line that locks it."""
    wheel = index / f"{name}-{version}-py3-none-any.whl"
    info = f"{name}-{version}.dist-info"
    with zipfile.ZipFile(wheel, "w") as archive:
        archive.writestr(
            f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n{metadata}\n"
        )
        archive.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        archive.writestr(f"{info}/RECORD", "")
    return f"{name}=={version} --hash=sha256:{hashlib.sha256(wheel.read_bytes()).hexdigest()}\n"


def test_a_new_release_of_a_package_that_is_needed_with_an_extra_is_ignored(tmp_path: Path) -> None:
    lock = publish(tmp_path, "client", "1.0", "Requires-Dist: tokens[crypto]>=1")
    lock += publish(tmp_path, "tokens", "1.0", "Provides-Extra: crypto")
    publish(tmp_path, "tokens", "2.0", "Provides-Extra: crypto")
    (tmp_path / "constraints.txt").write_text(lock)
    recipe = next(line for line in (ROOT / "Makefile").read_text().splitlines() if "-r constraints" in line)
    subprocess.run([sys.executable, "-m", "venv", tmp_path / "venv"], check=True)

    subprocess.run(
        shlex.split(recipe.replace("$(BIN)", "venv/bin")),
        cwd=tmp_path,
        env={**os.environ, "PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(tmp_path)},
        check=True,
    )

    installed = [path.name for path in tmp_path.glob("venv/lib/*/site-packages/tokens-*")]
    assert installed == ["tokens-1.0.dist-info"]
