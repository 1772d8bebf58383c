"""Rules that decide, after a simulation, whether clients were harmed, data was at risk, or operators were misled.

Together they are called the "judge". Each rule reads a `JudgeRecord`, the second-by-second record of the fleet, and yields
findings, for example "requests failed for 90 s and nobody was paged". A finding names the numbered invariant that it violates,
such as I43. docs/development/simulation.md lists the rules.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence

from failover.lab.simulation.findings import Harm, Violation

from .record import BeforeAndAfter, Failures, JudgeRecord, Mandate, Second, WorkloadCounts

FAILING_SHARE = 0.05
"""Clients count as failing once this share of an application's requests fails."""
ROUNDING = 0.01
DETECTION_S = 75
"""Seconds allowed for detection: a confirmed verdict or a minute of failed checks, plus one evaluation of the conditions."""
SECONDS_LATE_S = 15
"""A page that is late by no more than this is a lesser finding."""
GAP_S, GAP_IN_OUTAGE_S, GAPS_WITHIN_S, OUTAGE_WITHIN_S = 60, 15, 120, 60
"""The numbers of the shipped alert `FailoverNoActingController`."""
HARM_S = 10
REMEDY_S = 60
"""How long automation that is free to act may leave avoidable failures alone. A remedy that needs new pods also gets their start."""
SCRAPE_S = 15
"""Prometheus may miss a condition that lasts less than one scrape interval."""
IN_FLIGHT_S = 5.0
"""A request that was sent during a fault is reported as failed up to a timeout after its end, and may begin a page then."""
AFTERMATH_S = 60.0
"""How long a fault that is over at once, such as a crash, may justify a page."""
ANSWERED_S = 20.0
"""A page that ends within this many seconds of a person's command counts as necessary."""

JudgeRule = Callable[[JudgeRecord], Iterable[Violation]]


def _finding(invariant: str, rule: str, harm: Harm, at: float, sentence: str) -> Violation:
    return Violation(invariant=invariant, check=rule, rated=harm, at=at, sentence=sentence)


def stretches(flags: Iterable[bool]) -> Iterator[range]:
    """The indexes of each unbroken stretch of True."""
    begun = None
    for index, flag in enumerate([*flags, False]):
        if flag and begun is None:
            begun = index
        elif not flag and begun is not None:
            yield range(begun, index)
            begun = None


def _fails(second: Second, application: str) -> bool:
    return sum(second.failures[application]) >= FAILING_SHARE


def no_leader_alert(seconds: Sequence[Second]) -> Iterator[bool]:
    """For each second: whether `FailoverNoActingController` fires, or yields to a `FailoverPage` that does."""
    absent = [one.word is None and not one.leader_known for one in seconds]
    for end, is_absent in enumerate(absent, 1):
        gaps_s = sum(absent[max(0, end - GAPS_WITHIN_S) : end]) if is_absent else 0
        yield gaps_s > GAP_S or (
            gaps_s > GAP_IN_OUTAGE_S
            and any(one.outage_suspected for one in seconds[max(0, end - OUTAGE_WITHIN_S) : end])
        )


def _paged(seconds: Sequence[Second]) -> list[bool]:
    """For each second: whether a page is open at a receiver, or a shipped alert rule of severity `page` fires."""
    alerts = zip(seconds, no_leader_alert(seconds), strict=True)
    return [bool(one.pages or one.received) or fires for one, fires in alerts]


def _describe(seconds: Sequence[Second], application: str) -> str:
    """For example: `17% of the requests of shop fail (too few replicas) for 90 s, and status shows OK`."""
    shares = [
        sum(column) / len(seconds)
        for column in zip(*(one.failures[application] for one in seconds), strict=True)
    ]
    cause = Failures._fields[shares.index(max(shares))].replace("_", " ")
    word = Counter(one.word for one in seconds).most_common(1)[0][0] or "no leader"
    return f"{sum(shares):.0%} of the requests of {application} fail ({cause}) for {len(seconds)} s, and status shows {word}"


def _stretches_past_detection(
    record: JudgeRecord, flags: Iterable[bool]
) -> Iterator[tuple[Harm, list[Second]]]:
    """Yield (severity, snapshots) for each period in which `flags` stays true for longer than `DETECTION_S`."""
    for stretch in stretches(flags):
        if len(stretch) > DETECTION_S:
            barely = len(stretch) <= DETECTION_S + SECONDS_LATE_S and stretch.stop < len(record.seconds)
            yield Harm.LESSER if barely else Harm.CLIENTS, record.seconds[stretch.start : stretch.stop]


