"""Asks the clusters whether the Jobs of applications' own steps could be created, and remembers the answers."""

import asyncio
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from itertools import groupby
from math import inf

from failover.controller.ports import Ports
from failover.controller.state.observed import ObservedFleet
from failover.forecast.team_steps import UNCHECKED_TEMPLATE, TemplateCheck, TemplatePlace
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.policy import Policy

CHECK_EVERY_S, RECHECK_S = 120.0, 15.0
"""A check takes four requests. One that found an obstacle, or got no answer, is repeated sooner."""
ANSWER_TIMEOUT_S, COMMAND_PATIENCE_S = 10.0, 2.0
CHECKS_AT_ONCE = 4
"""In each cluster."""
TIMED_OUT = TemplateCheck(unread="the cluster did not answer in time")


def template_places(policy: Policy) -> Iterator[TemplatePlace]:
    """Each of an application's clusters may become a source or a target."""
    for application in policy.applications:
        for cluster in application.clusters if application.steps_in(None) else ():
            yield from (
                (application.name, cluster, template) for template in application.step_templates_at(cluster)
            )


class StepTemplates:
    """`checks`: the latest answers for the active policy."""

    def __init__(self, ports: Ports, observed: ObservedFleet) -> None:
        self._ports, self._observed = ports, observed
        self.checks: Mapping[TemplatePlace, TemplateCheck] = {}
        self._due_mono: dict[TemplatePlace, float] = {}

    def due(self, policy: Policy) -> list[TemplatePlace]:
        """A place that a policy change has added is due at once."""
        now = self._ports.clock.now().mono
        return [place for place in template_places(policy) if now >= self._due_mono.get(place, -inf)]

    async def refresh(self, policy: Policy, only: Collection[TemplatePlace] | None = None) -> None:
        """Checks the templates of the active policy, or `only` some."""
        places = list(template_places(policy))
        answers = await self._ask(places if only is None else only)
        now, checks = self._ports.clock.now().mono, {}
        for place in places:
            last = self.checks.get(place, UNCHECKED_TEMPLATE)
            answer = answers.get(place, last)
            # Only an answer ends an obstacle.
            checks[place] = last if answer.unread and last.obstacle else answer
            if place in answers:
                self._due_mono[place] = now + (CHECK_EVERY_S if answer == TemplateCheck() else RECHECK_S)
        self.checks = checks
        self._due_mono = {place: at for place, at in self._due_mono.items() if place in checks}

    async def refresh_briefly(self, policy: Policy) -> None:
        """For a command that moves clients. If a cluster is slow, the last answers stay."""
        if any(template_places(policy)):
            with suppress(TimeoutError):
                async with asyncio.timeout(COMMAND_PATIENCE_S):
                    await self.refresh(policy)

    async def under(self, proposed: Policy, active: Policy) -> Mapping[TemplatePlace, TemplateCheck]:
        """The checks for a proposed policy. A viewer may send one, so only namespaces in use are asked."""
        in_use = {(cluster, template.namespace) for _, cluster, template in template_places(active)}
        for application in active.applications:
            for entry in application.entries:
                in_use.update((rule.cluster, entry.ref.namespace) for rule in entry.placement)
        places = list(template_places(proposed))
        foreign = TemplateCheck(unread="the active policy does not use its template's namespace there")
        asked = [place for place in places if (place[1], place[2].namespace) in in_use]
        return dict.fromkeys(places, foreign) | await self._ask(asked)

    async def _ask(self, places: Collection[TemplatePlace]) -> dict[TemplatePlace, TemplateCheck]:
        answers: dict[TemplatePlace, TemplateCheck] = {}

        async def ask_in_turn(cluster: ClusterName, waiting: Iterator[TemplatePlace]) -> None:
            for place in waiting:
                answers[place] = await self._ask_cluster(cluster, place)
                if answers[place] is TIMED_OUT:  # each further question would take as long
                    answers.update(dict.fromkeys(waiting, TIMED_OUT))

        by_cluster = groupby(sorted(places, key=lambda place: place[1]), key=lambda place: place[1])
        queues = {cluster: iter(list(own)) for cluster, own in by_cluster}
        await asyncio.gather(
            *(ask_in_turn(*queue) for queue in queues.items() for _ in range(CHECKS_AT_ONCE))
        )
        return answers

    async def _ask_cluster(self, cluster: ClusterName, place: TemplatePlace) -> TemplateCheck:
        application, _, template = place
        port, observed = self._ports.clusters.get(cluster), self._observed
        if port is None or not observed.reads(cluster) or cluster in observed.identity_mismatches:
            return TemplateCheck(unread="the cluster cannot be read")
        try:
            async with asyncio.timeout(ANSWER_TIMEOUT_S):
                return TemplateCheck(obstacle=await port.step_obstacle(application, template))
        except TimeoutError:
            return TIMED_OUT
        except TargetError as error:
            return TemplateCheck(unread=str(error).removeprefix(f"{cluster}: "))
