"""The site's configuration and hooks, on a small manual. `make check` builds the real manual."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
MANUAL = {
    "docs/README.md": "# Manual\n\n## Guides\n\n* [Steer traffic](dns.md): records\n",
    "docs/dns.md": "# DNS\n\n## Limits\n\n## Limits\n\n## `drain --yes`\n\n```mermaid\ngraph LR\n```\n",
    "runbooks/README.md": "# Runbooks\n",
    "runbooks/region-lost.md": "# A region is lost\n",
    "policies/fleet.yaml": "kind: Fleet\n",
}


def build(folder: Path, *links: str) -> subprocess.CompletedProcess[str]:
    readme = "# failover\n\n" + " ".join(f"[link]({link})" for link in links)
    for name, text in {**MANUAL, "README.md": readme}.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    (folder / "tests/project").mkdir(parents=True)
    for name in ("mkdocs.yml", "tests/project/site_hooks.py"):
        shutil.copy(ROOT / name, folder / name)
    command = [sys.executable, "-m", "mkdocs", "build"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


def test_the_site_has_navigation_search_diagrams_and_githubs_links(tmp_path: Path) -> None:
    done = build(tmp_path, "docs/dns.md#limits-1", "docs/dns.md#drain---yes", "policies", "runbooks/")
    assert done.returncode == 0, done.stderr
    site = tmp_path / "build/site"
    for text in ("Guides", "Steer traffic", "A region is lost", 'href="policies/index.html"'):
        assert text in (site / "index.html").read_text()
    assert "Fleet" in (site / "policies/fleet.yaml.html").read_text()
    assert 'class="mermaid"' in (site / "docs/dns.html").read_text()
    assert "docs/dns.html#limits" in (site / "search/search_index.json").read_text()


@pytest.mark.parametrize("link", ["docs/gone.md", "docs/dns.md#gone", "policies/gone"])
def test_a_broken_link_fails_the_build(tmp_path: Path, link: str) -> None:
    done = build(tmp_path, link)
    assert done.returncode == 1
    assert link in done.stderr


def test_make_check_builds_the_site() -> None:
    assert "-m mkdocs build\n" in subprocess.check_output(["make", "--dry-run", "check"], cwd=ROOT, text=True)
