"""Finds the contents (`body`) of a Kubernetes object to deploy, given their digest. Secrets need special care.

The store never holds a Secret's values, and `failover policy push` leaves them out (`withheld`). They come from the manifest
files, from the user's `failover deploy`, or else from a cluster that has that version of the Secret. A Secret read from a
cluster is used at once, and never written to a document, journal or log.
"""

import asyncio
from collections.abc import Sequence

from failover.controller.state.autoscalers import held_minimum
from failover.controller.state.context import Context
from failover.execution.guards.admission import is_automatic
from failover.model.errors import TargetError, UsageError
from failover.model.ids import ClusterName
from failover.model.journal import Run, StepState
from failover.model.objects import ObjectAction, ObjectRef, Release, WantedObject
from failover.model.plan import RunKind
from failover.model.plan_request import PlanRequest
from failover.model.reasons import Refusal
from failover.model.steps import ObjectStep
from failover.model.values import replace
from failover.policy.withheld import digest_in

ANSWER_MAX_S = 10.0


async def body_of(context: Context, ref: ObjectRef, api_version: str, digest: str) -> str | None:
    """The body that a digest names, as clusters get it; None where neither the files, nor the last deploy, nor any cluster has it."""
    known = context.releases.body_for_clusters(digest)
    if known is not None or (ref.group, ref.kind) != ("", "Secret"):
        return known
    for cluster, rows in list(context.ledger):
        row, port = rows.get(ref), context.ports.clusters.get(cluster)
        if row is None or row.digest != digest or port is None or not context.observed.reads(cluster):
            continue
        try:
            async with asyncio.timeout(ANSWER_MAX_S):
                found = await port.read_applied_secret(row, api_version)
        except TargetError, TimeoutError:
            continue  # another one may have it
        if found is not None:
            return found
    return None


async def with_bodies(
    context: Context, release: Release, cluster: ClusterName
) -> list[tuple[WantedObject, str]]:
    """Returns the objects that a cluster should have, with their bodies. Omits objects whose body cannot be found."""
    found = []
    for item in release.clusters.get(cluster, ()):
        body = await body_of(context, item.ref, item.api_version, item.digest)
        if body is not None:
            held = held_minimum(context.history.moves.records, cluster, item.ref, body)
            found.append((replace(item, held_minimum=held) if held else item, body))
    return found


async def require_secrets(
    context: Context, wanted: PlanRequest, offered: Sequence[str], *, only_shown: bool
) -> None:
    """Accepts the Secrets that a client has sent (`offered`) for a pushed policy.

    Raises UsageError if a person's deploy sends other values than were pushed, or lacks a Secret. With `only_shown`, the plan
    is only displayed, so Secrets may be missing.
    """
    releases = context.releases
    others = releases.offer_secrets(offered, wanted.applications)
    if wanted.run_kind is not RunKind.DEPLOY or not wanted.by_person or wanted.previous:
        return
    if others:
        raise UsageError(
            "a Secret in your folder has different values from the pushed policy: run `failover policy push` first"
        )
    for name in () if only_shown else wanted.applications:
        for one in releases.manifests[name].objects:
            if one.withheld and await body_of(context, one.ref, one.api_version, digest_in(one.body)) is None:
                raise UsageError(
                    f"the values of {one.ref} are unavailable: a pushed policy does not include the "
                    "values of Secrets, and no cluster has the pushed version. Run `failover deploy "
                    f"{name} --policies FOLDER` to send them from your folder"
                )


async def refuse_if_secret_missing(context: Context, run: Run, cluster: ClusterName) -> Refusal | None:
    """Returns a refusal that halts a person's deploy before it changes a cluster, if pushed Secret values were lost with the last
    leader.
    """
    pushed = any(
        one.withheld
        for name in run.applications
        if name in context.releases.manifests
        for one in context.releases.manifests[name].objects
    )
    if (
        not pushed
        or run.plan.run_kind is not RunKind.DEPLOY
        or is_automatic(run.actor)
        or run.abort is not None
    ):
        return None
    for step in run.plan.by_target.get(f"cluster/{cluster}", ()):
        if (
            not isinstance(step, ObjectStep)
            or step.object.kind != "Secret"
            or step.action is not ObjectAction.APPLY
        ):
            continue
        over = run.steps[step.id].state in (StepState.DONE, StepState.FAILED)
        if not over and await body_of(context, step.object, step.api_version, step.digest) is None:
            sentence = (
                f"this controller lacks the values of {step.object} for {cluster}: "
                f"`failover resume-run {run.id} --policies FOLDER` sends them again"
            )
            return Refusal(code="no-contents", sentence=sentence)
    return None
