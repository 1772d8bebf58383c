"""Implements three setup commands.

`validate` checks the policy, `rbac` prints the Kubernetes permissions that failover needs, and `vantage-token` creates the
token with which a vantage authenticates.
"""

import os
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from failover.cli import exit_codes, render
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.git_secrets import ignore_file, tracked_secrets
from failover.cli.policy_source import load_local_policy, policy_of, refusing_changes
from failover.cli.views.validate import write_validation
from failover.model.errors import FailoverError

if TYPE_CHECKING:
    from failover.model.issuer import Issuer
    from failover.model.policy import Policy
    from failover.policy import LoadResult
    from failover.status.document import Status


def validate(place: Place, *, live: bool, output: render.Format) -> int:
    """Check the policy files, and return the exit code. Raises PolicyError.

    With `live`, also check the clusters, the DNS zones, and what the vantages of a running controller see.
    """
    from failover.health import describe_detection_quality
    from failover.health.suspension_model import describe_suspension_time
    from failover.kube.built_in_kinds import GeneratedModels
    from failover.policy import find_ignored_files
    from failover.policy.lint.adaptive import adaptive_notes
    from failover.policy.lint.guards import manual_failover_cases
    from failover.policy.lint.issuers import refuse_added_open_grants
    from failover.policy.lint.unprobed import unprobed_notes

    policies = place.policies
    result = load_local_policy(
        place, look_for_files=not place.is_pushed, all_problems=True, kinds=GeneratedModels()
    )
    result = refusing_changes(place, result)
    if result.open_grants:
        refuse_added_open_grants(result.open_grants, _accepted_issuers(place))
    beside = [*result.left_out, *find_ignored_files(policies, result.files, result.manifest_folders)]
    by_controller = live and _is_controllers_policy(place, result)
    rows = _live_problems(place, result, by_controller=by_controller) if live else []
    problems = [row for row in rows if "rates" not in row]
    found: dict[str, Any] = {
        "generation": result.policy.generation,
        "files": [str(path) for path in result.files],
        "leftOut": [str(item) for item in beside if not item.policy],
        "warnings": [
            *(str(item) for item in (*result.warnings, *result.missing)),
            *(f"{item.file}: warning: {item.reason}" for item in beside if item.policy),
        ],
        "notes": [*unprobed_notes(result.policy), *adaptive_notes(result.policy)],
        "expected": [
            *describe_detection_quality(result.policy),
            *describe_suspension_time(result.policy),
            *manual_failover_cases(result.policy),
        ],
        "live": problems,
        "metrics": [row["rates"] | {"sentence": row["sentence"]} for row in rows if "rates" in row],
        "manifests": _manifest_rows(result),
        "trackedSecrets": list(tracked_secrets(result.policy)),
    }
    if not render.data(found, output):
        write_validation(found, result.policy)
        if live and all(item["warning"] for item in problems):
            from failover.controller.diagnostics.live_check import passed_sentence

            checked = policy_of(place) if by_controller else result
            render.paragraph(f"live: {passed_sentence(checked.policy)}")
    failed = bool(result.manifest_problems or found["trackedSecrets"]) or any(
        not item["warning"] for item in problems
    )
    return exit_codes.ERROR if failed else exit_codes.DONE


def _accepted_issuers(place: Place) -> tuple[Issuer, ...]:
    """The Issuers of the controller's pushed policy. Without one, every Issuer counts as new."""
    try:
        return policy_of(place).policy.issuers if place.is_pushed else ()
    except (Stop, FailoverError) as error:
        render.print_message(
            f"every Issuer counts as new, because the controller's policy cannot be read: {error}"
        )
        return ()


def _is_controllers_policy(place: Place, result: LoadResult) -> bool:
    """Whether the live checks can use the controller's policy and credentials, because the folder holds the same."""
    from failover.cli.named_folder import differs_from_controller

    if not (place.is_pushed and place.has_folder):
        return place.is_pushed
    if not differs_from_controller(place, result, manifests=True):
        return True
    render.print_message(
        f"{place.policies} differs from the controller's policy, so it is checked from this machine, with the "
        "credentials that it names. `failover validate --live --policies store:` checks the controller's policy instead"
    )
    return False


