"""The moments that `--since` takes."""

from datetime import UTC, datetime

import pytest

from failover.cli.periods import parse_moment
from failover.model.errors import UsageError

NOW = datetime(2026, 10, 10, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("12h", "2026-10-10T00:00:00+00:00"),
        ("1h30m", "2026-10-10T10:30:00+00:00"),
        ("1w", "2026-10-03T12:00:00+00:00"),
        ("730d", "2024-10-10T12:00:00+00:00"),
        ("now", "2026-10-10T12:00:00+00:00"),
        ("today", "2026-10-10T00:00:00+00:00"),
        ("yesterday", "2026-10-09T00:00:00+00:00"),
        ("04:55", "2026-10-10T04:55:00+00:00"),
        ("4:55:30", "2026-10-10T04:55:30+00:00"),
        ("2026-10-01", "2026-10-01T00:00:00+00:00"),
        ("2026-10-01 22:15", "2026-10-01T22:15:00+00:00"),
        ("2026-10-01T22:15:00Z", "2026-10-01T22:15:00+00:00"),
        ("2026-10-01T22:15:00+02:00", "2026-10-01T20:15:00+00:00"),
    ],
)
def test_a_duration_a_date_and_a_time_name_a_moment_in_utc(text: str, expected: str) -> None:
    assert parse_moment(text, NOW).isoformat() == expected


@pytest.mark.parametrize(
    "text",
    ["", "90", "-3d", "3 days", "soon", "24:00", "04:60", "4:5", "2026-13-01", "9" * 400 + "d", "999999d"],
)
def test_anything_else_is_a_usage_error(text: str) -> None:
    with pytest.raises(UsageError, match=r"write 12h, 90d|outside the calendar"):
        parse_moment(text, NOW)
