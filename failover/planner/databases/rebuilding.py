"""Decides whether a person must rebuild an old writer from a fresh clone, and generates the commands for that database's setup.

A line that begins with `$ ` is a shell command. Each procedure makes the member a standby database before it can start.
"""

import json
import shlex
from collections.abc import Iterator

from failover.model.databases import Driver
from failover.model.ids import ClusterName
from failover.model.reasons import SHELL_PROMPT
from failover.model.replication import Deposed, MemberRole
from failover.planner.databases.situation import Situation

CLUSTERS = "clusters.postgresql.cnpg.io"
BARMAN_PLUGIN = "barman-cloud.cloudnative-pg.io"
OLD_NOTES = ("cnpg.io/fencedInstances", "failover/fenced", "kubectl.kubernetes.io/last-applied-configuration")
TOOLS = "The commands need kubectl and jq. If your contexts are not named like the clusters, change --context"
Step = tuple[str, ...]
"""A sentence, and its commands."""


def why_by_hand(found: Situation, cluster: ClusterName) -> str:
    """Return why the driver cannot make this old writer a standby database, without a full stop; "" if it can."""
    driver, writer = found.database.driver, found.state.writer
    if driver is not Driver.PATRONI:
        return "" if found.manual else f"The driver {driver} cannot discard that"
    member = found.member(cluster)
    if member.look.configured is MemberRole.COPY and member.look.source == writer:
        return "Patroni is told to follow, and does not. Unless its log shows a rewind or a clone under way, it needs a new clone"
    if not any(found.answers_as(cluster, role) for role in (MemberRole.WRITER, MemberRole.COPY)):
        if found.database.can_fence(cluster):
            return "Patroni rewinds only a member that runs, and this one must not start as a writer"
        return "Patroni rewinds only a member that runs: start it where no client reaches it"
    timeline = member.look.timeline
    if writer is not None and timeline is not None and timeline == found.member(writer).look.timeline:
        return f"Both are on timeline {timeline}, so Patroni would rewind nothing"
    if not member.look.may_rewind:
        return "Patroni rewinds nothing until you run `patronictl edit-config -s postgresql.use_pg_rewind=true` there"
    return ""


def steps_by_hand(found: Situation, deposed: Deposed, writer: ClusterName) -> list[str]:
    of_patroni = _of_stateful_set if found.database.member(deposed.cluster).stateful_set else _of_machines
    steps = {Driver.AURORA_GLOBAL: _of_aurora, Driver.PATRONI: of_patroni}.get(
        found.database.driver, _of_cloudnative_pg
    )
    last = ("Wait until it follows the writer", found.watch_command(deposed.cluster))
    return [
        line
        for number, (sentence, *commands) in enumerate((*steps(found, deposed, writer), last), 1)
        for line in (f"{number}. {sentence}", *(SHELL_PROMPT + one for one in commands))
    ]


def _of_aurora(found: Situation, deposed: Deposed, writer: ClusterName) -> Iterator[Step]:
    if found.member(writer).look.detached:
        yield (
            f"{writer} has left the global cluster, so AWS rebuilds nothing. Take a snapshot of the old writer, and delete it",
        )
        yield (
            f"Create a global cluster from {found.database.member(writer).name}, add a secondary in the old region, and name both in the policy",
        )
    else:
        yield (
            "Copy the snapshot rds:unplanned-global-failover-… if you need it. AWS rebuilds the cluster by itself",
        )


def _of_machines(found: Situation, deposed: Deposed, writer: ClusterName) -> Iterator[Step]:
    """Yield the steps for Patroni on machines. The clone keeps the system identifier, so Patroni's own store needs no other
    change.
    """
    source, old = found.database.member(writer), f"old-{found.now.wall:%Y%m%d%H%M%S}"
    host = source.host.rstrip(".")
    settings = ("--set", f"standby_cluster.host={host}", "--set", f"standby_cluster.port={source.port}")
    yield (
        (
            f"Type the commands on the instances of {deposed.cluster}, as Patroni's user. Export PATRONICTL_CONFIG_FILE as the path "
            "of its configuration, PGDATA as its `data_dir`, and PGUSER as its replication user"
        ),
    )
    yield (
        "On one instance, make it a standby cluster, and pause Patroni. If it archives its log, give it a new folder now",
        f"{shlex.join(('patronictl', 'edit-config', '--force', *settings))} && patronictl pause --wait",
    )
    clone = shlex.join(("pg_basebackup", f"--host={host}", f"--port={source.port}", "--checkpoint=fast"))
    yield (
        f"On every instance, clone the writer. The old data stays in PGDATA.{old}, so the disk needs room for both",
        (
            f'{clone} --pgdata="${{PGDATA:?}}.new" && touch "$PGDATA.new/standby.signal" && {{ pg_ctl stop || ! pg_ctl status; }} && '
            f'mv "$PGDATA" "$PGDATA.{old}" && mv "$PGDATA.new" "$PGDATA"'
        ),
    )
    yield ("On one instance, let Patroni start them", "patronictl resume --wait")


