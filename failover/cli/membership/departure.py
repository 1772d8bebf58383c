"""`failover unjoin`: removes a cluster from the fleet. Its workloads keep running unless the user passes `--cascade`."""

from dataclasses import dataclass

from failover.cli import exit_codes, render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install.record import forget_context, uninstalling
from failover.cli.membership.files import kubeconfigs, noted_in
from failover.cli.membership.witnesses import witnesses_set
from failover.cli.run_plan import move
from failover.kube.joining.responder import RESPONDER
from failover.kube.permissions.rbac import ACCOUNT
from failover.model import api
from failover.model.errors import PolicyError
from failover.policy import load


@dataclass(frozen=True, slots=True, kw_only=True)
class UnjoinOptions:
    """The options of `unjoin`. `gone`: it never comes back. `cascade`: first delete the objects that failover created there."""

    gone: bool = False
    cascade: bool = False
    overrides: tuple[str, ...] = ()
    yes: bool = False


def unjoin(place: Place, name: str, wanted: UnjoinOptions) -> None:
    """Take a cluster out of the fleet. Raises Stop while something needs the cluster."""
    if wanted.gone and wanted.cascade:
        raise Stop(
            exit_codes.USAGE, "--cascade deletes objects in a cluster, and one that is --gone cannot be asked"
        )
    file = place.policies / f"cluster-{name}.yaml"
    if not file.exists():
        raise Stop(
            exit_codes.USAGE,
            f"{file} does not exist: a cluster that another file names is taken out of the fleet there",
        )
    request = api.Leaving(cluster=name, gone=wanted.gone, cascade=wanted.cascade)
    answer = command(place, api.LEAVE, request, read_only=True)
    if answer["needed"]:
        reasons = "\n".join(f"  {sentence}" for sentence in answer["needed"])
        raise Stop(exit_codes.REFUSED, f"{name} cannot leave yet:\n{reasons}")
    if wanted.cascade and answer["left"]:
        _delete_all(place, name, wanted)
        answer = command(place, api.LEAVE, request, read_only=True)
    before = file.read_bytes()
    try:
        written = load(place.policies, elsewhere=place.is_pushed)
        with witnesses_set(written, set(written.policy.fleet.witnesses) - {name}):
            file.unlink()
            fleet = load(place.policies, elsewhere=place.is_pushed).policy.fleet.name
    except PolicyError as error:
        file.write_bytes(before)
        raise Stop(exit_codes.ERROR, f"the policies would be invalid without {name}:\n{error}") from None
    kubeconfig = kubeconfigs(place) / f"{name}.yaml"
    context = noted_in(kubeconfig).get("context", "CONTEXT")
    kubeconfig.unlink(missing_ok=True)
    rest = "" if wanted.cascade or wanted.gone else " What runs there goes on."
    left = (
        "has left the folder, and leaves the fleet with `failover policy push`"
        if place.is_pushed
        else "has left the fleet"
    )
    render.line(f"{name} {left}.{rest}")
    if forget_context(place.state, fleet, context):
        remedy = (
            "Renew them if others can get at that cluster."
            if wanted.gone
            else f"`{uninstalling(context)}` removes the release and its Secrets."
        )
        render.paragraph(
            f"`failover install` has put a release there. If it ran a controller, its Secrets hold the kubeconfigs and keys of the whole fleet. {remedy}",
            indent="  ",
        )
    if not wanted.gone:
        ours = f"serviceaccount/{ACCOUNT} deployment/{RESPONDER[1]} service/{RESPONDER[1]}"
        render.paragraph(
            "The cluster keeps failover's account, and the responder if `join --responder` started one. Its owner removes both:",
            indent="  ",
        )
        render.line(f"    kubectl --context {context} --namespace failover delete --ignore-not-found {ours}")
    for sentence in answer["left"]:
        render.paragraph(sentence, indent="  ")


def _delete_all(place: Place, name: str, wanted: UnjoinOptions) -> None:
    """Delete what failover created there. Raises Stop unless that was done: the cluster stays a member then."""
    request = api.Planning(
        kind="prune", domain=f"cluster/{name}", reason=f"{name} leaves the fleet", overrides=wanted.overrides
    )
    if (code := move(place, request, yes=wanted.yes)) != exit_codes.DONE:
        raise Stop(code, f"{name} is still a member")
