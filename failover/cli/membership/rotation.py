"""`failover rotate-tokens`: replaces the tokens that `join` made, one cluster at a time, and brings them to the controllers."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import yaml

from failover.cli import exit_codes, render
from failover.cli.actions.status import read_status
from failover.cli.directories import Place
from failover.cli.every_controller import live_problems
from failover.cli.exit_codes import Stop
from failover.cli.install import files, incidents
from failover.cli.install.access import ClientFile
from failover.cli.install.lock import locked
from failover.cli.install.site import Site, wait
from failover.cli.install.survey import context_of, controller_clusters, identify
from failover.cli.install.waiting import until
from failover.cli.membership.files import write_private
from failover.cli.older_controllers import is_about_placement
from failover.cli.run_plan import confirm
from failover.kube.connection.config import token_claims
from failover.kube.joining.tokens import SUBJECT, is_answered_with_401, lifetime_s, make_token, renew_account
from failover.model.errors import TargetError
from failover.model.ids import ClusterName
from failover.model.policy import Policy
from failover.model.text import join_abbreviated
from failover.policy import load
from failover.policy.text import decode_text
from failover.store.errors import NoStore

ROTATION_TIMEOUT_S = 180.0
RETRY_ADVICE = (
    "Run the same command again. Until it completes, the controllers may be unable to use that cluster."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterToken:
    """A cluster and the kubeconfig with its token. `held`: the controllers' copy of that file, or else the local copy."""

    site: Site
    file: Path
    held: bytes
    token: str


def rotate_tokens(
    place: Place, contexts: Sequence[str], kubeconfig: str, *, overrides: Sequence[str], yes: bool
) -> None:
    """Replace the tokens of the given clusters, or of all clusters, after a confirmation. Raises Stop, PolicyError."""
    incidents.check_overrides(overrides)
    policy = load(place.policies, elsewhere=True).policy
    with ExitStack() as stack:
        sites = _Sites(stack, place, policy, kubeconfig)
        chosen = [sites.of_context(one) for one in dict.fromkeys(contexts)]
        clusters = [str(one.name) for one in policy.fleet.clusters]
        controllers = [
            one for one in map(sites.of_cluster, controller_clusters(policy)) if one.secret("files")
        ]
        for site in controllers:
            site.values = site.installed
        client = ClientFile(policy.fleet.name).context if controllers else place.remote
        remote = replace(place, remote=client, named=True) if client else place
        holders = list(_cluster_tokens(chosen or [*map(sites.of_cluster, clusters)], controllers, policy))
        if not holders:
            raise Stop(
                exit_codes.ERROR,
                "there is no token to rotate: no cluster has a token that `failover join` made, so nothing was changed",
            )
        _refuse_in_an_incident(remote, overrides)
        _show_plan(holders, controllers)
        confirm(place, policy.fleet.name, yes=yes, what="replace these tokens")
        with locked({*controllers, *(one.site for one in holders)}):
            for holder in holders:
                try:
                    _rotate(holder, controllers, remote if controllers else None, policy.fleet.name)
                except (Stop, TargetError, OSError) as error:
                    raise Stop(exit_codes.ERROR, f"{holder.site.name}: {error}\n{RETRY_ADVICE}") from None
                except KeyboardInterrupt:
                    raise Stop(
                        exit_codes.INTERRUPTED, f"\n{holder.site.name}: interrupted. {RETRY_ADVICE}"
                    ) from None


class _Sites:
    """Opens each cluster once. Its methods raise Stop."""

    def __init__(self, stack: ExitStack, place: Place, policy: Policy, kubeconfig: str) -> None:
        self._stack, self._place, self._policy, self._kubeconfig = stack, place, policy, kubeconfig
        self._by_name: dict[str, Site] = {}

    def of_context(self, context: str) -> Site:
        try:
            site = self._stack.enter_context(closing(Site.open(self._kubeconfig, context)))
            identify(site, self._place, self._policy)
        except TargetError as error:
            raise Stop(
                exit_codes.ERROR,
                f"cannot query {context}, and nothing was changed: {error}\n"
                "  The command needs access to every cluster that runs a controller. Pass the contexts as "
                "arguments if yours have other names, or to leave out a cluster that has no controller.",
            ) from None
        return self._by_name.setdefault(site.name, site)

    def of_cluster(self, name: str) -> Site:
        return self._by_name.get(name) or self.of_context(context_of(self._place, name))


