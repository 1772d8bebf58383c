"""Checks Notifier documents: the fields that each type needs, their files, and the names that they refer to."""

import re
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from failover.model.errors import LocalFault
from failover.model.reasons import Problem
from failover.policy.compile import Parsed, compile_notifier, documents_of
from failover.policy.documents import FleetDocument, NotifierDocument
from failover.policy.endpoints import read_endpoint, url_problem
from failover.policy.lint.known_names import describe_unknown_name
from failover.policy.lint.paths import check_ca_bundle, check_path
from failover.policy.marked import MarkedDocument

HEARTBEAT_MIN_S, HEARTBEAT_MAX_S = 1.0, 86_400.0
SECRET_IN_URL = ("slack", "apprise")
PAGERS_WITHOUT_KEYS = {
    "Better Stack": r"betterstack://(?![^/?\s]*@)",  # with a user name, it is the service for logs
    "Spike.sh": r"spike://|https://api\.spike\.sh/",
    "xMatters": r"xmatters://|https?://[a-z0-9.-]+\.xmatters\.com\b",
}
"""How the Apprise URLs of these pagers begin. `notifiers/by_apprise.py` lists the pagers that take a key."""


def check_notifiers(parsed: Sequence[Parsed], broken: Sequence[MarkedDocument]) -> Iterator[Problem]:
    """Yields the errors and warnings of all notifiers, and of the Fleet's `dashboardUrl`, to which notifications link."""
    for fleet in documents_of(parsed, FleetDocument):
        if (url := fleet.document.spec.dashboard_url) and (
            problem := url_problem(url) or _credentials_problem(url)
        ):
            yield fleet.marked.problem(("spec", "dashboardUrl"), problem)
    items = documents_of(parsed, NotifierDocument)
    every = [*(item.marked for item in parsed), *broken] if items else []
    names = {
        kind: {str(one.get("metadata", "name")) for one in every if one.get("kind") == kind}
        for kind in ("Notifier", "Application")
    }
    following = {item.document.metadata.name: item.document.spec.otherwise for item in items}
    for item in items:
        spec, problem_at = item.document.spec, item.marked.problem
        if not item.repaired:
            yield from _check_endpoint(item)
            yield from _check_heartbeat(item)
            yield from _check_pager_keys(item)
        for field, text in (("urlFile", spec.url_file), ("secretFile", spec.secret_file)):
            yield from check_path(item, ("spec", field), text)
        yield from check_ca_bundle(item, ("spec",), spec, {})
        for number, name in enumerate(spec.applications):
            if (
                name not in names["Application"]
            ):  # no error: an application that leaves must not invalidate the policy
                sentence = describe_unknown_name("application", name, names["Application"])
                yield problem_at(("spec", "applications", number), sentence, warning=True)
        if spec.otherwise and spec.otherwise not in names["Notifier"]:
            yield problem_at(
                ("spec", "otherwise"), describe_unknown_name("notifier", spec.otherwise, names["Notifier"])
            )
        elif circle := _find_fallback_cycle(item.document.metadata.name, following):
            yield problem_at(
                ("spec", "otherwise"),
                f"forms a cycle of fallback notifiers ({' -> '.join(circle)}): remove `otherwise` from the last notifier",
            )
    if items and all(
        item.document.spec.applications or item.document.spec.severity == "none" for item in items
    ):
        sentence = (
            "no notifier receives pages that concern the whole fleet, for example when "
            "automation stops: add a notifier without an `applications` filter"
        )
        yield items[0].marked.problem(("spec",), sentence, warning=True)


def _credentials_problem(url: str) -> str:
    return (
        "must not contain a user name or password, because notifications show this URL"
        if "@" in urlsplit(url).netloc
        else ""
    )


def _check_endpoint(item: Parsed) -> Iterator[Problem]:
    spec, problem_at = item.document.spec, item.marked.problem
    if spec.url and spec.url_file:
        yield problem_at(("spec", "urlFile"), "cannot be combined with `url`: keep one of them")
    elif not (spec.url or spec.url_file or spec.type == "pagerduty"):
        yield problem_at(("spec",), f"a notifier of type {spec.type} needs `url` or `urlFile`")
    elif spec.url and (problem := url_problem(spec.url, any_scheme=spec.type == "apprise")):
        yield problem_at(("spec", "url"), problem)
    elif spec.url and (spec.type in SECRET_IN_URL or _credentials_problem(spec.url)):
        yield problem_at(
            ("spec", "url"),
            "is a secret: put the URL in a file, and set `urlFile` to that file",
            warning=True,
        )
    if spec.type == "pagerduty" and not spec.secret_file:
        yield problem_at(
            ("spec",), "a notifier of type pagerduty needs `secretFile`, with the integration key"
        )
    if spec.type in SECRET_IN_URL and spec.secret_file:
        yield problem_at(
            ("spec", "secretFile"),
            f"does not apply to {spec.type}, where the URL itself is the secret: use `urlFile` instead",
        )
    if spec.type == "apprise" and spec.ca_file:
        yield problem_at(
            ("spec", "caFile"),
            "is not supported for apprise, which uses the CA bundle in $REQUESTS_CA_BUNDLE: remove this field",
        )


def _check_pager_keys(item: Parsed) -> Iterator[Problem]:
    """Warns of pagers behind apprise that cannot tell which page a message belongs to."""
    if item.document.spec.type != "apprise":
        return
    try:
        endpoint, _ = read_endpoint(compile_notifier(item))
    except LocalFault:  # `check_notifier_files` reports the file, unless it belongs on another machine
        return
    for pager, beginning in PAGERS_WITHOUT_KEYS.items():
        if re.search(rf"(?:^|[\s,;])(?:{beginning})", endpoint.url, re.IGNORECASE):
            sentence = (
                f"apprise cannot pass a page's key to {pager}, so the page stays open, and its end arrives as "
                f"another alert: resolve both by hand, or reach {pager} through a `webhook` or `alertmanager` notifier"
            )
            yield item.marked.problem(("spec",), sentence, warning=True)


def _check_heartbeat(item: Parsed) -> Iterator[Problem]:
    spec = item.document.spec
    if spec.heartbeat is None:
        return
    if spec.type not in ("webhook", "alertmanager"):
        sentence = (
            f"a notifier of type {spec.type} would notify people at every heartbeat: set "
            "`heartbeat` only on a `webhook` or `alertmanager` notifier"
        )
        yield item.marked.problem(("spec", "heartbeat"), sentence)
    elif not HEARTBEAT_MIN_S <= spec.heartbeat <= HEARTBEAT_MAX_S:
        yield item.marked.problem(("spec", "heartbeat"), "must be 1s to 24h")


def _find_fallback_cycle(first: str, following: dict[str, str | None]) -> list[str]:
    """Returns the cycle of `otherwise` links from `first` back to itself, or [].

    Only the alphabetically first notifier in a cycle reports it.
    """
    way = [first]
    while (name := following.get(way[-1])) and name not in way:
        way.append(name)
    return [*way, first] if name == first == min(way) else []


def check_notifier_files(parsed: Sequence[Parsed]) -> Iterator[Problem]:
    """Warns of the files of notifiers that cannot be used here, or that others may read."""
    for item in documents_of(parsed, NotifierDocument):
        try:
            _, sentence = read_endpoint(compile_notifier(item))
        except LocalFault as error:
            sentence = f"{error}; this notifier sends nothing until the file is fixed"
        if sentence:
            yield item.marked.problem(("spec",), sentence, warning=True)
