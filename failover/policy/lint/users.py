"""Checks User documents: tokens must not be shared, and the user name `automation` is reserved."""

from collections.abc import Iterator, Sequence

from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of
from failover.policy.documents import FleetDocument, UserDocument
from failover.policy.lint.known_names import clusters_with_paths, describe_unknown_name
from failover.policy.marked import MarkedDocument


def check_users(parsed: Sequence[Parsed], broken: Sequence[MarkedDocument]) -> Iterator[Problem]:
    users, holders = documents_of(parsed, UserDocument), dict[str, str]()
    if not users:
        return
    for fleet in documents_of(parsed, FleetDocument):
        for vantage in fleet.document.spec.vantages:
            holders |= dict.fromkeys(vantage.token_sha256, f"vantage {vantage.name}")
        for _, cluster in clusters_with_paths(fleet):
            holders |= dict.fromkeys(cluster.heartbeat_sha256, f"cluster {cluster.name}")
    every = (*(item.marked for item in parsed), *broken)
    applications = {str(one.get("metadata", "name")) for one in every if one.get("kind") == "Application"}
    for item in users:
        name, spec, problem_at = item.document.metadata.name, item.document.spec, item.marked.problem
        if name == "automation":
            yield problem_at(
                ("metadata", "name"),
                "is reserved for the controller's automatic actions; choose another name",
            )
        if not spec.token_sha256:
            yield problem_at(("spec", "tokenSHA256"), "has no value")
        for digest in spec.token_sha256:
            if (holder := holders.setdefault(digest, f"user {name}")) != f"user {name}":
                yield problem_at(
                    ("spec", "tokenSHA256"), f"is the token of {holder}: each user needs a separate token"
                )
        for number, application in enumerate(spec.applications):
            if application not in applications:
                sentence = describe_unknown_name("application", application, applications)
                yield problem_at(("spec", "applications", number), sentence, warning=True)