def _live_problems(place: Place, result: LoadResult, *, by_controller: bool) -> list[dict[str, Any]]:
    import asyncio

    from failover.cli.every_controller import live_problems, reported_problems
    from failover.cli.store_moves import etcd_members
    from failover.cli.zone_requests import local_document
    from failover.controller.clock import SystemClock
    from failover.controller.diagnostics.issuer_checks import check_issuers
    from failover.controller.diagnostics.live_check import check_etcd_members, check_live
    from failover.controller.diagnostics.metrics_checks import check_metrics

    if by_controller and place.remote is not None:
        render.print_message(
            "asking each controller to check the clusters and DNS zones against the active policy"
        )
        return live_problems(place.remote)
    result = policy_of(place) if by_controller else result
    seen = _running_status(place, result.policy)
    found = asyncio.run(
        check_live(result.policy, seen, result.manifests.values(), partial(local_document, place))
    )
    found += asyncio.run(check_metrics(result.policy, SystemClock()))
    if result.policy.issuers:
        found += asyncio.run(check_issuers(result.policy.issuers, _accepted_issuers(place)))
    found += reported_problems(seen.get("controllers", ()) if seen else ())
    return (
        found + check_etcd_members(result.policy, members)
        if (members := etcd_members(place.state))
        else found
    )


def _manifest_rows(result: LoadResult) -> list[dict[str, Any]]:
    """A row for each application with manifests. `objects`: None where its files cannot be used."""
    return [
        {
            "application": name,
            "objects": len(result.manifests[name].objects) if name in result.manifests else None,
            "problems": [str(item) for item in result.manifest_problems.get(name, ())],
        }
        for name in sorted({*result.manifests, *result.manifest_problems})
    ]


def print_rbac(place: Place, *, fence: bool, user: str, cluster: str, namespaces: bool = False) -> None:
    """Print the RBAC manifest on stdout. List the namespaces that only some clusters need on stderr."""
    from failover.kube.permissions.rbac import cluster_specific_namespaces, manifest
    from failover.model.ids import ClusterName

    result = load_local_policy(place)
    policy = result.policy
    names = [entry.name for entry in policy.fleet.clusters]
    if cluster and cluster not in names:
        raise Stop(exit_codes.USAGE, f"the policy has no cluster {cluster!r}; it has {', '.join(names)}")
    only = ClusterName(cluster) if cluster else None
    manifests = tuple(result.manifests.values())
    render.block(
        manifest(policy, fence=fence, user=user, cluster=only, manifests=manifests, list_all=namespaces)
    )
    for application, problems in result.manifest_problems.items():
        render.print_message(
            "the printed RBAC rules do not cover the manifests of application "
            f"{application}, because those manifests are broken: {problems[0]}"
        )
    for name, clusters in ({} if only else cluster_specific_namespaces(policy)).items():
        render.print_message(
            f"the printed RBAC rules cover namespace {name}, which is needed only in {', '.join(clusters)}. "
            "Add `--cluster NAME` to print only the rules that one cluster needs"
        )


def make_token(file: Path) -> None:
    """Write a fresh token, mode 0600; print its digest."""
    from failover.web.tokens import new_token, token_digest

    token = new_token()
    try:
        descriptor = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600)
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{file} cannot be written: {error.strerror}") from None
    with os.fdopen(descriptor, "w") as out:
        out.write(token + "\n")
    ignore_file(file)
    render.line(token_digest(token))
    render.print_message(
        f"the token was written to {file}. Copy its digest, printed above, into the policy as tokenSHA256"
    )


def _running_status(place: Place, policy: Policy) -> Status | None:
    """The status of a controller that runs with this fleet, or None."""
    from failover.cli.actions.status import read_status
    from failover.status.times import is_current

    try:
        found = read_status(place)
    except Stop:
        return None
    return found if is_current(found) and found["fleet"] == policy.fleet.name else None
