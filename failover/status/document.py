"""Defines the status document: the snapshot of the fleet that the controller stores and `failover status -o json` prints.

`Status`, at the end, is the whole document. Conditions (findings such as "region us-east-1 is down") are derived from it. Times
are RFC 3339 strings. A status written by an earlier `failover` version lacks the keys that are `NotRequired`.
"""

from enum import StrEnum
from typing import Any, NotRequired, TypedDict

from failover.model.step_rows import StepRow
from failover.status.controller_rows import (
    BackupRow,
    ControllerRow,
    EtcdMemberRow,
    Fences,
    Leader,
    Volume,
)
from failover.status.database_rows import DatabaseRow
from failover.status.drill_rows import Drills
from failover.status.incident_rows import IncidentRow
from failover.status.rpo_rows import MissedRpo
from failover.status.suspension_rows import (
    SuspensionRow,
)
from failover.status.volume_rows import VolumeDowntime, VolumeRow

Details = dict[str, Any]
"""A part that is only shown, and on which no condition depends."""


class PauseRow(TypedDict):
    by: str
    at: str
    reason: str


class CordonRow(PauseRow):
    target: str


class FreezeRow(TypedDict):
    since: str
    regions: list[str]
    sentence: str


class WarmUpRow(TypedDict):
    since: str
    cause: str
    vantages_ready: int
    quorum: int


class AlertRow(TypedDict):
    """A finding of the health detector, or a monitoring gap."""

    code: str
    subject: str
    sentence: str
    since: NotRequired[str]
    page: bool
    remedy: NotRequired[str]
    commands: NotRequired[list[str]]
    also: NotRequired[list[str]]


class Notice(TypedDict):
    """Something that went wrong in the last minutes, and has no state that could be observed. `code`: the name of its event."""

    code: str
    subject: str
    sentence: str
    at: str


class RefusalRow(TypedDict):
    """Says why a safety rule (`code`) keeps automation or a run from making a change."""

    code: str
    sentence: str
    application: str
    evidence: list[str]
    overridable: bool
    about: NotRequired[str]
    causes: NotRequired[list[str]]


class Recommendation(TypedDict):
    run_kind: str
    domain: str
    plan: str
    applications: list[str]
    reasons: list[str]


class Duplicates(TypedDict):
    run: str
    replicas: int
    domain: str


class NotReturned(TypedDict):
    domain: str
    applications: list[str]


class DeadAddressRow(TypedDict):
    """DNS sends the clients of `applications` to this address. For those in `removable`, a sync takes it out of a record."""

    address: str
    since: str
    no_such_name: bool
    applications: list[str]
    removable: list[str]


class ReplicaHoldsRow(TypedDict):
    """A cluster's replica holds. `enabled`: its `holdReplicas`. `ability`: `works`, `off`, `broken`, `stale` or `unknown`."""

    enabled: bool
    ability: str
    held: list[str]
    orphaned: list[str]
    """Those of `held` that no failback will release."""


class StrandedCronJobRow(TypedDict):
    """A `once` CronJob that was last seen active in a cluster that cannot be read, and is active in none that can."""

    application: str
    object: str


class ClusterRow(TypedDict):
    """Describes one cluster's health and inventory.

    `reachable` says that it has an address for clients and probes. `reached` says that its verdict is UNKNOWN, but a vantage
    outside its region reaches it and none fails to. `confirm_s` is how long a quorum must see it fail to confirm its loss.

    `duplicates` counts its replicas whose replacements also run elsewhere, and `not_returned` lists the domains that can fail
    back to it. `taken_back` describes replica counts that a run set and somebody reverted. `odd` describes objects that could
    not be parsed, and `unread` names workloads that could not be read.
    """

    provider: str
    region: str
    datacenter: str
    name: str
    verdict: str
    since: str | None
    sentence: str
    confirmed: bool
    hold_down_until: str | None
    signals: list[Details]
    cordoned: list[str]
    fence: str | None
    inventory_at: str | None
    inventory_fresh: bool
    inventory_error: str
    nodes_ready: int | None
    nodes_total: int | None
    uid: NotRequired[str]
    reachable: NotRequired[bool]
    holds: NotRequired[ReplicaHoldsRow | None]
    witness: NotRequired[bool]
    reached: NotRequired[bool]
    blocked: NotRequired[int]
    """The HTTP status with which its endpoint turns the probes away, or 0."""
    dead_addresses: NotRequired[list[DeadAddressRow]]
    serves: bool
    replicas_ready: int | None
    replicas_last_seen: int | None
    replicas_wanted: int | None
    nodes: Details | None
    duplicates: list[Duplicates]
    taken_back: list[str]
    odd: list[str]
    unread: NotRequired[list[str]]
    not_returned: NotRequired[list[NotReturned]]
    unserved_since: NotRequired[str | None]
    stranded_cron_jobs: NotRequired[list[StrandedCronJobRow]]
    never_answered: NotRequired[bool]
    confirm_s: NotRequired[float]


