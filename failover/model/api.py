"""Defines the controller's user API: each route with its types and required role. `docs/openapi.json` is generated from it.

A request with an unknown field is refused. Responses may gain fields.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Generic, TypeVar, dataclass_transform

from failover.model import api_answers
from failover.model.api_answers import (
    ApplicationChecked,
    ApplicationPushed,
    Attached,
    Checkpoint,
    Detached,
    Discovery,
    DrillMoved,
    DrillPlanned,
    Entries,
    Held,
    Hello,
    Planned,
    PolicyInForce,
    PolicyStakes,
    Pushed,
    Released,
    Results,
    RunMoved,
    Segment,
    Selftest,
    Standing,
    Started,
    Suggestions,
    ZoneChecks,
)
from failover.model.user import Role

API_VERSION = 1
VERSION_HEADER, REQUEST_HEADER = "Failover-Api", "Failover-Request"
SMALL_BYTES, LARGE_BYTES = 1 << 20, 32 << 20
ENTRIES_MAX = 2000
REASON_MAX = 1000
Data = api_answers.Data


@dataclass_transform(kw_only_default=True, frozen_default=True)
class Request:
    """Every subclass is a frozen dataclass. `vars()` holds the fields that were given, and a client sends only those."""

    def __init_subclass__(cls) -> None:
        dataclass(frozen=True, kw_only=True, init=False)(cls)

    def __init__(self, **given: Any) -> None:
        vars(self).update(given)


Q = TypeVar("Q", bound=Request)


class Nothing(Request):
    """No fields."""


class Said(Request):
    """`reason`: the journal keeps it; at most 1,000 characters."""

    reason: str = ""


def reason_problem(reason: str) -> str:
    """Return why the reason is refused, or "" if it is accepted."""
    too_long = f"the reason has {len(reason):,} characters, and may have {REASON_MAX:,}: link to the rest"
    return too_long if len(reason) > REASON_MAX else ""


class WithSecrets(Said):
    """`secrets`: bodies of the Secrets whose digests were pushed. They stay in the controller's memory."""

    secrets: Sequence[str] = ()


class Planning(WithSecrets):
    """`kind`: of the run. `looks`: runs under way do not refuse the plan. `cluster`: the one that a prune empties.

    `strict`: a cluster that does not answer fails the command. A `switch` or a `rejoin` has a database as its `domain`, and a member
    as its `cluster`; `accept_loss` lets it lose writes. `connection_drain_s` replaces the applications' `connectionDrain` in a
    `drain`, `failback`, `rebalance` or `sync`. `keep_running`: a `drain` that stops nothing.
    """

    kind: str = "evacuation"
    domain: str = ""
    cluster: str = ""
    applications: Sequence[str] = ()
    overrides: Sequence[str] = ()
    assume_down: Sequence[str] = ()
    replace: Sequence[str] = ()
    moves: int = 0
    previous: bool = False
    strict: bool = False
    looks: bool = False
    accept_loss: bool = False
    connection_drain_s: float | None = None
    keep_running: bool = False


class Starting(Planning):
    """`hash`: the hash of the plan that was shown; any other plan is refused. `last_run`: the value returned with that plan."""

    hash: str
    last_run: str | None = None


class Applying(WithSecrets):
    plan: Data
    hash: str

    @property
    def kind(self) -> str:
        return str(self.plan.get("run_kind", Planning.kind))


class OnRun(WithSecrets):
    run: str


class Approving(OnRun):
    hash: str


class OnTarget(Said):
    """`target`: a domain, or `vantage/NAME`. `identity`: accept a rebuilt cluster."""

    target: str = ""
    identity: bool = False


class Surviving(Request):
    domains: Sequence[str] = ()
    pairs: bool = False


class Leaving(Request):
    cluster: str
    gone: bool = False
    cascade: bool = False


class Trial(Request):
    name: str = ""
    hold_s: float = 0.0


class OfApplication(Request):
    application: str = ""


class Zones(Request):
    zones: Sequence[str] = ()


class OfZone(Request):
    zone: str


class OfName(Said):
    """`name`: a DNS name, with or without its final dot."""

    name: str


class Preparing(OfZone):
    """`create`: the missing checks that were shown, each by its `for`. If another is missing, none is created."""

    create: Sequence[str]


class Revision(Request):
    """0 for the policy in force."""

    revision: int = 0


