"""The simulation's checkers, called "oracles". Each checks one numbered invariant, a guarantee of the product, on every event.

Oracles compare against the simulated fleet's actual state. To add one, subclass `Oracle`, name its invariant, and put it into
the tuple at the end of its module. Also add a mutant, a deliberate bug that the oracle catches (`tests/simulation/mutants`), to
show that the oracle works.
"""

from failover.lab.simulation.findings import Violation

from .adaptive import ADAPTIVE, DatabasesWaitAsBefore
from .base import Oracle
from .baseline import BASELINE_ORACLES
from .blast_radius import RADIUS, OneWriter
from .cron_jobs import DueOnce
from .databases import DATABASES
from .desired_state import DESIRED_STATE_ORACLES
from .dns import DNS
from .drills import DrillsEndAtHome
from .evidence import EVIDENCE
from .execution import EXECUTION
from .failing_checks import NoClientsToFailingClusters
from .freeze_and_warm_up import FREEZE_AND_WARM_UP
from .intermittent import INTERMITTENT
from .objects import OBJECTS
from .offers import OffersWork
from .pages import PagesArrive
from .people import PEOPLE
from .planned import PLANNED
from .preparation import PREPARATION
from .results import RESULTS
from .routing_records import ROUTING_RECORD_ORACLES
from .team_steps import TEAM_STEPS
from .timetable import TimetableIsKept
from .together import TOGETHER
from .true_pages import TRUE_PAGES, PagesAreTrue
from .volumes import VOLUMES

ORACLES: tuple[type[Oracle], ...] = (
    *EVIDENCE,
    *INTERMITTENT,
    *FREEZE_AND_WARM_UP,
    *RADIUS,
    *PLANNED,
    *PREPARATION,
    *DNS,
    *ADAPTIVE,
    NoClientsToFailingClusters,
    *ROUTING_RECORD_ORACLES,
    *EXECUTION,
    *PEOPLE,
    *OBJECTS,
    DueOnce,
    *TOGETHER,
    *RESULTS,
    *DESIRED_STATE_ORACLES,
    *BASELINE_ORACLES,
    PagesArrive,
    *TRUE_PAGES,
    OffersWork,
    TimetableIsKept,
    DrillsEndAtHome,
    *TEAM_STEPS,
)

DATABASE_ORACLES: tuple[type[Oracle], ...] = (
    *EVIDENCE,
    *FREEZE_AND_WARM_UP,
    *DNS,
    *ADAPTIVE,
    NoClientsToFailingClusters,
    *EXECUTION,
    *DATABASES,
    DatabasesWaitAsBefore,
    PagesArrive,
    PagesAreTrue,
    OffersWork,
    DrillsEndAtHome,
)
"""The oracles for simulations with a database. The other oracles assume that every cluster may have replicas and traffic."""
VOLUME_ORACLES: tuple[type[Oracle], ...] = (
    *VOLUMES,
    *EVIDENCE,
    *FREEZE_AND_WARM_UP,
    *DNS,
    *ADAPTIVE,
    NoClientsToFailingClusters,
    *EXECUTION,
    OneWriter,
    PagesArrive,
    PagesAreTrue,
    OffersWork,
)
"""The oracles for simulations with volumes, in which `shop` runs in one cluster."""

__all__ = ["DATABASE_ORACLES", "ORACLES", "VOLUME_ORACLES", "Oracle", "Violation"]
