"""The options of `failover install`."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True, kw_only=True)
class InstallOptions:
    """The parsed options; `failover install --help` describes each.

    * `contexts`: the kubeconfig contexts of the clusters that get a controller.
    * `images`, `addresses`, `values`: each entry is `CLUSTER=VALUE`, or just `VALUE` for every cluster.
    * `outside`: the names of vantages to add on machines outside the clusters (`--vantage`).
    * `references`: addresses that vantages probe to test their own network.
    * `replace`: the cluster whose lost controller and etcd member are replaced.
    * `older_files`: key files or kubeconfigs to send although the controllers have a newer version.
    """

    contexts: tuple[str, ...]
    kubeconfig: str
    images: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    values: tuple[str, ...] = ()
    outside: tuple[str, ...] = ()
    references: tuple[str, ...] = ()
    admin: str = "admin"
    renew: bool = False
    new_ca: bool = False
    new_session_key: bool = False
    replace: str = ""
    restore: str = ""
    backup: bool = True
    older_files: tuple[str, ...] = ()
    overrides: tuple[str, ...] = ()
    print_to: Path | None = None
    gitops: bool = False
    timeout_s: float = 300.0
    adopt: bool = False
    public_etcd: bool = False
    yes: bool = False
    dry_run: bool = False
