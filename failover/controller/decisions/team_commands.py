"""Handles the API commands with which a team updates its own application: `app-check`, `app-push` and `app-history`.

For example, `failover app deploy` uploads the files of `shop`. Such a push is checked against the limits that the policy sets
for the team, and stored as the application's next numbered revision. Deploying that revision is a separate step.
"""

import asyncio

from failover.controller.decisions.step_commands import refuse_steps_during_upgrade
from failover.controller.decisions.verbs import Verbs, verb
from failover.controller.policies.policy_watcher import PolicySource
from failover.controller.policies.replica_requests import with_requests
from failover.controller.policies.stored_policy import StoredPolicySource
from failover.controller.policies.stored_teams import StoredPush, TeamRevision, TeamStore
from failover.controller.state.caller import Caller
from failover.controller.state.context import Context
from failover.controller.state.policy_impact import policy_impact_of
from failover.controller.state.releases import Deployed, Releases
from failover.controller.state.secret_bodies import body_of
from failover.model import api
from failover.model.codec import DecodeError, from_plain, to_plain
from failover.model.errors import PolicyError, Refused, UsageError
from failover.model.ids import ApplicationName
from failover.model.journal import PersonSaid
from failover.model.reasons import Refusal
from failover.model.values import replace
from failover.policy import LoadResult
from failover.policy.bundle import without_secret_digests
from failover.policy.consequences import consequences_of
from failover.policy.requirements import added_or_changed
from failover.policy.teams.push import TeamPush
from failover.policy.teams.review import AcceptedPush, accept, application_bundle, revalidate_push, team_named
from failover.policy.withheld import digest_in


