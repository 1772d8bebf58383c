"""Merges what teams have deployed into the policy's Applications, and assembles the teams' manifests for the current clusters.

Such an application has two Application documents. The fleet's administrators (the "platform") keep one in the policy; its
`team` field, the "boundary", says what the team may set. The team sends the other with its Kubernetes objects, as a "push". The
merge happens at each load of the policy, so a team need not push again when the platform adds a cluster to a placement.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from failover.model.errors import PolicyError
from failover.model.ids import ApplicationName
from failover.model.objects import Manifest, Manifests
from failover.model.reasons import Problem
from failover.policy.compile import Parsed, documents_of
from failover.policy.documents import ApplicationDocument
from failover.policy.fleet_index import FleetIndex
from failover.policy.manifests.assemble import AssembledManifests, assemble_objects
from failover.policy.manifests.reading import FileObjects, SourceObject
from failover.policy.marked import MarkedDocument, Path_, Source, dotted
from failover.policy.parsing import parse
from failover.policy.team_document import MANIFEST_FIELDS, TeamDocument
from failover.policy.teams.kinds import may_deploy
from failover.policy.teams.push import TeamPush
from failover.policy.withheld import withheld_body
from failover.policy.yaml_reader import read_text


@dataclass(frozen=True, slots=True, kw_only=True)
class Team:
    """An application that is open to team pushes. `merged` is the platform's document with the team's fields."""

    platform: Parsed
    merged: Parsed
    push: TeamPush | None = None
    assembled: AssembledManifests | None = None

    @property
    def name(self) -> ApplicationName:
        return ApplicationName(self.platform.document.metadata.name)

    @property
    def boundary(self) -> TeamDocument:
        found: TeamDocument = self.platform.document.spec.team
        return found

    @property
    def own_fields(self) -> tuple[str, ...]:
        """The Application fields that take the team's value: the team pushed them, and is allowed to set them."""
        return tuple(filter(self.boundary.may_set, self.push.fields)) if self.push else ()


@dataclass(slots=True)
class _MergedTeamDocument(MarkedDocument):
    """The merged Application document. It reports each problem in the file that set the field, the team's or the platform's."""

    origins: Mapping[Path_, MarkedDocument] = field(default_factory=dict)

    def problem(self, path: Path_, sentence: str, *, key: bool = False, warning: bool = False) -> Problem:
        return MarkedDocument.problem(
            self.origins.get(path[:2], self), path, sentence, key=key, warning=warning
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class _PushedSourceObject(SourceObject):
    """An object whose file is on the team's machine."""

    lines: Mapping[str, tuple[int, int]]

    def problem(self, path: Path_, sentence: str, *, key: bool = False, warning: bool = False) -> Problem:
        parents = (dotted(path[:length]) for length in range(len(path), -1, -1))
        line, column = next((self.lines[name] for name in parents if name in self.lines), (0, 0))
        return replace(SourceObject.problem(self, path, sentence, warning=warning), line=line, column=column)


def document_of(push: TeamPush) -> Parsed:
    """Parses the team's Application. Raises PolicyError."""
    documents, problems = read_text(push.file, push.text)
    names = [(marked.get("kind"), marked.get("metadata", "name")) for marked in documents]
    if problems or names != [("Application", push.application)]:
        sentence = f"must hold the Application {push.application}, and no other document"
        raise PolicyError(problems or [Problem(file=push.file, sentence=sentence)])
    return _parse_or_raise(documents[0])


def _parse_or_raise(marked: MarkedDocument) -> Parsed:
    parsed, problems = parse(marked)
    if parsed is None or problems:
        raise PolicyError(problems)
    return parsed


def teams_of(parsed: Sequence[Parsed], pushes: Iterable[TeamPush]) -> list[Team]:
    """Returns the applications that have `team`, each merged with its push. Raises PolicyError."""
    by_name = {push.application: push for push in pushes}
    return [
        _merge_push(Team(platform=item, merged=item, push=by_name.get(item.document.metadata.name)))
        for item in documents_of(parsed, ApplicationDocument)
        if item.document.spec.team is not None
    ]


def _merge_push(team: Team) -> Team:
    if team.push is None:
        return team
    platform, own = team.platform.marked, document_of(team.push).marked
    spec: dict[str, Any] = {
        **{name: value for name, value in platform.get("spec").items() if name not in MANIFEST_FIELDS},
        **{name: own.get("spec", name) for name in team.own_fields},
        "namespace": team.push.namespace,
    }
    marked = _MergedTeamDocument(
        source=platform.source,
        data={**platform.data, "spec": spec},
        spot=platform.spot,
        origins={("spec", name): own for name in (*team.own_fields, *MANIFEST_FIELDS, "namespace")},
    )
    merged = _parse_or_raise(marked)
    # The team's patterns add to the platform's. They are joined after parsing, because each list may have the maximum length.
    ignored = [*team.platform.document.spec.ignore_workloads, *merged.document.spec.ignore_workloads]
    joined = merged.document.spec.model_copy(update={"ignore_workloads": list(dict.fromkeys(ignored))})
    return replace(team, merged=replace(merged, document=merged.document.model_copy(update={"spec": joined})))


def pushed_objects(push: TeamPush) -> FileObjects:
    return FileObjects(
        objects=[
            _PushedSourceObject(
                marked=MarkedDocument(source=Source(item.file)),
                at=(),
                data=json.loads(item.body),
                origin=item.file,
                lines=item.lines,
            )
            for item in push.objects
        ]
    )


def with_objects(team: Team, index: FleetIndex) -> Team:
    if team.push is None:
        return team
    return replace(team, assembled=assemble_objects(team.merged, index, pushed_objects(team.push)))


def manifests_of(team: Team, platform: Mapping[ApplicationName, Manifests]) -> Manifests | None:
    """Returns the team's objects, and the platform's objects that the team may not deploy, such as a ResourceQuota.

    A Namespace that the platform's manifests define keeps its labels. Returns None without a usable push.
    """
    if team.assembled is None or (own := team.assembled.manifests) is None:
        return None
    objects = {item.ref: _without_secret_values(item) for item in own.objects}
    for name, manifests in platform.items():
        for item in manifests.objects:
            only_named = item.ref in objects and item.ref not in team.assembled.written
            if only_named or (name == team.name and not may_deploy(team.boundary, item.ref)):
                objects[item.ref] = item
    return replace(own, objects=tuple(sorted(objects.values(), key=lambda item: item.ref.rank)))


def _without_secret_values(item: Manifest) -> Manifest:
    if not item.secret:
        return replace(item, place="")
    digest = str(json.loads(item.body).get("digest", ""))
    return replace(item, place="", withheld=True, body=withheld_body(item, digest), varied=())
