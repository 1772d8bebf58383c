"""Interprets the responses of Patroni's REST API, and builds the configuration patches that promote or demote a database.

A *member* is one Patroni cluster: for example the primary (`writer`) in `east`, or the standby database (`copy`) in `west`. The
responses of its *instances* (PostgreSQL servers) are combined into one `MemberReport`. Here, *leader* means Patroni's leading
instance within one member.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import msgspec

from failover.databases.postgres_settings import archive_timeout_s, is_on
from failover.model.codec import digest
from failover.model.databases import Database, DatabaseMember
from failover.model.errors import Unavailable
from failover.model.ids import ClusterName
from failover.model.replication import Handover, MemberReport, MemberRole

VERSION_MIN = (4, 1)
"""Older versions demote by immediate shutdown, so the last writes do not reach the standby database."""
STANDBY_KEYS = ("host", "port", "restore_command")
"""Patroni is a standby cluster while `standby_cluster` has one of these. It ignores keys that it does not know."""
SAVED_RESTORE_KEY = "failover_restore_command"
"""Holds the `restore_command` while the member writes."""
REWIND_KEYS = ("use_pg_rewind", "remove_data_directory_on_diverged_timelines")
PAUSED = "Patroni is paused, and would not carry out a role change: run `patronictl resume`"


class WalPositions(msgspec.Struct, frozen=True):
    location: int | None = None
    received_location: int | None = None
    replayed_location: int | None = None


class PatroniProgram(msgspec.Struct, frozen=True):
    version: str
    scope: str = ""
    name: str = ""


class ReplicationRow(msgspec.Struct, frozen=True):
    """A row of the leader's `pg_stat_replication`."""

    state: str | None = None
    sync_state: str | None = None


class PatroniStatus(msgspec.Struct, frozen=True):
    """`GET /patroni`. `role` is Patroni's belief, also while PostgreSQL is down; only `xlog` comes from PostgreSQL itself."""

    patroni: PatroniProgram
    state: str = "unknown"
    role: str = ""
    xlog: WalPositions = WalPositions()
    timeline: int | None = None
    database_system_identifier: str = ""
    replication_state: str = ""
    replication: tuple[ReplicationRow, ...] = ()
    pause: bool = False
    cluster_unlocked: bool = False

    @property
    def writes(self) -> bool:
        return self.xlog.location is not None

    @property
    def replays(self) -> bool:
        return self.xlog.replayed_location is not None

    @property
    def leads(self) -> bool:
        return self.writes or (self.replays and self.role == "standby_leader")


def status_of(name: str, answer: Mapping[str, Any]) -> PatroniStatus:
    """Parses a response to `GET /patroni`. Raises Unavailable."""
    try:
        return msgspec.convert(answer, PatroniStatus)
    except msgspec.ValidationError:
        raise Unavailable(f"{name} did not return a valid Patroni response to GET /patroni") from None


def leader_of(statuses: Mapping[str, PatroniStatus]) -> str | None:
    """The name of the leading instance. Prefers the writer with the latest timeline, then the standby leader that has replayed
    least.
    """

    def rank(name: str) -> tuple[bool, int]:
        one = statuses[name]
        return one.writes, (one.timeline or 0) if one.writes else -(one.xlog.replayed_location or 0)

    return max((name for name, one in statuses.items() if one.leads), key=rank, default=None)


def member_state(
    database: Database,
    cluster: ClusterName,
    statuses: Mapping[str, PatroniStatus],
    config: Mapping[str, Any] | None,
    *,
    must_replay: Sequence[str],
) -> MemberReport:
    """Combines the statuses of the instances that answered (at least one) into the member's state.

    `config` is None if it could not be read. `must_replay` names the instances that may have written last. Only once they all
    run as standbys does the report give a `handover`: the WAL position that the next primary must reach.
    """
    name, standby = leader_of(statuses), standby_settings(config or {})
    leader = statuses[name] if name is not None else None
    told = MemberRole.COPY if any(map(standby.get, STANDBY_KEYS)) else MemberRole.WRITER
    told = MemberRole.UNKNOWN if config is None else told
    look = MemberReport(
        configured=told,
        system=(leader or next(iter(statuses.values()))).database_system_identifier,
        source=source_of(database, cluster, standby),
        unsteady=_why_unsteady(statuses, leader, told),
        obstacle=_obstacle(statuses, config or {}),
        detail=""
        if config is not None
        else "Patroni cannot read its configuration from its configuration store (DCS)",
        version=version_of(config or {}),
        from_archive=_is_fed_by_archive(standby, leader),
        archive_timeout_s=archive_timeout_s(
            _section(_section(config or {}, "postgresql"), "parameters").get("archive_timeout")
        ),
        without_primary=leader is None,
        timeline=leader.timeline if leader else None,
        may_rewind=any(is_on(_section(config or {}, "postgresql").get(key)) for key in REWIND_KEYS),
        synchronous=is_strict(config or {}),
        commit_obstacle=_commit_obstacle(config or {}, leader),
    )
    if leader is None:
        states = ", ".join(f"{name} is {_sanitised_state(one.state)}" for name, one in statuses.items())
        return replace(look, detail=f"no instance runs as the Patroni leader: {states}")
    if leader.writes:
        history = f"{leader.patroni.name}/{leader.timeline}"
        return replace(look, role=MemberRole.WRITER, history=history, position=leader.xlog.location)
    demoted = told is MemberRole.COPY and all(
        name in statuses and statuses[name].replays for name in must_replay
    )
    last = max(one.xlog.replayed_location or 0 for one in statuses.values())
    return replace(
        look,
        role=MemberRole.COPY,
        position=leader.xlog.replayed_location,
        received=leader.xlog.received_location,
        streaming=leader.replication_state == "streaming",
        handover=Handover(position=last) if demoted and not look.unsteady else None,
    )


