"""Handles the API commands that read the policy, check a new one, and push it into the controllers' store.

A push uploads a `bundle`, the packed policy files and manifests, which is saved as the next numbered revision. A team may also
push its own application, within limits that the policy sets. A policy push that would invalidate such a team push is refused,
unless the application is named with `--undo-team-push`.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from failover.controller.decisions.sign_on_checks import require_own_access, require_working_providers
from failover.controller.decisions.step_commands import refuse_steps_during_upgrade
from failover.controller.decisions.team_commands import TeamCommands
from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.policies.policy_watcher import PolicySource
from failover.controller.policies.stored_policy import (
    PolicyRevision,
    StoredPolicySource,
    read_bundle,
    revisions_in,
    save_revision,
)
from failover.controller.policies.stored_teams import REVISIONS_KEPT, TeamRevision, TeamStore
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.policy_impact import policy_impact_of
from failover.model import api
from failover.model.codec import DecodeError, from_plain, to_plain
from failover.model.errors import LocalFault, PolicyError, Refused, StoreUnavailable, UsageError
from failover.model.journal import PersonSaid
from failover.model.policy import Policy
from failover.model.reasons import Refusal
from failover.model.text import join_abbreviated
from failover.model.values import replace
from failover.planner.desired.policy_updates import policy_updates
from failover.policy import LoadResult
from failover.policy.bundle import Bundle, bundle_of, for_reader
from failover.policy.confinement import load_bundle, named_files
from failover.policy.consequences import consequences_of
from failover.policy.lint.issuers import refuse_added_open_grants
from failover.policy.requirements import added_clusters, added_or_changed, problems_in
from failover.policy.teams.review import invalidated_pushes, shadowed_fields

CLUSTERS_CHECKED = 20
RECEIPT_ITEMS_MAX = 20
"""The most warnings, and the most consequences, that the journal keeps for a push."""


class PolicyCommands:
    """Handlers for the policy commands. `source`: where the controller's policy comes from."""

    def __init__(self, context: Context, source: PolicySource) -> None:
        self._context, self._source, self._store = context, source, context.ports.store
        self._pushing = asyncio.Lock()
        self._teams = TeamStore(self._store)
        self.verbs: Verbs = {
            **TeamCommands(context, source, self._pushing).verbs,
            **verb(api.POLICY_GET, self.get),
            **verb(api.POLICY_HISTORY, self.history),
            **verb(api.POLICY_STAKES, self.stakes),
            **verb(api.POLICY_SUGGEST, self.suggest),
            **verb(api.POLICY_CHECK, self.check),
            **verb(api.POLICY_PUSH, self.push),
        }

    async def _revisions(self) -> list[PolicyRevision]:
        return (await revisions_in(self._store))[1] if isinstance(self._source, StoredPolicySource) else []

    async def history(self, request: api.Nothing, caller: Caller) -> api.Data:
        known = (await revisions_in(self._store))[1]
        return {
            "results": [
                {key: item for key, item in one.items() if key not in ("revoked", "has_teams")}
                for one in to_plain(known)
            ]
        }

    async def stakes(self, request: api.Nothing, caller: Caller) -> api.Data:
        """Return what a policy change could affect: the moves that await failback, and the managed DNS names.

        `policy diff` computes the consequences from this on the client, since a user with the role viewer cannot send a policy.
        """
        found: api.Data = to_plain(policy_impact_of(self._context))
        return found

    async def suggest(self, request: api.OfApplication, caller: Caller) -> api.Data:
        """List the workloads in the protected namespaces, and suggest updates to the active policy."""
        context, lists = self._context, self._context.observed.workload_lists
        asked = {
            one.name: one for one in context.policy.applications if request.application in ("", one.name)
        }
        if request.application and not asked:
            raise UsageError(f"the policy has no application {request.application!r}")
        namespaces = {item.ref.namespace for one in asked.values() for item in one.entries}
        unknown: dict[str, dict[str, None]] = {}
        for cluster, _, namespace in await lists.refresh(context.policy, namespaces):
            unknown.setdefault(cluster, {})[namespace] = None
        updates = await context.ports.compute.run(
            policy_updates, context.snapshot(), context.policy, lists.unlisted(context.policy), can_wait=True
        )
        return {
            "updates": [to_plain(one) for one in updates if one.application in asked],
            "unknown": [
                f"{cluster}: the workloads in namespace {join_abbreviated(names)} could not be listed, so some may be overlooked"
                for cluster, names in unknown.items()
            ],
        }

    async def get(self, request: api.Revision, caller: Caller) -> api.Data:
        """Return a policy revision. Only users who may push get the Secrets' digests and the digest key.

        A user who is limited to applications gets no other application's manifests.
        """
        releases, source, known = (
            self._context.releases,
            self._source,
            [one.number for one in await self._revisions()],
        )
        number = request.revision or (known[-1] if known else 0)
        if number and number not in known:
            raise UsageError(
                f"there is no revision {number}; the store has {f'{known[0]} to {known[-1]}' if known else 'none'}"
            )
        trusted = caller.user is None or caller.user.owns_policy
        if trusted and not releases.key:
            with suppress(StoreUnavailable):  # then nobody can push either
                await releases.make_key(self._store, self._context.ports.random)
        bundle = await read_bundle(self._store, number) if number else await self._bundle_from_folder()
        if bundle is not None and number and not request.revision:
            bundle = replace(bundle, teams=await self._teams.pushes())
        if bundle is not None and not trusted:
            bundle = await asyncio.to_thread(for_reader, bundle, caller.reads_only)
        plain = await asyncio.to_thread(to_plain, bundle)
        answer = {"revision": number, "takes_pushes": isinstance(source, StoredPolicySource), "bundle": plain}
        if caller.reads_only:
            answer["limited_to"] = list(caller.reads_only)
        if (
            plain and "teams" in plain
        ):  # a client pushes `bundle` back, and that holds the platform's part only
            answer["teams"] = plain.pop("teams")
        return answer | ({"key": releases.key.decode()} if trusted else {})

    async def _bundle_from_folder(self) -> Bundle | None:
        source, releases = self._source, self._context.releases
        if source.result is None:
            return None
        await releases.read_files()
        return await asyncio.to_thread(bundle_of, source.result, source.directory, releases.key)

    async def _validated(self, request: api.Pushing) -> tuple[Bundle, LoadResult]:
        """Decode and validate a pushed bundle, and return it with its loaded policy. Raises UsageError, PolicyError, Refused."""
        source = self._source
        if not isinstance(source, StoredPolicySource):
            raise UsageError(
                "this controller reads its policy from a folder on its own machine: change "
                "the files there, or start it with `--policies store:`"
            )
        if refusals := list(self._context.store_space.refusals()):
            raise Refused(refusals)
        known = await self._revisions()
        if request.base != (known[-1].number if known else 0):
            last = (
                f"{known[-1].by} pushed revision {known[-1].number} at {known[-1].at:%H:%M:%S} UTC"
                if known
                else "the store has no revision"
            )
            raise _refused(
                "stale-policy",
                f"the stored policy has changed since this push was prepared: {last}; review the new diff",
            )
        try:
            bundle: Bundle = await asyncio.to_thread(from_plain, Bundle, request.bundle)
        except DecodeError as error:
            raise UsageError(f"this controller's version cannot read the pushed policy: {error}") from None
        bundle = replace(bundle, teams=())
        result = await asyncio.to_thread(source.validate, bundle)
        await self._check_requirements(source, result, known)
        refuse_steps_during_upgrade(self._context, result.policy)
        before = self._context.policy
        refuse_added_open_grants(result.open_grants, before.issuers)
        self._check_sign_on(result.policy, request)
        if before.fleet.name and result.policy.fleet.name != before.fleet.name:
            raise _refused(
                "other-fleet",
                f"this is the policy of fleet {result.policy.fleet.name}, but the controller manages fleet {before.fleet.name}",
            )
        if self._has_admin(before) and not self._has_admin(result.policy):
            raise _refused(
                "no-admin",
                "this policy would leave nobody able to push again: it needs an admin with "
                "a valid token and without an `applications` limit",
            )
        returning = _users_by_digest(result.policy).keys() - _users_by_digest(before).keys()
        for revision in () if request.restores_tokens else reversed(known):
            if names := sorted(
                _users_by_digest(result.policy)[one] for one in returning.intersection(revision.revoked)
            ):
                raise _refused(
                    "revoked-token",
                    f"{revision.by} has revoked the token of {join_abbreviated(names)} in revision {revision.number}, and this push would "
                    "restore it: your folder may be out of date. To restore the token, add --restore-tokens",
                )
        if result.teams or request.undoes or (known and known[-1].has_teams):
            result = await self._with_teams(source, bundle, request)
        return bundle, result

    async def _check_requirements(
        self, source: StoredPolicySource, result: LoadResult, revisions: Sequence[PolicyRevision]
    ) -> None:
        """Raises PolicyError if the push adds or changes an application or cluster that misses a requirement. A rollback does neither."""
        refused = added_or_changed(result.unmet, source.result.unmet if source.result else {})
        clusters = added_clusters(
            result.unmet_clusters, source.result.unmet_clusters if source.result else {}
        )
        for revision in reversed(revisions):
            if not refused and not clusters:
                break
            with suppress(PolicyError):  # a revision that cannot be read spares nothing
                earlier = await asyncio.to_thread(
                    load_bundle, await read_bundle(self._store, revision.number)
                )
                refused = added_or_changed(refused, earlier.unmet)
                clusters = added_clusters(clusters, earlier.unmet_clusters)
        if refused or clusters:
            raise PolicyError([*problems_in(refused), *clusters.values()])

    def _check_sign_on(self, after: Policy, request: api.Pushing) -> None:
        """Raises UsageError while a controller could not read the policy, and Refused if it lets a denied person in
        again.
        """
        older = [peer.name for peer in self._context.controllers() if not peer.reads_issuers]
        if older and (after.issuers or any(user.break_glass for user in after.users)):
            raise UsageError(
                f"upgrade {join_abbreviated(older)} first: older controllers cannot read an Issuer or `breakGlass`"
            )
        denied = {issuer.name: set(issuer.deny) for issuer in self._context.policy.issuers}
        for issuer in () if request.restores_tokens else after.issuers:
            if admitted := sorted(denied.get(issuer.name, set()).difference(issuer.deny)):
                raise _refused(
                    "revoked-token",
                    f"this push would remove {join_abbreviated(admitted)} from the `deny` list "
                    f"of Issuer {issuer.name}: your folder may be out of date. To let them in again, add "
                    "--restore-tokens",
                )

    async def _with_teams(
        self, source: StoredPolicySource, bundle: Bundle, request: api.Pushing
    ) -> LoadResult:
        """Return the pushed policy combined with the teams' pushes.

        Raises Refused if the policy invalidates a team's push that the request does not ask to undo.
        """
        stored = await self._teams.latest()
        if unknown := [name for name in request.undoes if name not in stored]:
            raise UsageError(
                f"--undo-team-push has nothing to undo: no team has pushed {join_abbreviated(unknown)}"
            )
        kept = tuple(
            entry.push for name, entry in stored.items() if entry.push and name not in request.undoes
        )
        whole = replace(bundle, teams=kept)
        undone = await asyncio.to_thread(invalidated_pushes, source.result, whole, source.validate)
        refusals = [
            Refusal(
                code="team-push",
                sentence=f"this push would undo the team's push of application {name}: {stored[name].history[-1]}. Your files "
                f"may be out of date. If you do want to undo it, add --undo-team-push {name}",
                evidence=reasons,
            )
            for name, reasons in undone.items()
        ]
        if refusals:
            raise Refused(refusals)
        return await asyncio.to_thread(source.validate, whole)

    async def _pushes_to_undo(self, request: api.Pushing) -> dict[str, TeamRevision]:
        """Return the current team revision of each application named with `--undo-team-push`."""
        stored = await self._teams.latest() if request.undoes else {}
        return {
            name: entry.history[-1] for name, entry in stored.items() if entry.push and name in request.undoes
        }

    async def _undo(self, request: api.Pushing, caller: Caller) -> None:
        """Undo the named team pushes.

        Call this before saving the revision, so that a crash leaves no team push that the new policy forbids.
        """
        for name, last in (await self._pushes_to_undo(request)).items():
            revision = TeamRevision(
                number=last.number + 1,
                by=caller.actor,
                at=self._context.now().wall,
                reason=f"undid revision {last.number}: {request.reason}".removesuffix(": "),
                undone=True,
            )
            await self._teams.save(name, None, revision, self._context.leadership.epoch)

    async def _warnings(self, result: LoadResult, request: api.Pushing, caller: Caller) -> list[str]:
        """Return the push's warnings.

        Raises Refused if the policy newly names a file that this controller lacks, or would lock people out.
        """
        before, after = self._context.policy, result.policy
        lacking, warnings = await asyncio.to_thread(_file_problems, before, after)
        if lacking and before.fleet.name:
            raise Refused([Refusal(code="missing-file", sentence=one) for one in lacking[:10]])
        require_own_access(after, caller.identity)
        await require_working_providers(before, after)  # it needs the files
        undone = [
            f"this undoes the team's push of application {name}: {last}"
            for name, last in (await self._pushes_to_undo(request)).items()
        ]
        return [
            *undone,
            *_ended_sessions(before, after),
            *map(str, result.warnings),
            *shadowed_fields(result),
            *(*lacking, *warnings)[:10],
        ]

    def _consequences(self, after: Policy) -> list[api.Data]:
        """Return the push's consequences. Raises Refused if it renames a cluster in a move that awaits failback."""
        stakes = policy_impact_of(self._context)
        found = consequences_of(self._context.policy, after, stakes.moves, stakes.owned)
        if refusals := [one.refusal for one in found if one.refusal is not None]:
            raise Refused(refusals)
        return [to_plain(one) for one in found]

    def _has_admin(self, policy: Policy) -> bool:
        return any(one.owns_policy and not one.has_expired(self._context.now().wall) for one in policy.users)

    async def check(self, request: api.Pushing, caller: Caller) -> api.Data:
        """Validate a push without saving it, and return its warnings and consequences."""
        _, result = await self._validated(request)
        return {
            "revision": request.base + 1,
            "generation": result.policy.generation,
            "warnings": await self._warnings(result, request, caller),
            "consequences": self._consequences(result.policy),
        }

    async def push(self, request: api.Pushing, caller: Caller) -> api.Data:
        """Store a new revision with the request's id, so that a retry after a crash only adds the missing journal entry."""
        context, actor, asked = self._context, caller.actor, caller.request_id
        async with self._pushing:
            revision = next(
                (one for one in await self._revisions() if asked and (one.by, one.request) == (actor, asked)),
                None,
            )
            warnings: list[str] = []
            consequences: list[api.Data] = []
            if revision is None:
                bundle, result = await self._validated(request)
                warnings, known = await self._warnings(result, request, caller), await self._revisions()
                consequences = self._consequences(result.policy)
                revoked = _users_by_digest(context.policy).keys() - _users_by_digest(result.policy).keys()
                if len(known) == REVISIONS_KEPT:  # the oldest one goes now
                    revoked |= set(known[0].revoked)
                revision = PolicyRevision(
                    number=request.base + 1,
                    by=actor,
                    at=context.now().wall,
                    reason=request.reason,
                    generation=result.policy.generation,
                    request=asked,
                    revoked=tuple(sorted(revoked)),
                    has_teams=bool(result.teams),
                )
                await self._undo(request, caller)
                await save_revision(self._store, bundle, revision, context.leadership.epoch)
            answer = {"revision": revision.number, "generation": revision.generation}
            told: api.Data = {"warnings": warnings, "consequences": consequences}
            said = PersonSaid(
                verb="policy-push", target=f"revision {revision.number}", actor=actor, reason=revision.reason
            )
            kept = {key: items[:RECEIPT_ITEMS_MAX] for key, items in told.items()}
            await context.append([("", said), *caller.receipt(answer | kept)])
            await context.releases.read_files()
            return answer | told


