"""Reads the Kubernetes events of a pod or a volume claim. Events only explain a wait, so a failure to read them stops nothing."""

from collections.abc import Iterator
from dataclasses import dataclass
from urllib.parse import quote

from failover.cli.install.site import CORE, Data, Site, wait
from failover.model.errors import TargetError
from failover.model.text import one_line

EVENTS_SHOWN, MESSAGE_MAX = 10, 400


@dataclass(frozen=True, slots=True, kw_only=True)
class PodEvent:
    """An event whose texts are safe to print. `container`: the affected container's name, or ""."""

    type: str
    reason: str
    message: str
    container: str


def read_events(site: Site, item: Data) -> list[PodEvent] | str:
    """The object's events, oldest first, or the reason why they cannot be read.

    They are selected by uid, because a StatefulSet's earlier pods had the same name.
    """
    selector = quote(f"involvedObject.uid={item['metadata']['uid']}")
    try:
        found = wait(site.cluster.read(f"{CORE}/events?fieldSelector={selector}"))
    except TargetError as error:
        return one_line(error, MESSAGE_MAX)
    if found is None:
        return "you may not list events in the namespace failover"
    return [_event(one) for one in sorted(found.get("items") or (), key=_last_seen)]


def _last_seen(event: Data) -> str:
    """Return the event's time in whole seconds. Ties keep list order, as event names end with their creation time."""
    series = event.get("series") or {}
    return str(series.get("lastObservedTime") or event.get("lastTimestamp") or event.get("eventTime") or "")[
        :19
    ]


def _event(event: Data) -> PodEvent:
    path = event.get("involvedObject", {}).get("fieldPath", "")  # such as spec.containers{etcd}
    return PodEvent(
        type=one_line(event.get("type", ""), 20),
        reason=one_line(event.get("reason", ""), 60),
        message=one_line(event.get("message", ""), MESSAGE_MAX),
        container=path.partition("{")[2].removesuffix("}"),
    )


def event_lines(site: Site, kind: str, item: Data) -> Iterator[str]:
    """A heading and the object's latest events, as lines for a terminal. `kind`: such as "pod"."""
    name, events = f"{kind} {item['metadata']['name']}", read_events(site, item)
    if isinstance(events, str):
        yield f"The events of {name} cannot be read: {events}."
    elif not events:
        yield f"Kubernetes has no events for {name}."
    else:
        yield f"Events of {name}:"
        lines = dict.fromkeys(f"  {one.type} {one.reason}: {one.message}" for one in reversed(events))
        yield from reversed(list(lines)[:EVENTS_SHOWN])
