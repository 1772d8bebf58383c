"""Defines what a simulation reports: violations of invariants, each in one of three severity classes (`Harm`).

Invariants are the product's numbered guarantees, such as I44. Two kinds of checker find violations. An "oracle" watches the
simulation's events for one invariant; its label is that number and its class name, such as "I10 OneWriter". The "judge" looks
only at what clients and operators experienced, such as failed requests and pages.
"""

from dataclasses import dataclass
from enum import StrEnum


class Harm(StrEnum):
    """The severity class of a finding, worst first."""

    DATA = "data-at-risk"
    """An acknowledged write is lost without warning, two writers run without anyone's consent, or an unmanaged object is deleted."""
    CLIENTS = "clients-harmed-or-people-misled"
    """A controller's change harms clients, clients fail without a page, an `OK` or `done` is untrue, or a page is needless or
    never ends.
    """
    LESSER = "lesser"
    """Everything else, such as a spare replica or a page that is seconds late."""

    @property
    def words(self) -> str:
        return self.value.replace("-", " ")


_DATA_RISK_ORACLES = (
    "I10 OneWriter", "I14", "I27", "I31", "I34", "I36", "I37 DebtsWhileWanted", "I41", "I47", "I48", "I49", "I50", "I52", "I53",
    "I57", "I58", "I65", "I66", "I68", "I69", "I70",
)  # fmt: skip
_CLIENT_HARM_ORACLES = (
    "I4 NeverEvacuateWhatServes", "I9 CapacityFloor", "I10", "I11 NewAddressesServe", "I13", "I17", "I21 UnfinishedIsNotFinished",
    "I26 HomeIsRestored", "I39", "I40", "I42", "I44 DatabaseIsWhole", "I45", "I51", "I54", "I55",
    "I59", "I60", "I61", "I67", "I11 NotLeftStopped", "liveness",
)  # fmt: skip
HARM_OF_ORACLES = dict.fromkeys(_CLIENT_HARM_ORACLES, Harm.CLIENTS) | dict.fromkeys(
    _DATA_RISK_ORACLES, Harm.DATA
)
"""The severity class by oracle label or invariant.

Unlisted oracles check procedural rules: if breaking such a rule hurts a client, the judge reports that separately.
"""


def harm_of(invariant: str, label: str = "") -> Harm:
    """The severity class of an oracle's findings."""
    return HARM_OF_ORACLES.get(label) or HARM_OF_ORACLES.get(invariant, Harm.LESSER)


@dataclass(frozen=True, slots=True, kw_only=True)
class Violation:
    """An invariant that did not hold. `check`: the oracle's label, or the judge's rule, such as `unpaged`."""

    invariant: str
    at: float
    sentence: str
    check: str = ""
    rated: Harm | None = None
    """The severity class that the judge assigned to this finding. None for an oracle's finding."""

    @property
    def harm(self) -> Harm:
        return self.rated or harm_of(self.invariant, self.check)

    def __str__(self) -> str:
        return f"{self.invariant} at {self.at:.2f} s: {self.sentence}"


def worst_first(violations: list[Violation]) -> list[Violation]:
    """The violations by class, and within a class in the order in which they were found."""
    return sorted(violations, key=lambda one: list(Harm).index(one.harm))
