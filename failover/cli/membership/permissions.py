"""Gives the controller its RBAC permissions (`rights`) and its service account token in a cluster, during `failover join`.

The permissions cover the local policy folder, the policy that the controllers use (`pushed`), and objects that are already
deployed. Others are revoked. If the user may not grant permissions, a manifest is written for an administrator to apply.
"""

import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import yaml

from failover.cli import exit_codes
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.membership.files import kubeconfig_folder, read_join_notes, write_atomically, write_private
from failover.cli.membership.fleet_state import FleetState
from failover.cli.own_fleet import claim_state
from failover.kube.apply.checks import served_plurals
from failover.kube.connection.config import token_claims
from failover.kube.connection.kubeconfig import read_config
from failover.kube.connection.responses import MissingPermission
from failover.kube.joining.owner import (
    EXTENSIONS,
    NodeLocation,
    administrator_manifest,
    annotated_rbac_objects,
    kubeconfig_of,
    permissions_digest,
)
from failover.kube.joining.recording import RecordingCluster
from failover.kube.joining.responder import responder_objects
from failover.kube.joining.tokens import is_refused, lifetime_s, make_token
from failover.kube.permissions.access import describe_permissions
from failover.kube.permissions.granting import (
    GrantResult,
    grant,
    with_live_bodies,
    with_present_rules,
    without_future_namespaces,
)
from failover.kube.permissions.rbac import manifest, objects_at
from failover.model.errors import LocalFault
from failover.model.ids import ClusterName
from failover.model.policy import ClusterAccess, Policy
from failover.model.rbac import admin_warnings
from failover.model.text import short_duration
from failover.policy import LoadResult
from failover.policy.text import decode_text
from failover.policy.yaml_edits import edited
from failover.store.reader import has_store

LIFETIME_TOLERANCE_S = 5
"""Tolerance for a token's lifetime: the API server reads its clock separately for the issue and expiry times."""


@dataclass(frozen=True, slots=True, kw_only=True)
class JoinOptions:
    """The options of `failover join`. An empty provider, region or datacenter is read from the cluster's nodes.

    `responder`: start pods that answer probes. `witness`: the cluster runs a controller but no applications. `namespaces`: let
    failover list all objects, to check that a namespace is empty before deleting it. `named_state`: `--state` was given.
    """

    kubeconfig: str
    name: str = ""
    provider: str = ""
    region: str = ""
    datacenter: str = ""
    endpoint: str = ""
    endpoints: Mapping[str, str] = field(default_factory=dict)
    """The endpoints that `init` has found, by context."""
    token_for_s: int | None = None
    responder: bool = False
    witness: bool = False
    rebuilt: bool = False
    namespaces: bool = False
    hold_replicas: bool | None = None
    named_state: bool = False
    quiet: bool = False
    yes: bool = False
    dry_run: bool = False


@dataclass(slots=True, kw_only=True)
class JoiningCluster:
    """A cluster that is joining. `news`: messages to show to the user. `drafts`: the policy files that a preview would write."""

    place: Place
    context: str
    name: str
    wanted: JoinOptions
    cluster: RecordingCluster
    fleet: FleetState
    news: list[str] = field(default_factory=list)
    drafts: dict[Path, str] | None = None

    @property
    def kubeconfig(self) -> Path:
        return kubeconfig_folder(self.place) / f"{self.name}.yaml"

    @property
    def policy_file(self) -> Path:
        return self.place.policies / f"cluster-{self.name}.yaml"

    def joined_elsewhere(self, policy: Policy) -> bool:
        """Whether another machine holds the controller's kubeconfig for this cluster."""
        named = Path(policy.fleet.cluster(ClusterName(self.name)).access.kubeconfig)
        return not (
            has_store(self.place.state) or named.resolve() == self.kubeconfig or self.kubeconfig.exists()
        )


