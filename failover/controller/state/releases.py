"""Tracks which version of each application's manifests is in the policy folder, and which was deployed.

A *release* is one such version: a list of Kubernetes objects per cluster, each with the digest of its JSON (`body`). `wanted`
is the release in the folder, `deployed` the one deployed last, and `intended` the last one that rolled out successfully. A
failover creates the `intended` release, whatever the folder now contains.

The store keeps that release's bodies, except for Secrets. A Secret's body comes from the folder, as long as its digest is
unchanged.
"""

import json
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from random import Random

from failover.controller.state.deletions import Deletions
from failover.controller.state.past_deploys import PastDeploy, after_deploy
from failover.model.codec import digest, encode_keeping_unknown, from_newer, later
from failover.model.errors import Conflict
from failover.model.ids import ApplicationName, ClusterName
from failover.model.objects import Manifest, Manifests, ObjectRef, Release, WantedObject
from failover.model.policy import Application, WorkloadRef
from failover.model.ports import Store
from failover.model.reasons import Problem
from failover.model.values import replace, value_type
from failover.policy.manifests.configuration import with_keyed_digest
from failover.policy.manifests.cron_jobs import body_with_starting_deadline
from failover.policy.manifests.stored_versions import stored_release
from failover.policy.requirements import UnmetByApplication
from failover.policy.withheld import body_digest, digest_in

RELEASE_KEY = "releases/"
DIGEST_KEY = "object-key"
"""The store's key of the secret with which digests are made, so that a Secret's value cannot be guessed from its digest."""


PREVIOUS_MAX = 20_000
"""The version before the last is kept for `failover deploy --previous` if it has at most so many objects in all clusters."""

NONE_PENDING: Mapping[ClusterName, str] = {}


@value_type
class Deployed:
    """The version that was deployed last, and by whom.

    `bodies`: by digest, without Secrets. `owed`: the clusters that were unreachable and still await the deploy, each with its
    identity ("" if not yet read). `past`: this and earlier deploys, if they replaced anything. `previous`: the version before,
    whose bodies are kept too.
    """

    release: Release
    by: str
    at: datetime
    bodies: Mapping[str, str]
    owed: Mapping[ClusterName, str] = field(default_factory=dict)
    past: tuple[PastDeploy, ...] = ()
    previous: Release | None = later(None)


async def _nothing_to_read() -> None:
    """The default when no manifest files are watched."""


