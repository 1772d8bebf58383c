"""What starts a lab or a server has its own lane in every suite, wherever somebody adds it."""

import ast
import re
from pathlib import Path

from tests import lanes, suites
from tests.suites import Suite, suite_of

TESTS = Path(__file__).parents[1]
STARTS = re.compile(r"support\.shop|lab\.processes|tests\.servers|bind_pair|bind_tier|kubernetes_tier")


def test_no_computing_test_starts_a_lab_or_a_server() -> None:
    found = [
        str(path.relative_to(TESTS))
        for folder in lanes.COMPUTING
        for path in (TESTS / folder).rglob("test_*.py")
        if path != Path(__file__) and STARTS.search(path.read_text())
    ]
    assert found == [], "move it to another folder, or take its folder out of `lanes.COMPUTING`"


def test_tests_that_share_servers_stay_together_and_others_go_alone() -> None:
    assert lanes.unit_of("tests/kube/test_a.py::test_x") == lanes.unit_of("tests/kube/test_b.py::test_y[1]")
    assert lanes.unit_of("tests/cli/test_a.py::test_x") != lanes.unit_of("tests/cli/test_a.py::test_y")
    assert lanes.unit_of("tests/health/test_a.py::test_x") == lanes.unit_of("tests/health/test_a.py::test_y")
    assert not lanes.waits("tests/health/test_a.py::test_x")
    assert lanes.waits("tests/something_new/test_a.py::test_x")


def test_one_worker_takes_all_of_a_file_that_runs_in_order() -> None:
    ordered = [
        path.relative_to(TESTS.parent)
        for path in TESTS.rglob("test_*.py")
        if "in order" in (ast.get_docstring(ast.parse(path.read_text())) or "").lower()
    ]
    assert ordered
    divided = [one for one in ordered if lanes.unit_of(f"{one}::test_x") != lanes.unit_of(f"{one}::test_y")]
    assert divided == [], "its tests build on each other: move it out of the folders in `lanes.ALONE`"


def test_what_begins_first_exists() -> None:
    for name in lanes.FIRST:
        if name.startswith("tests/"):
            assert (TESTS.parent / name).exists(), f"{name}: tell lanes.py where it is now"
    assert all(list(TESTS.rglob(name)) for name in lanes.ALONE_FILES), "tell lanes.py where they are now"


def test_the_longest_entry_decides_the_suite_and_a_server_is_never_quick() -> None:
    assert suite_of("tests/health/test_a.py::test_x", needs_server=False) is Suite.QUICK
    assert suite_of("tests/health/test_a.py::test_x", needs_server=True) is Suite.SLOW
    assert suite_of("tests/install/test_a.py::test_x", needs_server=True) is Suite.NODES
    assert suite_of("tests/docs/test_pages.py::test_planned_drain", needs_server=False) is Suite.LONG
    assert suite_of("tests/docs/test_pages.py::test_every_line", needs_server=False) is Suite.QUICK


def test_the_entries_of_the_suites_exist() -> None:
    for entry in suites.ENTRIES:
        path, _, test = entry.partition("::")
        assert (TESTS / path).exists(), f"{entry}: tell suites.py where it is now"
        assert not test or f"def {test.partition('[')[0]}" in (TESTS / path).read_text(), entry


def test_the_quick_suite_covers_every_package() -> None:
    packages = (path.parent.name for path in (TESTS.parent / "failover").glob("*/__init__.py"))
    for package in set(packages) - {"shipped"}:
        files = (str(path.relative_to(TESTS)) for path in (TESTS / package).rglob("test_*.py"))
        assert any(suite_of(file, needs_server=False) is Suite.QUICK for file in files), package