def _of_stateful_set(found: Situation, deposed: Deposed, writer: ClusterName) -> Iterator[Step]:
    """Yield the steps for Patroni in a StatefulSet. With no `initialize` key and empty volumes, Patroni clones the source in its
    dynamic configuration.
    """
    cluster, source = deposed.cluster, found.database.member(writer)
    name, replicas = found.database.member(cluster).stateful_set, found.member(cluster).look.instances
    own, state = (shlex.quote(f"{name}-{deposed.at:%Y%m%d%H%M%S}-{part}.json") for part in ("set", "state"))
    jq = f"jq --slurpfile set {own}"
    lifted = {"metadata": {"annotations": {"failover/fenced-replicas": None}}, "spec": {"replicas": replicas}}
    yield (TOOLS,)
    yield (
        "Stop its instances. Snapshot their volumes if you need them. If it archives its log, give it a new folder, and keep the old one",
        _kubectl(found, cluster, "scale", "statefulset", name, "--replicas=0"),
        _kubectl(
            found,
            cluster,
            "wait",
            "statefulset",
            name,
            "--for=jsonpath={.status.replicas}=0",
            "--timeout=10m",
        ),
        f"{_kubectl(found, cluster, 'get', 'statefulset', name, '--output=json')} >{own}",
    )
    yield (
        (
            "Write Patroni's state as that of a new standby cluster. If that state is in etcd or Consul, the file stays empty: then set "
            f"`standby_cluster` by `patronictl edit-config`, delete the keys `initialize` and `leader` and the volume claims, and scale it to {replicas}"
        ),
        f"{_kubectl(found, cluster, 'get', 'configmaps,endpoints', '--output=json')} | {jq} {shlex.quote(_standby_filter(source.host.rstrip('.'), source.port))} >{state}",
    )
    claims = '.items[] | select(.metadata.name | sub("-[0-9]+$"; "") | IN($set[0] | .spec.volumeClaimTemplates[].metadata.name + "-" + .metadata.name))'
    yield (
        "Store that state, delete its volume claims, and only then start it",
        " && ".join(
            (
                f"{_kubectl(found, cluster, 'replace', '--filename')} {state}",
                f"{_kubectl(found, cluster, 'get', 'persistentvolumeclaims', '--output=json')} | {jq} {shlex.quote(claims)} | {_kubectl(found, cluster, 'delete', '--filename=-')}",
                _kubectl(found, cluster, "patch", "statefulset", name, "--patch", json.dumps(lifted)),
            )
        ),
    )


def _standby_filter(host: str, port: int) -> str:
    """For jq. Patroni gives the objects that hold its state the labels by which it finds its pods.

    An empty instance that still holds the key `leader` would write `initialize` again, and then wait for ever.
    """
    kept = ".failover_restore_command"
    return " | ".join(
        (
            ".items[]",
            "select(.metadata.labels and (.metadata.annotations | .config or .leader))",
            "select((.metadata.labels | to_entries) - ($set[0].spec.template.metadata.labels | to_entries) == [])",
            'del(.metadata.annotations["initialize", "history", "leader"])',
            (
                f"(.metadata.annotations | select(.config) | .config) |= (fromjson | del(.pause) | .standby_cluster |= (. + {json.dumps({'host': host, 'port': port})} | "
                f"if {kept} then .restore_command = {kept} | del({kept}) else . end) | tojson)"
            ),
        )
    )


