"""The one error tree. Adapters translate their SDK's errors into it; nothing above them sees an SDK's.

FailoverError
├── PolicyError                 a policy file is wrong (carries Problems with file:line:column)
├── UsageError                  a command's arguments are wrong (exit 64)
├── Refused                     a guard said no (carries Refusals; exit 4)
├── NotPermitted                the user's role or applications do not allow it (exit 4)
├── BadToken                    a token, session or link proves no identity, or one without access (exit 4)
├── StoreError
│   ├── StoreUnavailable        locked, full, read-only, broken: no journal, no action (I20)
│   ├── StoreDoubt              missing, truncated, restored, newer: a person decides (I28)
│   └── StaleEpoch              another leader holds a newer epoch; stop acting (I22)
├── NotLeader                   somebody else acts; carries who
├── WorkerFailed                the process that computes plans or forecasts gave no answer
└── TargetError                 something outside answered, or did not
    ├── LocalFault              our fault: name, certificate, token, 401, 403, exec plugin (never counts as down)
    │   └── Unauthorized        an API server refuses the credential itself (401)
    ├── Throttled               429 or the provider's word for it; carries retry_after_s
    ├── Conflict                the precondition did not hold: re-read and decide again (409, NXRRSET)
    ├── FencedOff               the resource refuses our epoch: a newer leader has been there
    ├── NotFound                the object does not exist
    ├── Rejected                the target understood and refuses for good (422, REFUSED, NOTAUTH)
    ├── Unavailable             5xx, refused, reset: nothing was changed as far as the protocol tells
    └── OutcomeUnknown          sent, no answer: may have been applied; read back (I19)
"""

from collections.abc import Iterable

from failover.model.reasons import Problem, Refusal
from failover.model.text import one_line


class FailoverError(Exception):
    """Root of every error that this project raises on purpose. `str()` is a sentence for people."""


class PolicyError(FailoverError):
    """All problems of all policy files at once."""

    def __init__(self, problems: Iterable[Problem]) -> None:
        self.problems = tuple(problems)
        super().__init__("\n".join(str(problem) for problem in self.problems))


class UsageError(FailoverError):
    """A command's arguments make no sense."""


class Refused(FailoverError):
    """Guards refused a change, for the reasons in `refusals`.

    `command`: the command that overrides the guards; "" if unknown. `also_overridden`: explains the further rules that this
    command overrides.
    """

    def __init__(
        self, refusals: Iterable[Refusal], *, command: str = "", also_overridden: Iterable[str] = ()
    ) -> None:
        self.refusals = tuple(refusals)
        self.command = command
        self.also_overridden = tuple(also_overridden)
        super().__init__("; ".join(f"{refusal.code}: {refusal.sentence}" for refusal in self.refusals))


class BadToken(FailoverError):
    """The sender of a request is unknown, or has no access at all."""


class NotPermitted(FailoverError):
    """The user who gave a command may not do this."""


class StoreError(FailoverError):
    """Root of the store's errors."""


class StoreUnavailable(StoreError):
    """The store cannot be written now, so automation stops (I20)."""


class NoQuorum(StoreUnavailable):
    """No etcd member answers with a quorum. A write that fails with this error may still have been applied."""


class StoreDoubt(StoreError):
    """The journal is unverified: it is missing, older than the fleet's state, written by a newer release, or damaged (I28)."""


class StaleEpoch(StoreError):
    """A journal append carried an epoch other than the current leader's."""


class NotLeader(FailoverError):
    """Another controller is the leader. `holder`: its name, for messages."""

    def __init__(self, sentence: str, *, holder: str) -> None:
        self.holder = holder
        super().__init__(sentence)


class StandsBy(NotLeader):
    """A request reached a standby controller, which did not act on it."""


class WorkerFailed(FailoverError):
    """A worker process gave no answer to a call, so there is no plan or forecast."""


class TargetError(FailoverError):
    """Base class for errors from a cluster or DNS provider, which `target` names. The message often quotes the response."""

    def __init__(self, sentence: str, *, target: str = "") -> None:
        self.target = target
        super().__init__(one_line(sentence))


class LocalFault(TargetError):
    """The fault is on failover's side (credentials, certificate, host name, plugin), so it is never evidence that the target is
    down (I5).
    """


class Unauthorized(LocalFault):
    """An API server answered 401: the credential has expired or was revoked."""


class Throttled(TargetError):
    """The target limits our requests. `retry_after_s`: seconds to wait, or None.

    `account`: the limit is the whole account's; False: only this target is busy, others may be asked.
    """

    def __init__(
        self, sentence: str, *, target: str = "", retry_after_s: float | None = None, account: bool = True
    ) -> None:
        self.retry_after_s = retry_after_s
        self.account = account
        super().__init__(sentence, target=target)


class Conflict(TargetError):
    """The precondition of a change did not hold, so nothing was changed."""


class FencedOff(TargetError):
    """The resource's fence rejects this controller's epoch, because there is a newer leader. The caller must stop at once."""


class NotFound(TargetError):
    """The object does not exist at the target."""


class Rejected(TargetError):
    """The target refuses this change for good; retrying cannot help."""


class Unavailable(TargetError):
    """The target could not be reached or failed before it changed anything."""


class OutcomeUnknown(TargetError):
    """A change was sent and no trustworthy answer came: only a read-back can tell (I19)."""
