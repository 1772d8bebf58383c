"""The reference operator, who runs a copy of the fleet's replicas and DNS names under the same faults.

Requests that fail in the fleet and not in the copy were avoidable. The operator knows only what the vantages report, and takes
`REACTION_S` to act on it. `circumstances.py` reads its inputs from the simulated world. Times are seconds since the first input.
"""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from typing import NamedTuple

from failover.lab.simulation.behaviour import PLAIN_BEHAVIOUR, Behaviour
from failover.lab.simulation.lost_requests import Resolvers
from failover.model.members import Routing

from .record import FOREIGN, NO_ADDRESS, ServedPlace, failures_of, strained

REACTION_S = 15
KEEPS_SPARES_S = 120
"""Added replicas stay this long after they were last needed, or for one TTL if others may have been shed for them."""
WORSE = 0.03
"""A cluster's replicas are replaced if it fails this much more of its requests than the best cluster."""
GAIN = 0.002
"""A smaller share of the requests is not worth a change."""

AnswerShares = Mapping[str, float]


class ClusterLimits(NamedTuple):
    """`fits`: the replicas that its nodes hold. `admits`: up to how many it starts new ones. `starts`: whether pods get ready."""

    reachable: bool
    fits: int
    admits: int
    start_s: float
    starts: bool = True


class PlaceFacts(NamedTuple):
    """One application in one cluster.

    * `answers`: the share of requests that succeed, given enough replicas. `reported`: what the vantages say; None if unknown.
    * `usual`, `most`: its initial replicas, and the most that the placement allows.
    * `listed`: whether the policy lists it for the DNS name. `withheld`: whether the DNS provider's health check fails.
    """

    answers: float
    reported: float | None
    usual: int
    most: int
    listed: bool = True
    withheld: bool = False
    writes: bool = True


class ApplicationFacts(NamedTuple):
    """`demand`: in replicas at their usual load. `shares`: where its clients usually go. `routing`: None for plain records."""

    places: Mapping[str, PlaceFacts]
    demand: float
    shares: AnswerShares
    routing: Routing | None = None
    sheds: bool = False


class Circumstances(NamedTuple):
    """The fleet's faults and limits. `applications`: the most important first. `lags_s`: of each name server that answers."""

    clusters: Mapping[str, ClusterLimits]
    applications: Mapping[str, ApplicationFacts]
    headroom: float
    zone_takes_changes: bool = True
    lags_s: tuple[int, ...] = (0,)


class CopiedApplication:
    """One application of the copy. `pods`: by cluster, when each gets ready. `published`: the DNS answer of each second."""

    def __init__(self, facts: ApplicationFacts, ttl_s: int) -> None:
        self.pods = {name: [0] * one.usual for name, one in facts.places.items()}
        self.ready = {name: one.usual for name, one in facts.places.items()}
        self.believed = dict.fromkeys(facts.places, 1.0)
        self.needed_until = dict.fromkeys(facts.places, 0.0)
        self.keeps_spares_s = ttl_s if facts.sheds else KEEPS_SPARES_S
        self.surprised_until = 0
        self.left_unseen: dict[str, int] = {}
        """The replicas that are left in each cluster where the operator has not seen a loss."""
        self.answer = facts.shares
        self.published: list[AnswerShares] = []
        self.served: dict[str, ServedPlace] = {}
        self.resolvers = Resolvers[str](ttl_s)


