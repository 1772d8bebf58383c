"""Checks Issuer documents: that no grant admits strangers, and that somebody can act while the provider is down."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from failover.model.errors import LocalFault
from failover.model.issuer import is_github
from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of, path_of
from failover.policy.documents import ApplicationDocument, IssuerDocument, UserDocument
from failover.policy.fields import WILDCARD
from failover.policy.issuer_document import (
    DISCOVERY_PATH,
    SESSION_MAX_S,
    SESSION_MIN_S,
    GrantDocument,
    provider_url_problem,
    read_keys_file,
)
from failover.policy.lint.known_names import describe_unknown_name
from failover.policy.lint.paths import check_ca_bundle
from failover.policy.marked import MarkedDocument

RESERVED_NAMES = ("schedule", "drill")
"""The journal's actors `schedule/…` and `drill/…` are automation."""
GITHUB_IDS, GITHUB_NAMES = {"repository_id", "repository_owner_id"}, {"repository", "repository_owner"}


def check_issuers(parsed: Sequence[Parsed], broken: Sequence[MarkedDocument]) -> Iterator[Problem]:
    issuers = documents_of(parsed, IssuerDocument)
    if not issuers:
        return
    documents = (*(item.marked for item in parsed), *broken)
    applications = {
        str(marked.get("metadata", "name")) for marked in documents if marked.get("kind") == "Application"
    }
    for item in issuers:
        spec, problem_at = item.document.spec, item.marked.problem
        if item.document.metadata.name in RESERVED_NAMES:
            yield problem_at(("metadata", "name"), "is reserved for automatic actions; choose another name")
        if not SESSION_MIN_S <= spec.session <= SESSION_MAX_S:
            yield problem_at(("spec", "session"), "must be between 1s and 7d")
        yield from _check_files(item)
        if problem := provider_url_problem(spec.url):
            yield problem_at(("spec", "url"), problem)
            continue
        if spec.url.endswith(DISCOVERY_PATH):
            yield problem_at(("spec", "url"), f"must be the issuer's own address: remove {DISCOVERY_PATH}")
        yield from _check_own_provider(item, parsed)
        for number, grant in enumerate(spec.grants):
            yield from _check_claims(item, number, grant)
            for position, name in enumerate(grant.applications):
                if name not in applications:
                    sentence = describe_unknown_name("application", name, applications)
                    yield problem_at(
                        ("spec", "grants", number, "applications", position), sentence, warning=True
                    )
    users = (item.document.spec for item in documents_of(parsed, UserDocument))
    if not any(user.role != "viewer" and not user.applications for user in users):
        yield issuers[0].marked.problem(
            ("kind",),
            "no User is a responder for the whole fleet, so nobody can sign in and act while the provider is down: "
            "add one with `failover user add emergency --role responder --break-glass`",
            warning=True,
        )


def _check_files(item: Parsed) -> Iterator[Problem]:
    yield from check_ca_bundle(item, ("spec",), item.document.spec, {})
    if item.document.spec.keys_file and not item.marked.source.elsewhere:
        try:
            read_keys_file(Path(path_of(item, item.document.spec.keys_file)))
        except LocalFault as error:
            yield item.marked.problem(("spec", "keysFile"), f"{error}; nobody can sign in", warning=True)


def _check_claims(item: Parsed, number: int, grant: GrantDocument) -> Iterator[Problem]:
    place = ("spec", "grants", number, "claims")
    if not grant.claims:
        sentence = (
            "needs a claim, such as `groups: /on-call`: without one, everybody at the provider "
            "would get the role"
        )
        yield item.marked.problem(place, sentence)
    elif is_github(item.document.spec.url) and GITHUB_IDS.isdisjoint(grant.claims):
        if GITHUB_NAMES.isdisjoint(grant.claims) and not str(grant.claims.get("sub")).startswith("repo:"):
            sentence = (
                "needs `repository_id` or `repository_owner_id`: otherwise anybody's workflow on "
                "GitHub gets the role"
            )
            yield item.marked.problem(place, sentence)
        else:
            sentence = "add `repository_id` or `repository_owner_id`: a stranger can take a name that has become free"
            yield item.marked.problem(place, sentence, warning=True)


def _check_own_provider(item: Parsed, parsed: Sequence[Parsed]) -> Iterator[Problem]:
    host = (urlsplit(item.document.spec.url).hostname or "").rstrip(".")
    for application in documents_of(parsed, ApplicationDocument):
        names = (entry.name for entry in application.document.spec.dns)
        if any(host == name or (name.startswith(WILDCARD) and host.endswith(name[1:])) for name in names):
            yield item.marked.problem(
                ("spec", "url"),
                f"{host} belongs to application {application.document.metadata.name}, so this provider can fail in the "
                "outage for which people need it: have them sign in when their shift begins",
                warning=True,
            )