@dataclass(slots=True)
class Releases:
    """The releases of all applications, and the object bodies by digest.

    `problems`: why an application's files could not be loaded. `read_files`: reloads the files now.
    """

    key: bytes = b""
    manifests: dict[ApplicationName, Manifests] = field(default_factory=dict)
    problems: Mapping[ApplicationName, tuple[Problem, ...]] = field(default_factory=dict)
    unrendered: Collection[ApplicationName] = ()
    """Applications whose chart or Kustomize folder this process has no reason to render."""
    unmet: UnmetByApplication = field(default_factory=dict)
    """Applications that may be deployed only as they were before."""
    read_files: Callable[[], Awaitable[None]] = _nothing_to_read
    wanted: dict[ApplicationName, Release] = field(default_factory=dict)
    deployed: dict[ApplicationName, Deployed] = field(default_factory=dict)
    deletions: Deletions = field(default_factory=Deletions)
    failed: frozenset[tuple[ApplicationName, str]] = frozenset()
    """Versions that people have deployed, and whose rollout has not succeeded."""
    unpromoted: Mapping[ApplicationName, frozenset[ClusterName]] = field(default_factory=dict)
    """Applications with a Rollout that is not fully promoted, each with the clusters that lack it."""
    _workloads: frozenset[WorkloadRef] = frozenset()
    _bodies: dict[str, str] = field(default_factory=dict)
    _keyed_bodies: dict[str, str] = field(default_factory=dict)
    """The results of `body_for_clusters`, which is asked for each cluster every minute."""
    _secret: set[str] = field(default_factory=set)
    _offered: dict[str, str] = field(default_factory=dict)
    """Bodies of pushed Secrets, by digest, as clients have sent them."""

    async def load(self, store: Store, applications: Iterable[ApplicationName]) -> None:
        """Read what was deployed and deleted before, and the key of the digests if there is one."""
        await self.deletions.load(store)
        found = await store.get(DIGEST_KEY)
        if found is not None:
            self.use_key(str(json.loads(found[1])))
        for application in applications:
            saved = await store.get(f"{RELEASE_KEY}{application}")
            if saved is not None:
                self.note_deployed(deployed_of(saved[1]))

    async def make_key(self, store: Store, random: Random) -> None:
        """Make the key of the digests, once for an installation."""
        with suppress(Conflict):  # another process made one at this moment
            await store.cas(DIGEST_KEY, 0, json.dumps(f"{random.getrandbits(256):064x}"))
        found = await store.get(DIGEST_KEY)
        assert found is not None
        self.use_key(str(json.loads(found[1])))

    def use_key(self, key: str) -> None:
        """Make all digests with this secret."""
        self.key = key.encode()
        self.use_manifests(self.manifests)

    def use_manifests(self, manifests: Mapping[ApplicationName, Manifests]) -> None:
        """Put these manifests in force. Nothing is deployed by that."""
        self.manifests = dict(manifests)
        refs = (item.ref.workload for one in manifests.values() for item in one.objects)
        self._workloads = frozenset(filter(None, refs))
        self._bodies = {
            text_id: body for one in self.deployed.values() for text_id, body in one.bodies.items()
        }
        self._secret, self._keyed_bodies = set(), {}
        self.wanted = {name: self._release(one) for name, one in self.manifests.items()} if self.key else {}
        self._keep_offered()

    def version_of(self, manifests: Manifests) -> str:
        """The version that these manifests will have once they are in force."""
        return Releases(key=self.key)._release(manifests).version

    def in_manifests(self, applications: Iterable[Application]) -> frozenset[WorkloadRef]:
        """The workloads of the present manifests. Where these cannot be read, any workload of the application may be one."""
        unread = {*self.problems, *self.unrendered}
        if not unread:
            return self._workloads
        return self._workloads | {
            item.ref for one in applications if one.name in unread for item in one.workloads
        }

    def offer_secrets(self, bodies: Sequence[str], applications: Collection[str] = ()) -> list[str]:
        """Keeps those of the Secrets sent by a client that belong to these `applications` (() for all), and returns the others.

        A right guess of another application's Secret must get the same answer as a wrong one.
        """
        named = self._digests_in_use(applications) if bodies else set()
        offered = {body_digest(self.key, body): body for body in bodies}
        self._offered |= {name: body for name, body in offered.items() if name in named}
        return [body for name, body in offered.items() if name not in named]

    def _keep_offered(self) -> None:
        """Forgets the Secrets sent by clients that no release refers to."""
        if self._offered:
            named = self._digests_in_use()
            self._offered = {name: body for name, body in self._offered.items() if name in named}

    def _digests_in_use(self, applications: Collection[str] = ()) -> set[str]:
        """The digests in the manifests and the last two deployed versions of these applications; () for all."""
        deployed = (release for one in self.deployed.values() for release in (one.release, one.previous))
        named = set[str]()
        for release in (*self.wanted.values(), *deployed):
            if release is not None and (not applications or release.application in applications):
                named |= _digests_of(release)
        return named

    def note_deployed(self, found: Deployed) -> None:
        """Registers a deploy, either a new one or one loaded after a restart."""
        self.deployed[found.release.application] = replace(
            found,
            release=stored_release(found.release, found.bodies),
            previous=found.previous and stored_release(found.previous, found.bodies),
        )
        self._bodies.update(found.bodies)

    def was_deployed(self, application: ApplicationName) -> bool:
        """Whether the application's manifests are one of the last two deployed versions, and go to no further cluster."""
        deployed, wanted = self.not_deleted().get(application), self.wanted.get(application)
        if deployed is None or wanted is None:
            return False
        return any(
            wanted.clusters.keys() <= release.clusters.keys()
            and self._contents(release) == self._contents(wanted)
            for release in (deployed.release, deployed.previous)
            if release is not None
        )

    def _contents(self, release: Release) -> set[tuple[ObjectRef, int | None, str]]:
        """The objects as their owner wrote them, so the deadline that failover adds to a CronJob is no difference."""
        contents = set()
        for item in set[WantedObject]().union(*release.clusters.values()):
            body = self.body(item.digest) if item.traits.due_once else None
            contents.add(
                (item.ref, item.replicas, body_with_starting_deadline(body) if body else item.digest)
            )
        return contents

    def deploy(
        self,
        release: Release,
        by: str,
        at: datetime,
        pending: Mapping[ClusterName, str] = NONE_PENDING,
    ) -> Deployed:
        """Returns the record of a deploy, which must be saved before the first change. `pending` becomes `Deployed.owed`.

        A version whose rollout did not succeed, or was never fully promoted, does not become the rollback target.
        """
        before = self.deployed.get(release.application)
        past = after_deploy(
            before.release if before else None, release, before.past if before else (), by=by, at=at
        )
        previous = None
        if before is not None:
            replaced = (release.application, before.release.version)
            new = before.release.version != release.version and replaced not in self.failed
            new = new and (release.application not in self.unpromoted or before.previous is None)
            previous = before.release if new else before.previous
        if previous is not None and sum(map(len, previous.clusters.values())) > PREVIOUS_MAX:
            previous = None
        names = _digests_of(release) | (_digests_of(previous) if previous is not None else set())
        bodies = {name: self._bodies[name] for name in sorted(names - self._secret) if name in self._bodies}
        return Deployed(
            release=release, by=by, at=at, bodies=bodies, owed=pending, past=past, previous=previous
        )

    @property
    def unproven(self) -> frozenset[tuple[ApplicationName, str]]:
        """The versions that were deployed last, and whose rollout has not succeeded."""
        return (
            self.failed.intersection((name, one.release.version) for name, one in self.not_deleted().items())
            if self.failed
            else self.failed
        )

    def intended(self) -> dict[ApplicationName, Release]:
        """The last version whose rollout succeeded; the deployed one where there is none."""
        return {
            name: one.previous
            if one.previous is not None and (name, one.release.version) in self.failed
            else one.release
            for name, one in sorted(self.not_deleted().items())
        }

    def in_force(self) -> tuple[Release, ...]:
        """Returns the desired versions, extended to clusters that joined after the deploy: a failover may need those clusters."""
        return tuple(
            self._with_promoted(_with_new_clusters(release, self.wanted.get(name)))
            for name, release in self.intended().items()
        )

    def _with_promoted(self, release: Release) -> Release:
        """Gives clusters that lack an Argo Rollout the last fully promoted version, because a newly created Rollout skips its
        steps.
        """
        lacking, before = (
            self.unpromoted.get(release.application),
            self.deployed[release.application].previous,
        )
        if not lacking or before is None or before.version == release.version:
            return release
        usual = next(iter(before.clusters.values()))
        clusters = {
            name: _with_previous_contents(items, before.clusters.get(name, usual))
            if name in lacking
            else items
            for name, items in release.clusters.items()
        }
        return replace(release, clusters=clusters)

    def once_cron_jobs(self, cluster: ClusterName, owned: Collection[ObjectRef]) -> list[ObjectRef]:
        """Returns the single-cluster CronJobs and the event consumers of every version that this cluster has or may get.

        `owned`: the objects that failover manages there.
        """
        releases = (
            *self.wanted.values(),
            *self.intended().values(),
            *(one.release for one in self.not_deleted().values()),
        )
        once = (
            item.ref
            for release in releases
            for item in release.clusters.get(cluster) or next(iter(release.clusters.values()), ())
            if (item.traits.due_once or item.traits.pauses_in_standby)
            and (cluster in release.clusters or item.ref in owned)
        )
        return list(dict.fromkeys(once))

    def effective_releases(self, deploying: Collection[ApplicationName] = ()) -> tuple[Release, ...]:
        """Returns the release that describes each application: the one that it is `deploying`, else the desired one, else that of
        its manifests.
        """
        deployed = {name: one.release for name, one in self.not_deleted().items() if name in deploying}
        return tuple((self.wanted | self.intended() | deployed).values())

    def not_deleted(self) -> Mapping[ApplicationName, Deployed]:
        """What was deployed, without the applications that a person has deleted since."""
        return {name: one for name, one in self.deployed.items() if not self.deletions.is_deleted(name)}

    def body(self, name: str) -> str | None:
        """The body that a digest names; None if the controller no longer has it."""
        return self._bodies.get(name) or self._offered.get(name)

    def body_for_clusters(self, name: str) -> str | None:
        """Like `body`, with the pods' digest of their Secrets keyed.

        The key comes in only here, so versions and stored bodies are the same as in releases that wrote a plain digest.
        """
        if name not in self._bodies:
            return self._offered.get(name)
        if name not in self._keyed_bodies:
            self._keyed_bodies[name] = with_keyed_digest(self._bodies[name], self.key)
        return self._keyed_bodies[name]

    def _release(self, manifests: Manifests) -> Release:
        """Builds a release from manifests. Clusters without an override share one tuple: a fleet may hold 100,000 objects."""
        overridden = {cluster for one in manifests.objects for cluster, _ in one.varied}
        usual = tuple(self._wanted_object(one, one.body) for one in manifests.objects)
        clusters = {
            cluster: tuple(self._wanted_object(one, one.body_at(cluster)) for one in manifests.objects)
            if cluster in overridden
            else usual
            for cluster in manifests.clusters
        }
        return Release(
            application=manifests.application,
            version=version_of(clusters),
            clusters=clusters,
            knows_together=True,
        )

    def _wanted_object(self, one: Manifest, body: str) -> WantedObject:
        return WantedObject(
            ref=one.ref,
            api_version=one.api_version,
            digest=digest_in(body) if one.withheld else self._named(body, secret=one.secret),
            replicas=one.replicas,
            requests=one.requests,
            traits=one.traits,
        )

    def _named(self, body: str, *, secret: bool) -> str:
        """Remembers an object's body and returns its digest."""
        name = body_digest(self.key, body)
        self._bodies[name] = body
        if secret:
            self._secret.add(name)
        return name