def refuse_mixing_fleets(member: JoiningCluster, found: NodeLocation, known: Mapping[str, str]) -> None:
    """Raises LocalFault if the cluster, or the place of its kubeconfig, is another fleet's. `known`: the members."""
    if member.place.fleet and found.fleet not in ("", None, member.place.fleet.name):
        raise LocalFault(
            f"the cluster belongs to the fleet {found.fleet!r}, not to {member.place.fleet.name!r}: check your "
            "kubeconfig. To move the cluster, remove it from that fleet, then run `kubectl "
            f"--context {shlex.quote(member.context)} delete serviceaccount --namespace failover failover`"
        )
    noted = {
        file: uid
        for file in sorted(member.kubeconfig.parent.glob("*.yaml"))
        if (uid := read_join_notes(file).get("uid"))
    }
    if member.wanted.rebuilt or member.name in known or not noted:
        return
    is_first = not known and not any(member.place.policies.glob("cluster-*.yaml"))
    if noted.get(member.kubeconfig, found.uid) != found.uid:
        other = member.kubeconfig
    elif is_first and found.uid not in noted.values():
        other = next(iter(noted))
    else:
        return
    raise LocalFault(
        f"a fleet with this name or state directory exists on this machine: {other} leads to another cluster. "
        "Give a second fleet its own name (`init --fleet`) and state directory. If that cluster is gone, delete the file"
    )


async def grant_permissions(
    member: JoiningCluster,
    found: NodeLocation,
    result: LoadResult,
    refused: MissingPermission | None,
) -> None:
    """Grant exactly the permissions that the policies and deployed objects need in the cluster.

    `refused`: the error if starting the responder needs an administrator. Raises Stop, TargetError.
    """
    cluster, name, fleet = member.cluster, ClusterName(member.name), result.policy.fleet.name
    deployed, pushed = member.fleet.deployed, member.fleet.pushed
    sources = [result, _with_new_cluster(name, pushed, result.policy)] if pushed else [result]
    coming = [one for source in sources for one in source.manifests.values() if name in one.clusters]
    coming += [one for source in sources for one in deployed.in_force(name, source)]
    applications = [*coming, *[await with_live_bodies(cluster, one) for one in deployed.held(name)]]
    permissions = manifest(
        _with_pushed(result.policy, pushed),
        fence=True,
        cluster=name,
        manifests=applications,
        list_all=member.wanted.namespaces,
        plurals=await served_plurals(
            cluster.discovery, (item for one in applications for item in one.objects)
        ),
    )
    documents = await without_future_namespaces(cluster, annotated_rbac_objects(permissions, fleet))
    if found.fleet and _may_miss_applications(member, result):
        documents = await with_present_rules(cluster, documents)
        member.news.append(
            "All existing permissions were kept, because no controller answered. Only the controllers know "
            "which permissions the deployed objects still need (docs/guides/remote.md)."
        )
    try:
        member.news += _grant_notices(await grant(cluster, documents))
    except MissingPermission as error:
        if found.rights != permissions_digest(permissions):  # else an administrator has granted them
            refused = error
    if refused is not None:
        more = responder_objects() if member.wanted.responder else ()
        text = administrator_manifest([*documents, *more], await cluster.user())
        raise _needs_an_administrator(name, member.context, text, refused, unknown=found.fleet is None)
    member.news += dict.fromkeys(text for one in coming for text in admin_warnings(objects_at(one, name)))
    member.news += _manifest_notices(result)
    if member.place.is_pushed and not member.wanted.rebuilt:
        member.news.append(
            f"The controllers do not have this change yet. Copy {member.kubeconfig} into the "
            "--secrets folder of each controller, set the new path in "
            f"{member.place.policies}/cluster-{name}.yaml, then run `failover policy push`."
        )


def _with_new_cluster(cluster: ClusterName, pushed: LoadResult, folder: Policy) -> LoadResult:
    """Return `pushed` with the new cluster added to the manifests of each application that the local policy places there.

    This covers manifests that only the controllers have, such as those pushed by an application's team.
    """
    placed = {
        application.name
        for application in folder.applications
        if cluster in (*application.clusters, *(rule.cluster for rule in application.placement))
    }
    extended = {
        name: replace(manifests, clusters=(*manifests.clusters, cluster))
        for name, manifests in pushed.manifests.items()
        if name in placed and cluster not in manifests.clusters
    }
    return replace(pushed, manifests={**pushed.manifests, **extended})