def _of_cloudnative_pg(found: Situation, deposed: Deposed, writer: ClusterName) -> Iterator[Step]:
    """Yield the steps for CloudNativePG. The new Cluster is created as a standby. The old archive stays, because it may hold the
    lost writes.

    Each printout uses a new `serverName`. Its commands read the saved manifest if the Cluster is already deleted.
    """
    cluster, look = deposed.cluster, found.member(deposed.cluster).look
    name = found.database.member(cluster).name
    own, source = (
        look.own_name or name,
        found.member(writer).look.own_name or found.database.member(writer).name,
    )
    server = f"{own}-{found.now.wall:%Y%m%d%H%M%S}"
    entry = _entry_filter(own, server)
    file, new = (shlex.quote(f"{own}-{deposed.at:%Y%m%d%H%M%S}.{end}") for end in ("json", "new"))
    present = f"{{ {_kubectl(found, cluster, 'get', CLUSTERS, name, '--output=json')} || cat {file}; }}"
    yield (TOOLS,)
    if look.from_archive:
        yield (
            f"Take a base backup of the writer at {writer}, from which the copy will recover",
            *_backup(found, writer, server),
        )
    yield (
        f"Write its new manifest, as a copy of {source}. If it has an archive, it gets the new serverName {server}, and the old archive stays",
        f"{present} | jq {shlex.quote(_copy_filter(source, server, entry, look.from_archive))} >{new} && test -s {new} && mv {new} {file}",
    )
    yield (
        "Snapshot its volumes if you need them. If GitOps delivers this Cluster, suspend that, and give Git the new `bootstrap`, `replica` and serverName. Then replace it",
        f"test -s {file} && {_kubectl(found, cluster, 'delete', CLUSTERS, name, '--cascade=foreground', '--ignore-not-found')}",
        _kubectl(found, cluster, "create", "--filename") + f" {file}",
    )
    others = [(one, found.database.member(one).name) for one in found.database.clusters if one != cluster]
    yield (
        "Tell the other members that serverName; repeat a command that meets a conflict. If they stream with certificates that the operator has made for it, copy its new ones to them",
        *(
            f"{_kubectl(found, at, 'get', CLUSTERS, its, '--output=json')} | jq {shlex.quote(entry)} | {_kubectl(found, at, 'replace', '--filename=-')}"
            for at, its in others
        ),
    )


def _kubectl(found: Situation, cluster: ClusterName, *words: str) -> str:
    return shlex.join(
        ("kubectl", "--context", cluster, "--namespace", found.database.member(cluster).namespace, *words)
    )


def _backup(found: Situation, writer: ClusterName, name: str) -> tuple[str, str]:
    spec: dict[str, object] = {"cluster": {"name": found.database.member(writer).name}, "target": "primary"}
    if found.member(writer).look.archives_by_plugin:
        spec |= {"method": "plugin", "pluginConfiguration": {"name": BARMAN_PLUGIN}}
    backup = {
        "apiVersion": "postgresql.cnpg.io/v1",
        "kind": "Backup",
        "metadata": {"name": name},
        "spec": spec,
    }
    completed = "--for=jsonpath={.status.phase}=completed"
    return (
        f"echo {shlex.quote(json.dumps(backup))} | {_kubectl(found, writer, 'apply', '--filename=-')}",
        _kubectl(found, writer, "wait", f"backups.postgresql.cnpg.io/{name}", completed, "--timeout=24h"),
    )


def _entry_filter(own: str, server: str) -> str:
    """For jq: the member's entry in `externalClusters` names the new archive, for the built-in barman or for the plugin."""
    archive = f".spec.externalClusters[] | select(.name == {json.dumps(own)}) | (.barmanObjectStore, .plugin.parameters)"
    return f"({archive} | objects | .serverName) = {json.dumps(server)}"


def _copy_filter(source: str, server: str, entry: str, from_archive: bool) -> str:
    named, method = json.dumps(source), "recovery" if from_archive else "pg_basebackup"
    application = "([.[]?] | first | {database, owner, secret} | with_entries(select(.value)))"
    return " | ".join(
        (
            ".metadata |= {name, namespace, labels, annotations}",
            f"del(.status, .spec.replica.promotionToken, .metadata.annotations[{', '.join(map(json.dumps, OLD_NOTES))}])",
            f".spec.replica += {{primary: {named}, source: {named}}}",
            f".spec.bootstrap |= {{{method}: ({{source: {named}}} + {application})}}",
            f"(.spec.backup.barmanObjectStore | objects | .serverName) = {json.dumps(server)}",
            f"(.spec.plugins[]? | select(.name == {json.dumps(BARMAN_PLUGIN)}) | .parameters.serverName) = {json.dumps(server)}",
            entry,
        )
    )