class WaitingRow(TypedDict):
    """Describes replicas that cannot start, with the reason that Kubernetes gives."""

    workload: Details
    replicas: int
    cause: str
    since: str
    reason: str
    message: str


class RolloutRow(TypedDict):
    workload: str
    progress: str
    detail: str


class MetricsRow(TypedDict, total=False):
    """What Prometheus reports: either both rates, or why they are `unknown`, with `idle` and `sparse` as in `NoData`."""

    failed_per_s: float
    total_per_s: float
    unknown: str
    idle: bool
    sparse: bool


class PlaceFailure(TypedDict):
    """How an application fails in one cluster. `cause` is a `FailureCause`, `evidence` a `Strength`, and `share` from 0 to 1."""

    cause: str
    share: float | None
    since: str
    evidence: str
    outlier: bool
    error: NotRequired[str]
    """What failed checks get, such as `HTTP 503`."""
    probe_paths: NotRequired[int]
    """Present if `share` counts probes of several paths, each of which fails if any path does."""


class PlaceRow(TypedDict):
    """Describes an application in one cluster. `published` says that DNS sends clients there.

    `service` is None if the cluster is meant to run no replica of the application. `check` is `passes`, `fails` or `unknown`.
    """

    cluster: str
    verdict: str | None
    confirmed: NotRequired[bool]
    since: NotRequired[str | None]
    hold_down_until: NotRequired[str | None]
    sentence: str
    probe_failure: NotRequired[str]
    serves: bool
    published: NotRequired[bool]
    ready: int | None
    last_seen: int | None
    wanted: int | None
    workloads: Details | None
    waiting: NotRequired[list[WaitingRow]]
    rollouts: NotRequired[list[RolloutRow]]
    service: NotRequired[str | None]
    service_reason: NotRequired[str]
    metrics: NotRequired[MetricsRow]
    check: NotRequired[str]
    failure: NotRequired[PlaceFailure]
    suspension: NotRequired[SuspensionRow]


class RecordRow(TypedDict):
    name: str
    type: str
    zone: str
    known: bool
    values: list[str]
    weights: NotRequired[list[float]]
    shares: NotRequired[dict[str, int]]
    standbys: NotRequired[list[str]]
    ttl: int | None


class DesiredName(TypedDict):
    name: str
    type: str
    zone: str
    values: list[str]


class StarvedRow(TypedDict):
    """A cluster with too few ready replicas for the clients that it gets."""

    cluster: str
    ready: int
    needed: int
    stuck: bool


class LoadRow(TypedDict):
    """A cluster's load, in percent of what its ready replicas carry. None if they are unknown, or if none is ready.

    `source`: `overload`, `requests`, `policy`, `autoscaler` or `assumed`. `at_worst`: if it gets all absent clusters' clients.
    """

    percent: int | None
    overloaded: bool
    source: str | None
    at_worst: bool


class FailedCountRow(TypedDict):
    """Requests failed with this many ready `replicas` for this `share` of the clients, and more replicas ended that."""

    replicas: int
    share: float
    at: str
    times: int


class PresentLoadRows(TypedDict):
    """The loads of the clusters with clients: `now`, `without` each failing cluster, and with the return of each absent one."""

    now: dict[str, LoadRow]
    without: dict[str, dict[str, LoadRow]]
    with_return: dict[str, dict[str, LoadRow]]
    failed: NotRequired[dict[str, dict[str, FailedCountRow]]]
    """By cluster and workload."""


