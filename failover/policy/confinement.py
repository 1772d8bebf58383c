"""Loads a bundle, the policy files sent by `failover policy push`, and limits what it may use on the controller's machine.

The policy may name only files inside the controller's `--secrets` folder, and only programs listed in `--allow-exec`.
Otherwise, whoever may push a policy could make the controller read any file or run any program.
"""

import json
import os
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from failover.model.codec import later
from failover.model.errors import PolicyError
from failover.model.objects import Manifest
from failover.model.policy import DataProbe, Policy
from failover.model.reasons import Problem
from failover.model.text import one_line
from failover.policy.bundle import Bundle, secrets_in
from failover.policy.files import BYTES_MAX, FILES_MAX, SUFFIXES
from failover.policy.loader import PROBLEMS_MAX, LoadResult, load_texts
from failover.policy.path_lists import split_path_list
from failover.policy.withheld import digest_in, withheld_body

NO_SECRETS_FOLDER = Path("/nonexistent")
"""The folder of a bundle where no `--secrets` was given."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Confinement:
    """The files and programs that a pushed policy may use.

    `secrets`: the absolute folder from which relative paths start; "" allows no file. `programs`: allowed credential plugins.
    `by_name`: only a path's last component counts, and is looked up in `secrets`.
    """

    secrets: str = ""
    programs: tuple[str, ...] = ()
    by_name: bool = later(False)


def is_safe_relative_path(name: str) -> bool:
    """Whether a bundle's file has a plain relative path."""
    parts = name.split("/")
    plain = name.isprintable() and "\\" not in name and len(name) <= 1024
    return (
        plain and all(part not in ("", ".", "..") for part in parts) and Path(name).suffix.lower() in SUFFIXES
    )


def load_bundle(bundle: Bundle, confinement: Confinement | None = None) -> LoadResult:
    """Compiles a bundle into a policy, without opening any file. Without a `confinement`, paths are not checked. Raises
    PolicyError.
    """
    _raise_if_any(_format_problems(bundle))
    root = Path(confinement.secrets) if confinement and confinement.secrets else NO_SECRETS_FOLDER
    try:
        texts = {root / name: text for name, text in bundle.files.items()}
        result = load_texts(texts, {one.application: one for one in bundle.manifests}, root, bundle.teams)
    except PolicyError as error:
        raise PolicyError(_relative(one, root) for one in error.problems) from None
    _raise_if_any(secrets_in(result.policy, result.manifests.values()))
    clusters = {entry.name for entry in result.policy.fleet.clusters}
    _raise_if_any(
        f"the manifests of {one.application} name a cluster that is not in the fleet"
        for one in result.manifests.values()
        if not clusters.issuperset(one.clusters)
    )
    if confinement is not None and confinement.by_name:
        result = replace(result, policy=with_files_in(result.policy, root))
    if confinement is not None:
        _raise_if_any(_confinement_violations(result.policy, confinement))
    unmet = {
        name: replace(
            application, problems=tuple(_relative(problem, root) for problem in application.problems)
        )
        for name, application in result.unmet.items()
    }
    open_grants = {key: _relative(problem, root) for key, problem in result.open_grants.items()}
    unmet_clusters = {name: _relative(problem, root) for name, problem in result.unmet_clusters.items()}
    warnings = tuple(_relative(one, root) for one in result.warnings)
    return replace(
        result, warnings=warnings, unmet=unmet, unmet_clusters=unmet_clusters, open_grants=open_grants
    )


def _relative(problem: Problem, root: Path) -> Problem:
    return replace(
        problem, file=problem.file.removeprefix(f"{root}/") if problem.file != str(root) else "the policy"
    )


def _raise_if_any(sentences: Iterator[str]) -> None:
    if found := list(dict.fromkeys(sentences))[:PROBLEMS_MAX]:
        raise PolicyError(Problem(file="the policy", sentence=one_line(one, 500)) for one in found)


def _format_problems(bundle: Bundle) -> Iterator[str]:
    if len(bundle.files) > FILES_MAX:
        yield f"the pushed bundle has more than {FILES_MAX} files"
        return
    for name, text in bundle.files.items():
        if not is_safe_relative_path(name):
            yield f"{name!r} is not a relative path of a policy file inside the policy folder"
        if len(text) > BYTES_MAX:
            yield f"{name} is larger than {BYTES_MAX >> 20} MiB"
    for one in bundle.manifests:
        yield from (
            f"the manifest of {item.ref} in application {one.application} is not in "
            "the format that `failover policy push` produces"
            for item in one.objects
            if not _is_well_formed(item)
        )


