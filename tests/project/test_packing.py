"""Nothing of the user's enters a package, and nothing of the project's is left out."""

import shutil
import subprocess
import sys
import tarfile
import zipfile
from pathlib import Path

import pytest

from tests.project.packed_files import IMAGE_SOURCES, LINKS, ROOT, file_lists, git_files

SECRET = "a dummy key of the " + "user"
USERS_FILES = (
    "aws.credentials",
    "policies/aws.credentials",
    "policies/cluster-east.yaml",
    "policies/eks-example/setup/dns/terraform.tfstate",
    "deploy/helm/my-values.yaml",
    "deploy/helm/templates/my-secret.yaml",
    "deploy/systemd/controller.env",
    "runbooks/our-passwords.md",
    "failover/keys.py",
    "failover/cli/tls.key",
    "failover/dashboard/static/token",
    "failover/lab/scenarios/ours.yaml",
    "failover_tools/__init__.py",
    "tests/test_ours.py",
    "build/lib/failover/shipped/policies/packed-last-time.key",
)


@pytest.fixture
def clone(tmp_path: Path) -> Path:
    """The project's files without Git, after a user has worked in them."""
    folder = tmp_path / "clone"
    for name in git_files(*IMAGE_SOURCES):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, folder / name, follow_symlinks=False)
    leftovers = {"failover.egg-info/SOURCES.txt": "aws.credentials\n", "MANIFEST.in": "graft policies\n"}
    for name, text in (dict.fromkeys(USERS_FILES, f"# {SECRET}\n") | leftovers).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


def build(clone: Path, *options: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-P", "-m", "build", "--no-isolation", *options]
    return subprocess.run(command, cwd=clone, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


@pytest.mark.parametrize("path", ["failover/shipped/files.txt", ".dockerignore"])
def test_the_lists_are_current(path: str) -> None:
    untracked = git_files("--others", "--exclude-standard", *IMAGE_SOURCES)
    assert untracked == [], "`git add` these files and run `make schema`, or move them away"
    assert set((ROOT / path).read_text().splitlines()) == set(file_lists()[path].splitlines()), (
        "run `make schema`"
    )


def test_every_link_of_the_package_is_known() -> None:
    links = (ROOT / name for name in git_files("failover") if (ROOT / name).is_symlink())
    assert {
        str(link.resolve().relative_to(ROOT.resolve())): str(link.relative_to(ROOT)) for link in links
    } == LINKS


@pytest.mark.parametrize("options", [("--wheel",), ()], ids=["from the clone", "through the sdist"])
def test_a_package_has_the_files_of_the_project_and_none_of_the_user(
    clone: Path, options: tuple[str, ...]
) -> None:
    done = build(clone, *options)

    assert done.returncode == 0, done.stdout
    with zipfile.ZipFile(next(clone.glob("dist/*.whl"))) as wheel:
        contents = {name: wheel.read(name) for name in wheel.namelist()}
    expected = set(git_files("failover")) - {*LINKS.values(), "failover/shipped/packing.py"}
    for folder, link in LINKS.items():
        expected |= {name.replace(folder, link, 1) for name in git_files(folder)}
    assert {name for name in contents if ".dist-info/" not in name} == expected
    for archive in clone.glob("dist/*.tar.gz"):
        with tarfile.open(archive) as sdist:
            contents |= {member.name: file.read() for member in sdist if (file := sdist.extractfile(member))}
    assert [name for name, content in contents.items() if SECRET.encode() in content] == []


def test_an_example_policy_that_the_user_has_edited_stops_the_build(clone: Path) -> None:
    (clone / "policies/dns.yaml").write_text(SECRET)

    done = build(clone, "--wheel")

    assert done.returncode != 0
    assert f"{clone}/policies/dns.yaml has been edited" in done.stdout
    assert list(clone.glob("dist/*")) == []


@pytest.mark.parametrize(
    ("what", "folder"), [("chart", "deploy/helm"), ("policies", "policies"), ("systemd", "deploy/systemd")]
)
def test_unpack_in_a_clone_copies_none_of_the_users_files(clone: Path, what: str, folder: str) -> None:
    """The release's chart is packed from this copy."""
    copy = clone.with_name("copy")

    subprocess.run([sys.executable, "-m", "failover", "unpack", what, copy], cwd=clone, check=True)

    copied = sorted(f"{folder}/{file.relative_to(copy)}" for file in copy.rglob("*") if file.is_file())
    assert copied == git_files(folder)
