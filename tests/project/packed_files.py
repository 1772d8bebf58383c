"""Writes the lists of files that may enter a package or a container engine's build context, from those that Git tracks."""

import subprocess
import sys
from hashlib import sha256
from pathlib import Path

from failover.shipped.packing import FILE_LIST

ROOT = Path(__file__).parents[2]
LINKS = {
    "deploy/helm": "failover/shipped/chart",
    "deploy/systemd": "failover/shipped/systemd",
    "policies": "failover/shipped/policies",
    "runbooks": "failover/shipped/runbooks",
}
"""Each folder outside the Python package, with the link through which the package holds it."""
PACKAGE_SOURCES = ("LICENSE", "README.md", "pyproject.toml", "failover", *LINKS)
IMAGE_SOURCES = (*PACKAGE_SOURCES, ".python-version", "constraints.txt", "deploy/image")


def git_files(*arguments: str) -> list[str]:
    listed = subprocess.run(
        ["git", "ls-files", "-z", *arguments], cwd=ROOT, capture_output=True, text=True, check=True
    )
    # During a merge, Git lists a file once for each side.
    return sorted({name for name in listed.stdout.split("\0") if name and (ROOT / name).exists()})


def _entry(name: str) -> str:
    is_example = name.startswith("policies/") and name != "policies/failover.schema.json"
    digest = f" sha256:{sha256((ROOT / name).read_bytes()).hexdigest()}" if is_example else ""
    for folder, link in LINKS.items():
        if name.startswith(f"{folder}/"):
            return link + name.removeprefix(folder) + digest
    return name


def file_lists() -> dict[str, str]:
    """The text of each list, by its path."""
    packed = sorted(_entry(name) for name in git_files(*PACKAGE_SOURCES) if name not in LINKS.values())
    context = [f"!{name}" for name in git_files(*IMAGE_SOURCES)]
    return {
        FILE_LIST: "\n".join(["# Written by `make schema`. A package holds only these files.", *packed, ""]),
        ".dockerignore": "\n".join(
            ["# Written by `make schema`. A container engine gets only these files.", "*", *context, ""]
        ),
    }


if __name__ == "__main__":
    for path, text in file_lists().items():
        (ROOT / path).write_text(text)
    for name in git_files("--others", "--exclude-standard", *IMAGE_SOURCES):
        print(f"{name} is not packed, because Git does not track it: `git add` it first", file=sys.stderr)
