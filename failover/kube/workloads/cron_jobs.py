"""Reads, suspends and resumes CronJobs and KEDA's event consumers (ScaledObjects and ScaledJobs).

A CronJob that is marked "due once" must run in only one cluster, such as a nightly billing job that runs in `east` and is
suspended in `west`. failover controls its `suspend` field, so a deploy preserves the live value.
"""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

from failover.kube.apply.discovery import ObjectGetter
from failover.kube.apply.field_owners import has_field, is_failover_manager, managed_field_entries
from failover.kube.connection.responses import Forbidden, NoSuchPath
from failover.kube.workloads import scaled_objects as keda
from failover.model.changes import CronJobChange
from failover.model.cron_jobs import DUE_ONCE, CronJobState
from failover.model.errors import NotFound, OutcomeUnknown, Unavailable
from failover.model.objects import ObjectRef
from failover.model.permit import Permit

MERGE = "application/merge-patch+json"
RawObject = dict[str, Any]
_UNREADABLE = (KeyError, TypeError, ValueError, AttributeError)


class CronJobs:
    """The CronJobs of one cluster. Writes go through `send`. `read_metadata` returns the metadata of all objects in a list."""

    def __init__(
        self,
        requests: ObjectGetter,
        read_metadata: Callable[[str], Awaitable[list[RawObject]]],
        send: Callable[..., Awaitable[RawObject]],
    ) -> None:
        self._requests, self._read_metadata, self._send = requests, read_metadata, send

    async def read(self, ref: ObjectRef, *, with_jobs: bool = False) -> CronJobState:
        """See `Cluster.read_cron_job`."""
        try:
            item = await self._requests.get(_path(ref))
            state = _state(ref, item)
            return await self._with_jobs(state, item["metadata"]["uid"]) if with_jobs else state
        except NoSuchPath:
            raise
        except NotFound:
            return CronJobState(ref=ref, exists=False)
        except _UNREADABLE as error:
            target = self._requests.target
            raise Unavailable(f"{target}: {ref} cannot be read ({error})", target=target) from None

    async def _with_jobs(self, state: CronJobState, uid: str) -> CronJobState:
        """Adds Jobs that the CronJob's status lacks. Kubernetes creates a Job and then records it, and a suspension in between
        prevents the record.
        """
        path = f"/apis/batch/v1/namespaces/{state.ref.namespace}/jobs"
        with suppress(Forbidden, NotFound):
            for job in await self._read_metadata(path):
                minute = job["name"].removeprefix(f"{state.ref.name}-")
                owners = {one.get("uid") for one in job.get("ownerReferences") or ()}
                if uid not in owners or not (minute.isdecimal() and len(minute) <= 9):
                    continue
                at = datetime.fromtimestamp(int(minute) * 60, UTC)
                if state.last_schedule is None or at > state.last_schedule:
                    state = replace(state, last_schedule=at)
                    ended = _has_ended(await self._requests.get(f"{path}/{job['name']}"))
                    state = replace(state, running=state.running + (not ended))
        return state

    async def set(self, permit: Permit, change: CronJobChange) -> CronJobState:
        """Suspends or resumes. Sets `lastScheduleTime` first, because a resumed CronJob immediately runs its latest missed
        schedule.
        """
        path, version = _path(change.object), change.resource_version

        async def patch(path: str, metadata: RawObject | None = None, **part: RawObject) -> RawObject:
            body = {"metadata": {"resourceVersion": version, **(metadata or {})}, **part}
            return await self._send(
                permit, "PATCH", f"{path}?fieldManager={permit.field_manager}", body, content_type=MERGE
            )

        try:
            if change.object.is_keda_object:
                pause = keda.pause_annotations(change.object.kind)
                notes = pause if change.suspend else dict.fromkeys(pause)
                return _state(change.object, await patch(path, {"annotations": notes}))
            if change.last_schedule is not None:
                last = f"{change.last_schedule.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
                noted = await patch(f"{path}/status", status={"lastScheduleTime": last})
                version = noted["metadata"]["resourceVersion"]
            return _state(change.object, await patch(path, spec={"suspend": change.suspend}))
        except _UNREADABLE:
            sentence = (
                f"{change.cluster}: a change to {change.object} was sent, but the API "
                "server's response does not contain that object"
            )
            raise OutcomeUnknown(sentence, target=change.cluster) from None


def with_live_suspension(sent: RawObject, live: Mapping[str, Any]) -> RawObject:
    """Sets `suspend` in a CronJob's body. A due-once CronJob starts suspended and then keeps its live value. When the mark is
    removed, the manifest's value applies again.
    """
    if _is_marked(sent):
        suspend = bool((live.get("spec") or {}).get("suspend")) if live else True
    elif live and _is_marked(live):
        suspend = bool(sent["spec"].get("suspend"))
    else:
        return sent
    return {**sent, "spec": {**sent["spec"], "suspend": suspend}}


def _is_marked(item: Mapping[str, Any]) -> bool:
    return DUE_ONCE in (item["metadata"].get("annotations") or {})


def _path(ref: ObjectRef) -> str:
    if ref.is_keda_object:
        return f"/apis/{keda.GROUP}/v1alpha1/namespaces/{ref.namespace}/{ref.kind.lower()}s/{ref.name}"
    return f"/apis/batch/v1/namespaces/{ref.namespace}/cronjobs/{ref.name}"


def _state(ref: ObjectRef, item: RawObject) -> CronJobState:
    """Parses the object. `marked`: failover is to control its suspension. `by_others`: somebody else has set the suspension field."""
    if ref.is_keda_object:
        return CronJobState(
            ref=ref,
            exists=True,
            marked=keda.pauses_in_standby(item),
            suspended=keda.is_paused_by_failover(item) or keda.is_paused_by_others(item),
            by_others=keda.is_paused_by_others(item),
            resource_version=str(item["metadata"]["resourceVersion"]),
        )
    spec, status = item["spec"], item.get("status") or {}
    last = status.get("lastScheduleTime")
    owners = (
        one["manager"]
        for one in managed_field_entries(item)
        if has_field(one["fieldsV1"], ("f:spec", "f:suspend"))
    )
    return CronJobState(
        ref=ref,
        exists=True,
        marked=_is_marked(item),
        suspended=bool(spec.get("suspend")),
        by_others=not all(map(is_failover_manager, owners)),
        forbids_overlap=spec.get("concurrencyPolicy") == "Forbid",
        last_schedule=datetime.fromisoformat(last) if last else None,
        running=len(status.get("active") or ()),
        resource_version=str(item["metadata"]["resourceVersion"]),
    )


def _has_ended(job: RawObject) -> bool:
    conditions = (job.get("status") or {}).get("conditions") or ()
    return any(one["type"] in ("Complete", "Failed") and one["status"] == "True" for one in conditions)
