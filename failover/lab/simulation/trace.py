"""The events that a simulation emits, such as a journal entry, an accepted change or the start of a fault.

The checkers of the safety rules (`oracles`) receive these events in order. `at` is monotonic time in seconds.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from msgspec import Struct

from failover.lab.fakes.routed_name import RoutedName
from failover.model.journal import JournalEntry
from failover.model.observation import Observation, Outcome
from failover.model.plan import Plan
from failover.model.records import RecordChange, RecordSet, ZoneChange

from .manifest_folder import ManifestFolder


@dataclass(frozen=True, slots=True, kw_only=True)
class Event:
    """Base of all events. `holder`: the controller process concerned, "" if there is none."""

    at: float
    holder: str = ""


class ObservationReceived(Struct, frozen=True):
    """A controller received an observation.

    `measured`: when the probe ended. `actual`: the true outcome, which a faulty vantage may misreport.

    Not an `Event`: there are thousands a minute, and only the observation log needs them.
    """

    at: float
    holder: str
    observation: Observation
    measured: float
    actual: Outcome


@dataclass(frozen=True, slots=True, kw_only=True)
class Journaled(Event):
    """The store acknowledged a journal entry.

    `late_s`: seconds since it was decided, for an entry that was found only after a crash or written by a frozen process.
    """

    entry: JournalEntry
    late_s: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Applied(Event):
    """A cluster or a zone (`target`) accepted a change.

    * `intent`: the ID under which the change was journaled. `durable`: whether that entry was on disk.
    * `expected`: the old value that the change required. `seen`: the actual old value. `after`: the new value.
    * For the kind `object`, `seen` and `after` are whole objects (None if absent), and `workload` is the object's API path.
    * `leased_until`: the end of the sender's lease for this epoch, less the safety margin.
    * `answers`: for each record set of a zone's `change`, the addresses that clients got before and get now.
    * `deleted`: all objects that a deletion removed, including a namespace's contents and objects that lost their last owner.
    """

    target: str
    kind: str
    intent: str
    epoch: int
    expected: object = None
    seen: object = None
    after: object = None
    workload: str = ""
    change: ZoneChange | None = None
    answers: tuple[RecordChange, ...] = ()
    leased_until: float = float("inf")
    durable: bool = True
    deleted: tuple[dict[str, Any], ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class TargetRead(Event):
    """A controller read the state of a cluster or zone. If `objects` is true, it read Kubernetes objects, for example to compare
    them with manifests, and learned nothing about replicas.
    """

    target: str
    objects: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandAnswered(Event):
    """An operator's command was answered. `refused`: codes of the rules that refused it. `overridable`: those of them that the
    operator may override by name. `folder`: a copy of the manifests, unless they changed between `sent_at` and the answer.
    """

    verb: str
    request: dict[str, object] = field(default_factory=dict)
    answer: dict[str, object] = field(default_factory=dict)
    refused: tuple[str, ...] = ()
    overridable: tuple[str, ...] = ()
    sent_at: float = 0.0
    folder: ManifestFolder | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandSucceeded(Event):
    """An operator's command ends with exit code 0. `run`: "" if there was nothing to do."""

    command: CommandAnswered
    plan: Plan
    run: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ControllerEvent(Event):
    """A controller process started, was killed, frozen or thawed, changed a verdict or reported a defect; or its store
    was restored.
    """

    what: str


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultSwitched(Event):
    """A fault began or ended."""

    fault: str
    on: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Published(Event):
    """A zone has new content. `by`: the controller that changed the zone, "" for anyone else.

    For a steered DNS name, `record_sets` holds the addresses that clients get, and `routed` holds the raw routing records.
    """

    zone: str
    record_sets: tuple[RecordSet, ...]
    routed: Mapping[str, RoutedName] = field(default_factory=dict)
    by: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServingChanged(Event):
    """A cluster began or ceased to serve its clients."""

    cluster: str
    serving: bool
