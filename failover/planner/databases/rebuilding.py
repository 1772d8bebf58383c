"""Writes the steps by which a person rebuilds an old writer as a copy. A line that begins with `$ ` is a command for a shell."""

import json
import shlex
from collections.abc import Iterator

from failover.model.databases import Driver
from failover.model.ids import ClusterName
from failover.model.reasons import SHELL_PROMPT
from failover.model.replication import Deposed
from failover.planner.databases.situation import Situation

CLUSTERS = "clusters.postgresql.cnpg.io"
BARMAN_PLUGIN = "barman-cloud.cloudnative-pg.io"
OLD_NOTES = ("cnpg.io/fencedInstances", "failover/fenced", "kubectl.kubernetes.io/last-applied-configuration")
Step = tuple[str, ...]
"""A sentence, and its commands."""


def steps_by_hand(found: Situation, deposed: Deposed, writer: ClusterName) -> list[str]:
    steps = {Driver.AURORA_GLOBAL: _of_aurora, Driver.PATRONI: _of_patroni}.get(
        found.database.driver, _of_cloudnative_pg
    )
    last = (f"`failover database status {found.name}` shows it as a copy once it follows",)
    return [
        line
        for number, (sentence, *commands) in enumerate((*steps(found, deposed, writer), last), 1)
        for line in (f"{number}. {sentence}", *(SHELL_PROMPT + one for one in commands))
    ]


def _of_aurora(found: Situation, deposed: Deposed, writer: ClusterName) -> Iterator[Step]:
    yield ("Copy the snapshot rds:unplanned-global-failover-… if you need it",)
    yield ("AWS rebuilds the cluster by itself",)


def _of_patroni(found: Situation, deposed: Deposed, writer: ClusterName) -> Iterator[Step]:
    """It is configured as a standby before it starts, or it would begin a new database, as a writer."""
    source = found.database.member(writer)
    yield (
        f"Stop every instance in {deposed.cluster}, unless it is fenced. Save their data directories if you need them, and empty them",
    )
    yield ("Remove its keys from Patroni's store, by `patronictl remove` with its scope",)
    yield (
        (
            f"In the configuration file of each instance, set `bootstrap.dcs.standby_cluster: {{host: {source.host.rstrip('.')}, port: {source.port}, "
            "create_replica_methods: [basebackup]}`. If it archives its log, give it a new folder, and keep the old one"
        ),
    )
    yield ("Only then start the instances again",)


def _of_cloudnative_pg(found: Situation, deposed: Deposed, writer: ClusterName) -> Iterator[Step]:
    """The new Cluster is a copy from its creation on. The old archive stays: it may hold the lost writes."""
    cluster, look = deposed.cluster, found.member(deposed.cluster).look
    name = found.database.member(cluster).name
    own, source = (
        look.own_name or name,
        found.member(writer).look.own_name or found.database.member(writer).name,
    )
    server = f"{own}-{deposed.at:%Y%m%d%H%M%S}"
    file, entry = shlex.quote(f"{server}.json"), _entry_filter(own, server)
    yield (
        "The commands need kubectl and jq. Put the names of your contexts after --context, if they differ from those of the clusters",
    )
    if look.from_archive:
        yield (
            f"Take a base backup of the writer at {writer}, from which the copy will recover",
            *_backup(found, writer, server),
        )
    yield (
        f"Write its new manifest, as a copy of {source}. If it has an archive, it gets the new serverName {server}, and the old archive stays",
        f"{_kubectl(found, cluster, 'get', CLUSTERS, name, '--output=json')} | jq {shlex.quote(_copy_filter(source, server, entry, look.from_archive))} >{file}",
    )
    yield (
        "Snapshot its volumes if you need them. If GitOps delivers this Cluster, suspend that, and give Git the new `bootstrap`, `replica` and serverName. Then replace it",
        f"test -s {file} && {_kubectl(found, cluster, 'delete', CLUSTERS, name, '--cascade=foreground')}",
        _kubectl(found, cluster, "create", "--filename") + f" {file}",
    )
    others = [(one, found.database.member(one).name) for one in found.database.clusters if one != cluster]
    yield (
        "Tell the other members that serverName. If they stream with certificates that the operator has made for it, copy its new ones to them",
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
