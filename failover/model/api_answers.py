"""The JSON responses of the controller's HTTP API. A later version of failover may add fields.

`api.py` assigns a type to each route, and a docstring here explains only the fields that are not obvious. `Hello` identifies
the controller and the user. `Standing` gives the leader's lease and the end of the journal. `Held` answers `pause`, `resume`,
`ack`, `cordon` and `uncordon`. `RunMoved` and `DrillMoved` give the state of a run or drill after a command. `PolicyStakes`
lists what a policy change may affect. A `bundle` is a set of policy files.
"""

from typing import Any, NotRequired, TypedDict

Data = dict[str, Any]
"""A value of the model as plain data, as `-o json` prints it."""


class GrantedRole(TypedDict):
    """`applications`: empty for the whole fleet."""

    role: str
    applications: list[str]


class SessionIdentity(TypedDict):
    """`url`: the provider's. `claims`: pairs of name and value."""

    url: str
    subject: str
    claims: list[tuple[str, str]]


class LoginIssuer(TypedDict):
    """An Issuer for the device flow. `ca`: PEM; "" for the system's CAs."""

    name: str
    url: str
    client_id: str
    scopes: list[str]
    ca: str


class LoginIssuers(TypedDict):
    fleet: str
    issuers: list[LoginIssuer]


class SignedIn(TypedDict):
    """`expires`: Unix time in seconds."""

    fleet: str
    session: str
    expires: float


class LivePage(TypedDict):
    """`url`: "" if the controller knows none. The page takes the ticket at `/open?ticket=`."""

    url: str
    ticket: str


class Hello(TypedDict):
    """`leader`: the controller that holds the lease, "" for none. `now`: Unix time in seconds. `no_store`: why this controller
    cannot use etcd. `doubts`: its journal is unverified, so there may be a second leader. `first_readings`: how many clusters
    still await their first inventory. `loading`: this controller is still reading the journal, and cannot lead yet.
    `backups_only`: the request had the token of scheduled backups. `grants`: all the user's roles, of which `role` is
    the highest. `expires`: the token's or session's end, in Unix time. `identity`: a session's. `defaults`: the
    names of the changed defaults that this controller's release has; 0.5.0 reports none.
    """

    fleet: str
    controller: str
    acting: bool
    leader: str
    user: str
    role: str
    applications: list[str]
    now: float
    no_store: NotRequired[str]
    doubts: NotRequired[bool]
    first_readings: NotRequired[int]
    loading: NotRequired[bool]
    backups_only: NotRequired[bool]
    grants: NotRequired[list[GrantedRole]]
    expires: NotRequired[float | None]
    defaults: NotRequired[list[str]]
    identity: NotRequired[SessionIdentity | None]


class Standing(TypedDict):
    """`head`: sequence number and hash of the last journal entry."""

    leader: Data | None
    head: tuple[int, str]
    install_id: str


class Segment(TypedDict):
    segment: str | None


class Checkpoint(TypedDict):
    checkpoint: list[Any] | None


class Entries(TypedDict):
    """`text` of an entry: its event, as it was written and hashed."""

    entries: list[Data]


class Planned(TypedDict, total=False):
    """`remaining`: for display, the plan without the changes that are already in place, if there are any."""

    plan: Data
    remaining: Data
    hash: str
    empty: bool
    differs: bool
    owes_more: bool
    refusals: list[Data]
    blast_radius: list[str]
    notes: list[str]
    expected_outcome: Data
    override_command: str
    also_overridden: list[str]
    not_permitted: str
    last_run: str
    accepted_loss: NotRequired[list[Data]]
    missing_rights: list[Data]
    loads: NotRequired[Data]


class Started(Planned):
    """`run`: null if nothing had to change."""

    run: str | None
    took_over: list[str]


class RunMoved(TypedDict):
    run: str
    state: str
    note: NotRequired[str]