def _section(config: Mapping[str, Any], name: str) -> dict[str, Any]:
    found = config.get(name)
    return found if isinstance(found, dict) else {}


def _is_fed_by_archive(standby: Mapping[str, Any], leader: PatroniStatus | None) -> bool:
    """A standby cluster with a `host` falls back on its `restore_command` while it cannot stream."""
    streams = leader is not None and leader.replication_state == "streaming"
    return bool(standby.get("restore_command") or standby.get(SAVED_RESTORE_KEY)) and not streams


def is_synchronous(config: Mapping[str, Any]) -> bool:
    mode = config.get("synchronous_mode")
    return is_on(mode) or str(mode).lower() == "quorum"


def is_strict(config: Mapping[str, Any]) -> bool:
    return is_synchronous(config) and is_on(config.get("synchronous_mode_strict"))


def _commit_obstacle(config: Mapping[str, Any], leader: PatroniStatus | None) -> str:
    """Why commits would block, or "". Patroni lowers `synchronous_node_count` to the available instances, but in strict mode never
    below one.
    """
    if leader is None or not is_strict(config):
        return ""
    if any(
        one.sync_state in ("sync", "quorum") if leader.writes else one.state == "streaming"
        for one in leader.replication
    ):
        return ""
    return (
        "synchronous_mode_strict is on, and no other instance streams from the Patroni leader. "
        "To allow commits, start a second instance, or run `patronictl edit-config -s "
        "synchronous_mode_strict=false` in that Patroni cluster"
    )


def _sanitised_state(state: str) -> str:
    return state if re.fullmatch(r"[a-z ]{1,40}", state) else "unknown"


def _why_unsteady(
    statuses: Mapping[str, PatroniStatus], leader: PatroniStatus | None, told: MemberRole
) -> str:
    """Describes the election or role change under way, or returns "". `told` is the configured role."""
    if leader is None or leader.cluster_unlocked or sum(one.leads for one in statuses.values()) > 1:
        return "the Patroni instances have not agreed on a leader"
    primary = leader.writes or any(one.role == "primary" for one in statuses.values())
    if told is MemberRole.COPY and primary:
        return "the database member is being demoted"
    if told is MemberRole.WRITER and not leader.writes:
        return "the database member is being promoted"
    return "" if leader.state == "running" else f"the Patroni leader is {_sanitised_state(leader.state)}"


def _obstacle(statuses: Mapping[str, PatroniStatus], config: Mapping[str, Any]) -> str:
    """Says what prevents a safe role change, or returns ""."""
    for name, one in statuses.items():
        version = tuple(map(int, re.findall(r"[0-9]{1,4}", one.patroni.version)[:2]))
        if version < VERSION_MIN:
            return f"{name} runs Patroni {'.'.join(map(str, version))}, which may lose writes in a demotion: upgrade to 4.1"
    systems = {one.database_system_identifier for one in statuses.values()} - {""}
    if len(systems) > 1 or len({one.patroni.scope for one in statuses.values()}) > 1:
        return "the database member's instances belong to different Patroni clusters: correct the member's `urls`"
    return PAUSED if is_paused(config) or any(one.pause for one in statuses.values()) else ""


def is_paused(config: Mapping[str, Any]) -> bool:
    return is_on(config.get("pause"))


def standby_settings(config: Mapping[str, Any]) -> dict[str, Any]:
    return _section(config, "standby_cluster")


def version_of(config: Mapping[str, Any]) -> str:
    """A digest of the role settings, for the journal. Omits the text of `restore_command`, which may contain a password."""
    standby = standby_settings(config)
    return digest((str(standby.get("host")), str(standby.get("port")), bool(standby.get("restore_command"))))[
        :12
    ]


def source_of(database: Database, cluster: ClusterName, standby: Mapping[str, Any]) -> ClusterName | None:
    """Returns the member from which `cluster` is configured to replicate, or None if no member matches."""
    for one in members_at_source_host(database, standby):
        if one.cluster != cluster and str(one.port) == str(standby.get("port") or 5432):
            return one.cluster
    return None


def members_at_source_host(database: Database, standby: Mapping[str, Any]) -> list[DatabaseMember]:
    """The members whose host is in `standby_cluster.host`, which may list several instances."""
    hosts = {one.strip().lower().rstrip(".") for one in str(standby.get("host") or "").split(",")}
    return [one for one in database.members if one.host.lower().rstrip(".") in hosts]


def promotion_patch(config: Mapping[str, Any]) -> dict[str, Any]:
    """The patch that promotes. The owner's other settings stay for the next demotion."""
    standby = standby_settings(config)
    patch: dict[str, Any] = {key: None for key in STANDBY_KEYS if key in standby}
    if standby.get("restore_command"):
        patch[SAVED_RESTORE_KEY] = standby["restore_command"]
    return {"standby_cluster": patch}


def demotion_patch(config: Mapping[str, Any], source: DatabaseMember) -> dict[str, Any]:
    """The patch that demotes, or changes the source."""
    standby = standby_settings(config)
    patch: dict[str, Any] = {"host": source.host.rstrip("."), "port": source.port}
    if kept := standby.get(SAVED_RESTORE_KEY):
        patch |= {"restore_command": standby.get("restore_command") or kept, SAVED_RESTORE_KEY: None}
    return {"standby_cluster": patch}