class TeamCommands:
    """Handlers for the team commands; `verbs` maps each command to its handler.

    Pushes of the whole policy take the same lock (`pushing`), so each push is checked against all earlier ones.
    """

    def __init__(self, context: Context, source: PolicySource, pushing: asyncio.Lock) -> None:
        self._context, self._source, self._pushing = context, source, pushing
        self._teams = TeamStore(context.ports.store)
        self.verbs: Verbs = {
            **verb(api.APP_HISTORY, self.history),
            **verb(api.APP_CHECK, self.check),
            **verb(api.APP_PUSH, self.push),
        }

    async def _last_push(self, application: str) -> StoredPush:
        return (await self._teams.latest()).get(application, StoredPush())

    async def history(self, request: api.OfApplication, caller: Caller) -> api.Data:
        name, last = request.application, await self._last_push(request.application)
        if not last.history and all(known.name != name for known in self._context.policy.applications):
            raise UsageError(f"the policy has no application {name!r}")
        states = await self._revision_states(ApplicationName(name), last)
        return {"results": [to_plain(row) | {"status": states.get(row.number, "")} for row in last.history]}

    async def _last_deploy(self, name: ApplicationName) -> Deployed | None:
        """Returns the application's last deploy. A standby controller reads the store, because its memory may be outdated."""
        context, releases = self._context, self._context.releases
        if not context.leadership.acting(context.now()):
            releases = Releases()
            await releases.load(context.ports.store, [name])
        return releases.not_deleted().get(name)

    async def _revision_states(self, name: ApplicationName, last: StoredPush) -> dict[int, str]:
        """Returns the status of the revision that was deployed last, and of all later ones."""
        releases, states = self._context.releases, dict[int, str]()
        deployed, wanted = await self._last_deploy(name), releases.wanted.get(name)
        for revision in reversed(last.history):
            present = wanted.version if wanted and last.push and revision.number == last.number else ""
            if deployed and deployed.release.version in (revision.version, present):
                unproven = (name, deployed.release.version) in releases.failed
                return states | {revision.number: "rollout incomplete" if unproven else "deployed"}
            states[revision.number] = "not deployed"
        return {last.number: "not deployed"}

    async def check(self, request: api.PushingApplication, caller: Caller) -> api.Data:
        """Validate a push without saving it. Returns the application before and after, with warnings and consequences."""
        name, last = request.application, await self._last_push(request.application)
        before, accepted = await self._review(request, last)
        stakes, old = policy_impact_of(self._context), application_bundle(before, name)
        return {
            "base": last.number,
            "before": to_plain(old if last.push else without_secret_digests(old)),
            "after": to_plain(application_bundle(accepted.result, name)),
            "warnings": list(map(str, accepted.warnings)),
            "consequences": [
                to_plain(found)
                for found in consequences_of(
                    before.policy, accepted.result.policy, stakes.moves, stakes.owned
                )
            ],
        }

    async def push(self, request: api.PushingApplication, caller: Caller) -> api.Data:
        """Store the push as a new revision. Raises Refused if another push came first.

        The revision holds the request's id, so a retry after a crash completes the push without storing it twice.
        """
        context, name = self._context, ApplicationName(request.application)
        async with self._pushing:
            last = await self._last_push(name)
            repeated = caller.request_id and any(
                (revision.by, revision.request) == (caller.actor, caller.request_id)
                for revision in last.history[-1:]
            )
            if not repeated and request.base != last.number:
                now = last.history[-1] if last.history else "no revision"
                sentence = f"another push was accepted in the meantime: application {name} now has {now}. Review the new diff"
                raise Refused([Refusal(code="stale-policy", sentence=sentence)])
            secrets = () if repeated else await self._store_revision(request, last, caller)
            await context.releases.read_files()
            context.releases.offer_secrets(secrets, [name])
            number = (await self._last_push(name)).number
            answer = {"revision": number, "version": context.releases.wanted[name].version}
            if number != request.base:
                said = PersonSaid(
                    verb="app-push",
                    target=f"revision {number} of {name}",
                    actor=caller.actor,
                    reason=request.reason,
                )
                await context.append([("", said), *caller.receipt(answer)])
            return answer

    async def _store_revision(
        self, request: api.PushingApplication, last: StoredPush, caller: Caller
    ) -> tuple[str, ...]:
        """Stores a new revision unless the push equals the last one. Returns the bodies of its Secrets."""
        _, accepted = await self._review(request, last)
        if accepted.push != last.push:
            revision = TeamRevision(
                number=last.number + 1,
                by=caller.actor,
                at=self._context.now().wall,
                reason=request.reason,
                request=caller.request_id,
                version=self._context.releases.version_of(
                    accepted.result.manifests[ApplicationName(request.application)]
                ),
            )
            await self._teams.save(
                request.application, accepted.push, revision, self._context.leadership.epoch
            )
        return accepted.secrets

    async def _review(
        self, request: api.PushingApplication, last: StoredPush
    ) -> tuple[LoadResult, AcceptedPush]:
        """Returns the policy in force, and the accepted push. Raises UsageError, PolicyError, Refused."""
        context, source = self._context, self._source
        await context.releases.read_files()
        if not isinstance(source, StoredPolicySource) or source.bundle is None or source.result is None:
            raise UsageError(
                "team pushes need the policy in the store, but this controller reads its policy from a folder: a full "
                "administrator must run `failover policy push` first (docs/guides/remote.md)"
            )
        if refusals := list(context.store_space.refusals()):
            raise Refused(refusals)
        before, bundle = source.result, source.bundle
        team = team_named(before, request.application)
        if request.push is None:
            earlier = await self._earlier_push(request, last)
            accepted = await asyncio.to_thread(revalidate_push, bundle, earlier, load=source.validate)
            await self._require_secrets(accepted, request.revision)
            refuse_steps_during_upgrade(context, accepted.result.policy)
            return before, accepted
        try:
            sent: TeamPush = replace(
                await asyncio.to_thread(from_plain, TeamPush, request.push), application=team.name
            )
        except DecodeError as error:
            raise UsageError(
                f"this controller cannot read the push; use a client of the same version as the controller: {error}"
            ) from None
        if not context.releases.key:
            await context.releases.make_key(context.ports.store, context.ports.random)
        accepted = await asyncio.to_thread(
            accept, bundle, team, sent, key=context.releases.key, load=source.validate
        )
        if refused := added_or_changed(accepted.result.unmet, before.unmet).get(team.name):
            raise PolicyError(refused.problems)
        refuse_steps_during_upgrade(context, accepted.result.policy)
        # Each load does this too. An object that breaks it must fail here, before it is stored.
        await asyncio.to_thread(with_requests, {team.name: accepted.result.manifests[team.name]})
        return before, accepted

    async def _earlier_push(self, request: api.PushingApplication, last: StoredPush) -> TeamPush:
        kept = any(revision.number == request.revision for revision in last.history)
        push = (await self._teams.read(request.application, request.revision)).push if kept else None
        if push is None:
            raise UsageError(
                f"{request.application} has no revision {request.revision} to go back to: see `failover app history {request.application}`"
            )
        return push

    async def _require_secrets(self, accepted: AcceptedPush, number: int) -> None:
        """Raises Refused if neither this controller's memory nor a cluster has the earlier values of a Secret."""
        for item in accepted.result.manifests[ApplicationName(accepted.push.application)].objects:
            if (
                item.withheld
                and await body_of(self._context, item.ref, item.api_version, digest_in(item.body)) is None
            ):
                sentence = (
                    f"cannot roll back: {item.ref} has changed since revision {number}, and the store does not keep the "
                    "values of Secrets. Check out that revision's files, and run `failover app deploy`"
                )
                raise Refused([Refusal(code="no-contents", sentence=sentence)])