class DrillPlanned(TypedDict):
    """`drain`: the `plan` response for the drill's drain, or for the simulated loss if `how` is `plan`. `stays`: sentences about
    the applications and databases that do not move.
    """

    name: str
    domain: str
    how: str
    hold_s: float
    drain: Planned
    stays: list[str]
    refusals: list[Data]


class DrillMoved(TypedDict):
    """`drill`: the drill's id. `outcome`: null while the drill is running."""

    drill: str
    outcome: str | None
    sentence: str


class Held(TypedDict, total=False):
    paused: Data
    ended: list[str]
    released: str
    accepted: str
    cluster: str
    cordoned: str
    uncordoned: str
    warnings: list[str]


class Results(TypedDict):
    """`controller`: the controller that answered, if the results can differ between controllers."""

    results: list[Data]
    controller: NotRequired[str]
    problems: NotRequired[list[str]]


class Discovery(TypedDict):
    """`names`: each DNS name with its routing records, and its `policy` line or the `reason` why it has none. `others`: DNS names
    that point to no cluster's endpoint.
    """

    zone: str
    provider: str
    names: list[Data]
    others: list[str]
    notes: list[str]


class ZoneChecks(TypedDict):
    """`applications`: those whose weighted records get the health checks through an adoption. `nothing`: why the zone needs no
    health check.
    """

    zone: str
    checks: list[Data]
    applications: list[str]
    nothing: str


class Selftest(TypedDict):
    """`scratch`: the DNS name under which the test created its records. `left_over`: how many record sets of an earlier selftest
    were removed.
    """

    zone: str
    scratch: str
    left_over: int
    passed: bool
    results: list[Data]


class Released(TypedDict):
    """`released`: the `zone`, `type` and `application` of each record set; empty if failover did not manage the DNS name."""

    name: str
    released: list[Data]


class PolicyInForce(TypedDict):
    """`revision`: 0 while the controller reads its policy from a folder. `key`: the key for the digests of Secrets, sent only to
    users who may push. `limited_to`: the only applications whose manifests, `overrides` and team pushes the user gets.
    """

    revision: int
    takes_pushes: bool
    bundle: Data | None
    key: NotRequired[str]
    teams: NotRequired[list[Data]]
    limited_to: NotRequired[list[str]]


class ApplicationChecked(TypedDict):
    """`base`: the application's latest revision. `before`, `after`: bundles that hold only this application."""

    base: int
    before: Data
    after: Data
    warnings: list[str]
    consequences: list[Data]


class ApplicationPushed(TypedDict):
    """`version`: the `release` that a deploy plan of this revision names."""

    revision: int
    version: str


class PolicyStakes(TypedDict):
    """`moves`: moves that await failback, and unfinished runs. `owned`: (zone, application, name, type) of each managed DNS name."""

    moves: list[Data]
    owned: list[tuple[str, str, str, str]]


class Suggestions(TypedDict):
    """`updates`: each with its `application`, `change` and `workload`. `unknown`: a sentence for each cluster that was not read fully."""

    updates: list[Data]
    unknown: list[str]


class Pushed(TypedDict):
    """`consequences`: each with its `code`, `subject`, `cause` and `sentence`."""

    revision: int
    generation: str
    warnings: list[str]
    consequences: NotRequired[list[Data]]


class Detached(TypedDict):
    """`head`: the last journal entry in the controller's local copy. `lacks`: later entries that vantages know of."""

    controller: str
    head: int
    lacks: int
    epoch: int


class Attached(TypedDict):
    """`store`: etcd's URL. `head`, `epoch`: of the detached store. `etcd_has_more`: etcd's journal has entries that it lacks."""

    controller: str
    store: str
    head: int
    epoch: int
    etcd_has_more: bool


class Failure(TypedDict, total=False):
    """The body of every response except 200. `refusals`: the guards' refusals. `leader`: the controller to ask instead. `begun`:
    false if this controller has done nothing. `token`: false if the token is invalid.
    """

    error: str
    begun: bool
    token: bool
    usage: bool
    refusals: list[Data]
    override_command: str
    also_overridden: list[str]
    leader: str