class ReferenceOperator:
    """Call `pass_second` each second. To save CPU, it decides only in seconds in which something has changed or is due."""

    def __init__(
        self, first: Circumstances, ttl_s: Mapping[str, int], behaviour: Behaviour = PLAIN_BEHAVIOUR
    ) -> None:
        self._strains = {name: behaviour.new_strain() for name in first.applications}
        self._copies = {name: CopiedApplication(one, ttl_s[name]) for name, one in first.applications.items()}
        self._lately = deque([first], maxlen=REACTION_S + 1)
        self._facts, self._now, self._due = first, 0, {0}

    def lose_replicas(self, application: str, cluster: str, left: int, *, seen: bool = True) -> None:
        """Somebody else, or a lost node, leaves at most `left` replicas. Call it again once an unseen loss shows."""
        copy = self._copies[application]
        left = min(left, copy.left_unseen.pop(cluster, left))
        if not seen:
            copy.left_unseen[cluster] = left
            self._due.add(self._now)
        elif len(copy.pods[cluster]) > left:
            del copy.pods[cluster][left:]
            if copy.surprised_until < self._now:
                copy.surprised_until = self._now + REACTION_S
            self._due |= {self._now, copy.surprised_until}

    def pass_second(self, facts: Circumstances) -> dict[str, float]:
        """Return the share of each application's requests that fail in the copy."""
        if facts is not self._facts and facts != self._facts:
            self._due |= {self._now, self._now + REACTION_S}
        self._facts = facts
        self._lately.append(facts)
        if self._now in self._due:
            self._act()
            self._due.remove(self._now)
        self._now += 1
        return {name: self._failing(name) for name in self._copies}

    def _act(self) -> None:
        for cluster, limits in self._facts.clusters.items():
            for name, copy in reversed(self._copies.items()):
                if (evicted := self._placed(cluster) - limits.fits) > 0:
                    self.lose_replicas(name, cluster, max(0, len(copy.pods[cluster]) - evicted))
        for name, copy in self._copies.items():
            self._believe(name)
            aware = copy.surprised_until <= self._now
            if aware:
                self._scale(name)
            for cluster, pods in copy.pods.items():
                due = sum(at <= self._now for at in pods)
                starts = self._facts.clusters[cluster].starts
                copy.ready[cluster] = due if starts else min(due, copy.ready[cluster])
            if aware and self._facts.zone_takes_changes:
                self._publish(name)
            true = {cluster: one.answers for cluster, one in self._facts.applications[name].places.items()}
            left = {one: min(count, copy.ready[one]) for one, count in copy.left_unseen.items()}
            copy.served = self._served(name, true, copy.ready | left)

    def _believe(self, name: str) -> None:
        """Believe a failure that is reported now and was `REACTION_S` ago, and a recovery that has lasted that long."""
        believed = self._copies[name].believed
        for cluster, before in believed.items():
            if self._facts.applications[name].places[cluster].reported not in (None, before):
                reports = (one.applications[name].places[cluster].reported for one in self._lately)
                known = [before if one is None else one for one in reports]
                believed[cluster] = min(max(before, min(known)), max(known[0], known[-1]))

    def _placed(self, cluster: str) -> int:
        return sum(len(one.pods[cluster]) for one in self._copies.values())

    def _lesser_pods(self, name: str, cluster: str) -> list[list[int]]:
        """The pods of each application from which this one may take capacity."""
        lesser = list(self._copies.values())[list(self._copies).index(name) + 1 :]
        return [one.pods[cluster] for one in lesser if self._facts.applications[name].sheds]

    def _most(self, name: str, cluster: str, *, shedding: bool) -> int:
        """The most replicas that the application can have there. Shedding leaves the others one replica each."""
        limits, has = self._facts.clusters[cluster], len(self._copies[name].pods[cluster])
        free = limits.admits - self._placed(cluster)
        free += sum(len(pods[1:]) for pods in self._lesser_pods(name, cluster)) if shedding else 0
        allowed = self._facts.applications[name].places[cluster].most
        return max(has, min(allowed, has + free)) if limits.reachable and limits.starts else has

    def _needed(self, name: str) -> dict[str, int]:
        """Replace the replicas of failing clusters evenly. Add more while no DNS answer spares the others an overload."""
        facts, believed = self._facts.applications[name], self._copies[name].believed
        usable = {one: believed[one] for one, place in facts.places.items() if place.listed and place.writes}
        good = {one: 1.0 for one, share in usable.items() if share > max(0.0, max(usable.values()) - WORSE)}
        roomy = {one: self._most(name, one, shedding=False) for one in facts.places}
        crowded = {one: self._most(name, one, shedding=True) for one in good}
        needed = {one: min(place.usual, roomy[one]) for one, place in facts.places.items()}
        while True:
            lacking = sum(needed[one] for one in good) < facts.demand
            able = [one for one in good if needed[one] < min(facts.demand, roomy[one])]
            able = able or [one for one in good if lacking and needed[one] < crowded[one]]
            if not able or (not lacking and _best_answer(facts, self._served(name, good, needed))[0] < GAIN):
                return needed
            needed[min(able, key=needed.__getitem__)] += 1

    def _scale(self, name: str) -> None:
        copy = self._copies[name]
        for cluster, needed in self._needed(name).items():
            pods, limits = copy.pods[cluster], self._facts.clusters[cluster]
            if needed < len(pods):
                until = copy.needed_until[cluster] = int(
                    min(copy.needed_until[cluster], self._now + copy.keeps_spares_s)
                )
                if until > self._now:
                    self._due.add(until)
                elif limits.reachable and self._facts.zone_takes_changes:
                    del pods[needed:]
                continue
            copy.needed_until[cluster] = float("inf")
            if needed > len(pods):
                pods += [self._now + round(limits.start_s)] * (needed - len(pods))
                self._due.add(pods[-1])
                for others in self._lesser_pods(name, cluster):
                    del others[max(1, len(others) + limits.admits - self._placed(cluster)) :]

    def _publish(self, name: str) -> None:
        """Choose the DNS answer. A cluster that the policy has dropped stays only while clients need it."""
        copy, facts = self._copies[name], self._facts.applications[name]
        served = self._served(name, copy.believed, copy.ready)
        listed = {one: served[one] for one, place in facts.places.items() if place.listed}
        failing, answer = _best_answer(facts, listed)
        if dropped := {one: served[one] for one in served if one in copy.answer and one not in listed}:
            least, wider = _best_answer(facts, listed | dropped)
            answer = wider if least < failing - GAIN else answer
        copy.answer = answer

    def _served(
        self, name: str, answers: AnswerShares, replicas: Mapping[str, int]
    ) -> dict[str, ServedPlace]:
        facts = self._facts.applications[name]
        each = self._facts.headroom / facts.demand if facts.demand else 1.0
        return {
            one: ServedPlace(share, each * replicas[one], facts.places[one].writes)
            for one, share in answers.items()
        }

    def _failing(self, name: str) -> float:
        copy, facts = self._copies[name], self._facts.applications[name]
        copy.published.append(copy.answer)
        given = _mean([copy.published[max(0, self._now - 1 - lag_s)] for lag_s in self._facts.lags_s])
        if facts.routing is not None:
            withheld = {one for one, place in facts.places.items() if place.withheld or not copy.ready[one]}
            if not withheld.isdisjoint(given):
                others = {one: 1.0 for one in facts.places if one not in withheld}
                given = _scaled({one: given[one] for one in given if one not in withheld} or others or given)
        clients = copy.resolvers.ask(given)
        return sum(failures_of(clients, strained(self._strains[name], clients, copy.served)))


