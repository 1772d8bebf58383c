"""Loads a policy directory and returns either a Policy or every error in every file.

Loading parses the YAML documents, checks them against each other, reads each application's Kubernetes manifests, and compiles
the result. Broken manifests do not invalidate the policy: the application keeps its last good manifests. A "team push" holds
the settings and manifests that an application's team sent with `failover app deploy`, and is merged into that application.
"""

import gc
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from failover.model.errors import PolicyError
from failover.model.ids import ApplicationName
from failover.model.objects import Manifests
from failover.model.policy import Policy, WorkloadRef
from failover.model.reasons import Problem
from failover.model.text import one_line
from failover.policy.compile import Parsed, compile_fleet, compile_policy, documents_of
from failover.policy.default_zones import with_default_zones
from failover.policy.documents import ApplicationDocument, FleetDocument
from failover.policy.files import (
    YAML_SUFFIXES,
    SkippedPolicyFile,
    classify_files,
    is_in_folders,
    policy_files,
)
from failover.policy.fleet_index import FleetIndex
from failover.policy.joined_clusters import with_joined_clusters
from failover.policy.lint.check_all import NO_FLEET, check_all
from failover.policy.lint.databases import check_database_workloads
from failover.policy.lint.issuers import OpenGrants, open_grants
from failover.policy.lint.notifiers import check_notifier_files
from failover.policy.lint.paths import check_credential_files
from failover.policy.manifests import LoadedManifests, read_all
from failover.policy.manifests.assemble import assemble
from failover.policy.manifests.effective import LastGoodManifests
from failover.policy.manifests.sources import Render
from failover.policy.manifests.spelling import BuiltInKinds, misspellings
from failover.policy.manifests.stored_versions import stored_manifests
from failover.policy.marked import MarkedDocument
from failover.policy.parsing import parse
from failover.policy.read_documents import ReadDocuments
from failover.policy.requirements import (
    UnmetByApplication,
    UnmetByCluster,
    problems_in,
    unmet_by_clusters,
    unmet_requirements,
)
from failover.policy.teams.overlay import Team, manifests_of, teams_of, with_objects
from failover.policy.teams.push import TeamPush
from failover.policy.teams.reach import Reach