class DesiredRow(TypedDict):
    """Describes an application's desired state. `own` has each cluster's baseline replicas, and `target` the count it should have
    now.

    `starved` lists the clusters with too few ready replicas for their clients, and `lopsided` those whose baseline is too small
    for their share of the clients. `reverted` counts the replacement replicas that a delivery tool has removed.
    """

    clusters: list[str]
    version: str
    replicas: int
    own: dict[str, int]
    target: NotRequired[dict[str, int]]
    starved: NotRequired[list[StarvedRow]]
    rebalancing_helps: NotRequired[bool]
    lopsided: NotRequired[list[StarvedRow]]
    other_release: NotRequired[str]
    unclear: NotRequired[list[str]]
    reverted: NotRequired[int]
    loads: NotRequired[PresentLoadRows | None]
    helpful_returns: NotRequired[list[str]]
    """The clusters whose failback would make fewer requests fail, and move no writer."""
    names: list[DesiredName]


class Pending(TypedDict):
    """Lists the changes to an application's objects that one cluster missed.

    The cluster never got the `lacking` objects, has another version of the `older` ones, and still has the `obsolete` ones.
    `by_hand` means that only a person's deploy applies the changes.
    """

    cluster: str
    application: str
    lacking: list[str]
    older: list[str]
    obsolete: list[str]
    by_hand: bool
    sentence: str


class FailureRow(TypedDict):
    """Why clients of an application fail in a cluster, or behind a proxy (`cluster` is ""). `lasting`: for a minute, here or elsewhere.

    `cause`: `verdict`, `no-replica`, `check`, `traffic`, `too-few-replicas` or `old-answers`. `pages`: as `clients-fail`.
    """

    cluster: str
    cause: str
    sentence: str
    since: str
    lasting: bool
    pages: NotRequired[bool]


class ApplicationRow(TypedDict):
    """Describes one application. `service` is `serving`, `failing` or `unverified`.

    `intended` is its desired state, and `owed` lists the object changes that clusters missed. `torn` reports clusters that run
    only some of its workloads, and `unread` names those where they could not be read. `checks_passed` has the host, cluster and
    certificate of each check that has ever passed.
    """

    name: str
    mode: str
    on_shortage: str
    floor: int
    ready: int
    wanted: int
    clusters: list[PlaceRow]
    records: list[RecordRow]
    fences: list[Details]
    unread: NotRequired[list[str]]
    torn: NotRequired[str]
    shed_for: NotRequired[list[str]]
    """The applications that use the capacity of its shed replicas."""
    placement: NotRequired[Details]
    owed: NotRequired[list[Pending]]
    intended: NotRequired[DesiredRow | None]
    service: NotRequired[str]
    service_reason: NotRequired[str]
    failures: NotRequired[list[FailureRow]]
    lacking_replicas: NotRequired[list[FailureRow]]
    """The clusters that would count as failing by their replicas, but pass their checks."""
    failing_since: NotRequired[str | None]
    """The start of its clock, which outlives a change of cluster, cause or leader, and a short pause."""
    steps_may_repair: NotRequired[bool]
    """A failback runs its own steps before it judges the application's check."""
    fails_everywhere: NotRequired[bool]
    awaits_evidence: NotRequired[bool]
    checks_passed: NotRequired[list[list[str]]]
    adaptive: NotRequired[bool]
    """Automation may suspend and restore its addresses."""
    stopped: NotRequired[bool]
    """The application was deployed with `replicas: 0`. Also true during the deploys that stop and restart it, and a
    planned move of its volumes.
    """
    moves_volumes: NotRequired[bool]
    """A drain or failback has stopped it to copy its volumes, and its clients fail."""
    downtime: NotRequired[VolumeDowntime | None]
    unpublished: NotRequired[bool]
    """None of its DNS names was ever published, so it has no clients."""
    first_deploy: NotRequired[bool]
    """Its first deploy is under way, so it has served nobody yet."""
    starting: NotRequired[list[str]]
    """Clusters in which a deploy has just started the application, and whose verdict dates from before."""