def unpaged(record: JudgeRecord) -> Iterator[Violation]:
    """Report periods in which clients fail, or the database has two primaries, and nobody is paged."""
    quiet = [(one, not paged) for one, paged in zip(record.seconds, _paged(record.seconds), strict=True)]
    for application in record.ttl_s:
        for harm, seconds in _stretches_past_detection(
            record, (silent and _fails(one, application) for one, silent in quiet)
        ):
            sentence = f"no page fires while {_describe(seconds, application)}"
            yield _finding("I43", "unpaged", harm, seconds[0].at, sentence)
    for harm, seconds in _stretches_past_detection(
        record, (silent and len(one.writers) > 1 for one, silent in quiet)
    ):
        sentence = (
            "nobody is paged, although the database members in "
            f"{' and '.join(seconds[0].writers)} accept writes at the same time for "
            f"{len(seconds)} s"
        )
        yield _finding("I43", "unpaged", harm, seconds[0].at, sentence)


def untrue_ok(record: JudgeRecord) -> Iterator[Violation]:
    """Report periods in which `status` says OK while clients fail."""
    for application in record.ttl_s:
        untrue = (one.word == "OK" and _fails(one, application) for one in record.seconds)
        for harm, seconds in _stretches_past_detection(record, untrue):
            yield _finding("I43", "untrue-ok", harm, seconds[0].at, _describe(seconds, application))


def harmful_change(record: JudgeRecord) -> Iterator[Violation]:
    """Report changes by the controller that make more requests fail for at least `HARM_S`. Each run is reported once."""
    times, reported = [one.at for one in record.seconds], set()
    for change in record.changes:
        if change.after - change.before < FAILING_SHARE or change.accepted or change.run in reported:
            continue
        since = record.seconds[bisect_left(times, change.at) :]
        worse = (sum(one.failures[change.application]) >= change.before + FAILING_SHARE for one in since)
        stretch = next(stretches(worse), range(0))
        if len(stretch) >= HARM_S and stretch.start <= record.ttl_s[change.application] + 2:
            reported.add(change.run)
            sentence = (
                f"run {change.run} harms clients by changing {change.what}: failed requests of application "
                f"{change.application} rise from {change.before:.0%} to {change.after:.0%}, for {len(stretch)} s"
            )
            yield _finding("I56", "harm", Harm.CLIENTS, change.at, sentence)


def _mandate(second: Second, application: str) -> Mandate:
    return second.mandates[application] if second.mandates else Mandate()


def _shed_needlessly(second: Second, application: str) -> float:
    return (second.shed_needlessly or {}).get(application, 0.0)


def _first_lasting(record: JudgeRecord, shares: Sequence[float], limit_s: float) -> tuple[float, str] | None:
    """The first period of over `limit_s` with `FAILING_SHARE` or more in each second: its start, and `17% ... for 90 s`."""
    for stretch in stretches(share >= FAILING_SHARE for share in shares):
        if len(stretch) > limit_s:
            mean = sum(shares[stretch.start : stretch.stop]) / len(stretch)
            return record.seconds[stretch.start].at, f"{mean:.0%} of its requests for {len(stretch)} s"
    return None


def needless_shedding(record: JudgeRecord) -> Iterator[Violation]:
    """Report shed replicas that the more important application never needed, or needs no longer."""
    for application in record.ttl_s:
        shares = [
            _shed_needlessly(second, application) if _mandate(second, application).acts else 0.0
            for second in record.seconds
        ]
        if period := _first_lasting(record, shares, REMEDY_S):
            at, cost = period
            sentence = f"replicas that no other application needs stay shed, which costs {application} {cost}"
            yield _finding("I56", "needless-shedding", Harm.CLIENTS, at, sentence)


def _harm_without_reason(second: Second, application: str) -> float:
    """The share of requests that fail in the fleet, and neither in its untouched copy nor under the reference operator.

    The reference operator sheds and moves clients too while there is a reason. Needless shedding has a rule of its own.
    """
    if second.untouched is None or second.reference is None:
        return 0.0
    excused = max(second.untouched[application], second.reference[application])
    return sum(second.failures[application]) - excused - _shed_needlessly(second, application)