class Pushing(Said):
    """`base`: the revision against which the diff was shown; 0 before the first push. `restores_tokens`: the push may restore
    revoked tokens. `undoes`: the applications whose team push this push reverts.
    """

    bundle: Data
    base: int
    restores_tokens: bool = False
    undoes: Sequence[str] = ()


class PushingApplication(Said):
    """`push`: the team's Application and objects; if omitted, the earlier `revision` is restored. `base`: as returned by
    `app-check`.
    """

    application: str
    push: Data | None = None
    revision: int = 0
    base: int = 0


class Detaching(Said):
    """Without `others_are_dead`, the controller only checks whether the store can be detached."""

    others_are_dead: bool = False


class Attaching(Said):
    """Without `confirmed`, the controller only checks whether the store can be attached."""

    confirmed: bool = False


class Drilling(Said):
    """`name`: of a `Drill` of the policy; "" if there is only one. `domain`: one of its domains; "" for the next in turn."""

    name: str = ""
    domain: str = ""


class After(Request):
    after: int = 0


class Page(Request):
    after: int = 0
    run: str | None = None
    limit: int = ENTRIES_MAX


@dataclass(frozen=True, slots=True)
class Route(Generic[Q]):
    """One API route: a read by GET, or a command by POST. `role`: the lowest role that may use the route.

    `changes`: requests need a request id. `leader`: only the leader answers. `fleet`: the route concerns the whole fleet, so a
    user who is limited to applications may not use it.
    """

    name: str
    about: str
    request: type[Q]
    answer: Any
    role: Role = Role.VIEWER
    method: str = "POST"
    changes: bool = False
    leader: bool = True
    fleet: bool = False
    bytes_max: int = SMALL_BYTES

    @property
    def path(self) -> str:
        return f"/v1/{self.name}" if self.method == "GET" else f"/v1/commands/{self.name}"


