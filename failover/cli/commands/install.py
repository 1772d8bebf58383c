"""The commands about the package and its installation: `install`, `uninstall`, `runbook`, `unpack`."""

from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any

import typer

from failover.cli import exit_codes, render
from failover.cli.app import LOOK_PANEL, SETUP_PANEL, DryRun, KubeconfigOption, Policies, State, Yes, app
from failover.cli.directories import local_place, own_kubeconfig
from failover.cli.exit_codes import Stop


def _option(name: str, metavar: str, about: str) -> Any:
    return typer.Option(name, metavar=metavar, help=about, show_default=False)


ControllerContexts = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="CONTEXT",
        help="Kubeconfig contexts of the clusters. Default: the contexts of the last installation.",
        show_default=False,
    ),
]
Restore = Annotated[
    str, _option("--restore", "BACKUP", "Replace the store by a backup: a directory, or CLUSTER:latest.")
]
NoBackup = Annotated[
    bool,
    typer.Option(
        "--no-backup",
        help="Upgrade or restore without first backing up the store, or replace a lost store with an empty one.",
    ),
]
AdoptInstallation = Annotated[
    bool,
    typer.Option(
        "--adopt",
        help="When reinstalling: take over the earlier installation's DNS records and allow failovers again, without asking.",
    ),
]
PublicEtcd = Annotated[
    bool,
    typer.Option(
        "--public-etcd",
        help="Open etcd's ports even where the internet can reach them, so that anybody can overload etcd.",
    ),
]
OlderFiles = Annotated[
    list[str] | None,
    _option(
        "--older-file",
        "NAME",
        "Send your local version of this key file or kubeconfig to the "
        "controllers, even though they have a newer version.",
    ),
]
RestoreOverrides = Annotated[
    list[str] | None,
    _option(
        "--override",
        "RULE",
        "Restart controllers despite an unhandled outage (outage) or a run in progress (open-run).",
    ),
]
ImageOptions = Annotated[
    list[str] | None,
    _option(
        "--image",
        "[CLUSTER=]IMAGE",
        "Container image; a new image starts an upgrade. Default: the running image.",
    ),
]
NodeAddresses = Annotated[
    list[str] | None,
    _option(
        "--address",
        "CLUSTER=HOST",
        "Node address at which the controller is reached, in a cluster without load balancers.",
    ),
]
HelmValues = Annotated[
    list[str] | None,
    _option(
        "--values",
        "[CLUSTER=]FILE",
        "Helm values for the chart. Later installs reuse them until you pass new ones.",
    ),
]
ExternalVantages = Annotated[
    list[str] | None,
    _option("--vantage", "NAME", "Add an external vantage, and print its systemd unit."),
]
ReferenceAddresses = Annotated[
    list[str] | None,
    _option(
        "--reference",
        "ADDRESS[:PORT]",
        "An address outside your regions that vantages probe to check their own network. Pass two such addresses.",
    ),
]
NewCa = Annotated[
    bool,
    typer.Option(
        "--new-ca",
        help="Create a new CA and renew the certificates with it. Use this if the old CA's key is lost.",
    ),
]
NewSessionKey = Annotated[
    bool,
    typer.Option("--new-session-key", help="Replace the key of single sign-on, which ends every session."),
]
PrintTo = Annotated[
    Path | None,
    _option("--print", "DIR", "Write Helm values and manifests to this directory, and change nothing."),
]
GitOps = Annotated[
    bool,
    typer.Option(
        "--gitops",
        help="Use this if your GitOps tool applies the output of --print. The command "
        "then performs only the other installation steps.",
    ),
]