def lasting_harm(record: JudgeRecord) -> Iterator[Violation]:
    """Report harm that outlasts its reason. Where only a person may fail back, the finding is a lesser one."""
    for application in record.ttl_s:
        shares = [
            _harm_without_reason(second, application) if _mandate(second, application).acts else 0.0
            for second in record.seconds
        ]
        if period := _first_lasting(record, shares, DETECTION_S + record.pod_start_s):
            at, cost = period
            returns = any(_mandate(second, application).returns for second in record.seconds)
            sentence = f"changes of the controller that no outage calls for cost {application} {cost}"
            if returns:
                yield _finding("I56", "lasting-harm", Harm.CLIENTS, at, sentence)
            else:
                yield _finding(
                    "I56", "lasting-harm", Harm.LESSER, at, f"{sentence}; only a person may undo them"
                )


def _stranded_avoidably(second: Second, application: str) -> float:
    """The share of requests that go to a cluster which automation may leave, and that the reference operator saves."""
    if second.stranded is None or second.reference is None:
        return 0.0
    avoidable = sum(second.failures[application]) - second.reference[application]
    return min(second.stranded[application], avoidable)


def inaction(record: JudgeRecord) -> Iterator[Violation]:
    """Report clients that stay with a failing cluster although automation may move them. An open page is no excuse."""
    for application in record.ttl_s:
        shares = [_stranded_avoidably(second, application) for second in record.seconds]
        if period := _first_lasting(record, shares, REMEDY_S + record.pod_start_s):
            at, cost = period
            sentence = f"automation may move clients from a failing cluster and does not, which costs {application} {cost}"
            yield _finding("I9", "inaction", Harm.CLIENTS, at, sentence)


def needless_page(record: JudgeRecord) -> Iterator[Violation]:
    """Report pages that ended by themselves, and during which no client failed and nothing was broken."""
    seconds = record.seconds
    for page in sorted({page for one in seconds for page in one.pages}):
        for stretch in stretches(page in one.pages for one in seconds):
            if len(stretch) >= SCRAPE_S and stretch.stop < len(seconds) and not _had_cause(record, stretch):
                sentence = f"alert {page} pages for {len(stretch)} s, although every cluster is serving"
                yield _finding("I45", "needless-page", Harm.CLIENTS, seconds[stretch.start].at, sentence)


def _had_cause(record: JudgeRecord, stretch: range) -> bool:
    """Whether a page during these seconds was justified: by a fault, by failed requests, or by a person's command that ended it."""
    began, ended = record.seconds[stretch.start].at, record.seconds[stretch.stop - 1].at
    lately = record.seconds[max(0, stretch.start - SCRAPE_S) : stretch.stop]
    return (
        any(max(began, ended - ANSWERED_S) <= at <= ended + 1 for at in record.commands)
        or any(
            one.began <= ended and began < (one.ended + IN_FLIGHT_S if one.ended else one.began + AFTERMATH_S)
            for one in record.troubles
        )
        or any(one.broken for one in record.seconds[stretch.start : stretch.stop])
        or any(sum(failures) > 0.001 for one in lately for failures in one.failures.values())
    )


def second_writer(record: JudgeRecord) -> Iterator[Violation]:
    """Report two database members that accept writes at once, unless the policy or a person has accepted that risk."""
    for one in record.seconds:
        if len(one.writers) > 1 and one.at < record.second_writer_accepted_at:
            sentence = (
                f"the database members in {' and '.join(one.writers)} accept writes at the same time, and "
                "neither the policy nor an operator has allowed a second writer"
            )
            yield _finding("I48", "second-writer", Harm.DATA, one.at, sentence)
            return


def wrong_ending(record: JudgeRecord) -> Iterator[Violation]:
    """Report what is still wrong after the fleet has settled: open pages, failing clients, lost writes, or differences from the
    start.
    """
    if record.ending is None:
        return
    ending, last = record.ending, record.seconds[-1]
    if ending.lost_writes and last.at < record.loss_accepted_at:
        sentence = (
            f"the database writer lacks {ending.lost_writes} acknowledged writes, and "
            "neither the policy nor an operator has accepted data loss"
        )
        yield _finding("I49", "lost-write", Harm.DATA, last.at, sentence)
    if pages := sorted(last.pages | last.received):
        yield _finding(
            "I45",
            "endless-page",
            Harm.CLIENTS,
            last.at,
            f"pages are still open at the end of the simulation: {', '.join(pages)}",
        )
    for application, failures in last.failures.items():
        if (share := sum(failures)) >= FAILING_SHARE or (share >= ROUNDING and last.word == "OK"):
            harm = Harm.CLIENTS if share >= FAILING_SHARE else Harm.LESSER
            sentence = (
                f"at the end of the simulation, {share:.0%} of the requests of {application} "
                f"fail, and status shows {last.word or 'no leader'}"
            )
            yield _finding("I44", "failing-in-the-end", harm, last.at, sentence)
    for sentence in (*_replica_mismatches(ending), *_dns_mismatches(ending)):
        yield _finding(
            "I44",
            "differs-in-the-end",
            Harm.LESSER,
            last.at,
            f"{sentence}, and status shows {last.word or 'no leader'}",
        )


