"""Builds the bundle: the form in which `failover policy push` sends a policy to the controller, and in which it is stored.

A bundle holds the text of the policy files and the applications' rendered manifests. Viewers can read it, so a Secret's
values are replaced by a digest; such a manifest is `withheld`. A manifest's `varied` holds its per-cluster variants.
"""

import json
import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from failover.model.codec import canonical_json, later
from failover.model.errors import PolicyError
from failover.model.objects import Manifest, Manifests
from failover.model.policy import Policy
from failover.model.reasons import Problem
from failover.policy.documents import KINDS
from failover.policy.loader import LoadResult
from failover.policy.manifests.configuration import ANNOTATION
from failover.policy.teams.push import PushedObject, TeamPush
from failover.policy.withheld import body_digest, withheld_body
from failover.policy.yaml_reader import read_text
from failover.policy.yaml_writer import PolicyDumper

UNUSABLE_DIGEST = "0" * 64
ACCESS_KINDS = ("User", "Issuer")
USERS_FILE = "users.yaml"
_SECRET_DIGEST = re.compile(rf'(?<="{ANNOTATION}":")[0-9a-f]+')


@dataclass(frozen=True, slots=True, kw_only=True)
class Bundle:
    """A pushed policy. `files` maps each relative path to the file's text."""

    files: Mapping[str, str]
    manifests: tuple[Manifests, ...] = ()
    teams: tuple[TeamPush, ...] = later(())
    """What application teams have pushed on top of this bundle. Their pushes are sent and stored separately."""


def bundle_of(result: LoadResult, directory: Path, key: bytes) -> Bundle:
    """The bundle of a loaded folder. Raises PolicyError if its policy files hold a secret."""
    if sentences := list(secrets_in(result.policy, result.manifests.values())):
        raise PolicyError(Problem(file=str(directory), sentence=sentence) for sentence in sentences)
    root = (directory if directory.is_dir() else directory.parent).resolve()
    mixed = {one.file for one in result.left_out if one.line}
    files = {
        os.path.relpath(Path(file).parent.resolve() / Path(file).name, root): _dump(_documents(text))
        if file in mixed
        else text
        for file, text in result.texts.items()
    }
    manifests = (
        replace(one, objects=tuple(_for_bundle(item, key) for item in one.objects))
        for _, one in sorted(result.manifests.items())
    )
    return Bundle(files=dict(sorted(files.items())), manifests=tuple(manifests))


def _for_bundle(manifest: Manifest, key: bytes) -> Manifest:
    """Returns the manifest without Secret values, and without its local path, which would make two checkouts differ."""
    if not manifest.secret or manifest.withheld:
        return replace(manifest, place="")
    return replace(
        manifest, place="", withheld=True, body=withheld_body(manifest, body_digest(key, manifest.body))
    )


def secrets_in(policy: Policy, manifests: Iterable[Manifests]) -> Iterator[str]:
    """Yields a message for each secret found in the policy files. Every viewer can read a bundle, so the files must hold none."""
    for notifier in policy.notifiers:
        if notifier.url and (notifier.type in ("slack", "apprise") or "@" in notifier.url.split("/")[2]):
            yield f"the `url` of notifier {notifier.name} is a secret, and every viewer could read it in the policy: use `urlFile`"
    for one in manifests:
        for item in one.objects:
            if item.secret and item.varied:
                yield (
                    f"application {one.application} overrides values of {item.ref} in the policy, where every "
                    "viewer could read them: keep the Secret's values in its manifest"
                )


def without_secret_digests(bundle: Bundle) -> Bundle:
    """Returns the bundle without digests of Secrets. The digest in a pod template is unkeyed, so a weak value could be guessed
    from it.
    """

    def blank(item: Manifest) -> Manifest:
        if item.withheld:
            return replace(item, body=withheld_body(item, ""))
        varied = tuple((cluster, _SECRET_DIGEST.sub("", body)) for cluster, body in item.varied)
        return replace(item, body=_SECRET_DIGEST.sub("", item.body), varied=varied)

    def blank_pushed(item: PushedObject) -> PushedObject:
        data = json.loads(item.body)
        return (
            replace(item, body=canonical_json(data | {"digest": ""}))
            if data.get("kind") == "Secret"
            else item
        )

    return replace(
        bundle,
        teams=tuple(replace(push, objects=tuple(map(blank_pushed, push.objects))) for push in bundle.teams),
        manifests=tuple(replace(one, objects=tuple(map(blank, one.objects))) for one in bundle.manifests),
    )


