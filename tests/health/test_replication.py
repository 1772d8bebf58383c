"""What the answers of a member say about its fence."""

import pytest

from failover.health.replication import after_answer
from failover.model.replication import MemberReport, MemberRole, Replication
from tests.support.database_fleet import NORTH

WRITER, COPY, STOPPED, UNKNOWN = MemberRole


@pytest.mark.parametrize(
    ("configured", "role", "spared"),
    [(UNKNOWN, UNKNOWN, True), (UNKNOWN, COPY, True), (UNKNOWN, WRITER, False), (WRITER, UNKNOWN, False)],
)
def test_a_lifted_fence_is_spared_until_the_member_is_set_or_seen_to_write(
    configured: MemberRole, role: MemberRole, spared: bool
) -> None:
    seen = Replication()
    for mono, look in enumerate(
        (MemberReport(configured=STOPPED, role=STOPPED), MemberReport(configured=configured, role=role))
    ):
        seen = after_answer(seen, NORTH, look, asked_mono=mono, when_asked=seen, deposed=[NORTH])
    assert seen.member(NORTH).was_fenced is spared