PROBLEMS_MAX = 200
"""The most problems reported at once; a longer list would not help."""
SENTENCE_MAX = 500
_Excess = Mapping[ApplicationName, Sequence[str]]
"""`Application.left_out`, by application."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadResult:
    """Holds a valid policy with its warnings, its source files (`files`, `texts`), and the skipped files (`left_out`).

    `missing` warns of kubeconfigs and keys that cannot be read on this machine.

    `manifests` holds the manifests in effect for each application, and `manifest_folders` their folders, including Kustomize
    bases. An application keeps its last good manifests, if any, when its files were rejected (`manifest_problems` says why) or
    its chart or Kustomize folder was not rendered (`unrendered`). `absent` lists the applications whose folder does not exist.
    """

    policy: Policy
    warnings: tuple[Problem, ...]
    files: tuple[Path, ...]
    folders: tuple[Path, ...] = ()
    left_out: tuple[SkippedPolicyFile, ...] = ()
    missing: tuple[Problem, ...] = ()
    manifests: Mapping[ApplicationName, Manifests] = field(default_factory=dict)
    manifest_problems: Mapping[ApplicationName, tuple[Problem, ...]] = field(default_factory=dict)
    manifest_folders: tuple[Path, ...] = ()
    unrendered: tuple[ApplicationName, ...] = ()
    absent: tuple[ApplicationName, ...] = ()
    texts: Mapping[str, str] = field(default_factory=dict)
    teams: Mapping[ApplicationName, Team] = field(default_factory=dict)
    """The applications that are open to team pushes."""
    reach: Reach = field(default_factory=lambda: Reach((), {}, ()), compare=False, repr=False)
    unmet: UnmetByApplication = field(default_factory=dict)
    """The applications that work, but that are refused if they are added or changed. `warnings` says why."""
    unmet_clusters: UnmetByCluster = field(default_factory=dict)
    """The same for clusters."""
    open_grants: OpenGrants = field(default_factory=dict)
    """The grants that strangers would match. They give no role, and are refused if they are added or changed."""

    def refusing(self, refused: UnmetByApplication) -> LoadResult:
        """Turns the warnings about these applications of `unmet` into `manifest_problems`. Their manifests stay in effect."""
        problems, told = dict(self.manifest_problems), _as_warnings(refused)
        for name, application in refused.items():
            problems[name] = (*problems.get(name, ()), *sort_problems(application.problems))
        warnings = tuple(warning for warning in self.warnings if warning not in told)
        return replace(self, warnings=warnings, manifest_problems=problems)


def _as_warnings(unmet: UnmetByApplication) -> list[Problem]:
    return [
        replace(
            problem,
            warning=True,
            sentence=f"{problem.sentence}. Until then, any change to this application is refused",
        )
        for problem in sort_problems(problems_in(unmet))
    ]


def _cluster_warnings(unmet: UnmetByCluster) -> list[Problem]:
    return [replace(problem, warning=True) for problem in unmet.values()]


def load_directory(directory: Path) -> Policy:
    """Loads the policy from all files of a directory, or from one file. Raises PolicyError with every problem."""
    return load(directory).policy


def load(
    directory: Path,
    *,
    look_for_files: bool = False,
    manifests_before: LastGoodManifests | None = None,
    render: Render | None = None,
    all_problems: bool = False,
    kinds: BuiltInKinds | None = None,
    elsewhere: bool = False,
    vantages_follow: bool = False,
    pushes: Sequence[TeamPush] = (),
    drafts: Mapping[Path, str] | None = None,
    as_new: bool = True,
) -> LoadResult:
    """Like `load_directory`, but also returns warnings and manifests.

    `look_for_files`: also fill `missing`.
    `manifests_before`: the last good manifests, which stay in effect for an application whose files are broken.
    `render`: runs Helm and Kustomize; without it, their folders are listed in `unrendered`.
    `all_problems`: also include manifest problems in the PolicyError of an invalid policy.
    `kinds`: also warn of misspelt kinds and fields in the manifests.
    `elsewhere`: the CA bundles are on another machine.
    `vantages_follow`: the caller adds vantages and references, and then checks whether they suffice for mode `auto`.
    `pushes`: team pushes to merge into the folder's applications.
    `drafts`: texts to load as if these files held them.
    `as_new`: every application counts as added, so `unmet` requirements are problems. Otherwise they are warnings.
    """
    with _gc_disabled():
        files, read = _read(directory, drafts or {})
        for item in read.parsed:
            item.marked.source.elsewhere = elsewhere
        before, read.vantages_follow, read.pushes = manifests_before or {}, vantages_follow, pushes
        result = _load(
            directory, files, read, look_for_files, before, render, kinds, all_problems=all_problems
        )
    return result.refusing(result.unmet) if as_new else result


def load_texts(
    texts: Mapping[Path, str],
    manifests: Mapping[ApplicationName, Manifests],
    root: Path,
    pushes: Sequence[TeamPush] = (),
) -> LoadResult:
    """Loads a policy from the `texts` of files on another machine, using already rendered `manifests`. Raises PolicyError."""
    with _gc_disabled():
        read = ReadDocuments(pushes=pushes)
        for path in sorted(texts, key=lambda one: (one.suffix not in YAML_SUFFIXES, one)):
            read.text(path, texts[path])
            if len(read.problems) >= PROBLEMS_MAX:
                raise _policy_error(read.problems, root)
        for item in read.parsed:
            item.marked.source.elsewhere = item.marked.source.pushed = True
        parsed, problems, warnings = _check_documents(read, root)
        if problems:
            raise _policy_error(problems, root)
        named = {
            item.document.metadata.name
            for item in documents_of(parsed, ApplicationDocument)
            if item.document.spec.manifests
        }
        kept = {name: stored_manifests(one) for name, one in manifests.items() if name in named}
        found = LoadedManifests(
            manifests=kept, workloads={name: _workloads_in(one) for name, one in kept.items()}
        )
        parsed, teams, reach, excess = _add_teams(parsed, read, found, root)
        unmet = unmet_requirements(documents_of(parsed, ApplicationDocument), found.manifests)
        unmet_clusters = unmet_by_clusters(documents_of(parsed, FleetDocument))
        return LoadResult(
            policy=_compile_and_check(parsed, found.workloads, excess, root),
            warnings=(*warnings, *_as_warnings(unmet), *_cluster_warnings(unmet_clusters)),
            unmet_clusters=unmet_clusters,
            unmet=unmet,
            open_grants=open_grants(parsed),
            files=tuple(sorted(texts)),
            manifests=found.manifests,
            manifest_problems=found.problems,
            teams=teams,
            reach=reach,
        )


def documents_in(files: Iterable[Path]) -> list[Parsed]:
    """Parses some files, without the checks between documents. Raises PolicyError."""
    read = ReadDocuments()
    for path in files:
        read.file(path)
    if read.problems:
        raise PolicyError(sort_problems(read.problems))
    return read.parsed


def _workloads_in(manifests: Manifests) -> tuple[WorkloadRef, ...]:
    return tuple(item.ref.workload for item in manifests.objects if item.ref.workload)


def _add_teams(
    parsed: list[Parsed], read: ReadDocuments, found: LoadedManifests, place: Path
) -> tuple[list[Parsed], dict[ApplicationName, Team], Reach, _Excess]:
    """Adds the teams' manifests to `found`, and returns the documents with the teams' fields. Raises PolicyError.

    Also returns `teams` and `reach` for `LoadResult`, and what was left out of the pushes.
    """
    teams = teams_of(parsed, read.pushes)
    if merged := {id(team.platform): team.merged for team in teams if team.push}:
        whole = with_default_zones([merged.get(id(item), item) for item in parsed])
        checked = _limit_problems(check_all(whole, vantages_follow=read.vantages_follow))
        if problems := [problem for problem in checked if not problem.warning]:
            raise _policy_error(problems, place)
        index = FleetIndex(compile_fleet(documents_of(parsed, FleetDocument)[0]))
        teams = [with_objects(team, index) for team in teams]
    platform = dict(found.manifests)
    reach, excess = Reach(parsed, platform, teams), dict[ApplicationName, list[str]]()
    for team in (team for team in teams if team.push):
        merged[id(team.platform)], left_out, excess[team.name] = reach.narrowed(team)
        if (manifests := manifests_of(team, platform)) is not None:
            found.manifests[team.name] = manifests
            found.workloads[team.name] = tuple(ref for ref in _workloads_in(manifests) if ref not in left_out)
        elif team.assembled is not None:
            found.problems[team.name] = tuple(sort_problems(team.assembled.problems))
    if merged:
        parsed = with_default_zones([merged.get(id(item), item) for item in parsed])
    return parsed, {team.name: team for team in teams}, reach, excess


@contextmanager
def _gc_disabled() -> Iterator[None]:
    """Disables the cycle collector, which would repeatedly scan hundreds of thousands of new objects that are all in use."""
    running = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if running:
            gc.enable()


def _check_documents(
    read: ReadDocuments, place: Path
) -> tuple[list[Parsed], set[Problem], tuple[Problem, ...]]:
    """Merges Cluster documents into the Fleet, checks all documents together, and returns (documents, errors, warnings)."""
    parsed = with_default_zones(with_joined_clusters(read.parsed))
    found = _limit_problems(check_all(parsed, read.broken, vantages_follow=read.vantages_follow))
    echoes = {
        echo for marked in (*(item.marked for item in read.parsed), *read.broken) for echo in marked.echoes
    }
    problems = {*read.problems, *(item for item in found if not item.warning and item not in echoes)}
    if not read.parsed and not problems:
        problems.add(Problem(file=str(place), sentence=NO_FLEET))
    return parsed, problems, (*read.warnings, *(item for item in found if item.warning))


def _load(
    directory: Path,
    files: list[Path],
    read: ReadDocuments,
    look_for_files: bool,
    before: LastGoodManifests,
    render: Render | None,
    kinds: BuiltInKinds | None,
    *,
    all_problems: bool,
) -> LoadResult:
    """Checks the documents in `read`, adds manifests and team pushes, and compiles the policy. Raises PolicyError."""
    parsed, problems, warnings = _check_documents(read, files[0] if files else directory)
    root = (directory if directory.is_dir() else directory.parent).resolve()
    if problems:
        if all_problems:
            problems.update(_manifest_problems(parsed, read.broken, problems, root, render))
        raise _policy_error(problems, directory)
    manifests = _load_manifests(parsed, before, root, render)
    parsed, teams, reach, excess = _add_teams(parsed, read, manifests, directory)
    unmet = unmet_requirements(documents_of(parsed, ApplicationDocument), manifests.manifests)
    unmet_clusters = unmet_by_clusters(documents_of(parsed, FleetDocument))
    return LoadResult(
        unmet=unmet,
        unmet_clusters=unmet_clusters,
        open_grants=open_grants(parsed),
        teams=teams,
        reach=reach,
        policy=_compile_and_check(parsed, manifests.workloads, excess, directory),
        warnings=(
            *warnings,
            *map(_on_one_line, manifests.warnings),
            *_as_warnings(unmet),
            *_cluster_warnings(unmet_clusters),
            *map(_on_one_line, _misspellings(parsed, root, render, kinds) if kinds is not None else ()),
        ),
        files=tuple(sorted(files)),
        folders=read.folders(),
        left_out=tuple(read.left_out),
        missing=(*check_credential_files(parsed), *check_notifier_files(parsed)) if look_for_files else (),
        manifests=manifests.manifests,
        manifest_problems={name: tuple(sort_problems(items)) for name, items in manifests.problems.items()},
        manifest_folders=manifests.folders,
        unrendered=manifests.unrendered,
        absent=manifests.absent,
        texts={item.marked.file: item.marked.source.text for item in read.parsed},
    )


def _compile_and_check(
    parsed: Sequence[Parsed],
    workloads: Mapping[ApplicationName, Sequence[WorkloadRef]],
    excess: _Excess,
    place: Path,
) -> Policy:
    """Compiles the policy. Raises PolicyError for problems that appear only once the manifests' workloads are known."""
    policy = compile_policy(parsed, workloads)
    if problems := list(check_database_workloads(parsed, policy)):
        raise _policy_error(problems, place)
    applications = tuple(
        replace(application, left_out=tuple(sentences))
        if (sentences := excess.get(application.name))
        else application
        for application in policy.applications
    )
    return replace(policy, applications=applications) if any(excess.values()) else policy


