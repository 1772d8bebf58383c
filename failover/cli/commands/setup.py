"""The commands that set up and run an installation: `run`, `vantage`, `heartbeat`, `vantage-token`, `validate`, `rbac`, `schema`, `version`."""

from pathlib import Path
from typing import Annotated

import typer

from failover.cli import advice, exit_codes, render
from failover.cli.app import (
    SETUP_PANEL,
    HealthAddress,
    LogFormat,
    Logs,
    Output,
    Policies,
    SessionKeyFile,
    State,
    StoreCa,
    StoreCert,
    StoreKey,
    app,
    print_version,
)
from failover.cli.directories import place_of_controller, place_of_files, policy_directory
from failover.cli.exit_codes import Stop

ListenOption = Annotated[
    str,
    typer.Option("--listen", metavar="HOST:PORT", help="Address on which vantages and users connect by TLS."),
]
TlsCert = Annotated[Path | None, typer.Option("--tls-cert", help="PEM certificate for --listen.")]
TlsKey = Annotated[Path | None, typer.Option("--tls-key", help="PEM key for --listen, mode 0600.")]
MetricsOption = Annotated[
    str, typer.Option("--metrics", metavar="HOST:PORT", help="Serve Prometheus metrics.")
]
DashboardUrl = Annotated[
    str,
    typer.Option(
        "--dashboard-url",
        metavar="URL",
        help="URL of this controller's dashboard, linked in notifications unless the Fleet has a dashboardUrl.",
    ),
]
Secrets = Annotated[
    Path | None,
    typer.Option(
        "--secrets",
        metavar="DIR",
        help="The only folder from which a pushed policy may read files, such as keys and kubeconfigs.",
    ),
]
AllowExec = Annotated[
    list[str] | None,
    typer.Option(
        "--allow-exec",
        metavar="PATH",
        help="A credential plugin that a pushed policy may run (repeatable).",
    ),
]
SeedPolicies = Annotated[
    Path | None,
    typer.Option(
        "--seed-policies", metavar="DIR", help="Initial policy to load into the store, if the store has none."
    ),
]
StoreUrl = Annotated[
    str,
    typer.Option(
        "--store",
        metavar="URL",
        help="Keep the store on etcd: etcd://HOST:PORT,HOST:PORT,HOST:PORT/PREFIX, the nearest first.",
    ),
]
VantageOption = Annotated[
    str,
    typer.Option(
        "--vantage",
        metavar="NAME",
        help="Name of this controller's vantage. Required if several vantages have `controller: true`.",
    ),
]
SecretsByName = Annotated[
    bool,
    typer.Option(
        "--secrets-by-name",
        help="Ignore the directories in a pushed policy's file paths, and find each file by name "
        "in the --secrets folder. Use this with a mounted Secret.",
    ),
]
Controllers = Annotated[
    list[str], typer.Option("--controller", metavar="URL", help="A controller's https:// URL (repeatable).")
]
TokenFile = Annotated[Path, typer.Option("--token-file", help="Bearer token, mode 0600.")]
CaFile = Annotated[Path | None, typer.Option("--ca-file", help="CA of the controller's certificate.")]
SourceAddress = Annotated[str, typer.Option("--source-address", help="Send probes from this local address.")]
SeedToken = Annotated[
    Path | None,
    typer.Option(
        "--seed-token-file",
        help="If no store exists yet, wait for `failover install` to send the initial "
        "store, authenticated by the token in this file.",
    ),
]
UntilPushed = Annotated[
    bool,
    typer.Option(
        "--until-pushed",
        help="Use the policy folder until the first `failover policy push`, and the pushed policy afterwards.",
    ),
]