@app.command(rich_help_panel=SETUP_PANEL)
def install(
    context: ControllerContexts = None,
    image: ImageOptions = None,
    address: NodeAddresses = None,
    values: HelmValues = None,
    vantage: ExternalVantages = None,
    reference: ReferenceAddresses = None,
    admin: Annotated[str, _option("--admin", "NAME", "Name of the first admin user.")] = "admin",
    renew: Annotated[bool, typer.Option("--renew", help="Replace the certificates.")] = False,
    new_ca: NewCa = False,
    new_session_key: NewSessionKey = False,
    replace: Annotated[
        str, _option("--replace", "CLUSTER", "Replace a permanently lost controller and etcd member.")
    ] = "",
    restore: Restore = "",
    adopt: AdoptInstallation = False,
    public_etcd: PublicEtcd = False,
    no_backup: NoBackup = False,
    older_file: OlderFiles = None,
    override: RestoreOverrides = None,
    print_to: PrintTo = None,
    gitops: GitOps = False,
    timeout: Annotated[
        int, typer.Option("--timeout", metavar="SECONDS", min=1, help="Timeout for each step that waits.")
    ] = 300,
    dry_run: DryRun = False,
    yes: Yes = False,
    kubeconfig: KubeconfigOption = "",
    state: State = None,
    policies: Policies = None,
) -> None:
    """Install or upgrade one controller, or three in three regions, using `helm` and your permissions.

    Shows the installation plan, with each application whose failover an upgrade changes, and asks for confirmation.
    """
    from failover.cli.install.installer import install as carry_out
    from failover.cli.install.options import InstallOptions

    wanted = InstallOptions(
        contexts=tuple(context or ()),
        kubeconfig=own_kubeconfig(kubeconfig),
        images=tuple(image or ()),
        overrides=tuple(override or ()),
        addresses=tuple(address or ()),
        values=tuple(values or ()),
        outside=tuple(vantage or ()),
        references=tuple(reference or ()),
        admin=admin,
        renew=renew,
        new_ca=new_ca,
        new_session_key=new_session_key,
        replace=replace,
        restore=restore,
        adopt=adopt,
        public_etcd=public_etcd,
        backup=not no_backup,
        older_files=tuple(older_file or ()),
        print_to=print_to,
        gitops=gitops,
        timeout_s=timeout,
        yes=yes,
        dry_run=dry_run,
    )
    raise Stop(carry_out(local_place(state, policies), wanted))


@app.command(rich_help_panel=SETUP_PANEL)
def uninstall(
    context: ControllerContexts = None,
    with_data: Annotated[
        bool, typer.Option("--with-data", help="Also delete the store's volumes, and the Secrets.")
    ] = False,
    everything: Annotated[
        bool,
        typer.Option(
            "--everything",
            help="Like --with-data, and also delete failover's tokens, roles, admission policies, backups and "
            "namespace. Without a CONTEXT: in every cluster of the fleet.",
        ),
    ] = False,
    yes: Yes = False,
    kubeconfig: KubeconfigOption = "",
    state: State = None,
    policies: Policies = None,
) -> None:
    """Remove failover's Helm releases from the clusters, and list what stays. Applications keep running."""
    from failover.cli.install.uninstaller import uninstall as remove

    raise Stop(
        remove(
            local_place(state, policies),
            context or (),
            own_kubeconfig(kubeconfig),
            with_data=with_data,
            everything=everything,
            yes=yes,
        )
    )


@app.command(rich_help_panel=LOOK_PANEL)
def runbook(name: Annotated[str, typer.Argument(metavar="NAME", show_default=False)] = "") -> None:
    """Print a runbook, or list the runbooks if no name is given."""
    from failover.cli.suggestions import no_such
    from failover.shipped import RUNBOOKS, find_runbook

    if (file := find_runbook(name.removeprefix("runbooks/") or "README")) is None:
        raise Stop(
            exit_codes.USAGE, no_such("runbook", name, sorted(one.stem for one in RUNBOOKS.glob("[a-z]*.md")))
        )
    render.block(file.read_text(encoding="utf-8"))


class PackagedAsset(StrEnum):
    CHART = "chart"
    POLICIES = "policies"
    SYSTEMD = "systemd"


@app.command(rich_help_panel=SETUP_PANEL)
def unpack(
    what: Annotated[PackagedAsset, typer.Argument(metavar="WHAT", help="chart, policies or systemd.")],
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="A new folder.")],
) -> None:
    """Copy the Helm chart, the example policies or the systemd units out of the package."""
    from failover.shipped import copy_shipped

    try:
        copy_shipped(what, folder)
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{folder} cannot be written: {error.strerror or error}") from None
    render.line(f"unpacked into {folder}: {', '.join(sorted(one.name for one in folder.iterdir()))}")
