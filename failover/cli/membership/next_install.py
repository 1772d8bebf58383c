"""Says which `failover install` brings new members to the controllers."""

import shlex
from collections.abc import Sequence
from contextlib import suppress

from failover.cli.actions.status import read_status
from failover.cli.directories import Place
from failover.cli.exit_codes import Stop
from failover.cli.install.record import Record
from failover.cli.membership.files import kubeconfigs, noted_in
from failover.status.document import Status


def next_install(store: Place, record: Record, joined: Sequence[str]) -> str:
    """`store`: where the installed controllers answer. `joined`: contexts."""
    sentence = f"Rights hold at once. A new cluster, endpoint or kubeconfig reaches the controllers by `{record.command}`."
    with suppress(Stop):
        for name in _unread(read_status(store)) if store.remote is not None else ():
            context = noted_in(kubeconfigs(store) / f"{name}.yaml").get("context", name)
            if context in record.controllers and context not in joined:
                return f"{sentence} {_without(name, context, record, joined)}"
    return sentence


def _unread(status: Status) -> list[str]:
    return [
        one["name"] for one in status["clusters"] if one["inventory_error"] and not one["inventory_fresh"]
    ]


def _without(name: str, context: str, record: Record, joined: Sequence[str]) -> str:
    left = [one for one in record.controllers if one != context]
    new = next((one for one in joined if one not in left), "CONTEXT")
    command = shlex.join(("failover", "install", *left, new, "--replace", name))
    return f"That command refuses while {name} cannot be asked. If {name} is lost for good: `{command}`."