def _ended_sessions(before: Policy, after: Policy) -> list[str]:
    """A warning for each Issuer that the push removes or points elsewhere."""
    staying = {(issuer.name, issuer.url, issuer.audience) for issuer in after.issuers}
    return [
        f"warning: this ends every session of Issuer {issuer.name}. "
        "`policy rollback` does not undo that: an admin would have to push the Issuer again"
        for issuer in before.issuers
        if (issuer.name, issuer.url, issuer.audience) not in staying
    ]


def _users_by_digest(policy: Policy) -> dict[str, str]:
    """Map each token digest to its user's name."""
    return {digest: one.name for one in policy.users for digest in one.token_sha256}


def _file_problems(before: Policy, after: Policy) -> tuple[list[str], list[str]]:
    """Return messages for newly referenced files that are missing, and for changed clusters that cannot be opened. Blocks on I/O."""
    from failover.kube.connection.kubeconfig import read_config

    new = sorted(set(named_files(after)) - set(named_files(before)) - {""})
    files = [
        f"the controller has no file {one}: copy it to every controller first (in Kubernetes, `failover install` does that)"
        for one in new
        if not Path(one).is_file()
    ]
    known, clusters = {one.access for one in before.fleet.clusters}, []
    for entry in (
        [] if files else [one for one in after.fleet.clusters if one.access not in known][:CLUSTERS_CHECKED]
    ):
        try:
            read_config(entry.name, entry.access)
        except LocalFault as error:
            clusters.append(f"warning: the controller cannot open cluster {entry.name}: {error}")
    return files, clusters


def _refused(code: str, sentence: str) -> Refused:
    return Refused([Refusal(code=code, sentence=sentence)])