def _scaled(weights: AnswerShares, total: float = 1.0) -> dict[str, float]:
    factor = total / sum(weights.values())
    return {name: weight * factor for name, weight in weights.items()}


def _mean(answers: Sequence[AnswerShares]) -> AnswerShares:
    if len(answers) < 2:
        return answers[0] if answers else {NO_ADDRESS: 1.0}
    return _scaled({name: sum(one.get(name, 0.0) for one in answers) for given in answers for name in given})


def _possible_answers(facts: ApplicationFacts, served: Mapping[str, ServedPlace]) -> Iterator[AnswerShares]:
    """The usual answer, then every choice of clusters. Weights follow the replicas, and foreign records keep their share."""
    yield facts.shares
    foreign = facts.shares.get(FOREIGN, 0.0)
    running = [name for name, one in served.items() if one.carries]
    for size in range(1 if facts.routing is Routing.FAILOVER else len(running), 0, -1):
        for names in combinations(running, size):
            weights = {
                one: served[one].carries if facts.routing is Routing.WEIGHTED else 1.0 for one in names
            }
            if foreign and facts.routing is Routing.LATENCY:
                yield _scaled({**weights, FOREIGN: 1.0})
            else:
                yield _scaled(weights, 1.0 - foreign) | ({FOREIGN: foreign} if foreign else {})


def _best_answer(facts: ApplicationFacts, served: Mapping[str, ServedPlace]) -> tuple[float, AnswerShares]:
    """The least share of failing requests, and the first answer that reaches it."""
    best = float("inf"), facts.shares
    for answer in _possible_answers(facts, served):
        if (failing := sum(failures_of(answer, served))) < best[0] - GAIN:
            best = failing, answer
            if failing < GAIN:
                break
    return best