def _with_pushed(policy: Policy, pushed: LoadResult | None) -> Policy:
    """Adds the controllers' applications and databases, so that an outdated folder takes none of their permissions away."""
    if pushed is None:
        return policy
    # Only the controllers know a team's steps, and only the folder places the application in a new cluster.
    pushed_steps = {application.name: application.steps for application in pushed.policy.applications}
    restored = {
        application.name: application.restored_workloads for application in pushed.policy.applications
    }
    local = (
        replace(
            application,
            steps=(*application.steps, *pushed_steps.get(application.name, ())),
            workloads=tuple(dict.fromkeys((*application.workloads, *restored.get(application.name, ())))),
        )
        for application in policy.applications
    )
    return replace(
        policy,
        applications=(*local, *pushed.policy.applications),
        databases=(*policy.databases, *pushed.policy.databases),
    )


def _may_miss_applications(member: JoiningCluster, result: LoadResult) -> bool:
    """Whether the fleet seems to have a store that this command could not read."""
    has_controllers = member.fleet.store.remote is not None or bool(result.policy.users)
    return not member.fleet.was_read and (has_controllers or member.joined_elsewhere(result.policy))


def _manifest_notices(result: LoadResult) -> Iterator[str]:
    for application, problems in result.manifest_problems.items():
        if application not in result.absent:
            yield (
                f"The manifests of {application} are broken, so permissions were granted only "
                f"for its pushed or deployed objects: {problems[0]}"
            )
        elif application not in result.manifests:
            yield f"No new permissions were granted for {application}, whose manifests are not in this folder."


def _grant_notices(granted: GrantResult) -> Iterator[str]:
    for namespace in granted.missing:
        yield (
            f"The namespace {namespace} does not exist in this cluster. Create it, then "
            "join again to grant the permissions in that namespace."
        )
    for words in describe_permissions(granted.removed):
        yield f"Revoked permissions that are no longer needed: {words}."


async def provide_token(member: JoiningCluster, found: NodeLocation, policy: Policy) -> None:
    """Make sure that the controller has a token for the cluster.

    A cluster that was joined from another machine keeps its token, unless its account is new or the user asks for a new token.
    """
    if member.wanted.rebuilt:
        await _replace_kubeconfig(member, found.uid)
        return
    if member.joined_elsewhere(policy):
        if found.fleet and member.wanted.token_for_s is None:
            member.news.append(
                "This cluster was joined from another machine, so the controllers keep their existing token "
                "for the cluster. To replace the token, run `failover rotate-tokens`."
            )
            return
        member.news.append(
            f"The new token is in {member.kubeconfig}, but the policy refers to a different file. To give "
            "installed controllers a new token, run `failover rotate-tokens`."
        )
    await _renew_token(member, found.uid)


def uses_token_secret(member: JoiningCluster) -> bool:
    """Whether the controller's token is the lasting one of a Secret, and neither one that expires nor a credential plugin's."""
    user = _controllers_user(member)
    expires = member.wanted.token_for_s is not None or lifetime_s(str(user.get("token", ""))) is not None
    return not expires and "exec" not in user


def _controllers_user(member: JoiningCluster) -> dict[str, Any]:
    """The credentials in the controller's kubeconfig; empty if there is none."""
    with suppress(OSError, yaml.YAMLError, LookupError, TypeError, ValueError):
        return dict(yaml.safe_load(member.kubeconfig.read_bytes())["users"][0]["user"])
    return {}


async def _replace_kubeconfig(member: JoiningCluster, uid: str) -> None:
    """Point the kubeconfig at the rebuilt cluster. A token keeps its lifetime, and a credential plugin stays."""
    user = _controllers_user(member)
    if "exec" in user and member.wanted.token_for_s is None:
        _write_kubeconfig(member, uid, user)
    else:
        await _write_token(member, uid, member.wanted.token_for_s or lifetime_s(str(user.get("token", ""))))


async def _renew_token(member: JoiningCluster, uid: str) -> None:
    """Write the controller's kubeconfig, unless the existing one works. A new token gets the old token's lifetime."""
    cluster, lasting_s = member.cluster, member.wanted.token_for_s
    if lasting_s is None and member.kubeconfig.exists():
        try:
            token = read_config(member.name, ClusterAccess(kubeconfig=str(member.kubeconfig))).token
        except LocalFault:
            if read_join_notes(member.kubeconfig):  # a person has given it other credentials
                return
            member.news.append("The controller's kubeconfig could not be read, and was recreated.")
        else:
            if not token or not await is_refused(cluster, token):
                if token and (ends := token_claims(token).get("exp")):
                    member.news.append(
                        f"The controller's token expires on {_date(ends)}. To create a new token, join again with `--token-for`."
                    )
                return
            member.news.append("The cluster refused the controller's token, which was replaced.")
            lasting_s = lifetime_s(token)
    await _write_token(member, uid, lasting_s)