def _load_manifests(
    parsed: Sequence[Parsed], before: LastGoodManifests, root: Path, render: Render | None
) -> LoadedManifests:
    """Reads the manifests of all applications that have a `manifests` folder."""
    applications = documents_of(parsed, ApplicationDocument)
    if all(item.document.spec.manifests is None for item in applications):
        return LoadedManifests()
    index = FleetIndex(compile_fleet(documents_of(parsed, FleetDocument)[0]))
    return read_all(applications, index, before, root=root, render=render)


def _misspellings(
    parsed: Sequence[Parsed], root: Path, render: Render | None, kinds: BuiltInKinds
) -> Iterator[Problem]:
    for item in documents_of(parsed, ApplicationDocument):
        if item.document.spec.manifests is not None:
            objects = assemble(item, None, root, render).written.values()
            yield from misspellings((one.written for one in objects), kinds)


def _manifest_problems(
    parsed: Sequence[Parsed],
    broken: Sequence[MarkedDocument],
    told: set[Problem],
    root: Path,
    render: Render | None,
) -> Iterator[Problem]:
    """Yields the manifest problems of an invalid policy, except consequences of the problems already reported in `told`."""
    applications = documents_of(parsed, ApplicationDocument)
    invalid = [*broken, *(item.marked for item in applications if item.repaired)]
    cut_down = [item for marked in invalid if (item := _parse_manifest_fields(marked)) is not None]
    files = {problem.file for problem in told}
    fleets = [
        item
        for item in documents_of(parsed, FleetDocument)
        if not item.repaired and item.marked.file not in files
    ]
    index = FleetIndex(compile_fleet(fleets[0])) if fleets else None
    whole = [item for item in applications if not item.repaired]
    with_clusters = [item for item in whole if item.document.spec.placed]
    without = [*cut_down, *(item for item in whole if not item.document.spec.placed)]
    for items, known in ((with_clusters, index), (without, None)):
        for problems in read_all(items, known, {}, root=root, render=render).problems.values():
            yield from problems


