"""Chooses the failure domain that a drill exercises next, and the applications and databases that take part."""

from collections.abc import Collection, Iterator, Mapping
from datetime import datetime

from failover.execution.drills.fold import DrillHistory
from failover.execution.drills.team_steps import why_steps_exclude
from failover.model.databases import part_name
from failover.model.drills import Drill, DrillBegan, UntestedApplication
from failover.model.ids import ApplicationName, DatabaseName, Domain
from failover.model.plan import Plan
from failover.model.policy import Policy
from failover.model.replication import DatabaseState
from failover.model.text import join_abbreviated


def next_domain(drill: Drill, history: DrillHistory) -> str:
    """The next domain in the rotation. A refused or missed drill does not advance the rotation."""
    played = (
        one.began.domain
        for one in reversed(history.of(drill.name))
        if one.outcome is None or one.outcome.played
    )
    last = next((one for one in played if one in drill.domains), drill.domains[-1])
    return drill.domains[(drill.domains.index(last) + 1) % len(drill.domains)]


def first_entry_for(drill: Drill, domain: str, policy: Policy, at: datetime, head: int) -> DrillBegan:
    """Build a drill's first journal entry. `head`: the journal's latest sequence number, which makes the id unique."""
    return DrillBegan(
        id=f"{drill.name}-{at:%Y%m%d-%H%M}-{head + 1}",
        drill=drill,
        fleet=policy.fleet.name,
        domain=domain,
        actor="",
        generation=policy.generation,
    )


def drill_participants(
    drill: Drill, actor: str, domain: Domain, policy: Policy, databases: Mapping[DatabaseName, DatabaseState]
) -> tuple[tuple[ApplicationName, ...], tuple[str, ...]]:
    """The applications and databases that the drill moves, and messages about those that stay in the domain."""
    inside = {one.name for one in policy.fleet.clusters_in(domain)}
    asked = [one for one in policy.applications if not drill.applications or one.name in drill.applications]
    stays, held = [], set[ApplicationName]()
    for name, state in databases.items():
        if name not in drill.databases and state.writer in inside:
            beside = [one.name for one in policy.applications if one.beside == name]
            held |= set(beside)
            if not drill.applications or any(one in asked for one in policy.applications_of(name)):
                stays.append(
                    f"database {name} stayed in {state.writer}"
                    + f", and {join_abbreviated(beside)} stayed with the database, as the policy's `beside` setting requires"
                    * bool(beside)
                )
    moves = []
    for application in asked:
        if application.name in held or inside.isdisjoint(application.clusters):
            continue
        if reason := why_steps_exclude(application, drill, actor):
            stays.append(f"{application.name} stayed, because {reason}")
        else:
            moves.append(application.name)
    return (*moves, *map(part_name, drill.databases)), tuple(stays)


def untested_applications(
    began: DrillBegan, drain: Plan, policy: Policy, still_there: Collection[str]
) -> Iterator[UntestedApplication]:
    """The applications that the drain left alone, of those that are `still_there`: they have replicas in the drilled domain."""
    moved = {step.application for step in drain.steps}.intersection(began.moves)
    for application in policy.applications:
        if application.name in moved or application.name not in still_there:
            continue
        if began.drill.applications and application.name not in began.drill.applications:
            reason = "the drill's `applications` do not list it"
        elif excluded := why_steps_exclude(application, began.drill, began.actor):
            reason = excluded
        elif application.beside and application.name not in began.moves:
            reason = (
                f"it stayed beside database {application.beside}, which the drill's `databases` do not list"
            )
        else:
            reason = "the drill changed neither its replicas nor its DNS records"
        yield UntestedApplication(application=application.name, rto_s=application.rto_s, reason=reason)