async def _write_token(member: JoiningCluster, uid: str, lasting_s: int | None) -> None:
    cluster = member.cluster
    token = await make_token(cluster, lasting_s)
    if (
        lasting_s is not None
        and (got_s := lifetime_s(token)) is not None
        and got_s < lasting_s - LIFETIME_TOLERANCE_S
    ):
        member.news.append(
            f"The cluster has shortened the token's lifetime from {short_duration(lasting_s)} to "
            f"{short_duration(got_s)}: it expires on {_date(token_claims(token)['exp'])}. For a token that does "
            f"not expire, delete {member.kubeconfig} and join again without --token-for."
        )
    _write_kubeconfig(member, uid, {"token": token})
    if cluster.config.proxy and b"proxy-url" in member.kubeconfig.read_bytes():
        member.news.append(
            f"{member.kubeconfig} contains your proxy setting. Remove its "
            "`proxy-url` if the controllers cannot use that proxy."
        )


def _write_kubeconfig(member: JoiningCluster, uid: str, user: dict[str, Any]) -> None:
    """Writes the controller's kubeconfig with these credentials. What a person has added to it stays."""
    file, before = member.kubeconfig, read_join_notes(member.kubeconfig)
    wanted = yaml.safe_load(kubeconfig_of(member.cluster.config, "", uid, member.context))
    wanted["users"][0]["user"] = user
    if member.place.fleet is not None:
        wanted[EXTENSIONS][0]["extension"]["fleet"] = member.place.fleet.name
    claim_state(member.place.state, member.place.fleet)
    if not before:
        write_private(file, yaml.safe_dump(wanted, sort_keys=False))
        return

    def change(document: dict[str, Any]) -> None:
        if EXTENSIONS not in document:
            return
        # A person may have adapted the way to the same server, for example by removing `proxy-url`.
        if before.get("uid") == uid and _servers(document) == _servers(wanted):
            wanted["clusters"] = document["clusters"]
        for key in ("clusters", "users", "contexts", EXTENSIONS):
            document[key] = [*wanted[key][:1], *(document.get(key) or ())[1:]]
        document["current-context"] = wanted["current-context"]

    write_private(file, edited(str(file), decode_text(file.read_bytes()), change, read=yaml.safe_load))


def _servers(kubeconfig: dict[str, Any]) -> list[tuple[Any, ...]]:
    """The name, address and CA of a kubeconfig's first cluster, if it has one."""
    return [
        (entry.get("name"), *map((entry.get("cluster") or {}).get, ("server", "certificate-authority-data")))
        for entry in (kubeconfig.get("clusters") or ())[:1]
    ]


def _date(seconds: float) -> str:
    return f"{datetime.fromtimestamp(int(seconds), UTC):%Y-%m-%d %H:%M} UTC"


def _needs_an_administrator(
    name: str, context: str, text: str, error: MissingPermission, *, unknown: bool
) -> Stop:
    """Write the manifest for an administrator to apply, and return an error with instructions.

    `unknown`: the user lacks permission to check whether the cluster belongs to another fleet.
    """
    ask = (
        "  First ask an administrator whether this cluster belongs to another fleet: you lack the permission to check.\n"
        if unknown
        else ""
    )
    file = Path(f"failover-rights-{name}.yaml")
    write_atomically(file, text)
    # It names no kubeconfig: the user's is the one that lacks the permission.
    apply = f"kubectl --context {shlex.quote(context)} apply --server-side --force-conflicts -f {file}"
    return Stop(
        exit_codes.ERROR,
        f"{context} does not let you grant permissions: {error}\n"
        f"{ask}  An administrator of the cluster can grant them by applying this file:\n"
        f"    {apply}\n"
        "  Then type the same command again.",
    )
