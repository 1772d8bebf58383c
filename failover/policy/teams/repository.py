"""Reads a team's repository for `failover app deploy`, on the team's machine.

The repository has one Application document and a folder of manifests. The document and the rendered Kubernetes objects together
form the "push" that is sent to the controller.
"""

import os
from dataclasses import replace
from pathlib import Path

from failover.model.codec import canonical_json
from failover.model.errors import PolicyError
from failover.policy.compile import Parsed
from failover.policy.files import folder_error, holds_policy, policy_files
from failover.policy.loader import documents_in, sort_problems
from failover.policy.manifests.assemble import AssembledManifests, assemble_objects, read_folder
from failover.policy.manifests.objects import body_of
from failover.policy.manifests.reading import SourceObject
from failover.policy.manifests.sources import Render
from failover.policy.manifests.spelling import BuiltInKinds, misspellings
from failover.policy.marked import dotted
from failover.policy.read_documents import ReadDocuments
from failover.policy.teams.overlay import Team, document_of, pushed_objects
from failover.policy.teams.push import PushedObject, TeamPush, walk


def find_application(path: Path) -> Parsed:
    """Returns the Application in a file or a folder. Files of other tools are skipped. Raises PolicyError."""
    documents = documents_in(filter(holds_policy, policy_files(path)))
    if not documents:
        raise folder_error(path, "holds no Application with `apiVersion: failover/v1alpha1`")
    for item in documents:
        if item.document.kind != "Application":
            sentence = (
                "a team pushes only its Application. A full administrator must push a "
                f"{item.document.kind} with `failover policy push`"
            )
            raise PolicyError([item.marked.problem(("kind",), sentence)])
    if len(documents) > 1:
        raise folder_error(
            path,
            "holds several Applications: keep each in a file of its own, and pass that file to the command",
        )
    return documents[0]


def is_repository(path: Path) -> bool:
    """Whether a folder holds one Application and no other policy document."""
    try:
        find_application(path)
    except PolicyError:
        return False
    return True


def read_push(
    own: Parsed, team: Team, render: Render, kinds: BuiltInKinds | None = None
) -> tuple[TeamPush, list[str]]:
    """Renders the manifests of the team's `own` Application document, and returns the push and warnings. Raises PolicyError.

    `team` describes the application in the controller's policy. With `kinds`, the warnings include misspelt kinds and fields.
    """
    spec = own.document.spec
    if spec.manifests is None:
        sentence = "is missing: name the folder of your Kubernetes objects, such as `manifests: k8s/`"
        raise PolicyError([own.marked.problem(("spec", "manifests"), sentence)])
    namespace = spec.namespace or team.platform.document.spec.namespace or team.boundary.namespaces[0]
    made = AssembledManifests(item=_in_namespace(own, namespace), clusters=())
    reading = read_folder(made, own.folder, render)
    made.note([*reading.problems, *reading.warnings] if reading else [])
    if reading is None or made.problems:
        raise PolicyError(sort_problems(made.problems))
    push = TeamPush(
        application=team.name,
        file=Path(own.marked.file).name,
        text=own.marked.source.text,
        namespace=namespace,
        objects=tuple(
            _to_pushed_object(written, Path(own.marked.file).parent) for written in reading.objects
        ),
    )
    if kinds is not None:
        objects = assemble_objects(made.item, None, reading).written.values()
        made.note(misspellings((read.written for read in objects), kinds))
    own_file = ReadDocuments()
    own_file.file(Path(own.marked.file))
    return push, list(map(str, sort_problems([*own_file.warnings, *made.warnings])))


def secret_bodies(push: TeamPush) -> list[str]:
    """Returns the JSON that a deploy applies for each Secret. The push must be freshly read, so that it has the Secrets' values."""
    assembled = assemble_objects(_in_namespace(document_of(push), push.namespace), None, pushed_objects(push))
    return [
        body_of(read.data, workload=None)
        for ref, read in assembled.written.items()
        if (ref.group, ref.kind) == ("", "Secret")
    ]


def _in_namespace(item: Parsed, namespace: str) -> Parsed:
    spec = item.document.spec.model_copy(update={"namespace": namespace})
    return replace(item, document=item.document.model_copy(update={"spec": spec}))


def _to_pushed_object(written: SourceObject, folder: Path) -> PushedObject:
    """Converts an object for a push. The file name is relative, so that two checkouts give the same push."""
    paths = () if written.origin else (path for path, _ in walk(written.data))
    return PushedObject(
        file=os.path.relpath(written.origin or written.marked.file, folder),
        body=canonical_json(written.data),
        lines={dotted(path): written.marked.place((*written.at, *path), key=True) for path in paths},
    )