MemberCert = Annotated[
    Path | None,
    typer.Option(
        "--member-cert",
        help="PEM certificate of this controller's etcd member. `status` warns before it expires.",
    ),
]
BackupSettings = Annotated[
    Path | None,
    typer.Option(
        "--backup-settings",
        metavar="DIR",
        help="Folder with the files `token`, which can only take backups, and `schedule`, their cron schedule in UTC.",
    ),
]
BackupDir = Annotated[
    Path | None,
    typer.Option(
        "--backup-dir",
        metavar="DIR",
        help="Folder for the daily backups of the store, best on another disk. Default: `backups` in the state directory.",
    ),
]
NoDailyBackup = Annotated[bool, typer.Option("--no-daily-backup", help="Take no daily backups of the store.")]
CaCert = Annotated[
    Path | None,
    typer.Option(
        "--ca-cert",
        help="Without etcd: PEM certificate of the CA that signed --tls-cert. `status` warns before it expires.",
    ),
]


@app.command(rich_help_panel=SETUP_PANEL)
def run(
    state: State = None,
    policies: Policies = None,
    listen: ListenOption = "",
    tls_cert: TlsCert = None,
    tls_key: TlsKey = None,
    metrics: MetricsOption = "",
    source: SourceAddress = "",
    secrets: Secrets = None,
    allow_exec: AllowExec = None,
    seed: SeedPolicies = None,
    until_pushed: UntilPushed = False,
    store: StoreUrl = "",
    store_ca: StoreCa = None,
    store_cert: StoreCert = None,
    store_key: StoreKey = None,
    vantage: VantageOption = "",
    secrets_by_name: SecretsByName = False,
    seed_token: SeedToken = None,
    dashboard_url: DashboardUrl = "",
    member_cert: MemberCert = None,
    ca_cert: CaCert = None,
    backup_settings: BackupSettings = None,
    backup_dir: BackupDir = None,
    no_daily_backup: NoDailyBackup = False,
    session_key: SessionKeyFile = None,
    health: HealthAddress = "",
    log_format: Logs = LogFormat.TEXT,
) -> None:
    """Run the controller: it probes the clusters, evaluates their health, and fails over.

    With `--policies store:`, the controller uses the policy uploaded by `failover policy push` instead of a folder.
    """
    from failover.cli.controller_policy import PolicyOptions
    from failover.cli.controller_process import run_controller
    from failover.cli.processes import configure_process
    from failover.store.address import parse_address

    configure_process(health, json_logs=log_format is LogFormat.JSON)
    if not store and (store_ca or store_cert or store_key):
        raise Stop(exit_codes.USAGE, "--store-ca, --store-cert and --store-key require --store")
    # With --backup-settings, another process takes the backups, as the Helm chart's CronJob does.
    backs_up = not no_daily_backup and backup_settings is None
    if backup_dir is not None and not backs_up:
        raise Stop(
            exit_codes.USAGE, "--backup-dir cannot be combined with --no-daily-backup or --backup-settings"
        )
    state = place_of_controller(state, policies).state
    run_controller(
        state,
        PolicyOptions(
            folder=policy_directory(policies),
            secrets=secrets,
            programs=tuple(allow_exec or ()),
            seed=seed,
            until_pushed=until_pushed,
            by_name=secrets_by_name,
        ),
        listen=listen,
        certificate=tls_cert,
        key=tls_key,
        metrics=metrics,
        source=source,
        store=parse_address(store, store_ca, store_cert, store_key) if store else None,
        vantage=vantage,
        seed_token=seed_token,
        dashboard_url=dashboard_url,
        member_certificate=member_cert,
        authority=ca_cert,
        backup_settings=backup_settings,
        backup_folder=(backup_dir or state / "backups") if backs_up else None,
        session_key=session_key,
    )


