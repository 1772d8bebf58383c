"""Prints the summary of `failover install`: problems that the controllers found, and the user's next steps."""

import os
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress

from failover.cli import render
from failover.cli.actions.status import status
from failover.cli.client.client_file import ClientContext
from failover.cli.directories import STATE_VARIABLE, Place
from failover.cli.every_controller import Row, live_problems
from failover.cli.exit_codes import Stop
from failover.cli.install import access, ca_file, checks
from failover.cli.install.options import InstallOptions
from failover.cli.install.record import installation_folder, uninstall_command
from failover.cli.install.site import host_and_port
from failover.cli.install.survey import Layout, context_of
from failover.cli.older_controllers import is_about_placement
from failover.cli.policy_source import fetch_policy
from failover.model.policy import Policy
from failover.model.text import without_name
from failover.policy import load
from failover.policy.confinement import load_bundle
from failover.policy.lint.unprobed import unprobed_notes


def show_findings(
    remote: Place, layout: Layout, wanted: InstallOptions, unchecked: Collection[str]
) -> list[str]:
    """Print the controllers' findings, and return the zones, clusters and notifiers that a controller cannot use.

    `unchecked`: lost clusters, whose network paths were not tested. Raises Stop.
    """
    render.line(
        "\n"
        f"failover runs in {', '.join(one.name for one in layout.sites if one.parts)}. Its "
        "components can reach each other and the API "
        f"servers{' (not tested: ' + ', '.join(sorted(unchecked)) + ')' if unchecked else ''}."
    )
    for name in sorted(unchecked):
        back = (
            f" If the cluster comes back, run `{uninstall_command(context_of(remote, name))}` to "
            "remove its Helm release, which still has the fleet's keys."
        )
        render.paragraph(
            f"The network path to {name} was not tested. If that cluster is lost for good: "
            f"`failover unjoin {name} --gone`.{back * (name == wanted.replace)}"
        )
    assert remote.remote is not None
    with suppress(Stop):
        checks.await_verdicts(remote)
    try:
        rows = [one for one in live_problems(remote.remote) if not one["warning"]]
    except Stop as stop:
        raise Stop(
            stop.code, f"failover is installed, but its controllers could not be checked: {stop.sentence}"
        ) from None
    for one in rows:
        if one["target"] not in (f"vantage {name}" for name in wanted.outside):
            render.paragraph(f"{one['target']}: {without_name(one['sentence'], one['target'])}")
    with suppress(Stop):
        status(remote, output=render.Format.TABLE, watch=False, exit_code=False)
    fetch_policy.cache_clear()
    return unusable_targets(rows, load_bundle(fetch_policy(remote).bundle).policy, unchecked)


def unusable_targets(problems: Sequence[Row], policy: Policy, lost: Collection[str]) -> list[str]:
    """Return the zones, clusters and notifiers that fail `validate --live`, ignoring verdicts and free capacity."""
    names = {str(one.name): f"cluster {one.name}" for one in policy.fleet.clusters if one.name not in lost}
    names |= {str(one.name): f"zone {one.name}" for one in policy.zones}
    names |= {f"notifier {one.name}": f"notifier {one.name}" for one in policy.notifiers}
    return sorted(
        {names[one["target"]] for one in problems if one["target"] in names and not is_about_placement(one)}
    )


def show_next_steps(remote: Place, layout: Layout, wanted: InstallOptions, client: access.ClientFile) -> None:
    assert remote.remote is not None
    policy = load(remote.policies, elsewhere=True).policy
    if pages := [
        f"https://{host_and_port({'host': one.address['host'], 'port': one.port('dashboard')})}"
        for one in layout.controllers
        if one.address and one.chart_values["dashboard"]["enabled"]
    ]:
        linked = policy.fleet.dashboard_url or "the live page of the controller that sends the notification"
        render.paragraph(
            f"The live page is at {', '.join(pages)}, with your token as the password. Notifications link to {linked}."
        )
    folder = installation_folder(remote.state, policy.fleet.name)
    key = (
        f", and of {folder}, which has the CA's key"
        if (folder / ca_file.FILE).exists()
        else ". The CA's key is not on this machine"
    )
    render.paragraph(f"Commands use the client file {client.path}. Keep a copy of it{key}.")
    if os.environ.get(STATE_VARIABLE) and not os.environ.get("FAILOVER_CONFIG"):
        render.paragraph(
            f"${STATE_VARIABLE} is set and takes precedence over the client file. To use the "
            f"installed controllers: `export FAILOVER_CONFIG={client.path}`"
        )
    if needed := list(checks.needed_for_auto(policy)):
        render.line("For `mode: auto`, the fleet still needs:")
        for sentence in needed:
            render.paragraph(sentence, indent="  ")
    for note in (*unprobed_notes(policy), *access.probe_secret_notices(policy)):
        render.paragraph(note)
    for name in wanted.outside:
        access.show_systemd_unit(name, remote.remote, policy.fleet.name)


def client_update_notices(before: ClientContext | None, after: ClientContext | None) -> Iterator[str]:
    """Yields a notice for each change of the user's client file that other people's client files need too."""
    if before is None or after is None:
        return
    whose = "Other people's client files, and vantages outside the clusters,"
    if set(before.controllers) != set(after.controllers):
        yield f"{whose} need the controllers' new addresses: `controllers: [{', '.join(after.controllers)}]`"
    if set(after.ca.split()) - set(before.ca.split()):
        yield f"{whose} need the new CA certificate: copy the `ca` field from your client file."
