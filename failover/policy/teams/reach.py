"""Finds the workloads, CronJobs, DNS names and addresses that a team's push would reach, although the platform did not give them to it.

Invariant: what one team may reach follows from the platform's documents. Another team's push can only take a free workload or
host name first; it never frees one, for example by ignoring it.

A new push that reaches too far is refused (`boundary.py`). A stored one, which an earlier release may have accepted, loads
without the excess (`Reach.narrowed`).
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from functools import cached_property

from failover.model.dns_names import absolute_name
from failover.model.ids import ApplicationName
from failover.model.objects import Manifests, ObjectRef, cron_job_of
from failover.model.policy import WorkloadRef
from failover.model.records import SWITCHES
from failover.model.team_steps import JobTemplate
from failover.model.workload_kinds import DEFAULT_KINDS, guessed_plural
from failover.policy.compile import Parsed, compile_fleet, documents_of, identifiers_of, zones_of
from failover.policy.documents import (
    ApplicationDocument,
    ApplicationSpec,
    DatabaseDocument,
    DNSDocument,
    DNSZoneDocument,
    FleetDocument,
    WorkloadDocument,
)
from failover.policy.fleet_index import FleetIndex
from failover.policy.marked import Path_, dotted
from failover.policy.placing import ref_of, refs_of, resolve_placement
from failover.policy.step_document import compile_step, template_of
from failover.policy.teams.hosts import HostClaim, host_problem, host_taken, manifest_hosts, platform_hosts
from failover.policy.teams.overlay import Team

Breach = tuple[Path_, str]
_CLOUDNATIVE_PG_CLUSTERS = "clusters.postgresql.cnpg.io"


@dataclass(frozen=True, slots=True, kw_only=True)
class SpelledObject:
    """An object of a namespace. An empty `name` stands for every object that a selector could find.

    Two objects are of one kind if they share one of their `spellings`. The API server knows a kind by plural and group
    (`rollouts.argoproj.io`), whatever `kind` a policy writes, and the journal knows it by the kind alone (`rollout`).
    """

    spellings: frozenset[str]
    namespace: str
    name: str

    @property
    def names(self) -> set[str]:
        """Its name, and that of the Deployment which it would copy if it were Flagger's primary."""
        return {
            self.name,
            self.name.removesuffix("-primary") if "deployments.apps" in self.spellings else self.name,
        }

    @classmethod
    def of(cls, group: str, kind: str, namespace: str, name: str, plural: str = "") -> SpelledObject:
        resources = {f"{word}.{group}" for word in (guessed_plural(kind), plural) if word}
        return cls(spellings=frozenset({kind.lower(), *resources}), namespace=namespace, name=name)

    @classmethod
    def of_workload(cls, ref: WorkloadRef) -> SpelledObject:
        return cls.of(ref.api.group, ref.object_kind, ref.namespace, ref.name, ref.api.plural)

    @classmethod
    def of_object(cls, ref: ObjectRef) -> SpelledObject:
        if ref.workload is not None:
            return cls.of_workload(ref.workload)
        return cls.of(ref.group, ref.kind, ref.namespace, ref.name)


@dataclass(frozen=True, slots=True, kw_only=True)
class _ObjectClaim:
    """`owner` uses the target, except for the names in `ignored`. Without `spellings`, it only uses the namespace."""

    owner: str
    target: SpelledObject
    ignored: Sequence[str] = ()
    of_database: bool = False
    deployed: bool = False

    def covers(self, target: SpelledObject) -> bool:
        if self.target.spellings.isdisjoint(target.spellings):
            return False
        if self.target.name:
            return self.target.name in target.names
        return not _matches(target.name, self.ignored)


