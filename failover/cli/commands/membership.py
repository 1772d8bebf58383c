"""The commands that create a fleet and manage its clusters: `assess`, `init`, `join`, `rotate-tokens`, `unjoin`."""

from typing import Annotated

import typer

from failover.cli import render
from failover.cli.app import (
    SETUP_PANEL,
    DryRun,
    KubeconfigOption,
    Output,
    Overrides,
    Policies,
    State,
    WithData,
    Yes,
    app,
)
from failover.cli.directories import local_place, own_kubeconfig, place_of
from failover.cli.exit_codes import Stop

Contexts = Annotated[
    list[str],
    typer.Argument(metavar="CONTEXT", help="Kubeconfig contexts of the clusters, which may be in any cloud."),
]
HoldReplicas = Annotated[
    bool | None,
    typer.Option(
        "--hold-replicas/--no-hold-replicas",
        help="Keep Argo CD, Flux and Helm from reverting replica counts during a move. Needs Kubernetes 1.36. "
        "By default on where Argo CD or a Flux Kustomization delivers a protected workload.",
        show_default=False,
    ),
]
Namespaces = Annotated[
    bool,
    typer.Option(
        "--namespaces",
        help="Let failover list all objects, including Secrets. It needs this to check that "
        "a namespace it created is empty before deleting it.",
    ),
]
EndpointOption = Annotated[
    str,
    typer.Option(
        "--endpoint",
        help="How clients reach the cluster: service/NAMESPACE/NAME, an address or a host name.",
    ),
]
NameOption = Annotated[
    str, typer.Option("--name", help="The cluster's name in the fleet. Default: the context's name.")
]
ProviderOption = Annotated[
    str,
    typer.Option("--provider", help="The cluster's provider. Default: read from the cluster's nodes."),
]
RegionOption = Annotated[
    str, typer.Option("--region", help="The cluster's region. Default: read from the cluster's nodes.")
]
DatacenterOption = Annotated[
    str,
    typer.Option("--datacenter", help="The cluster's datacenter. Default: read from the cluster's nodes."),
]
ResponderOption = Annotated[
    bool,
    typer.Option(
        "--responder",
        help="Start small pods that answer probes. Use this if the cluster's endpoint "
        "answers only while application replicas run.",
    ),
]
WitnessOption = Annotated[
    bool,
    typer.Option(
        "--witness",
        help="The cluster runs a controller but no applications: the third site of a two-region fleet.",
    ),
]
RebuiltOption = Annotated[
    bool,
    typer.Option(
        "--rebuilt",
        help="Take back a member that was rebuilt under its old name. Add --endpoint if its address has changed.",
    ),
]
TokenForOption = Annotated[
    str,
    typer.Option(
        "--token-for",
        metavar="DURATION",
        help="Lifetime of the token, e.g. 720h. Default: no expiry.",
    ),
]


@app.command(rich_help_panel=SETUP_PANEL)
def assess(
    context: Contexts,
    region: Annotated[
        list[str] | None,
        typer.Option(
            "--region",
            metavar="CONTEXT=REGION",
            help="A cluster's region (repeatable). Default: read from the cluster's nodes.",
            show_default=False,
        ),
    ] = None,
    endpoint: Annotated[
        str,
        typer.Option(
            "--endpoint",
            help="How clients reach each cluster: service/NAMESPACE/NAME. Default: the ingress that all its routes share.",
        ),
    ] = "",
    kubeconfig: KubeconfigOption = "",
    output: Output = render.Format.TABLE,
) -> None:
    """Take a first look at your clusters, without changing them.

    Finds the applications, and shows what failover could do after the loss of each region, and what is missing. It needs
    only permission to read, and nothing installed. Exit with 5 if some of the clusters could not be read.
    """
    from failover.cli.assessment.assess import assess as look
    from failover.cli.views.assessment import show

    raise Stop(show(look(own_kubeconfig(kubeconfig), context, region or (), endpoint), output))


@app.command(rich_help_panel=SETUP_PANEL)
def init(
    context: Contexts,
    example: Annotated[
        str,
        typer.Option(
            "--example", metavar="NAME", help="Add an example application with this name: nginx, 9 replicas."
        ),
    ] = "",
    endpoint: Annotated[
        str,
        typer.Option(
            "--endpoint",
            help="How clients reach each cluster: service/NAMESPACE/NAME. Default: the ingress that all its routes share.",
        ),
    ] = "",
    fleet: Annotated[
        str, typer.Option("--fleet", help="Name of the fleet. Default: this folder's name, with a suffix.")
    ] = "",
    region: RegionOption = "",
    namespaces: Namespaces = False,
    hold_replicas: HoldReplicas = None,
    yes: Yes = False,
    dry_run: DryRun = False,
    kubeconfig: KubeconfigOption = "",
    state: State = None,
    policies: Policies = None,
) -> None:
    """Create a fleet's first policy files and join these clusters.

    Lists the service account, roles and admission policies that it creates in each cluster, and asks first on a terminal.
    To look without creating anything, use `assess`.
    """
    from failover.cli.membership.first_policies import init as make
    from failover.cli.membership.permissions import JoinOptions

    wanted = JoinOptions(
        kubeconfig=own_kubeconfig(kubeconfig),
        region=region,
        namespaces=namespaces,
        hold_replicas=hold_replicas,
        yes=yes,
        dry_run=dry_run,
        endpoint=endpoint,
    )
    make(local_place(state, policies), context, wanted, fleet=fleet, example=example)