def _parse_manifest_fields(marked: MarkedDocument) -> Parsed | None:
    """Parses only the fields of an invalid Application that are needed to read its manifests. Returns None if that fails too."""
    if marked.get("kind") != "Application":
        return None
    spec: dict[str, Any] = {}
    for name, instead in (("manifests", None), ("values", None), ("namespace", "default"), ("jobs", "each")):
        value = marked.get("spec", name)
        if value is not None and _parse_with_spec(marked, {name: value}) is not None:
            spec[name] = value
        elif value is not None or ("spec", name) in marked.holes:
            if instead is None:
                return None
            spec[name] = instead
    return _parse_with_spec(marked, spec)


def _parse_with_spec(marked: MarkedDocument, spec: dict[str, Any]) -> Parsed | None:
    data = {**marked.data, "metadata": {"name": marked.get("metadata", "name")}, "spec": spec}
    item, problems = parse(MarkedDocument(source=marked.source, data=data, spot=marked.spot))
    return None if problems else item


def _read(directory: Path, drafts: Mapping[Path, str]) -> tuple[list[Path], ReadDocuments]:
    """Reads the directory, then the folders that the Fleet names. Returns the policy files and their documents.

    Reads outer folders first, because their documents say which inner folders contain manifests.
    """
    read, files, reached = ReadDocuments(), list[Path](), set[Path]()
    others: list[SkippedPolicyFile] = []
    while True:
        apart = read.manifest_folders()
        found = [path for path in policy_files(directory, read.folders()) if not is_in_folders(path, apart)]
        fresh = {path: _depth(directory, path) for path in found if path not in reached}
        if not fresh:
            break
        reached |= {path for path, depth in fresh.items() if depth == min(fresh.values())}
        chosen, others = classify_files(directory, [path for path in found if path in reached])
        for path in chosen:
            if path in drafts and path not in files:
                read.text(path, drafts[path])
            elif path not in files:
                read.file(path)
            if len(read.problems) >= PROBLEMS_MAX:
                raise _policy_error(read.problems, directory)
        files = chosen
        if not read.folders():
            break
    for path in (path for path in drafts if path not in files):
        read.text(path, drafts[path])
    read.left_out += others
    values = read.drop_values_files()
    return [path for path in files if str(path) not in values], read