@app.command(rich_help_panel=SETUP_PANEL)
def vantage(
    name: Annotated[str, typer.Option("--name", help="The vantage's name in the policy.")],
    controller: Controllers,
    token_file: TokenFile,
    ca_file: CaFile = None,
    source: SourceAddress = "",
    secrets: Annotated[
        Path | None,
        typer.Option(
            "--secrets",
            metavar="DIR",
            help="Folder with the header files and client certificates that probes name. Keep nothing else there.",
        ),
    ] = None,
    health: HealthAddress = "",
    log_format: Logs = LogFormat.TEXT,
) -> None:
    """Run a vantage: it probes the clusters from this machine and reports to the controllers."""
    from failover.cli.processes import configure_process, run_vantage

    configure_process(health, json_logs=log_format is LogFormat.JSON)
    run_vantage(name, controller, token_file, ca_file, source, secrets)


@app.command(rich_help_panel=SETUP_PANEL)
def heartbeat(
    cluster: Annotated[str, typer.Option("--cluster", help="The cluster's name in the policy.")],
    controller: Controllers,
    token_file: TokenFile,
    ca_file: CaFile = None,
    every: Annotated[
        float,
        typer.Option(
            "--every", min=0.2, max=60.0, help="Seconds between heartbeats. Use the policy's probe interval."
        ),
    ] = 5.0,
    health: HealthAddress = "",
    log_format: Logs = LogFormat.TEXT,
) -> None:
    """Run inside a cluster and send heartbeats, which tell an isolated cluster from a dead one."""
    from failover.cli.processes import configure_process, run_heartbeat

    configure_process(health, json_logs=log_format is LogFormat.JSON)
    run_heartbeat(cluster, controller, token_file, ca_file, every)


@app.command("vantage-token", rich_help_panel=SETUP_PANEL)
def vantage_token(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="File to write the token to, with mode 0600.")],
) -> None:
    """Make an access token for `failover vantage` or `failover heartbeat`, and print its digest for the policy."""
    from failover.cli.actions.validate import make_token

    make_token(file)


@app.command(rich_help_panel=SETUP_PANEL)
def validate(
    folder: Annotated[
        Path | None, typer.Argument(metavar="FOLDER", help="The same as --policies.", show_default=False)
    ] = None,
    policies: Policies = None,
    live: Annotated[
        bool,
        typer.Option(
            "--live",
            help="Also check every cluster, every DNS provider, and the vantages of a running controller.",
        ),
    ] = False,
    state: State = None,
    output: Output = render.Format.TABLE,
) -> None:
    """Check the policy files, and say how fast a failover would be with them."""
    from failover.cli.actions.validate import validate as check

    if folder and policies and folder != policies:
        raise Stop(exit_codes.USAGE, "name the folder once: either as FOLDER or with --policies")
    advice.remember("--policies", str(folder or ""))
    raise Stop(check(place_of_files(state, folder or policies), live=live, output=output))


@app.command(rich_help_panel=SETUP_PANEL)
def rbac(
    policies: Policies = None,
    fence: Annotated[
        bool,
        typer.Option(
            "--fence",
            help="Add the admission policy that rejects changes from a controller that is no longer the leader.",
        ),
    ] = False,
    user: Annotated[
        str, typer.Option("--user", help="Bind the RBAC roles to this user instead of a service account.")
    ] = "",
    cluster: Annotated[
        str, typer.Option("--cluster", help="Only the permissions for this cluster. Default: all clusters.")
    ] = "",
    namespaces: Annotated[
        bool,
        typer.Option(
            "--namespaces",
            help="Let failover list all objects, including Secrets. It needs this to check that "
            "a namespace it created is empty before deleting it.",
        ),
    ] = False,
) -> None:
    """Print the minimal Kubernetes permissions that the policies need."""
    from failover.cli.actions.validate import print_rbac

    print_rbac(place_of_files(None, policies), fence=fence, user=user, cluster=cluster, namespaces=namespaces)


@app.command(rich_help_panel=SETUP_PANEL)
def schema() -> None:
    """Print the JSON Schema of the policy documents."""
    from failover.policy.schema import schema_text

    render.block(schema_text())


@app.command(rich_help_panel=SETUP_PANEL)
def version() -> None:
    """Print the version."""
    print_version()