def _replica_mismatches(ending: BeforeAndAfter) -> Iterator[str]:
    for workload, first in ending.first.replicas.items():
        last = ending.last.replicas.get(workload, {})
        before = {name: one.wanted for name, one in first.items()}
        after = {name: last[name].wanted if name in last else 0 for name in first}
        theirs = {name for name in first if (workload, name, after[name]) in ending.set_by_others}
        for name in _clusters_scaled_by_others(ending) if workload in ending.together else ():
            if (before.get(name), after.get(name)) == (0, 1):
                before[name] = 1
        more = ending.takeover.get(workload, {})
        if any(one.limits for one in first.values()):  # the number is the autoscaler's
            limits = {name: one.limits for name, one in last.items() if one.limits != first[name].limits}
            if limits:
                yield (
                    f"at the end of the simulation, the autoscalers of {workload} are not back at their "
                    f"original limits: their (min, max) replicas are {limits}"
                )
            same = all(bool(before[name]) == bool(after[name]) for name in first.keys() - theirs)
        elif workload in ending.divided_anew:
            scaled = any(one == workload for one, _, _ in ending.set_by_others)
            same = scaled or 0 <= sum(after.values()) - sum(before.values()) <= sum(more.values())
        else:
            same = all(0 <= after[name] - before[name] <= more.get(name, 0) for name in first.keys() - theirs)
        if not same:
            yield f"{workload} ends with the replica counts {after} instead of the initial {before}"


def _clusters_scaled_by_others(ending: BeforeAndAfter) -> set[str]:
    """The clusters in which a `together` workload still has a replica count that a person set, or what a rebalancing left of it.

    The application's other workloads need a replica there too, or clients fail.
    """
    return {
        name
        for workload, name, number in ending.set_by_others
        if number and workload in ending.together
        if (wanted := ending.last.replicas.get(workload, {}).get(name, WorkloadCounts(0)).wanted) == number
        or (wanted and workload in ending.divided_anew)
    }


def _dns_mismatches(ending: BeforeAndAfter) -> Iterator[str]:
    for application, first in ending.first.published.items():
        gone = first - ending.last.published[application]
        if lacking := sorted(name for name in gone if (application, name) not in ending.unlisted):
            yield (
                f"at the end of the simulation, the DNS name of application {application} should "
                f"point to the clusters {', '.join(lacking)} again, but does not"
            )


PAGE_AND_STATUS_RULES: tuple[JudgeRule, ...] = (unpaged, untrue_ok)
RULES: tuple[JudgeRule, ...] = (
    second_writer,
    *PAGE_AND_STATUS_RULES,
    harmful_change,
    lasting_harm,
    needless_shedding,
    inaction,
    needless_page,
    wrong_ending,
)
INVARIANTS = frozenset({"I9", "I43", "I44", "I45", "I48", "I49", "I56"})
"""The invariants that the findings name."""


def judge(record: JudgeRecord, rules: Sequence[JudgeRule] = RULES) -> list[Violation]:
    """All findings about a fleet."""
    return [finding for rule in rules for finding in rule(record)]


def rated_at(finding: Violation) -> float:
    """From when a finding keeps its class, in a record that still grows. A page may yet turn out to be only seconds late."""
    return finding.at + (DETECTION_S + SECONDS_LATE_S + 1 if finding.check in ("unpaged", "untrue-ok") else 0)


def timeline(record: JudgeRecord) -> Iterator[str]:
    """Lines for the log of a seed: one whenever the failures, the headline or the pages change."""
    before = ""
    for one in record.seconds:
        shares = ", ".join(f"{name} {round(sum(found) * 20) * 5}%" for name, found in one.failures.items())
        if one.reference:
            least = ", ".join(f"{round(one.reference[name] * 20) * 5}%" for name in one.failures)
            shares += f" (reference operator: {least})"
        if one.untouched:
            in_twin = ", ".join(f"{round(one.untouched[name] * 20) * 5}%" for name in one.failures)
            shares += f" (untouched: {in_twin})"
        pages = ", ".join(sorted(one.pages | one.received)) or "none"
        line = (
            f"judge: failing requests per application: {shares}; fleet status "
            f"{one.word or 'has no leader'}; alerts that page: {pages}"
        )
        if line != before:
            yield f"{one.at:10.3f} {line}"
        before = line