def _depth(directory: Path, path: Path) -> int:
    return 0 if path == directory or path.parent == directory else len(path.parts)


def _limit_problems(found: Iterator[Problem]) -> list[Problem]:
    """Collects problems and warnings, and stops after `PROBLEMS_MAX` errors."""
    some, left = [], PROBLEMS_MAX
    for item in found:
        some.append(item)
        left -= not item.warning
        if not left:
            break
    return some


def _policy_error(problems: Iterable[Problem], directory: Path) -> PolicyError:
    shown = sort_problems(problems)
    if len(shown) >= PROBLEMS_MAX:
        shown.append(
            Problem(
                file=str(directory),
                sentence="has more problems than are shown; fix the listed problems first",
            )
        )
    return PolicyError(shown)


def sort_problems(problems: Iterable[Problem]) -> list[Problem]:
    """Returns the problems sorted by file, line and column, each formatted for display."""
    return sorted(
        map(_on_one_line, problems), key=lambda item: (item.file, item.line, item.column, item.sentence)
    )


def _on_one_line(problem: Problem) -> Problem:
    """Reduces a problem to one line of limited length, because a quoted key or value may contain anything."""
    sentence = " ".join(problem.sentence.split())
    if len(sentence) > SENTENCE_MAX:
        sentence = f"{sentence[:SENTENCE_MAX]}…"
    return replace(problem, sentence=one_line(sentence), path=one_line(problem.path, SENTENCE_MAX))
