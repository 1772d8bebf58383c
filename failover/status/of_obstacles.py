"""Reports obstacles (`model/obstacles.py`): a warning for each kind, and a page for each lost cluster whose failover has met one."""

from collections.abc import Iterator, Sequence

from failover.model.obstacles import ObstacleKind
from failover.model.text import join_abbreviated
from failover.status.condition import Condition
from failover.status.document import ObstacleRow, Status

COMMANDS = ("failover validate --live",)
EFFECTS: dict[str, str] = {
    ObstacleKind.SCALING_REFUSED: "the replicas of {applications} in {lost} cannot be replaced",
    ObstacleKind.OTHER_OWNER: "another tool will send clients of {applications} back to {lost}",
    ObstacleKind.NO_ZONE: "failover cannot move clients of {applications} away from {lost}",
    ObstacleKind.DELEGATED: "failover cannot move clients of {applications} away from {lost}",
    ObstacleKind.FOREIGN_RECORD: "failover cannot move clients of {applications} away from {lost}",
    ObstacleKind.UNMOVED_RECORD: "some clients of {applications} still go to {lost}",
}
"""The sentence about failing clients after a loss, by kind of obstacle. Other kinds page as `set-back` or `zone-refuses`."""


def obstacle_conditions(status: Status) -> Iterator[Condition]:
    refusing = {f"zone/{zone['name']}" for zone in status["zones"] if "refusal" in zone}
    by_kind: dict[str, list[ObstacleRow]] = {}
    by_lost_cluster: dict[str, list[ObstacleRow]] = {}
    for row in status.get("obstacles", ()):
        if row["lost"] and row["kind"] in EFFECTS:
            by_lost_cluster.setdefault(row["lost"][0], []).append(row)
        elif row["kind"] != ObstacleKind.UPDATES_REFUSED or row["place"] not in refusing:
            by_kind.setdefault(row["kind"], []).append(row)
    for cluster, rows in by_lost_cluster.items():
        alike = [row for row in rows if row["kind"] == rows[0]["kind"]]
        effect = EFFECTS[rows[0]["kind"]].format(
            applications=_applications(alike), lost=join_abbreviated(rows[0]["lost"], 3)
        )
        sentence = f"{effect}: {_describe(rows)}"
        yield Condition.of("in-vain", cluster, sentence=sentence, commands=COMMANDS, summary=effect)
    for kind, rows in by_kind.items():
        sentence = f"A failover of {_applications(rows)} would be in vain: {_describe(rows)}"
        yield Condition.of(
            "obstacle", kind, sentence=sentence, commands=COMMANDS, applications=_applications(rows)
        )


def _applications(rows: Sequence[ObstacleRow]) -> str:
    return join_abbreviated(dict.fromkeys(name for row in rows for name in row["applications"]), 3)


def _describe(rows: Sequence[ObstacleRow]) -> str:
    more = f" (and {len(rows) - 1} more)" if rows[1:] else ""
    return f"{rows[0]['sentence']}{more}."
