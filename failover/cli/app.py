"""The typer application, the panels of its help, and the options that several commands share."""

from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from failover.cli import render
from failover.model.api import reason_problem

HELP = """Disaster recovery and failover for fleets of Kubernetes clusters.

\b
Examples:
failover lab run demo           watch a failover on this machine
failover status                 is all well, and which losses are survived?
failover plan region/north      what would an evacuation do?
failover evacuate region/north  move replicas and traffic away
failover history --since 12h    what happened last night?
failover help drain             explain one command
"""
HELP_OPTIONS = ["-h", "--help"]
PANELS = COMMON_PANEL, PRACTICE_PANEL, LOOK_PANEL, MOVE_PANEL, CONTROL_PANEL, DEPLOY_PANEL, SETUP_PANEL = (
    "Most used",
    "Try and rehearse",
    "Look",
    "Move",
    "Hold back and release",
    "Deploy applications",
    "Set up and run",
)
MOST_USED = (
    "status",
    "explain",
    "survivability",
    "assess",
    "plan",
    "evacuate",
    "approve",
    "failback",
    "history",
    "report",
    "help",
)


class CommandsByPanel(TyperGroup):
    """Lists the commands in the order of `PANELS`, beginning with `MOST_USED`."""

    def __init__(self, **settings: Any) -> None:
        super().__init__(**settings)
        commands: dict[str, Any] = dict(self.commands)
        first = [name for name in MOST_USED if name in commands]
        for name in first:
            commands[name].rich_help_panel = COMMON_PANEL
        ordered = sorted(
            dict.fromkeys([*first, *commands]), key=lambda name: PANELS.index(commands[name].rich_help_panel)
        )
        self.commands = {name: commands[name] for name in ordered}


app = typer.Typer(
    cls=CommandsByPanel,
    help=HELP,
    epilog="If $FAILOVER_CONFIG or ~/.config/failover/config.yaml holds a client file, commands are sent to the "
    "controllers listed there. `--context NAME` chooses a context from that file.",
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    context_settings={"help_option_names": HELP_OPTIONS},
)
StoreCa = Annotated[Path | None, typer.Option("--store-ca", help="CA certificate for verifying etcd.")]
StoreCert = Annotated[Path | None, typer.Option("--store-cert", help="PEM client certificate for etcd.")]
StoreKey = Annotated[
    Path | None, typer.Option("--store-key", help="Private key of the certificate, mode 0600.")
]
audit_app = typer.Typer(help="Read the journal, and check that it is unaltered.", no_args_is_help=True)
lab_app = typer.Typer(help="Run simulated regions on this machine, and make them fail.", no_args_is_help=True)
dns_app = typer.Typer(help="Look at DNS zones, and repair them.", no_args_is_help=True)
notify_app = typer.Typer(help="Test the notifiers.", no_args_is_help=True)
store_app = typer.Typer(
    help="Copy the state store, detach it from etcd, or attach it again.", no_args_is_help=True
)
database_app = typer.Typer(help="Show databases, and change their primaries.", no_args_is_help=True)
step_app = typer.Typer(
    help="Show an application's own steps, and decide those that wait.", no_args_is_help=True
)
drill_app = typer.Typer(help="Run drills, and report on them.", no_args_is_help=True)
user_app = typer.Typer(help="Add users, and replace their tokens.", no_args_is_help=True)
policy_app = typer.Typer(
    help="Compare, push and fetch the policy, and get suggested edits.", no_args_is_help=True
)
team_app = typer.Typer(help="Deploy one application from its team's own repository.", no_args_is_help=True)
app.add_typer(lab_app, name="lab", rich_help_panel=PRACTICE_PANEL)
app.add_typer(team_app, name="app", rich_help_panel=DEPLOY_PANEL)
app.add_typer(database_app, name="database", rich_help_panel=MOVE_PANEL)
app.add_typer(step_app, name="step", rich_help_panel=MOVE_PANEL)
app.add_typer(drill_app, name="drill", rich_help_panel=PRACTICE_PANEL)
app.add_typer(user_app, name="user", rich_help_panel=SETUP_PANEL)
app.add_typer(policy_app, name="policy", rich_help_panel=SETUP_PANEL)
app.add_typer(store_app, name="store", rich_help_panel=SETUP_PANEL)
app.add_typer(notify_app, name="notify", rich_help_panel=SETUP_PANEL)
app.add_typer(dns_app, name="dns", rich_help_panel=LOOK_PANEL)
app.add_typer(audit_app, name="audit", rich_help_panel=LOOK_PANEL)


