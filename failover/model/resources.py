"""Resources of replicas and nodes: CPU, memory, pods and extended resources, and how many replicas fit."""

from collections.abc import Iterator, Mapping, Sequence

from failover.model.values import value_type

CPU, MEMORY, PODS = "cpu", "memory", "pods"
"""Names of the resources that every cluster has; any other name is an extended one, such as `nvidia.com/gpu`."""


@value_type
class Resources:
    """CPU in millicores, memory in bytes, number of pods; `extended`: (name, whole units), by name."""

    cpu_m: int = 0
    memory: int = 0
    pods: int = 1
    extended: tuple[tuple[str, int], ...] = ()

    def amounts(self) -> Iterator[tuple[str, int]]:
        """(name, amount) of every resource."""
        yield CPU, self.cpu_m
        yield MEMORY, self.memory
        yield PODS, self.pods
        yield from self.extended

    def by_name(self) -> dict[str, int]:
        """Amounts by name."""
        return {CPU: self.cpu_m, MEMORY: self.memory, PODS: self.pods, **dict(self.extended)}

    @classmethod
    def of(cls, amounts: Mapping[str, int]) -> Resources:
        """From amounts by name; missing names count as 0."""
        extended = [item for item in amounts.items() if item[0] not in (CPU, MEMORY, PODS)]
        return cls(
            cpu_m=amounts.get(CPU, 0),
            memory=amounts.get(MEMORY, 0),
            pods=amounts.get(PODS, 0),
            extended=tuple(sorted(extended)),
        )

    @property
    def asks_for_nothing(self) -> bool:
        """It requests no CPU, memory or extended resource, so the number that fits is unknown."""
        return not self.cpu_m and not self.memory and not any(amount for _, amount in self.extended)


ONE_POD = Resources()
"""What a replica takes that requests nothing: a place among the pods of a node."""
NOTHING = Resources(pods=0)


def replicas_that_fit(free: Resources, requests: Resources) -> int:
    """Replicas of `requests` that one node's free resources hold."""
    limits = [free.pods // max(1, requests.pods)]
    if requests.cpu_m > 0:
        limits.append(free.cpu_m // requests.cpu_m)
    if requests.memory > 0:
        limits.append(free.memory // requests.memory)
    if requests.extended:
        there = dict(free.extended)
        limits += [there.get(name, 0) // amount for name, amount in requests.extended if amount > 0]
    return max(0, min(limits))


def first_fit(
    free: Sequence[Resources], requests: Resources, replicas: int, *, apart: bool = False
) -> Iterator[tuple[int, int]]:
    """Yield (index in `free`, replicas placed there), node by node, until all are placed or no node has capacity.

    `apart`: at most one replica per node.
    """
    for index, capacity in enumerate(free):
        if replicas <= 0:
            return
        if number := min(replicas, replicas_that_fit(capacity, requests), 1 if apart else replicas):
            yield index, number
            replicas -= number


def minus(free: Resources, requests: Resources, number: int) -> Resources:
    """Resources left after placing `number` replicas; never below 0."""
    taken = dict(requests.extended)
    return Resources(
        cpu_m=max(0, free.cpu_m - requests.cpu_m * number),
        memory=max(0, free.memory - requests.memory * number),
        pods=max(0, free.pods - max(1, requests.pods) * number),
        extended=tuple((name, max(0, amount - taken.get(name, 0) * number)) for name, amount in free.extended)
        if taken
        else free.extended,
    )


def total(parts: tuple[Resources, ...] | list[Resources]) -> Resources:
    """The sum; NOTHING for an empty input."""
    amounts: dict[str, int] = {}
    for part in parts:
        for name, amount in part.amounts():
            amounts[name] = amounts.get(name, 0) + amount
    return Resources.of(amounts)
