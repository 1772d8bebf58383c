"""The input and the result of planning for one database: its current `DatabaseSituation`, and the `WriterDecision` about its writer.

In the code, a "copy" is a standby database, and a "deposed" member is an old primary that was replaced without being demoted.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import field
from datetime import datetime

from failover.model.database_steps import PromotionMethod
from failover.model.databases import MAX_LAG_MIN_S, Database, Driver, part_name
from failover.model.hosts import HOST_MISSING
from failover.model.ids import ClusterName
from failover.model.inventory import PermissionProblem
from failover.model.policy import Application, Mode, Policy
from failover.model.reasons import IN_VAIN, Refusal
from failover.model.replication import ARCHIVING_S, DatabaseState, MemberRole, MemberState
from failover.model.time import Now
from failover.model.values import value_type
from failover.model.verdict import Judgement

NO_WRITER = "no-writer"
"""The code of refusals that the `no-writer` condition reports."""
OVERRIDABLE = ("copy-behind", "writer-answers", HOST_MISSING, IN_VAIN)


def refused_role_changes(
    checked: Mapping[str, Sequence[PermissionProblem]], database: str
) -> dict[ClusterName, str]:
    """A sentence for each member of the database whose role failover may not change."""
    return {
        ClusterName(
            scope.subject
        ): f"failover cannot change the role of database {database} at {scope.subject}: {problem.sentence}"
        for problem in checked.get(f"database/{database}", ())
        for scope in problem.defeats
    }


@value_type
class DatabaseSituation:
    """One database's policy, observed state and cluster health. `assumed_down`: clusters that a what-if plan treats as lost."""

    database: Database
    state: DatabaseState
    policy: Policy
    judgement: Judgement
    now: Now
    assumed_down: tuple[ClusterName, ...] = ()
    refused_changes: Mapping[ClusterName, str] = field(default_factory=dict)
    """The members whose role failover may not change, each with a sentence."""

    @property
    def name(self) -> str:
        return self.database.name

    @property
    def manual(self) -> bool:
        return self.database.driver is Driver.MANUAL

    @property
    def applications(self) -> tuple[Application, ...]:
        return self.policy.applications_of(self.database.name)

    @property
    def beside(self) -> tuple[Application, ...]:
        return tuple(one for one in self.applications if one.beside == self.database.name)

    @property
    def mode(self) -> Mode:
        """The strictest mode of its applications."""
        return min((one.mode for one in self.applications), key=lambda one: one.rank, default=Mode.AUTO)

    def member(self, cluster: ClusterName) -> MemberState:
        return self.state.member(cluster)

    def is_lost(self, cluster: ClusterName) -> bool:
        verdict = self.judgement.of_cluster(cluster)
        return cluster in self.assumed_down or (verdict is not None and verdict.kind.no_longer_serves)

    def answers_as(self, cluster: ClusterName, role: MemberRole) -> bool:
        return cluster not in self.assumed_down and self.member(cluster).is_now(role, self.now)

    def writes(self, cluster: ClusterName | None) -> bool:
        """Whether this member answers as the writer. The `manual` driver reads nothing, so its writer counts unless its cluster is
        lost.
        """
        if cluster is None or self.manual:
            return cluster is not None and cluster == self.state.writer and not self.is_lost(cluster)
        return self.answers_as(cluster, MemberRole.WRITER)

    def silent_writers(self) -> list[ClusterName]:
        """The former writers that may still run: somebody else has promoted a member while they could not be read."""
        writer, record = self.state.writer, self.state.record
        if record.writer == writer or not self.writes(writer):
            return []
        return [
            one.cluster
            for one in map(self.member, self.database.clusters)
            if one.has_failed and one.look.role is MemberRole.WRITER and one.quiet_mono is None
            if not (record.deposal(one.cluster) or self.is_lost(one.cluster))
        ]

    def copies(self, besides: Iterable[ClusterName] = ()) -> list[ClusterName]:
        """Return the standby databases that could take over, in order of preference, except those in `besides`.

        Deposed writers are excluded, because their history has diverged.
        """
        barred = {*besides, self.state.writer, *(one.cluster for one in self.state.record.deposed)}
        return [
            name
            for name in self.database.clusters
            if name not in barred
            and not self.is_lost(name)
            and (self.manual or (self.answers_as(name, MemberRole.COPY) and not self.member(name).diverged))
        ]

    def best_standby(self, besides: Iterable[ClusterName] = ()) -> ClusterName | None:
        """Return the most up-to-date standby database. Its log position counts only if it also has a known recovery point."""

        def rank(name: ClusterName) -> tuple[float, int]:
            safe = self.safe_until(name)
            return (safe.timestamp(), self.member(name).furthest) if safe else (float("-inf"), 0)

        return max(self.copies(besides), key=rank, default=None)

    def safe_until(self, cluster: ClusterName) -> datetime | None:
        return self.state.safe_until(cluster, self.now)

    def usual_lag_s(self, cluster: ClusterName) -> float:
        """Return the lag beyond which this standby database counts as behind. An automatic promotion uses `maxLag` and `rpo` alone."""
        return self.database.max_lag_s + (
            0.0 if self.database.sets_max_lag else self.state.archive_wait_s(cluster)
        )

    def misses_rpo(self, cluster: ClusterName) -> bool:
        """Whether this standby database lags by more than the stated `rpo` while the writer works, or by an unknown time."""
        rpo_s, lag_s = self.database.rpo_s, self.state.lag_s(cluster, self.now)
        if rpo_s is None or self.manual:
            return False
        if lag_s is None or lag_s > max(rpo_s, MAX_LAG_MIN_S):
            return True
        # So short a lag may come from the sampling alone. It counts if a provider reports it, or if a write shows it.
        return (self.member(cluster).look.lag_s or self.state.least_lag_s(cluster)) > rpo_s

    def lag_rule(self, cluster: ClusterName) -> str:
        """Describe the lag limit as a clause, such as "maxLag is 30 s"."""
        limit_s, wait_s = self.usual_lag_s(cluster), self.state.archive_wait_s(cluster)
        if not wait_s:
            return f"maxLag is {limit_s:g} s"
        rule = "maxLag is" if self.database.sets_max_lag else "the lag limit is"
        return f"{rule} {limit_s:g} s, with an archive_timeout of {wait_s - ARCHIVING_S:g} s"

    def writer_observed_s(self) -> float:
        """For how long this controller has watched the present writer."""
        began, at, now = self.state.seen.began_mono, self.state.record.at, self.now
        # The wall clock may have been set back since.
        promoted_s = abs((now.wall - at).total_seconds()) if at else float("inf")
        return min(0.0 if began is None else now.mono - began, promoted_s)

    def describe_data_loss(self, cluster: ClusterName) -> str:
        """Return a clause that says which writes may be lost if this standby database is promoted."""
        if (safe := self.safe_until(cluster)) is None:
            return "it is unknown which writes may be lost"
        estimated = " (an estimate)" if self.member(cluster).safe is None else ""
        return f"writes after {clock_text(safe, self.now)}{estimated} may be lost"

    def describe_missing_host(self, cluster: ClusterName) -> str:
        host = self.database.member(cluster).host
        return f"the host of database {self.name} at {cluster}, {host}, does not exist in DNS"

    def silence(self, cluster: ClusterName) -> str:
        """Why a member does not answer in its role."""
        member = self.member(cluster)
        if member.answers(self.now) and member.is_fenced:
            return "it is fenced"
        if member.answers(self.now) and member.look.role is not MemberRole.UNKNOWN:
            return (
                f"it answers as {'a ' * (member.look.role is not MemberRole.STOPPED)}{member.look.role.text}"
            )
        return (
            member.error.removeprefix(f"{cluster}: ")
            or member.look.detail
            or member.look.unsteady
            or "it has not answered lately"
        )

    def refuse(self, code: str, sentence: str, *evidence: str) -> Refusal:
        return Refusal(
            code=code,
            sentence=sentence,
            evidence=(f"database={self.name}", *evidence),
            application=part_name(self.database.name),
            overridable=code in OVERRIDABLE,
        )

    def switch_command(self, cluster: ClusterName) -> str:
        return f"failover database switch {self.name} --to {cluster}"

    def promote_command(self, cluster: ClusterName) -> str:
        return f"failover database promote {self.name} --to {cluster} --accept-loss"

    def rejoin_command(self, cluster: ClusterName) -> str:
        return f"failover database rejoin {self.name} --member {cluster} --discard"

    def watch_command(self, cluster: ClusterName) -> str:
        return f"failover database rejoin {self.name} --member {cluster} --watch"


