"""The options of `failover install`."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True, kw_only=True)
class InstallOptions:
    """`images`, `addresses`, `values`: `CLUSTER=…`, or without that for every cluster. `outside`: vantages on other machines.

    `older_files`: names of files that are delivered even if the controllers have replaced that version of them.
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
    replace: str = ""
    restore: str = ""
    backup: bool = True
    older_files: tuple[str, ...] = ()
    overrides: tuple[str, ...] = ()
    print_to: Path | None = None
    gitops: bool = False
    timeout_s: float = 300.0
    adopt: bool = False
    yes: bool = False