RESPONDER, ADMIN = Role.RESPONDER, Role.ADMIN
# fmt: off
HELLO = Route("hello", "Who answers, and who asks.", Nothing, Hello, method="GET", leader=False)
STATUS = Route("status", "The stored status; null before the first.", Nothing, Data | None, method="GET", leader=False)
STANDING = Route("standing", "The lease, and the end of the journal.", Nothing, Standing, method="GET", leader=False)
JOURNAL = Route("journal", f"At most {ENTRIES_MAX} journal entries, in order.", Page, Entries, method="GET", leader=False)
DEPLOYED = Route("deployed", "The last deploy of an application; without one, the deletions.", OfApplication, Data | list[Data] | None, ADMIN, method="GET", leader=False, fleet=True)
CHECKPOINT = Route("checkpoint", "What follows from the journal up to a recent entry; null before the first checkpoint.", Nothing, Checkpoint, ADMIN, method="GET", leader=False, fleet=True)
BACKUP = Route("backup", "Begins a backup: all documents of the store, and the end of the journal at that moment.", Nothing, Data, ADMIN, method="GET", leader=False, fleet=True)
SEGMENT = Route("segment", "For a backup: the compressed journal entries after one; null at the end.", After, Segment, ADMIN, method="GET", leader=False, fleet=True)
PLAN = Route("plan", "Make a plan, and change nothing.", Planning, Planned, bytes_max=LARGE_BYTES)
SURVIVABILITY = Route("survivability", "What the loss of each domain would mean.", Surviving, Data)
LEAVE = Route("leave", "Whether a cluster may leave the fleet.", Leaving, Data)
PROBE = Route("probe", "Run every probe once from the controller.", Nothing, Results, leader=False)
CHECK_LIVE = Route("check-live", "Check the rights in every cluster and zone, and the notifiers' files.", Nothing, Results, leader=False)
ZONE_STATUS = Route("zone-status", "Read DNS zones.", Zones, Results)
ZONE_VERIFY = Route("zone-verify", "Ask the name servers of zones.", Zones, Results)
ZONE_DISCOVER = Route("zone-discover", "Find the names of a zone that lead to the fleet.", OfZone, Discovery, leader=False)
POLICY_GET = Route("policy-get", "The policy in force, or an earlier revision.", Revision, PolicyInForce, leader=False)
POLICY_SUGGEST = Route("policy-suggest", "The workloads that the policy should add, rename or remove.", OfApplication, Suggestions)
POLICY_HISTORY = Route("policy-history", "The revisions of the policy.", Nothing, Results, leader=False)
POLICY_STAKES = Route("policy-stakes", "What a change of the policy may concern: open moves, and names of ours.", Nothing, PolicyStakes, leader=False)
START = Route("start", "Start the plan that was shown. Runs about objects, and adoptions, need an admin.", Starting, Started, RESPONDER, changes=True, bytes_max=LARGE_BYTES)
APPLY = Route("apply", "Start a saved plan. Roles as for `start`.", Applying, Started, RESPONDER, changes=True, bytes_max=LARGE_BYTES)
APPROVE = Route("approve", "Approve a run that waits.", Approving, RunMoved, RESPONDER, changes=True)
ABORT = Route("abort", "Stop a run for good.", OnRun, RunMoved, RESPONDER, changes=True)
RESUME_RUN = Route("resume-run", "Continue a halted run. Roles as for `start`.", OnRun, RunMoved, RESPONDER, changes=True, bytes_max=LARGE_BYTES)
DRILL_PLAN = Route("drill-plan", "What a drill would do, and why it would be refused.", Drilling, DrillPlanned, fleet=True)
DRILL_RUN = Route("drill-run", "Start a drill. One that is refused is journaled, and answered with its outcome.", Drilling, DrillMoved, RESPONDER, changes=True, fleet=True)
DRILL_STOP = Route("drill-stop", "Turn the drill under way home.", Said, DrillMoved, RESPONDER, changes=True, fleet=True)
PAUSE = Route("pause", "Stop automation.", OnTarget, Held, RESPONDER, changes=True, fleet=True)
RESUME = Route("resume", "End a pause, a freeze or a doubt.", OnTarget, Held, RESPONDER, changes=True, fleet=True)
ACK = Route("ack", "End hold-downs, or accept a rebuilt cluster.", OnTarget, Held, RESPONDER, changes=True, fleet=True)
CORDON = Route("cordon", "Cordon a domain or a vantage.", OnTarget, Held, RESPONDER, changes=True, fleet=True)
UNCORDON = Route("uncordon", "End a cordon.", OnTarget, Held, RESPONDER, changes=True, fleet=True)
NOTIFY_TEST = Route("notify-test", "Send a test to notifiers.", Trial, Results, RESPONDER, changes=True, fleet=True)
NOTIFY_TEST_HERE = Route("notify-test-here", "Send a test to notifiers from this controller, also if it stands by.", Trial, Results, RESPONDER, leader=False, fleet=True)
ZONE_CHECKS = Route("zone-checks", "The health checks that a zone needs.", OfZone, ZoneChecks, ADMIN, fleet=True)
ZONE_PREPARE = Route("zone-prepare", "Create the missing health checks of a zone.", Preparing, ZoneChecks, ADMIN, changes=True, fleet=True)
ZONE_SELFTEST = Route("zone-selftest", "Try a zone's provider on scratch names. The answer may take minutes.", OfZone, Selftest, ADMIN, changes=True, fleet=True)
NAME_RELEASE = Route("name-release", "Stop watching a name that has left the policy. DNS stays as it is.", OfName, Released, ADMIN, changes=True, fleet=True)
POLICY_CHECK = Route("policy-check", "Validate a policy as a push would.", Pushing, Pushed, ADMIN, fleet=True, bytes_max=LARGE_BYTES)
POLICY_PUSH = Route("policy-push", "Store a policy, and put it in force.", Pushing, Pushed, ADMIN, changes=True, fleet=True, bytes_max=LARGE_BYTES)
APP_HISTORY = Route("app-history", "The revisions that a team has pushed of one application.", OfApplication, Results, leader=False)
APP_CHECK = Route("app-check", "Validate a team's push of one application.", PushingApplication, ApplicationChecked, ADMIN, bytes_max=LARGE_BYTES)
APP_PUSH = Route("app-push", "Store a team's push, and put it in force.", PushingApplication, ApplicationPushed, ADMIN, changes=True, bytes_max=LARGE_BYTES)
STORE_DETACH = Route("store-detach", "Make this controller's copy a store of its own.", Detaching, Detached, ADMIN, leader=False, fleet=True)
STORE_ATTACH = Route("store-attach", "Bring a detached store back to etcd.", Attaching, Attached, ADMIN, fleet=True)
# fmt: on
ROUTES: dict[str, Route[Any]] = {one.name: one for one in list(globals().values()) if isinstance(one, Route)}