def for_reader(bundle: Bundle, applications: Collection[str]) -> Bundle:
    """Returns the bundle for a user who may not push it, and may read the manifests of these applications; () for all.

    The others lose their objects, their `overrides` and their teams' pushes. The result still loads as a policy.
    """
    bundle = without_secret_digests(bundle)
    if not applications:
        return bundle
    return Bundle(
        files={name: _without_overrides(text, applications) for name, text in bundle.files.items()},
        manifests=tuple(
            manifests if manifests.application in applications else only_workload_names(manifests)
            for manifests in bundle.manifests
        ),
        teams=tuple(push for push in bundle.teams if push.application in applications),
    )


def only_workload_names(manifests: Manifests) -> Manifests:
    """Keeps what compiling a policy needs of the manifests: which workloads they have."""
    workloads = []
    for item in manifests.objects:
        if item.ref.workload is not None:
            metadata = {"name": item.ref.name, "namespace": item.ref.namespace}
            body = canonical_json(
                {"apiVersion": item.api_version, "kind": item.ref.kind, "metadata": metadata}
            )
            workloads.append(Manifest(ref=item.ref, api_version=item.api_version, body=body))
    return replace(manifests, objects=tuple(workloads))


def _without_overrides(text: str, kept: Collection[str]) -> str:
    """Removes `overrides` from a file's Applications, except the `kept` ones. A file that changes loses its comments."""
    documents, is_changed = _documents(text), False
    for document in documents:
        if document["kind"] == "Application" and document["metadata"]["name"] not in kept:
            is_changed |= document["spec"].pop("overrides", None) is not None
    return _dump(documents) if is_changed else text


def _documents(text: str) -> list[Any]:
    """Returns the failover documents of a valid YAML file, leaving out other kinds."""
    found = (one.data for one in read_text("", text)[0])
    return [
        one
        for one in found
        if one.get("kind") in KINDS and str(one.get("apiVersion")).startswith("failover/")
    ]


def _dump(documents: Iterable[Any]) -> str:
    return str(yaml.dump_all(documents, Dumper=PolicyDumper, sort_keys=False, allow_unicode=True))


def documents_by_name(bundle: Bundle, kind: str) -> dict[str, Any]:
    """The data of a bundle's documents of one kind."""
    found = (one for text in bundle.files.values() if kind in text for one in _documents(text))
    return {one["metadata"]["name"]: one for one in found if one["kind"] == kind}


def rolled_back(earlier: Bundle, current: Bundle) -> Bundle:
    """Returns the bundle for a policy rollback: `earlier`, with the users, issuers and token digests of `current`.

    A revoked token or grant must stay revoked. A file that has to change for that loses its comments.
    """
    present = {name: _documents(text) for name, text in current.files.items()}
    tokens = {key: holder.get(key[0]) for found in present.values() for key, holder in _token_holders(found)}
    files = {}
    for name, text in earlier.files.items():
        documents = [document for document in _documents(text) if document["kind"] not in ACCESS_KINDS]
        for key, holder in _token_holders(documents):
            if tokens.get(key):
                holder[key[0]] = tokens[key]
            elif holder.pop(key[0], None) and key[0] == "tokenSHA256":
                holder[key[0]] = UNUSABLE_DIGEST
        users = [document for document in present.get(name, ()) if document["kind"] in ACCESS_KINDS]
        if documents:
            whole = [*documents, *users]
            files[name] = (
                text
                if whole == _documents(text)
                else current.files[name]
                if whole == present.get(name)
                else _dump(whole)
            )
    for name, found in present.items():
        users = [document for document in found if document["kind"] in ACCESS_KINDS]
        if users and name not in files:
            place = (
                name
                if "/" not in name or any(one.startswith(f"{Path(name).parent}/") for one in files)
                else Path(name).name
            )
            files[place if place not in files else f"{len(files)}-{USERS_FILE}"] = (
                current.files[name] if users == found else _dump(users)
            )
    return Bundle(files=dict(sorted(files.items())), manifests=earlier.manifests)


def _token_holders(documents: Iterable[Any]) -> Iterator[tuple[tuple[str, str], dict[str, Any]]]:
    """Yields ((name of the token digest field, name), document data) for each vantage and each cluster."""
    for document in documents:
        spec = document["spec"]
        if document["kind"] == "Cluster":
            yield ("heartbeatSHA256", document["metadata"]["name"]), spec
        if document["kind"] != "Fleet":
            continue
        yield from (
            (("tokenSHA256", one["name"]), one) for one in spec["vantages"] if not one.get("controller")
        )
        level = [spec]
        for key in ("providers", "regions", "datacenters", "clusters"):
            level = [one for above in level for one in above.get(key) or ()]
        yield from ((("heartbeatSHA256", one["name"]), one) for one in level)