@value_type
class WriterDecision:
    """Says whether and how a plan moves a database's writer (primary).

    * `target`: the member in whose region the plan puts the applications that must be `beside` the writer.
    * `way`: how the target becomes the writer; None if nothing moves.
    * `deposes`: the old writers that are replaced without a demotion. `fences`: those that are stopped first.
    * `refusal`: why the writer stays although it should move. `prepares`: replicas are added at the target nevertheless.
    * `asked`: the request concerns the database itself, not only one of its applications.
    * `pins`: a command that names the current writer keeps it there, so that no failback moves it.
    """

    situation: DatabaseSituation
    target: ClusterName | None
    way: PromotionMethod | None = None
    fences: tuple[ClusterName, ...] = ()
    deposes: tuple[ClusterName, ...] = ()
    refusal: Refusal | None = None
    prepares: bool = False
    asked: bool = True
    pins: bool = True
    command: str = ""
    overridden: tuple[str, ...] = ()


def keep_writer(
    situation: DatabaseSituation, refusal: Refusal | None = None, command: str = ""
) -> WriterDecision:
    return WriterDecision(
        situation=situation, target=situation.state.writer, refusal=refusal, command=command
    )


def clock_text(at: datetime, now: Now) -> str:
    """Format a time in UTC, rounded down to seconds, with the date unless that is today."""
    return f"{at:%H:%M:%S} UTC" if at.date() == now.wall.date() else f"{at:%Y-%m-%d %H:%M:%S} UTC"
