"""Loads the policy with which `failover run` starts: from a local folder, or from the store, where `failover policy push` puts it.

A pushed policy comes from remote users, so a `Confinement` limits which files it may read and which programs it may run on the
controller's machine. A `seed` is a folder that becomes the first revision if the store has no policy yet.
"""

import asyncio
from collections.abc import Callable, Collection
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from random import SystemRandom

from failover.cli import exit_codes
from failover.cli.directories import actor
from failover.cli.exit_codes import Stop
from failover.controller.clock import SystemClock
from failover.controller.policies.policy_watcher import PolicySource
from failover.controller.policies.stored_policy import (
    STORE,
    PolicyRevision,
    StoredPolicySource,
    read_bundle,
    revisions_in,
    save_confinement,
    save_revision,
    saved_confinement,
)
from failover.controller.policies.stored_teams import TeamStore
from failover.controller.state.releases import Releases
from failover.model.errors import Conflict, PolicyError, UsageError
from failover.model.ports import ReplicatedStore, Store
from failover.model.reasons import Problem
from failover.policy import LoadResult
from failover.policy.bundle import Bundle, bundle_of
from failover.policy.confinement import Confinement, load_bundle
from failover.policy.teams.review import invalidated_pushes
from failover.rendering import load_rendered
from failover.store.schema import CONFINEMENT_FILE
from failover.store.writer import open_store
from failover.supervision import start_task

WAIT_EVERY_S = 1.0


@dataclass(frozen=True, slots=True, kw_only=True)
class PolicyOptions:
    """The options of `failover run` that say where the policy comes from.

    `secrets`: the only folder from which a pushed policy may read files. `by_name`: those files are found by name, ignoring
    their directories. `programs`: the credential plugins that a pushed policy may run. `until_pushed`: use `folder` only until
    the first push.
    """

    folder: Path
    secrets: Path | None = None
    programs: tuple[str, ...] = ()
    seed: Path | None = None
    until_pushed: bool = False
    by_name: bool = False

    def source(self) -> PolicySource:
        """Return the policy source that the options select. Raises Stop for incompatible options."""
        stored = str(self.folder) == STORE
        if (self.seed and not stored) or (self.until_pushed and stored):
            raise Stop(
                exit_codes.USAGE,
                f"--seed-policies requires `--policies {STORE}`, and --until-pushed requires a policy folder",
            )
        if self.by_name and self.secrets is None:
            raise Stop(exit_codes.USAGE, "--secrets-by-name needs --secrets")
        if not stored and not self.until_pushed:
            if self.secrets or self.programs:
                raise Stop(
                    exit_codes.USAGE,
                    f"--secrets and --allow-exec apply only to a pushed policy: add `--policies {STORE}`",
                )
            return PolicySource(self.folder)
        if self.secrets is not None and not self.secrets.is_dir():
            raise Stop(exit_codes.USAGE, f"--secrets {self.secrets} is not a folder")
        confinement = Confinement(
            secrets=str(self.secrets.resolve()) if self.secrets else "",
            programs=self.programs,
            by_name=self.by_name,
        )
        return StoredPolicySource(confinement, None if stored else self.folder)


async def await_stored_policy(
    source: StoredPolicySource,
    state: Path,
    seed: Path | None,
    log: Callable[[str], None],
    while_syncing: Callable[[], AbstractAsyncContextManager[None]],
) -> None:
    """Wait until the store has a policy, unless a local folder can be used. An empty store is first filled from `seed`, if given.

    `while_syncing` is open while the first sync with etcd fails. Raises StoreError, PolicyError.
    """
    store = source.store = await open_store(state, SystemClock())
    source.on_revision = lambda: save_confinement(state, source.confinement)
    following = start_task(store.follow) if isinstance(store, ReplicatedStore) else None
    try:
        await source.fetch()
        if (
            isinstance(store, ReplicatedStore)
            and store.trouble
            and not (source.revision or source.has_folder or seed)
        ):
            log(f"the store cannot be copied from etcd yet: {store.trouble}")
            async with while_syncing():
                while store.trouble and following and not following.done():  # noqa: ASYNC110
                    await asyncio.sleep(WAIT_EVERY_S)
            await source.fetch()
        save_confinement(state, source.confinement if source.revision or not source.has_folder else None)
        if seed is not None and source.revision:
            log(
                f"the initial policy in {seed} is ignored, because the store already has revision {source.revision} of the policy"
            )
        elif seed is not None:
            try:
                await store_policy(store, seed, "--seed-policies", source.validate, number=1)
            except Conflict, UsageError:
                await asyncio.sleep(WAIT_EVERY_S)  # another controller seeds at this moment
        elif not source.revision and not source.has_folder:
            log(f"the store has no policy yet; waiting for `failover policy push DIRECTORY --state {state}`")
        while not source.revision and not source.has_folder:
            await asyncio.sleep(0.0 if seed else WAIT_EVERY_S)
            await source.fetch()
    finally:
        if following is not None:
            following.cancel()
        await store.close()


async def require_no_pushed_policy(store: Store, state: Path, log: Callable[[str], None]) -> None:
    """Keep a folder from silently replacing a pushed policy and restoring revoked tokens. Raises Stop, StoreError."""
    if known := (await revisions_in(store))[1]:
        sentence = f"the store has a pushed policy (revision {known[-1].number}, by {known[-1].by})"
        if saved_confinement(state) is not None:
            raise Stop(
                exit_codes.USAGE,
                f"{sentence}: start with `--policies {STORE}` to use that policy. To use a policy folder "
                f"again, stop all controllers and remove {state / CONFINEMENT_FILE}",
            )
        log(f"warning: {sentence}, but this controller uses a policy folder instead")
    save_confinement(state, None)


async def store_policy(
    store: Store,
    folder: Path,
    reason: str,
    validate: Callable[[Bundle], LoadResult],
    *,
    number: int,
    revoked: Collection[str] = (),
) -> None:
    """Store a folder as revision `number` while there is no leader. Raises PolicyError, StoreError, Conflict, UsageError."""
    result, releases = load_rendered(folder, elsewhere=True), Releases()
    if result.manifest_problems:
        raise PolicyError(one for found in result.manifest_problems.values() for one in found)
    await releases.make_key(store, SystemRandom())
    bundle = bundle_of(result, folder, releases.key)
    whole = replace(bundle, teams=await TeamStore(store).pushes())
    before = None
    if whole.teams and number > 1:
        # What a push already exceeded under the stored policy is not the folder's fault, and must not block a restore.
        with suppress(PolicyError):
            before = load_bundle(replace(await read_bundle(store, number - 1), teams=whole.teams))
    if undone := invalidated_pushes(before, whole, validate):
        raise PolicyError(
            Problem(
                file=str(folder),
                sentence=f"would undo the version of application {name} that its team pushed, so use a newer policy folder: {reasons[0]}",
            )
            for name, reasons in undone.items()
        )
    generation = validate(whole).policy.generation
    revision = PolicyRevision(
        number=number,
        by=actor(),
        at=SystemClock().now().wall,
        reason=reason,
        generation=generation,
        revoked=tuple(sorted(revoked)),
        has_teams=bool(result.teams),
    )
    await save_revision(store, bundle, revision, None)