def version_of(clusters: Mapping[ClusterName, tuple[WantedObject, ...]]) -> str:
    """Returns a version id for these objects. The number of clusters has no effect, so a joining cluster makes no new version."""
    kinds = {id(items): items for items in clusters.values()}
    found = {
        # An autoscaled workload counts as 0 here, so one that is stopped needs another number.
        (str(item.ref), item.digest, -1 if item.traits.stops_autoscaler else item.replicas or 0)
        for items in kinds.values()
        for item in items
    }
    return digest(sorted(found))[:10]


def _with_new_clusters(deployed: Release, wanted: Release | None) -> Release:
    """Extends the deployed release to the clusters that were added to the policy since.

    A new cluster gets its overrides only if their values were deployed already, and otherwise what most clusters have.
    """
    new = [name for name in wanted.clusters if name not in deployed.clusters] if wanted is not None else []
    if wanted is None or not new or not deployed.clusters:
        return deployed
    held = {_digests(items): items for items in deployed.clusters.values()}
    known = frozenset().union(*held)
    ((usual, _),) = Counter(map(_digests, deployed.clusters.values())).most_common(1)
    more = {
        name: wanted.clusters[name] if known.issuperset(_digests(wanted.clusters[name])) else held[usual]
        for name in new
    }
    return replace(deployed, clusters={**deployed.clusters, **more})