class Reach:
    """Judges pushes. `parsed` and `manifests` are the platform's alone."""

    def __init__(
        self, parsed: Sequence[Parsed], manifests: Mapping[ApplicationName, Manifests], teams: Sequence[Team]
    ) -> None:
        self._parsed, self._manifests, self._teams = parsed, manifests, teams

    def breaches(self, team: Team) -> Iterator[Breach]:
        """Yields what the team's `workloads`, `steps` and `dns` may not say, by path in `spec`."""
        yield from self._workload_breaches(team)
        yield from self._step_breaches(team)
        for number, entry in enumerate(
            team.merged.document.spec.workloads if "workloads" in team.own_fields else ()
        ):
            if sentence := self._recovery_problem(team, entry):
                yield ("workloads", number, "recovery"), sentence
        for number, dns in enumerate(team.merged.document.spec.dns if "dns" in team.own_fields else ()):
            for path, sentence in self._dns_breaches(team, dns, self.hosts):
                yield ("dns", number, *path), sentence

    def collisions(self, team: Team) -> Iterator[Breach]:
        """Like `breaches`, for a push with which the policy does not load: it relies on no cluster or zone that the push names."""
        yield from self._workload_breaches(team)
        for number, dns in enumerate(team.merged.document.spec.dns if "dns" in team.own_fields else ()):
            if owner := next(self._record_owners(team, dns), None):
                yield ("dns", number, "name"), host_taken(dns.name, *owner)

    def _workload_breaches(self, team: Team) -> Iterator[Breach]:
        spec = team.merged.document.spec
        for number, entry in enumerate(spec.workloads if "workloads" in team.own_fields else ()):
            if entry.namespace not in team.boundary.namespaces:
                yield ("workloads", number, "namespace"), namespace_not_allowed(entry.namespace)
                continue
            sentences = [self._selector_problem(team, entry)]
            sentences += [
                _alias_problem(team, ref) or self._naming_problem(team, ref) for ref in refs_of(entry)
            ]
            yield from ((("workloads", number), sentence) for sentence in sentences if sentence)

    def _step_breaches(self, team: Team) -> Iterator[Breach]:
        """A team's step runs only a CronJob that the team deploys itself, or else repeats a step of the platform exactly.

        Any other CronJob, even in the team's namespace, may have pods that `team.allow` forbids, or may be meant to run only
        with the platform's `discardsData`. The team's own it could already start at any time and in any mode, by a schedule.
        """
        for number, step in enumerate(team.merged.document.spec.steps if "steps" in team.own_fields else ()):
            if step.template is None or compile_step(step) in map(
                compile_step, team.platform.document.spec.steps
            ):
                continue
            if sentence := self._template_problem(team, step.template):
                yield ("steps", number, "job"), sentence

    def _recovery_problem(self, team: Team, entry: WorkloadDocument) -> str:
        """As for steps: a `recovery` names the team's own CronJobs, or repeats the platform's for the same workload."""
        given = (
            own.recovery for own in team.platform.document.spec.workloads if refs_of(own) == refs_of(entry)
        )
        if entry.recovery is None or entry.recovery in given:
            return ""
        templates = (template_of(entry.recovery.report), *entry.recovery.templates)
        return next(filter(None, (self._template_problem(team, template) for template in templates)), "")

    def _template_problem(self, team: Team, template: JobTemplate) -> str:
        ref = cron_job_of(template)
        if ref.namespace not in team.boundary.namespaces:
            return namespace_not_allowed(ref.namespace)
        if team.assembled and ref in team.assembled.written:
            return self.object_problem(team, ref)
        return self.object_problem(team, ref) or (
            f"{ref} is not in the team's manifests, and a team's step may run only the team's own CronJobs: "
            "add it, or ask the platform administrator to write this step, and repeat it exactly"
        )

    def problem(self, team: Team, target: SpelledObject, *, scales: bool) -> str:
        """Why the team may not use an object, or "". `scales`: it would set the object's replicas."""
        if self._is_given(team, target):
            return ""
        if sentence := self._platform_problem(team, target, scales=scales):
            return sentence
        rival = next(self._pushed_rivals(team, target), None)
        return f"belongs to the application {rival.owner}" if rival else ""

    def object_problem(self, team: Team, ref: ObjectRef) -> str:
        """Why the team may not deploy an object, or ""."""
        target = SpelledObject.of_object(ref)
        if (
            ref.workload is None
        ):  # Only workloads are known by their kind alone: Knative's Service is not the core API's.
            target = replace(target, spellings=target.spellings - {ref.kind.lower()})
        return self.problem(team, target, scales=ref.workload is not None)

    @cached_property
    def hosts(self) -> list[HostClaim]:
        """The host names that the platform or any team uses."""
        pushed = {team.name: manifests for team in self._teams if (manifests := _pushed_manifests(team))}
        named = (
            HostClaim.of(dns.name, team.name) for team in self._teams for dns in team.merged.document.spec.dns
        )
        return sorted({*self._platform_hosts, *manifest_hosts(pushed), *named})

    # -- stored pushes -------------------------------------------------------------------------------------------------

    def narrowed(self, team: Team) -> tuple[Parsed, set[WorkloadRef], list[str]]:
        """Returns the merged document without the team's excess, the excess workloads of its manifests, and warnings."""
        spec, left_out = team.merged.document.spec, list[Breach]()
        kept: dict[str, object] = {}
        if "workloads" in team.own_fields:
            kept["workloads"] = self._kept_workloads(team, left_out)
        if "dns" in team.own_fields:
            kept["dns"] = self._kept_names(team, left_out)
        if step_breaches := list(self._step_breaches(team)):
            # Steps depend on each other, so none of the team's stays.
            kept["steps"] = team.platform.document.spec.steps
            left_out += step_breaches
        excess = set()
        manifests = _pushed_manifests(team)
        for ref in filter(None, (item.ref.workload for item in manifests.objects) if manifests else ()):
            sentence = self._platform_problem(team, SpelledObject.of_workload(ref), scales=True)
            if ref.namespace not in team.boundary.namespaces:
                sentence = "is outside `team.namespaces`"
            if sentence:
                excess.add(ref)
                left_out.append((("manifests",), f"{ref} {sentence}"))
        document = team.merged.document.model_copy(update={"spec": spec.model_copy(update=kept)})
        warnings = [
            f"a part of the push of {team.name} is left out and unprotected. {dotted(path)}: {sentence}"
            for path, sentence in left_out
        ]
        return replace(team.merged, document=document), excess, warnings

    def _kept_workloads(self, team: Team, left_out: list[Breach]) -> list[WorkloadDocument]:
        """In a namespace where an entry is left out, the platform's entries apply again, so that its workloads stay protected."""
        spec, platform = team.merged.document.spec, team.platform.document.spec
        kept, reverted = list[WorkloadDocument](), set[str]()
        for number, entry in enumerate(spec.workloads):
            refused = {ref.name: why for ref in refs_of(entry) if (why := self._stored_problem(team, ref))}
            if entry.namespace not in team.boundary.namespaces:
                sentences = [namespace_not_allowed(entry.namespace)]
            elif sentence := self._selector_problem(team, entry) or self._recovery_problem(team, entry):
                sentences = [sentence]
            else:
                sentences = [f"{name} {why}" for name, why in refused.items()]
                kept += _without_names(entry, refused)
            left_out += [(("workloads", number), sentence) for sentence in sentences]
            if sentences:
                reverted.add(entry.namespace)
        listed = {ref for entry in kept for ref in refs_of(entry)}
        for entry in (entry for entry in platform.workloads if entry.namespace in reverted):
            placement = spec.placement if entry.placement is platform.placement else entry.placement
            placed = entry.model_copy(update={"placement": placement})
            kept += _without_names(placed, [ref.name for ref in refs_of(entry) if ref in listed])
        return kept

    def _stored_problem(self, team: Team, ref: WorkloadRef) -> str:
        """If two stored pushes have one workload, it stays with the team that deploys it or spells its kind as usual."""
        target = SpelledObject.of_workload(ref)
        if sentence := _alias_problem(team, ref) or self._platform_problem(team, target, scales=True):
            return sentence
        is_unusual = ref.api.plural != guessed_plural(ref.object_kind)
        for rival in () if self._is_given(team, target) else self._pushed_rivals(team, target):
            if rival.deployed or is_unusual:
                return f"belongs to the application {rival.owner}"
        return ""

    def _kept_names(self, team: Team, left_out: list[Breach]) -> list[DNSDocument]:
        """A DNS name that is left out gets the platform's entries again, if it has any."""
        names, reverted = team.merged.document.spec.dns, set[str]()
        for number, dns in enumerate(names):
            for path, sentence in self._dns_breaches(team, dns, self._platform_hosts):
                left_out.append((("dns", number, *path), sentence))
                reverted.add(absolute_name(dns.name))
        return [
            *(dns for dns in names if absolute_name(dns.name) not in reverted),
            *(dns for dns in team.platform.document.spec.dns if absolute_name(dns.name) in reverted),
        ]

    # -- workloads -----------------------------------------------------------------------------------------------------

    def _is_given(self, team: Team, target: SpelledObject) -> bool:
        """Whether the platform names this very object for the team's application."""
        return any(
            claim.owner == team.name
            and not claim.of_database
            and claim.target.name == target.name
            and claim.target.spellings >= target.spellings
            for claim in self._platform_claims[target.namespace]
        )

    def _platform_problem(self, team: Team, target: SpelledObject, *, scales: bool) -> str:
        if self._is_given(team, target):
            return ""
        claims = self._platform_claims[target.namespace]
        rivals = [
            claim
            for claim in claims
            if (claim.owner != team.name or claim.of_database) and claim.covers(target)
        ]
        if named := next((claim for claim in rivals if claim.target.name), None):
            return f"belongs to the {'database' if named.of_database else 'application'} {named.owner}"
        # The labels in a manifest prove nothing. A live workload of that name may have the rival's, now or later, and a drain
        # would scale it for this team, because a name wins over labels. The advice must not unprotect such a workload.
        if rivals:
            return (
                f"may belong to the application {rivals[0].owner}, which selects workloads in this namespace: use a name "
                f"with a prefix that the platform has reserved for your team, such as `{team.name}-` "
                "(docs/guides/teams.md#share-a-namespace)"
            )
        ignored = team.platform.document.spec.ignore_workloads
        if scales and any(_matches(name, ignored) for name in target.names):
            return (
                "is excluded by the platform's `ignoreWorkloads`: "
                f"ask the platform administrator to list {target.name} under `workloads`"
            )
        return ""

    def _naming_problem(self, team: Team, ref: WorkloadRef) -> str:
        """Why the team may not name a workload under `workloads`, or ""."""
        target = SpelledObject.of_workload(ref)
        sentence = self.problem(team, target, scales=True)
        claims = [claim for claim in self._platform_claims[ref.namespace] if claim.covers(target)]
        selecting = {claim.owner for claim in claims if not claim.target.name}
        is_named = any(claim.target.name for claim in claims)
        if sentence and team.name in selecting and len(selecting) > 1 and not is_named:
            return (
                f"may belong to the application {min(selecting - {team.name})}, which selects workloads in this namespace. "
                f"If {ref.name} is yours, you need not name it: the platform's selector for {team.name} finds your "
                "workloads. Remove `workloads`, or repeat that selector in it"
            )
        return sentence

    def _selector_problem(self, team: Team, entry: WorkloadDocument) -> str:
        """In a shared namespace, a team may only repeat the platform's selectors.

        Even one with more labels could take a workload from another application, because labels win over a namespace.
        """
        given = {
            (target, own.requirements)
            for own in team.platform.document.spec.workloads
            for target in _selected(own)
        }
        for target in _selected(entry):
            if (target, entry.requirements) in given:
                continue
            for claim in self._platform_claims[entry.namespace]:
                if (
                    _CLOUDNATIVE_PG_CLUSTERS in claim.target.spellings & target.spellings
                    and claim.of_database
                ):
                    return f"may select the database {claim.owner}: list your workloads by name"
                if not claim.of_database and claim.owner != team.name:
                    has_selector = any(selected == target for selected, _ in given)
                    remedy = (
                        f"repeat the platform's selector for {team.name}"
                        if has_selector
                        else "list yours by name"
                    )
                    return f"may select workloads of the application {claim.owner}, which uses this namespace too: {remedy}"
        return ""

    def _pushed_rivals(self, team: Team, target: SpelledObject) -> Iterator[_ObjectClaim]:
        claims = self._pushed_claims[target.namespace]
        return (claim for claim in claims if claim.owner != team.name and claim.covers(target))

    @cached_property
    def _platform_claims(self) -> dict[str, list[_ObjectClaim]]:
        claims: list[_ObjectClaim] = []
        for item in documents_of(self._parsed, ApplicationDocument):
            owner, spec = item.document.metadata.name, item.document.spec
            for entry in spec.workloads:
                targets = (*map(SpelledObject.of_workload, refs_of(entry)), *_selected(entry))
                claims += [
                    _ObjectClaim(owner=owner, target=target, ignored=spec.ignore_workloads)
                    for target in targets
                ]
            claims += _object_claims(owner, self._manifests.get(owner))
            # A team that deployed this CronJob would decide what another application's step does.
            templates = map(cron_job_of, (*spec.step_templates, *spec.backup_reports))
            claims += [_ObjectClaim(owner=owner, target=SpelledObject.of_object(ref)) for ref in templates]
            # A team uses its namespaces already before its first push.
            for namespace in filter(None, (spec.namespace, *(spec.team.namespaces if spec.team else ()))):
                claims.append(
                    _ObjectClaim(
                        owner=owner, target=SpelledObject(spellings=frozenset(), namespace=namespace, name="")
                    )
                )
        for item in documents_of(self._parsed, DatabaseDocument):
            for member in item.document.spec.members:
                if item.document.spec.driver == "cloudnative-pg":
                    spellings = frozenset({_CLOUDNATIVE_PG_CLUSTERS})
                    target = SpelledObject(spellings=spellings, namespace=member.namespace, name=member.name)
                elif (
                    member.stateful_set
                ):  # Only a name can take it: selectors skip a database's StatefulSets.
                    target = SpelledObject.of("apps", "StatefulSet", member.namespace, member.stateful_set)
                else:
                    continue
                claims.append(
                    _ObjectClaim(owner=item.document.metadata.name, target=target, of_database=True)
                )
        return _by_namespace(claims)

    @cached_property
    def _pushed_claims(self) -> dict[str, list[_ObjectClaim]]:
        """The objects that teams have deployed or named, by namespace, except those that the platform forbids them."""
        claims: list[_ObjectClaim] = []
        for team in self._teams:
            entries = team.merged.document.spec.workloads if "workloads" in team.own_fields else ()
            refs = (ref for entry in entries for ref in refs_of(entry) if not _alias_problem(team, ref))
            own = [_ObjectClaim(owner=team.name, target=SpelledObject.of_workload(ref)) for ref in refs]
            own += _object_claims(team.name, _pushed_manifests(team))
            claims += [claim for claim in own if not self._platform_problem(team, claim.target, scales=False)]
        return _by_namespace(claims)

    # -- DNS names and their addresses ---------------------------------------------------------------------------------

    def _dns_breaches(self, team: Team, dns: DNSDocument, hosts: Sequence[HostClaim]) -> Iterator[Breach]:
        if sentence := host_problem(dns.name, team, hosts):
            yield ("name",), sentence
        platform = team.platform.document.spec
        given = [entry for entry in platform.dns if absolute_name(entry.name) == absolute_name(dns.name)]
        if self._routing(dns) not in ([self._routing(entry) for entry in given] or [({}, {}, set())]):
            sentence = (
                "must have the same `endpoints`, routing records (`steer`) and switches as this DNS name has in the "
                "platform's policy: only the platform administrator decides where clients and probes go"
            )
            yield (), sentence
        allowed = {cluster for entry in given for cluster in entry.clusters or self._placed(platform)}
        # Elsewhere, a name with its own endpoints would point to the cluster's usual one, such as a public ingress.
        if not any(entry.endpoints for entry in given):
            allowed |= self._placed(platform)
        beyond = set(dns.clusters or self._placed(team.merged.document.spec)) - allowed
        if beyond and not team.boundary.may_set("placement"):
            yield (
                ("clusters",),
                f"may not include {min(beyond)}: it needs `team.fields: [placement]` in the platform's policy",
            )

    def _record_owners(self, team: Team, dns: DNSDocument) -> Iterator[tuple[str, str]]:
        """Yields the kind and name of each other owner of this record set. Only an A and an AAAA record can share a name."""
        name = absolute_name(dns.name)
        for item in documents_of(self._parsed, DatabaseDocument):
            if item.document.spec.dns is not None and absolute_name(item.document.spec.dns.name) == name:
                yield "database", item.document.metadata.name
        merged = {other.name: other.merged for other in self._teams}
        for item in documents_of(self._parsed, ApplicationDocument):
            owner = item.document.metadata.name
            for other in merged.get(owner, item).document.spec.dns if owner != team.name else ():
                coexist = {dns.type, other.type} == {"A", "AAAA"} and not (dns.steer or other.steer)
                if absolute_name(other.name) == name and not coexist:
                    yield "application", owner

    def _routing(self, dns: DNSDocument) -> tuple[object, object, object]:
        """A switch and the names of its routing records are not tied to a DNS name, so they could be another application's."""
        return dns.endpoints, identifiers_of(dns), self._switches.intersection(zones_of(dns))

    def _placed(self, spec: ApplicationSpec) -> set[str]:
        return {rule.cluster for entry in spec.placed for rule in resolve_placement(self._index, entry).rules}

    @cached_property
    def _index(self) -> FleetIndex:
        return FleetIndex(compile_fleet(documents_of(self._parsed, FleetDocument)[0]))

    @cached_property
    def _switches(self) -> set[str]:
        zones = documents_of(self._parsed, DNSZoneDocument)
        return {zone.document.metadata.name for zone in zones if zone.document.spec.provider in SWITCHES}

    @cached_property
    def _platform_hosts(self) -> list[HostClaim]:
        return sorted({*platform_hosts(self._parsed, self._index.fleet), *manifest_hosts(self._manifests)})