def _cluster_tokens(
    sites: Sequence[Site], controllers: Sequence[Site], policy: Policy
) -> Iterator[ClusterToken]:
    delivered = {name: data for site in controllers for name, data in site.secret("files").items()}
    for site in dict.fromkeys(sites):
        file = Path(policy.fleet.cluster(ClusterName(site.name)).access.kubeconfig)
        held = delivered.get(file.name) or (file.read_bytes() if file.is_file() else b"")
        if token_claims(token := _token_in(held)).get("sub") == SUBJECT:
            yield ClusterToken(site=site, file=file, held=held, token=token)
        else:
            render.paragraph(
                f"The token of cluster {site.name} is not rotated: {file} has no token that `failover join` made."
            )


def _token_in(kubeconfig: bytes) -> str:
    with suppress(yaml.YAMLError, LookupError, TypeError, ValueError):
        (user,) = yaml.safe_load(kubeconfig)["users"]
        return str(user["user"]["token"])
    return ""


def _refuse_in_an_incident(place: Place, overrides: Sequence[str]) -> None:
    found = []
    with suppress(Stop, NoStore):
        found = [one for one in incidents.incidents(read_status(place)) if one[0] not in overrides]
    if found:
        raise incidents.refusal(
            found, "Rotating the tokens would lock the controllers out of each cluster for a few seconds"
        )


def _show_plan(holders: Sequence[ClusterToken], controllers: Sequence[Site]) -> None:
    render.paragraph(
        f"In {', '.join(one.site.name for one in holders)}, the service account failover will be "
        "recreated. That revokes every token that it ever had. The controllers lose access to each "
        "cluster for a few seconds, one cluster at a time."
    )
    render.paragraph(
        f"The controllers in {join_abbreviated([one.name for one in controllers])} get the new tokens, without a restart."
        if controllers
        else "The new tokens go into the kubeconfigs on this machine. A controller on another machine is locked out until you copy them there."
    )


def _rotate(holder: ClusterToken, controllers: Sequence[Site], remote: Place | None, fleet: str) -> None:
    site, old = holder.site, holder.token
    wait(renew_account(site.cluster, fleet))
    token = wait(make_token(site.cluster, lifetime_s(old)))
    if (
        holder.file.is_file()
        and token_claims(own := _token_in(holder.file.read_bytes())).get("sub") == SUBJECT
    ):
        write_private(holder.file, decode_text(holder.file.read_bytes()).replace(own, token))
    for one in controllers:
        files.deliver(one, {holder.file.name: holder.held.replace(old.encode(), token.encode())})
    until(partial(_old_token_accepted, site, old), ROTATION_TIMEOUT_S)
    if remote is None or remote.remote is None:
        render.line(
            f"{site.name}: the old token is revoked, and "
            f"{'the controllers were sent' if controllers else f'{holder.file} has'} the "
            "new one"
        )
        return
    until(partial(_access_problems, remote, site.name), ROTATION_TIMEOUT_S)
    render.line(f"{site.name}: the old token is revoked, and the controllers use the new one")


def _old_token_accepted(site: Site, token: str) -> Iterator[str]:
    if not wait(is_answered_with_401(site.cluster, token)):
        yield f"{site.name} still accepts the old token"


def _access_problems(remote: Place, cluster: str) -> Iterator[str]:
    """Yield each controller's problems with the cluster. The old token is revoked, so access proves that the new one arrived."""
    assert remote.remote is not None
    try:
        rows = live_problems(remote.remote)
    except Stop as stop:
        yield stop.sentence
        return
    for one in (one for one in rows if not one["warning"]):
        if one["target"] == cluster and not is_about_placement(one):
            yield f"{cluster}: {one['sentence']}"
        elif one.get("unchecked"):
            yield f"{one['target']} {one['sentence']}"