class DifferenceRow(TypedDict):
    """One case of drift from the desired state. `failing`: clusters that receive traffic but do not serve it."""

    code: str
    subject: str
    application: str
    sentence: str
    command: str
    failing: list[str]
    since: str
    dropped: NotRequired[bool]


class UnlistedRow(TypedDict):
    """A workload that no application lists. `application`: one that has workloads in its namespace."""

    application: str
    workload: str
    clusters: list[str]


class MoveRow(TypedDict):
    """A domain that runs have moved applications away from, until its failback.

    `used_again`: later runs have sent the clients of all these applications to its clusters again. `keep_running`: the
    applications whose replicas `drain --keep-running` has left there. `had_failed`: one of its clusters did not serve when
    a move began; False for a region that was drained or evacuated while it was healthy.
    """

    domain: str
    run_kind: str
    clusters: list[str]
    applications: list[str]
    since: str
    used_again: NotRequired[bool]
    keep_running: NotRequired[list[str]]
    had_failed: NotRequired[bool]
    maybe_in_dns: NotRequired[list[str]]
    """The applications of a steering whose records have not been read back without these clusters."""
    shed: NotRequired[list[str]]
    """The applications whose shed replicas wait for the capacity that the moved ones have borrowed."""


class VantageRow(TypedDict):
    name: str
    region: str | None
    controller: bool
    state: str
    seen_at: str | None
    cordoned: bool


class Server(TypedDict):
    """A name server. `differs_since`: since when all its answers have been missing or different from the zone's records."""

    server: str
    answered: bool
    matches: bool
    serial: int | None
    detail: str
    delegated: NotRequired[bool]
    differs_since: NotRequired[str | None]


class ZoneRefusalRow(TypedDict):
    """The zone has refused the latest change for these applications. `test_fails`: it also refuses a test update."""

    since: str
    last_at: str
    error: str
    applications: list[str]
    test_fails: bool
    needed_by: NotRequired[list[str]]
    """The applications whose DNS names have led to a failing cluster ever since their latest refused change."""


class ZoneRow(TypedDict):
    name: str
    readable: bool
    error: str
    serial: int | None
    drift: NotRequired[list[str]]
    warnings: NotRequired[list[str]]
    unprobed: NotRequired[list[str]]
    withheld: NotRequired[list[Details]]
    fallbacks: NotRequired[list[Details]]
    credentials_expire: NotRequired[str | None]
    quotas: NotRequired[list[Details]]
    servers: list[Server]
    refusal: NotRequired[ZoneRefusalRow]
    old_answers_until: NotRequired[str | None]


class PreparationRow(TypedDict):
    domain: str
    replicas: int
    ready: int


class RiseRow(TypedDict):
    """`replicas`: those above the baseline."""

    application: str
    cluster: str
    replicas: int


class RunRow(TypedDict):
    id: str
    run_kind: str
    domain: str
    state: str
    outcome: NotRequired[str]
    missing: NotRequired[str]
    next_command: NotRequired[str]
    shortfalls: NotRequired[list[list[str]]]
    """For what is `missing`: pairs of the application, which is "" for all, and the rule or cause."""
    refused_by: NotRequired[list[str]]
    """The DNS zones that refused its changes, if no other change has failed."""
    unplaced: NotRequired[list[str]]
    """The applications for some of whose replicas its plan found no capacity."""
    actor: str
    reason: str
    overrides: list[str]
    opened_at: str
    closed_at: str | None
    epoch: int
    changes: int
    changes_done: int
    halted: RefusalRow | None
    sentence: str
    waits_for: str
    gives_way_to: str
    applications: list[str]
    plan: str
    silent_servers: list[str]
    steps: NotRequired[str]
    """How its applications' own steps went, in few words."""
    restores: NotRequired[bool]
    """It moves a workload's volumes."""
    volume_job_failure: NotRequired[str]
    """Why its backup or restore has failed."""
    left_writers: NotRequired[list[str]]
    """Set if it is incomplete only because it has left these applications' single writers to a person."""
    handed_over: NotRequired[bool]
    """It is incomplete only because applications that wait for a person continue in another run."""


