"""Notifier documents: each mistake gets its sentence, and no sentence holds a secret."""

import shutil
from pathlib import Path

import pytest

from failover.model.errors import PolicyError
from failover.policy import load
from tests.notifiers.test_lab import write_notifiers
from tests.notifiers.test_sender import private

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


@pytest.mark.parametrize(
    ("url", "pager"),
    [
        ("spike://s3cr3t", "Spike.sh"),
        ("https://api.spike.sh/v1/alerts/s3cr3t", "Spike.sh"),
        ("mailtos://me:s3cr3t@mail.test, XMATTERS://s3cr3t@company/flow", "xMatters"),
        ("betterstack://s3cr3t/me@mail.test", "Better Stack"),
        ("betterstack://s3cr3t@logs.test", None),
        ("mailtos://me:s3cr3t@mail.test", None),
        ("opsgenie://s3cr3t", None),
    ],
)
def test_a_pager_that_takes_no_key_is_warned_of_and_loads(
    policies: Path, url: str, pager: str | None
) -> None:
    write_notifiers(policies, a={"type": "apprise", "urlFile": private(policies.parent / "url", url)})
    warnings = [str(warning) for warning in load(policies).warnings if "apprise" in warning.sentence]
    assert [pager in warning for warning in warnings] == ([True] if pager else [])
    assert "s3cr3t" not in "".join(warnings)
