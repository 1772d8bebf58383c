"""Checks Issuer documents: that no grant admits strangers, and that somebody can act while the provider is down."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

from failover.model.errors import LocalFault, PolicyError
from failover.model.issuer import Grant, Issuer
from failover.model.reasons import Problem
from failover.model.shared_issuers import GITHUB, SharedIssuer, shared_issuer_at
from failover.policy.compile import Parsed, documents_of, path_of
from failover.policy.documents import ApplicationDocument, IssuerDocument, UserDocument
from failover.policy.fields import WILDCARD
from failover.policy.issuer_document import (
    DISCOVERY_PATH,
    SESSION_MAX_S,
    SESSION_MIN_S,
    GrantDocument,
    compile_issuer,
    provider_url_problem,
    read_keys_file,
)
from failover.policy.lint.known_names import describe_unknown_name
from failover.policy.lint.paths import check_ca_bundle
from failover.policy.marked import MarkedDocument

RESERVED_NAMES = ("schedule", "drill")
"""The journal's actors `schedule/…` and `drill/…` are automation."""
OpenGrants = Mapping[tuple[str, Grant], Problem]
"""By the Issuer's `url` and the grant."""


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
    elif (shared := shared_issuer_at(item.document.spec.url)) is not None:
        naming = shared.naming_claims(grant.claims.items())
        if not naming:
            # 0.5.0 refused only this case. A policy with any other has to load, so `open_grants` refuses new ones.
            is_error = shared is GITHUB and not shared.owner_claims(grant.claims.items())
            problem = _open_grant_problem(item, number, shared)
            yield problem if is_error else _as_warning(problem)
        elif naming.isdisjoint(shared.ids):
            sentence = f"add {shared.advice}: a stranger can take a name that has become free"
            yield item.marked.problem(place, sentence, warning=True)


def _open_grant_problem(item: Parsed, number: int, shared: SharedIssuer) -> Problem:
    sentence = (
        f"needs {shared.advice}, with an exact value: otherwise anybody's workflow or account at {shared.title} "
        "could get the role"
    )
    return item.marked.problem(("spec", "grants", number, "claims"), sentence)


def _as_warning(problem: Problem) -> Problem:
    return replace(problem, warning=True, sentence=f"{problem.sentence}. Until then, the grant gives no role")


def open_grants(parsed: Sequence[Parsed]) -> OpenGrants:
    """The grants that name nobody at an issuer which strangers share, each with its error."""
    errors = {}
    for item in documents_of(parsed, IssuerDocument):
        issuer = compile_issuer(item.document.metadata.name, item.document.spec, str)
        shared = shared_issuer_at(issuer.url)
        for number, grant in enumerate(issuer.grants):
            if shared is not None and not shared.naming_claims(grant.claims):
                errors[issuer.url, grant] = _open_grant_problem(item, number, shared)
    return errors


def refuse_added_open_grants(grants: OpenGrants, accepted: Iterable[Issuer]) -> None:
    """Raises PolicyError for those that the `accepted` Issuers do not have just so."""
    known = {(issuer.url, grant) for issuer in accepted for grant in issuer.grants}
    if problems := [problem for key, problem in grants.items() if key not in known]:
        raise PolicyError(problems)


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