class UnknownJobResult(StrEnum):
    """The values of a schedule's `result` by which conditions decide. They are part of the JSON output."""

    FAILED = "unknown (failed)"
    MISSED = "unknown (missed)"
    REFUSED = "unknown (refused)"
    WAITS = "unknown (waits)"


class ScheduleRow(TypedDict):
    name: str
    job: str
    next: str | None
    result: str | None
    sentence: str
    at: str | None


class NotifierRow(TypedDict):
    """Describes one notifier. `waiting` counts undelivered messages, and `trouble` says why delivery failed or would fail."""

    name: str
    type: str
    waiting: int
    trouble: str
    since: str | None
    otherwise: str
    warning: str


class ObstacleRow(TypedDict):
    """A fault that certainly defeats a move of these applications. `sentence` is about the first.

    `place`: `zone/NAME`, `cluster/NAME` or `database/NAME`. `lost`: the lost clusters whose failover it defeats now.
    """

    kind: str
    place: str
    applications: list[str]
    sentence: str
    lost: list[str]


class Status(TypedDict):
    """The whole document. The code that reads it adds `age_s`, `conditions`, and `controller` (`acting`, or the controller's
    problem).

    `generation` is the policy's hash. `doubt` says why the journal is unverified, or is "". `differences` lists drift, `owed`
    the object changes that clusters missed, and `members` the etcd members. `outlook` says what losing each region would mean
    now.
    """

    schema: int
    at: str
    looked_at: NotRequired[str]
    age_s: NotRequired[float]
    controller: NotRequired[str]
    conditions: NotRequired[list[Details]]
    fleet: str
    generation: str
    stable_s: NotRequired[float]
    policy_problems: list[str]
    leader: Leader
    doubt: str
    pause: PauseRow | None
    cordons: list[CordonRow]
    freeze: FreezeRow | None
    warm_up: WarmUpRow | None
    alerts: list[AlertRow]
    notices: NotRequired[list[Notice]]
    refusals: list[RefusalRow]
    needed_overrides: NotRequired[dict[str, list[str]]]
    """For each of `refused_commands`, the overrides with which it would be accepted, if any."""
    refusing_rules: NotRequired[dict[str, str]]
    """For each of `refused_commands`, the rule that refuses it, or ""."""
    refused_commands: NotRequired[dict[str, str]]
    """The conditions' commands that the leader has tried and would refuse, each with the reason."""
    recommendations: list[Recommendation]
    clusters: list[ClusterRow]
    outage_series_since: NotRequired[str | None]
    """Since when one cluster after another has had an unconfirmed outage."""
    applications: list[ApplicationRow]
    incidents: NotRequired[list[IncidentRow]]
    """The open incidents and the latest that have ended, oldest first."""
    databases: NotRequired[list[DatabaseRow]]
    restored_volumes: NotRequired[list[VolumeRow]]
    """The workloads with `volumes: restored`. The key `volumes` has the controllers' own disks."""
    missed_rpos: NotRequired[list[MissedRpo]]
    drills: NotRequired[Drills]
    differences: NotRequired[list[DifferenceRow]]
    unlisted: NotRequired[list[UnlistedRow]]
    obstacles: NotRequired[list[ObstacleRow]]
    moves: NotRequired[list[MoveRow]]
    owed: NotRequired[list[Pending]]
    survivability: Details | None
    vantages: list[VantageRow]
    zones: list[ZoneRow]
    preparations: NotRequired[list[PreparationRow]]
    rises: NotRequired[list[RiseRow]]
    runs: list[RunRow]
    steps: NotRequired[list[StepRow]]
    """The applications' own steps: those of each one's latest move, and those that are pending."""
    schedules: list[ScheduleRow]
    notifiers: NotRequired[list[NotifierRow]]
    controllers: NotRequired[list[ControllerRow]]
    detached: NotRequired[bool]
    attach_failure: NotRequired[str]
    fences: NotRequired[Fences]
    members: NotRequired[list[EtcdMemberRow]]
    backups: NotRequired[list[BackupRow]]
    volumes: NotRequired[list[Volume]]
    outlook: NotRequired[Details | None]
