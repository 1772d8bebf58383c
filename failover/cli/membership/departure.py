"""`failover unjoin`: removes a cluster from the fleet. Its workloads keep running unless the user passes `--cascade`."""

import shlex
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from failover.cli import exit_codes, render
from failover.cli.client.sending import command
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install.record import forget_context, uninstall_command
from failover.cli.membership.files import kubeconfig_folder, read_join_notes, read_text_of
from failover.cli.membership.holds import release_holds
from failover.cli.membership.witnesses import witnesses_set
from failover.cli.run_plan import move
from failover.kube.holds import release_command
from failover.model import api
from failover.model.errors import PolicyError
from failover.model.policy import ClusterAccess, ClusterEntry
from failover.model.reasons import if_rebuilt
from failover.policy import load
from failover.policy.yaml_edits import is_document, policy_documents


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
            exit_codes.USAGE,
            "--cascade cannot be combined with --gone: objects cannot be deleted from an unreachable cluster",
        )
    file = place.policies / f"cluster-{name}.yaml"
    if not file.exists():
        raise Stop(
            exit_codes.USAGE,
            f"{file} does not exist: if another policy file defines this cluster, remove the cluster from that file",
        )
    documents = policy_documents(read_text_of(file))
    if not all(is_document(document, "Cluster", name) for document in documents):
        raise Stop(
            exit_codes.USAGE,
            f"`unjoin` deletes {file}, which holds more than the Cluster {name}: move the other documents to "
            "another file first",
        )
    request = api.Leaving(cluster=name, gone=wanted.gone, cascade=wanted.cascade)
    answer = command(place, api.LEAVE, request, read_only=True)
    if answer["needed"]:
        reasons = "\n".join(f"  {sentence}" for sentence in answer["needed"])
        raise Stop(exit_codes.REFUSED, f"{name} cannot leave yet:\n{reasons}")
    if wanted.cascade and answer["left"]:
        _delete_all(place, name, wanted)
        answer = command(place, api.LEAVE, request, read_only=True)
    try:
        written = load(place.policies, elsewhere=place.is_pushed)
        with witnesses_set(written, set(written.policy.fleet.witnesses) - {name}):
            fleet = load(place.policies, elsewhere=place.is_pushed, drafts={file: ""}).policy.fleet.name
            file.unlink()
    except PolicyError as error:
        raise Stop(
            exit_codes.ERROR,
            f"the policies would be invalid without {name}:\n{error}\n"
            f"  Remove {name} from these fields first; or, {if_rebuilt(name)} instead.",
        ) from None
    kubeconfig = kubeconfig_folder(place) / f"{name}.yaml"
    context = read_join_notes(kubeconfig).get("context", "CONTEXT")
    rest = "" if wanted.cascade or wanted.gone else " Its workloads keep running."
    left = (
        "was removed from the policy folder, and leaves the fleet when you run `failover policy push`"
        if place.is_pushed
        else "has left the fleet"
    )
    render.line(f"{name} {left}.{rest}")
    _release(written.policy.fleet.clusters, name, context, kubeconfig, gone=wanted.gone)
    kubeconfig.unlink(missing_ok=True)
    if forget_context(place.state, fleet, context):
        remedy = (
            "Rotate those credentials if others can access that cluster."
            if wanted.gone
            else f"`{uninstall_command(context)}` removes the release and its Secrets."
        )
        render.paragraph(
            "`failover install` created a Helm release in that cluster. If it ran a controller, its "
            f"Secrets hold the kubeconfigs and keys of the whole fleet. {remedy}",
            indent="  ",
        )
    if not wanted.gone:
        render.paragraph(
            "The cluster keeps failover's service account, roles and admission policies, and the responder if `join "
            "--responder` started one. A cluster administrator can remove them:",
            indent="  ",
        )
        render.command(shlex.join(("failover", "uninstall", context, "--everything")))
    for sentence in answer["left"]:
        render.paragraph(sentence, indent="  ")


def _release(
    clusters: Iterable[ClusterEntry], name: str, context: str, kubeconfig: Path, *, gone: bool
) -> None:
    """Release the replica holds of the cluster that leaves."""
    if (entry := next((one for one in clusters if one.name == name and one.hold_replicas), None)) is None:
        return
    if gone:
        render.paragraph("If the cluster does return, release the replica counts that it holds:", indent="  ")
        render.line(f"    {release_command(context)}")
    else:
        access = ClusterAccess(kubeconfig=str(kubeconfig)) if kubeconfig.exists() else entry.access
        release_holds(name, context, access, switch_off=True)


def _delete_all(place: Place, name: str, wanted: UnjoinOptions) -> None:
    """Delete the objects that failover created in the cluster. Raises Stop on failure, so that the cluster stays in the fleet."""
    request = api.Planning(
        kind="prune", domain=f"cluster/{name}", reason=f"{name} leaves the fleet", overrides=wanted.overrides
    )
    if (code := move(place, request, yes=wanted.yes)) != exit_codes.DONE:
        raise Stop(
            code,
            f"cluster {name} is still a member of the fleet, because the deletion of its objects did not complete",
        )