def _is_well_formed(item: Manifest) -> bool:
    """Whether the manifest's bodies match its kind and name, and a Secret's body holds only a digest."""
    try:
        if item.secret or item.withheld:
            digest = digest_in(item.body)
            return (
                item.secret
                and item.withheld
                and bool(re.fullmatch("[0-9a-f]{0,32}", digest))
                and item.body == withheld_body(item, digest)
            )
        bodies = map(json.loads, (item.body, *(body for _, body in item.varied)))
        return all((one["kind"], one["metadata"]["name"]) == (item.ref.kind, item.ref.name) for one in bodies)
    except ValueError, KeyError, TypeError, RecursionError:
        return False


def named_files(policy: Policy) -> Iterator[str]:
    """Yields the paths of the kubeconfigs, CA bundles and credential files that the policy refers to. An unset path is empty."""
    for entry in policy.fleet.clusters:
        yield from (*split_path_list(entry.access.kubeconfig), entry.data_probe.ca_file)
    yield from (one.data_probe.ca_file for one in policy.applications if one.data_probe is not None)
    yield from probe_secret_files(policy)
    yield from (file for zone in policy.zones for file in (zone.tsig_key_file, zone.credentials_file))
    yield from (file for one in policy.notifiers for file in (one.url_file, one.secret_file, one.ca_file))
    yield from (file for one in policy.databases for file in (one.credentials_file, one.ca_file))
    yield from (file for issuer in policy.issuers for file in (issuer.ca_file, issuer.keys_file))
    sources = (entry.prometheus for entry in policy.fleet.clusters if entry.prometheus is not None)
    yield from (file for source in sources for file in source.files)


def probe_secret_files(policy: Policy) -> Iterator[str]:
    """Yields the paths of the header files, client certificates and keys that every vantage needs."""
    for probe in (
        *(one.data_probe for one in policy.fleet.clusters),
        *(one.data_probe for one in policy.applications),
    ):
        yield from probe.options.files if probe and probe.options else ()


def with_files_in(policy: Policy, folder: Path) -> Policy:
    """Returns the policy with every file path redirected to the file of the same name in `folder`."""

    def moved(holder: Any, *fields: str) -> Any:
        paths = {
            name: ":".join(str(folder / Path(file).name) for file in split_path_list(text))
            for name in fields
            if (text := getattr(holder, name, ""))
        }
        return replace(holder, **paths) if paths else holder

    def moved_probe(probe: DataProbe | None) -> Any:
        if probe and probe.options:
            probe = replace(
                probe, options=probe.options.with_files(lambda file: str(folder / Path(file).name))
            )
        return moved(probe, "ca_file")

    clusters = tuple(
        replace(
            one,
            access=moved(one.access, "kubeconfig"),
            prometheus=one.prometheus
            and one.prometheus.with_files(lambda file: str(folder / Path(file).name)),
            data_probe=moved_probe(one.data_probe),
        )
        for one in policy.fleet.clusters
    )
    return replace(
        policy,
        fleet=replace(policy.fleet, clusters=clusters),
        applications=tuple(
            replace(one, data_probe=moved_probe(one.data_probe)) for one in policy.applications
        ),
        databases=tuple(moved(one, "credentials_file", "ca_file") for one in policy.databases),
        issuers=tuple(moved(issuer, "ca_file", "keys_file") for issuer in policy.issuers),
        zones=tuple(moved(one, "tsig_key_file", "credentials_file") for one in policy.zones),
        notifiers=tuple(moved(one, "url_file", "secret_file", "ca_file") for one in policy.notifiers),
    )


def _confinement_violations(policy: Policy, confinement: Confinement) -> Iterator[str]:
    inside = Path(os.path.realpath(confinement.secrets))
    for file in dict.fromkeys(filter(None, named_files(policy))):
        if not confinement.secrets:
            yield f"cannot use the file {file.removeprefix(f'{NO_SECRETS_FOLDER}/')}: the controller runs without --secrets"
        elif not Path(file).is_absolute() or not Path(os.path.realpath(file)).is_relative_to(inside):
            yield f"cannot use the file {file}, which is outside the controller's --secrets folder {confinement.secrets}"
    for entry in policy.fleet.clusters:
        for program in set(entry.access.exec_allowed) - set(confinement.programs):
            yield f"cannot use the program {program}: the controller's --allow-exec option does not list this program"