def print_version() -> None:
    from importlib.metadata import version

    render.line(version("failover"))


def _exit_with_version(asked: bool) -> None:
    if asked:
        print_version()
        raise typer.Exit


@app.callback()
def _global_options(
    version: Annotated[
        bool, typer.Option("--version", help="Print the version.", is_eager=True, callback=_exit_with_version)
    ] = False,
) -> None:
    pass


def _validate_reason(reason: str) -> str:
    if problem := reason_problem(reason):
        raise typer.BadParameter(problem)
    return reason


def _parse_seconds(duration: str) -> float:
    from failover.policy.fields import parse_duration

    try:
        return 0.0 if duration == "0" else parse_duration(duration)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None


class LogFormat(StrEnum):
    TEXT = "text"
    JSON = "json"


Logs = Annotated[LogFormat, typer.Option("--log-format", help="Format of the log on stderr.")]
HealthAddress = Annotated[
    str, typer.Option("--health", metavar="HOST:PORT", help="Serve /livez and /readyz.")
]
State = Annotated[
    Path | None, typer.Option("--state", help="State directory [$FAILOVER_STATE].", show_default=False)
]
Policies = Annotated[
    Path | None,
    typer.Option("--policies", help="Policy directory [$FAILOVER_POLICIES, ./policies].", show_default=False),
]
Output = Annotated[render.Format, typer.Option("-o", "--output", help="table, wide, json or yaml.")]
Reason = Annotated[
    str,
    typer.Option(
        "--reason",
        help="Reason to record in the journal, in at most 1,000 characters.",
        callback=_validate_reason,
    ),
]
Overrides = Annotated[
    list[str] | None,
    typer.Option(
        "--override", metavar="RULE", help="Override this safety rule, e.g. capacity-floor (repeatable)."
    ),
]
SessionKeyFile = Annotated[
    Path | None,
    typer.Option(
        "--session-key",
        help="The key for single sign-on, the same on every controller. Default: session.key beside --tls-key.",
    ),
]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Do not ask for confirmation.")]
WithData = Annotated[
    bool,
    typer.Option(
        "--with-data", help="Also delete volume claims, and objects whose deletion would delete a claim."
    ),
]
TakeOver = Annotated[
    bool,
    typer.Option(
        "--take-over",
        help="Take over leadership from a controller that is still the leader but does not answer.",
    ),
]
WaitOption = Annotated[
    bool, typer.Option("--wait/--no-wait", help="Wait for the run to end, and show its progress.")
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Show the plan; change nothing.")]
KubeconfigOption = Annotated[
    str,
    typer.Option(
        "--kubeconfig", help="Your own kubeconfig [$KUBECONFIG, ~/.kube/config].", show_default=False
    ),
]
Applications = Annotated[
    list[str] | None, typer.Option("--application", "-a", help="Only this application (repeatable).")
]
ConnectionDrain = Annotated[
    float | None,
    typer.Option(
        "--connection-drain",
        metavar="DURATION",
        parser=_parse_seconds,
        help="Time for open connections to close, e.g. 90s. The wait starts when the old DNS answer expires, and a "
        "cluster's last replicas stop afterwards. Default: `connectionDrain` of each application, or else until the "
        "ingress closes a test connection.",
        show_default=False,
    ),
]
KeepRunning = Annotated[
    bool,
    typer.Option(
        "--keep-running",
        help="Move traffic, but keep the domain's replicas running. A later drain stops the replicas; a failback returns the traffic.",
    ),
]
DomainArgument = Annotated[
    str,
    typer.Argument(
        metavar="DOMAIN", help="A provider, region, datacenter or cluster; region/NAME where ambiguous."
    ),
]