def namespace_not_allowed(name: str) -> str:
    return f"the namespace {name} is not in `team.namespaces`"


def _alias_problem(team: Team, ref: WorkloadRef) -> str:
    """Why the team may not write a well-known resource under another kind, or ""."""
    for kind, usual in DEFAULT_KINDS.items():
        if ref.custom and (ref.custom.group, ref.custom.plural) == (usual.group, usual.plural):
            is_given = any(ref in refs_of(entry) for entry in team.platform.document.spec.workloads)
            return "" if is_given else f"is a {kind}: write `kind: {kind}`"
    return ""


def _matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def _selected(entry: WorkloadDocument) -> list[SpelledObject]:
    return [SpelledObject.of_workload(ref_of(entry, kind, "")) for kind in entry.kinds if entry.selects]


def _without_names(entry: WorkloadDocument, names: Iterable[str]) -> list[WorkloadDocument]:
    """The entry without these workloads; nothing if it names no others."""
    if not (unwanted := set(names)):
        return [entry]
    others = [ref.name for ref in refs_of(entry) if ref.name not in unwanted]
    return [entry.model_copy(update={"name": None, "names": others})] if others else []


def _pushed_manifests(team: Team) -> Manifests | None:
    return team.assembled.manifests if team.assembled else None


def _object_claims(owner: str, manifests: Manifests | None) -> list[_ObjectClaim]:
    objects = manifests.objects if manifests else ()
    return [
        _ObjectClaim(owner=owner, target=SpelledObject.of_object(item.ref), deployed=True)
        for item in objects
        if item.ref.namespace
    ]


def _by_namespace(claims: Iterable[_ObjectClaim]) -> dict[str, list[_ObjectClaim]]:
    grouped: dict[str, list[_ObjectClaim]] = defaultdict(list)
    for claim in sorted(claims, key=lambda claim: claim.owner):
        grouped[claim.target.namespace].append(claim)
    return grouped