@app.command(rich_help_panel=SETUP_PANEL)
def join(
    context: Contexts,
    endpoint: EndpointOption = "",
    name: NameOption = "",
    provider: ProviderOption = "",
    region: RegionOption = "",
    datacenter: DatacenterOption = "",
    responder: ResponderOption = False,
    witness: WitnessOption = False,
    rebuilt: RebuiltOption = False,
    token_for: TokenForOption = "",
    namespaces: Namespaces = False,
    hold_replicas: HoldReplicas = None,
    yes: Yes = False,
    dry_run: DryRun = False,
    kubeconfig: KubeconfigOption = "",
    state: State = None,
    policies: Policies = None,
) -> None:
    """Add clusters to the fleet.

    Uses your own permissions to grant failover access to each cluster, and writes the clusters' policy. Lists the objects
    that it creates, and asks first on a terminal.
    """
    from failover.cli.membership.joining import join as join_all
    from failover.cli.membership.permissions import JoinOptions

    wanted = JoinOptions(
        kubeconfig=own_kubeconfig(kubeconfig),
        name=name,
        provider=provider,
        region=region,
        datacenter=datacenter,
        endpoint=endpoint,
        token_for_s=_parse_token_lifetime(token_for),
        responder=responder,
        witness=witness,
        rebuilt=rebuilt,
        named_state=state is not None,
        namespaces=namespaces,
        hold_replicas=hold_replicas,
        yes=yes,
        dry_run=dry_run,
    )
    if rebuilt:
        from failover.cli.membership.rebuilt import take_back

        take_back(local_place(state, policies), context, wanted)
    else:
        join_all(local_place(state, policies), context, wanted)


@app.command("rotate-tokens", rich_help_panel=SETUP_PANEL)
def rotate_tokens(
    context: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="CONTEXT",
            help="Kubeconfig contexts of the clusters whose tokens to replace. Default: all joined clusters.",
            show_default=False,
        ),
    ] = None,
    override: Annotated[
        list[str] | None,
        typer.Option(
            "--override",
            metavar="RULE",
            help="Proceed despite an unhandled outage (outage) or a run in progress (open-run).",
            show_default=False,
        ),
    ] = None,
    yes: Yes = False,
    kubeconfig: KubeconfigOption = "",
    state: State = None,
    policies: Policies = None,
) -> None:
    """Replace the cluster tokens that `join` created.

    Uses your own permissions to revoke the old tokens and give the controllers new ones. Shows the plan and asks first.
    """
    from failover.cli.membership.rotation import rotate_tokens as rotate

    rotate(
        local_place(state, policies),
        context or (),
        own_kubeconfig(kubeconfig),
        overrides=override or (),
        yes=yes,
    )


@app.command(rich_help_panel=SETUP_PANEL)
def unjoin(
    cluster: Annotated[str, typer.Argument(metavar="CLUSTER")],
    gone: Annotated[
        bool, typer.Option("--gone", help="Forget a cluster that is unreachable and will never return.")
    ] = False,
    cascade: Annotated[
        bool,
        typer.Option(
            "--cascade",
            help="First delete the objects that failover created in the cluster. Lists them and asks for confirmation.",
        ),
    ] = False,
    with_data: WithData = False,
    override: Overrides = None,
    yes: Yes = False,
    state: State = None,
    policies: Policies = None,
) -> None:
    """Take a cluster out of the fleet. Its workloads keep running, unless you pass `--cascade`. Exit with 4 if the cluster is
    still in use.
    """
    from failover.cli.membership.departure import UnjoinOptions
    from failover.cli.membership.departure import unjoin as let_go

    wanted = UnjoinOptions(
        gone=gone,
        cascade=cascade,
        overrides=(*(override or ()), *(["data"] if with_data else [])),
        yes=yes,
    )
    let_go(place_of(state, policies), cluster, wanted)


def _parse_token_lifetime(text: str) -> int | None:
    """Parse a duration into seconds. Returns None for an empty string."""
    if not text:
        return None
    from failover.policy.fields import parse_duration

    try:
        return int(parse_duration(text))
    except ValueError as error:
        raise typer.BadParameter(str(error), param_hint="--token-for") from None
