"""Works out which Prometheus is asked about which application, and asks it at a bounded rate."""

import asyncio
from collections.abc import Callable, Iterable, Mapping

from failover.health.traffic import reading_of
from failover.model.errors import Rejected, TargetError, Unavailable
from failover.model.ids import ApplicationName, ClusterName
from failover.model.policy import Policy
from failover.model.ports import Clock, MetricsReader
from failover.model.promql import age_query
from failover.model.traffic import Prometheus, QueryResults, Reading, RequestQueries, ResultSeries
from failover.model.values import value_type

QUERIES_PER_S, QUERIES_AT_ONCE = 30.0, 8
"""The limits of one controller for each source."""
PAUSE_MIN_S = 3 / QUERIES_PER_S
"""Between two applications, each of which takes three queries."""
DEADLINE_S = 8.0


@value_type
class MetricsQuestion:
    """One application at one source. `clusters`: each with the value of the source's cluster label."""

    application: ApplicationName
    queries: RequestQueries
    source: Prometheus
    clusters: tuple[tuple[ClusterName, str], ...]


Readings = Mapping[ClusterName, Reading]


def questions_of(policy: Policy) -> dict[Prometheus, list[MetricsQuestion]]:
    found: dict[Prometheus, list[MetricsQuestion]] = {}
    for application in policy.applications:
        if (queries := application.metrics) is None:
            continue
        sources: dict[Prometheus, list[tuple[ClusterName, str]]] = {}
        for entry in policy.fleet.clusters:
            if entry.prometheus is not None and entry.name in application.clusters:
                sources.setdefault(entry.prometheus, []).append((entry.name, entry.prometheus_value))
        for source, clusters in sources.items():
            found.setdefault(source, []).append(
                MetricsQuestion(
                    application=application.name, queries=queries, source=source, clusters=(*clusters,)
                )
            )
    return found


async def ask_in_turn(
    reader: MetricsReader,
    clock: Clock,
    questions: Iterable[MetricsQuestion],
    tell: Callable[[MetricsQuestion, Readings | TargetError], None],
    pause_s: Callable[[], float] = lambda: PAUSE_MIN_S,
) -> None:
    """Asks one source's questions, and tells each outcome as it arrives. A slow query takes only one of the places."""
    places = asyncio.Semaphore(QUERIES_AT_ONCE)

    async def ask_and_tell(question: MetricsQuestion) -> None:
        try:
            tell(question, await ask(reader, question))
        except TargetError as error:
            tell(question, error)
        finally:
            places.release()

    async with asyncio.TaskGroup() as group:
        for question in questions:
            await places.acquire()
            group.create_task(ask_and_tell(question))
            await clock.sleep(pause_s())


async def ask(reader: MetricsReader, question: MetricsQuestion) -> Readings:
    """Raises TargetError."""
    source, queries = question.source, question.queries

    async def run(field: str, query: str) -> tuple[ResultSeries, ...]:
        try:
            return await reader.query(source, query)
        except Rejected as error:
            raise Rejected(f"`{field}`: {error}") from None

    try:
        async with asyncio.timeout(DEADLINE_S):
            results = QueryResults(
                failed=await run("failedRequests", queries.failed),
                total=await run("allRequests", queries.total),
                ages_s=await _ages(reader, source, queries.total),
            )
    except TimeoutError:
        raise Unavailable(f"Prometheus does not answer within {DEADLINE_S:g} s") from None
    return {
        name: reading_of(results, queries, source.cluster_label, value) for name, value in question.clusters
    }


async def _ages(reader: MetricsReader, source: Prometheus, query: str) -> tuple[ResultSeries, ...] | None:
    text = age_query(query, source.cluster_label)
    try:
        return await reader.query(source, text) if text else None
    except Rejected as error:
        raise Rejected(f"the age of the samples of `allRequests` cannot be read: {error}") from None