def _with_previous_contents(
    items: tuple[WantedObject, ...], before: tuple[WantedObject, ...]
) -> tuple[WantedObject, ...]:
    """The earlier objects, with the workloads and replicas of the later ones."""
    later_ = {item.ref: item for item in items}
    kept = {
        item.ref: replace(item, replicas=later_[item.ref].replicas) if item.ref.workload else item
        for item in before
        if item.ref in later_ or item.ref.workload is None
    }
    return tuple(sorted((later_ | kept).values(), key=lambda item: item.ref.rank))


def _digests_of(release: Release) -> set[str]:
    """Returns the digests of all objects in a release. Clusters without an override share one tuple."""
    kinds = {id(items): items for items in release.clusters.values()}
    return {item.digest for items in kinds.values() for item in items}


def _digests(items: Iterable[WantedObject]) -> tuple[str, ...]:
    return tuple(item.digest for item in items)


def deployed_json(found: Deployed, stored: str = "") -> str:
    """Serializes a deploy, keeping any fields of the `stored` document that this version does not know."""
    return encode_keeping_unknown(Deployed, stored, found)


def deployed_of(text: str) -> Deployed:
    """The inverse of `deployed_json`. Raises DecodeError."""
    found: Deployed = from_newer(Deployed, json.loads(text))
    return found
