"""Notifier documents: each mistake gets its sentence, and no sentence holds a secret."""

import shutil
from pathlib import Path

import pytest

from failover.model.errors import PolicyError
from failover.policy import load
from tests.notifiers.test_lab import write_notifiers

HOOK = {"type": "webhook", "url": "https://hooks.test/s3cr3t"}


@pytest.fixture
def policies(tmp_path: Path) -> Path:
    return Path(shutil.copytree(Path(__file__).parents[2] / "policies", tmp_path / "policies"))


@pytest.mark.parametrize(
    ("specs", "words"),
    [
        ({"a": HOOK | {"otherwise": "b"}, "b": HOOK | {"otherwise": "a"}}, "(a -> b -> a)"),
        ({"a": HOOK | {"otherwise": "a"}}, "(a -> a)"),
        ({"chat": HOOK | {"otherwise": "cat"}}, "did you mean 'chat'"),
        ({"a": {"type": "pagerduty"}}, "needs `secretFile`"),
        ({"a": {"type": "slack"}}, "needs `url` or `urlFile`"),
        ({"a": HOOK | {"urlFile": "url"}}, "keep one of them"),
        ({"a": HOOK | {"url": "hooks.test/s3cr3t"}}, "not a valid URL"),
        ({"a": HOOK | {"url": "https://hooks.test:port/s3cr3t"}}, "its port is wrong"),
        ({"a": HOOK | {"type": "slack", "heartbeat": "1m"}}, "would notify people"),
        ({"a": HOOK | {"heartbeat": "0s"}}, "must be 1s to 24h"),
    ],
)
def test_a_mistake_is_refused(policies: Path, specs: dict[str, dict[str, object]], words: str) -> None:
    write_notifiers(policies, **specs)
    with pytest.raises(PolicyError) as raised:
        load(policies)
    (problem,) = raised.value.problems
    assert words in problem.sentence
    assert "s3cr3t" not in str(problem)


def test_files_and_filters_that_would_lose_pages_are_warned_of(policies: Path) -> None:
    write_notifiers(policies, a={"type": "pagerduty", "secretFile": "gone", "applications": ["nosuch"]})
    result = load(policies, look_for_files=True)
    said = "\n".join(map(str, (*result.warnings, *result.missing)))
    for words in (
        "this notifier sends nothing",
        "there is no application 'nosuch'",
        "the whole fleet",
    ):
        assert words in said


@pytest.mark.parametrize(
    ("spec", "routes"),
    [
        (HOOK, True),
        (HOOK | {"routesByCode": False}, False),
        (HOOK | {"type": "slack"}, False),
        (HOOK | {"type": "slack", "routesByCode": True}, True),
        (HOOK | {"type": "alertmanager", "routesByCode": False}, True),
    ],
)
def test_a_webhook_routes_by_code_unless_it_says_otherwise(
    policies: Path, spec: dict[str, object], routes: bool
) -> None:
    write_notifiers(policies, a=spec)
    (notifier,) = load(policies).policy.notifiers
    assert notifier.may_route_by_code is routes
