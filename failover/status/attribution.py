"""Attributes each condition to the fault that explains it, by the `part` of its row in `table.TABLE`.

A fault is named by a key such as `region/north`, `application/shop`, `database/orders`, `zone/example` or `vantage/north`.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence

from failover.model.checks import FailureCause, ServiceState
from failover.model.fitness import CLUSTER
from failover.model.observation import Outcome, Signal
from failover.model.verdict import Vote
from failover.status.condition import Condition, Rank, Severity
from failover.status.document import ApplicationRow, ClusterRow, Status
from failover.status.kind import CausePart, PersonNeeded
from failover.status.of_controllers import name_of
from failover.status.scopes import Scope

ScopedCondition = tuple[Condition, Scope]
GONE = ("DOWN", "ISOLATED")
"""Verdicts that no overload and no bad release explains, because the API server fails too."""
OVERLOAD_CAUSES = (FailureCause.SLOW, FailureCause.TOO_FEW_REPLICAS)
NETWORK_CAUSES = (FailureCause.NO_ANSWER, FailureCause.OLD_ANSWERS)
STORE_KEY, VERDICTS_KEY = "controllers", "verdicts"


def failing_clusters(application: ApplicationRow) -> list[str]:
    """The clusters in which clients of the application fail."""
    measured = {one["cluster"] for one in application.get("failures", ())}
    return [
        one["cluster"]
        for one in application["clusters"]
        if one["cluster"] in measured or (one.get("published") and not one["serves"])
    ]


class FaultAttribution:
    """Finds the faults behind the conditions that warn or page.

    `failing`: by application, the clusters in which its clients fail.
    `overloaded`: by application, the key of the lost region whose clients the other clusters cannot carry.
    `everywhere`: the applications that fail in all their remaining clusters, of which there are several.
    `blocked`: by application, the key of a DNS zone in which its records cannot be changed.
    """

    def __init__(self, status: Status, scoped: Sequence[ScopedCondition]) -> None:
        self._status = status
        self._clusters = {one["name"]: one for one in status["clusters"]}
        self._applications = {one["name"]: one for one in status["applications"]}
        self.failing = {
            name: found for name, one in self._applications.items() if (found := failing_clusters(one))
        }
        present = {name for name, one in self._clusters.items() if one["verdict"] not in GONE}
        self._remaining = {
            name: present.intersection(
                place["cluster"] for place in one["clusters"] if place.get("published")
            )
            for name, one in self._applications.items()
        }
        """By application: the clusters that get its clients, and that are not gone."""
        self._parts: dict[CausePart, list[ScopedCondition]] = {part: [] for part in CausePart}
        for pair in scoped:
            self._parts[pair[0].kind.part].append(pair)
        unwell = self._whole_clusters(CausePart.LOSS, CausePart.VERDICT) | self._failing_before_verdict()
        self.overloaded = {
            name: key for name, one in self._applications.items() if (key := self._overloaded_by(one, unwell))
        }
        self.everywhere = {name for name in self.failing if self._fails_everywhere(name)}
        self.blocked = {
            name: self.home(one, scope)
            for one, scope in self._parts[CausePart.ZONE]
            if one.code in ("zone-unreadable", "zone-refuses")
            for name in scope.applications
        }
        self._borrowed = {name: owner for name in unwell if (owner := self._fails_through(name))}
        self._at_fault = (unwell - self._borrowed.keys()) | self._clusters_failing_most_applications()
        self._failing_regions = {self._region_key(name) for name in self._at_fault}
        self._regions = self._failing_regions | {
            self._region_key(name) for name in self._whole_clusters(CausePart.API_SERVER)
        }
        self._without_writer = {
            name: self._of_database(one) or self.home(one, scope)
            for one, scope in self._parts[CausePart.DATABASE]
            if one.kind.rank is Rank.OUTAGE
            for name in scope.applications
        }
        self._faults = self._keys(CausePart.LOSS, CausePart.VERDICT, CausePart.CLIENTS)
        self._faults += self._without_writer.values()
        self._members = self._keys(CausePart.STORE, CausePart.MEMBER)

    def key_of(self, condition: Condition, scope: Scope) -> str:
        """The key of the condition's cause."""
        return self._explanation(condition, scope) or self.home(condition, scope)

    def home(self, condition: Condition, scope: Scope) -> str:
        """The key of the condition's cause if no other fault explains it."""
        part, subject = condition.kind.part, condition.subject
        own = "/".join(filter(None, condition.key))
        match part:
            case CausePart.ALONE | CausePart.AFTERMATH | CausePart.ACCESS:
                return own
            case CausePart.STORE:
                return STORE_KEY
            case CausePart.DATABASE:
                return f"database/{subject.partition('@')[0]}"
            case CausePart.ZONE:
                return f"zone/{subject.partition('/')[0]}"
            case CausePart.MEMBER:
                members = self._status.get("members", ())
                return f"vantage/{_first(one['name'] for one in members if one['address'] == subject) or subject}"
            case CausePart.UNSEEN if condition.severity is not Severity.PAGE or not scope.regions:
                return VERDICTS_KEY
        domain = _first(run["domain"] for run in self._status["runs"] if run["id"] == subject)
        if domain.startswith("database/"):
            return domain
        if len(scope.applications) == 1 and (
            "@" in subject or part is CausePart.CLIENTS or not scope.regions
        ):
            return f"application/{scope.applications[0]}"
        return f"region/{scope.regions[0]}" if scope.regions else f"run/{domain}" if domain else own

    def clusters_of(self, key: str, scoped: Sequence[ScopedCondition]) -> tuple[str, ...]:
        """The clusters in which the fault lies, given its conditions."""
        found = {name for _, scope in scoped for name in scope.clusters}
        for one, scope in scoped:
            if one.kind.part in (CausePart.LOSS, CausePart.CLIENTS) and not scope.clusters:
                found.update(cluster for name in scope.applications for cluster in self.failing.get(name, ()))
        if key.startswith("region/"):
            return tuple(sorted(name for name in found if self._region_key(name) == key))
        return tuple(sorted(found - self._at_fault))

    def _explanation(self, condition: Condition, scope: Scope) -> str:
        match condition.kind.part:
            case CausePart.LOSS | CausePart.VERDICT if "@" not in condition.subject:
                names = [self._borrowed.get(name, "") for name in scope.clusters]
                return self._of_application(names[0]) if names and all(names) else ""
            case CausePart.LOSS | CausePart.VERDICT | CausePart.CLIENTS:
                return self._of_clients(scope)
            case CausePart.DATABASE:
                return self._of_writer_name(condition) or self._of_database(condition)
            case CausePart.API_SERVER:
                return self._region_among(scope.clusters, self._regions)
            case CausePart.MEMBER:
                return self._of_member(self.home(condition, scope).partition("/")[2])
            case CausePart.ACCESS if condition.severity is not Severity.PAGE:
                return self._of_access(condition.subject)
            case CausePart.UNSEEN:
                return self._of_missing_verdict(condition, scope)
            case CausePart.DRIFT | CausePart.REPLICAS:
                return self._of_replicas(scope)
            case CausePart.RESPONSE:
                return self._of_response(condition, scope)
            case CausePart.AFTERMATH:
                return self._of_aftermath(condition, scope)
        return ""

    def _of_application(self, name: str) -> str:
        return self._without_writer.get(name) or self.overloaded.get(name) or f"application/{name}"

    def _of_clients(self, scope: Scope) -> str:
        clusters = scope.clusters or [
            one for name in scope.applications for one in self.failing.get(name, ())
        ]
        if clusters and self._at_fault.issuperset(clusters):
            return self._region_key(clusters[0])
        keys = {self._of_application(name) for name in scope.applications}
        return keys.pop() if len(keys) == 1 else ""

    def _of_database(self, condition: Condition) -> str:
        name, _, member = condition.subject.partition("@")
        rows = [one for one in self._status.get("databases", ()) if one["name"] == name]
        writer = _first(one["writer"] or "" for one in rows)
        unread = (
            one["cluster"]
            for row in rows
            for one in row["members"]
            if (one["cluster"], one["role"]) == (member, "unknown") and condition.code == "copy-behind"
        )
        return self._region_among((member, writer), self._failing_regions) or self._region_among(
            unread, self._regions
        )

    def _of_writer_name(self, condition: Condition) -> str:
        """The DNS zone that keeps the writer's name from following the writer."""
        keys = (
            f"zone/{one.get('zone')}"
            for one in self._status.get("databases", ())
            if condition.key == ("writer-name", one["name"])
        )
        return _first(key for key in keys if key in self.blocked.values())

    def _of_member(self, name: str) -> str:
        regions = (f"region/{one['region']}" for one in self._status["vantages"] if one["name"] == name)
        return _first(
            key for key in (*regions, self._region_key(name), f"region/{name}") if key in self._regions
        )

    def _of_access(self, controller: str) -> str:
        """The fault of the controller's region, or of everything that it cannot use. "" stands for all controllers."""
        known = {*self._regions, *self.blocked.values(), *self._without_writer.values()}
        keys = [
            self._region_key(lack["name"]) if lack["kind"] == CLUSTER else f"{lack['kind']}/{lack['name']}"
            for one in self._status.get("controllers", ())
            if controller in ("", name_of(one)) and one["state"] != "silent"
            for lack in one.get("lacks", ())
        ]
        return _first(keys) if known.issuperset(keys) else self._of_member(controller)

    def _of_missing_verdict(self, condition: Condition, scope: Scope) -> str:
        """A region that stays without a verdict for long enough to page may be lost itself, unless its checks pass."""
        here = self._region_among(scope.clusters, self._regions)
        here = here or _first(
            self._of_application(self._borrowed[name]) for name in scope.clusters if name in self._borrowed
        )
        if here:
            return here
        if condition.severity is Severity.PAGE and scope.regions:
            return _first(sorted(self._failing_regions)) if self._are_serving(scope.clusters) else ""
        return _first((*sorted(self._failing_regions), *self._members))

    def _are_serving(self, clusters: Collection[str]) -> bool:
        places = (place for one in self._applications.values() for place in one["clusters"])
        states = {one.get("service") for one in places if one["cluster"] in clusters and one.get("published")}
        return states == {ServiceState.SERVING}

    def _of_replicas(self, scope: Scope) -> str:
        rows = (self._applications[name] for name in scope.applications if name in self._applications)
        clusters = [place["cluster"] for one in rows for place in one["clusters"]]
        return (
            self._application_fault(scope)
            or self._region_among(clusters, self._failing_regions)
            or self._region_among(clusters, self._regions)
        )

    def _of_response(self, condition: Condition, scope: Scope) -> str:
        if condition.kind.person is PersonNeeded.ALWAYS and (
            zone := _first(self.blocked.get(name, "") for name in scope.applications)
        ):
            return zone
        if "@" in condition.subject:
            return self._of_clients(scope)
        if scope.clusters:
            return self._region_among(scope.clusters, self._failing_regions) or self._application_fault(scope)
        return self._of_replicas(scope) if scope.applications else _first(self._faults)

    def _of_aftermath(self, condition: Condition, scope: Scope) -> str:
        if scope.applications:
            return self._of_replicas(scope)
        minor = (
            self._members
            if condition.severity is not Severity.PAGE or condition.kind.rank is Rank.BLIND
            else ()
        )
        return _first(
            (*sorted(self._failing_regions), *minor, *(self._faults if condition.rank is Rank.HELD else ()))
        )

    def _application_fault(self, scope: Scope) -> str:
        return _first(
            key for name in scope.applications if (key := self._of_application(name)) in self._faults
        )

    def _keys(self, *parts: CausePart) -> list[str]:
        return list(dict.fromkeys(self.key_of(*pair) for part in parts for pair in self._parts[part]))

    def _region_key(self, cluster: str) -> str:
        return f"region/{self._clusters[cluster]['region']}" if cluster in self._clusters else ""

    def _region_among(self, clusters: Iterable[str], keys: Collection[str]) -> str:
        return _first(key for name in clusters if (key := self._region_key(name)) in keys)

    def _whole_clusters(self, *parts: CausePart) -> set[str]:
        pairs = (pair for part in parts for pair in self._parts[part])
        return {name for one, scope in pairs if "@" not in one.subject for name in scope.clusters}

    def _failing_before_verdict(self) -> set[str]:
        """Clusters whose own probe fails, and whose clients fail or were moved, while the votes give no verdict yet."""
        unseen = self._whole_clusters(CausePart.UNSEEN)
        return {
            place["cluster"]
            for one in self._applications.values()
            for place in one["clusters"]
            if "failure" in place or "suspension" in place
            if ("failure" in place and place["failure"]["cause"] == FailureCause.CLUSTER_DOWN)
            or (place["cluster"] in unseen and self._clusters[place["cluster"]].get("unserved_since"))
        }

    def _fails_everywhere(self, name: str) -> bool:
        remaining = self._remaining[name]
        return len(remaining) > 1 and (
            self._applications[name].get("fails_everywhere", False) or remaining.issubset(self.failing[name])
        )

    def _overloaded_by(self, application: ApplicationRow, unwell: set[str]) -> str:
        """The lost region after whose failover all remaining clusters fail, while they are slow or lack replicas; or ""."""
        places = application["clusters"]
        lost = [
            one["cluster"]
            for one in places
            if one["cluster"] in unwell and not (one["serves"] or one.get("published"))
        ]
        remaining = self._remaining[application["name"]] if lost else set()
        lacking = (row["cluster"] for row in application.get("lacking_replicas", ()))
        if not remaining or not remaining <= unwell.union(self.failing.get(application["name"], ()), lacking):
            return ""
        if any(_has_bad_certificate(self._clusters[name]) for name in remaining):
            return ""
        desired = application.get("intended")
        short = application["ready"] < application["wanted"] or bool(desired and desired.get("starved"))
        slow = any(one["failure"]["cause"] in OVERLOAD_CAUSES for one in places if "failure" in one)
        return self._region_key(lost[0]) if short or slow else ""

    def _fails_through(self, cluster: str) -> str:
        """The application that makes a cluster's own probe fail, because it is overloaded or broken in every cluster; or ""."""
        if not (self.overloaded or self.everywhere):
            return ""
        here = [name for name, clusters in self._remaining.items() if cluster in clusters]
        return (
            _first(here) if all(name in self.overloaded or name in self.everywhere for name in here) else ""
        )

    def _clusters_failing_most_applications(self) -> set[str]:
        """Clusters that pass their own probe, but fail most of their applications, which work elsewhere.

        If a cluster has only one application, errors are the application's, and missing answers are the cluster's.
        """
        failing, hosted, silent = Counter[str](), Counter[str](), set[str]()
        for name, one in self._applications.items():
            if name not in self.everywhere and name not in self.overloaded:
                suspended = {place["cluster"] for place in one["clusters"] if "suspension" in place}
                failing.update(suspended.union(self.failing.get(name, ())))
                hosted.update(suspended | self._remaining[name])
                silent.update(
                    place["cluster"]
                    for place in one["clusters"]
                    if "failure" in place and place["failure"]["cause"] in NETWORK_CAUSES
                )
        return {
            name
            for name, count in failing.items()
            if count > hosted[name] / 2 and (count > 1 or name in silent)
        }


def _has_bad_certificate(cluster: ClusterRow) -> bool:
    """Whether the cluster is down for TLS errors alone, which more replicas would not end."""
    votes = (
        vote for one in cluster["signals"] if one["signal"] == Signal.DATA_PLANE for vote in one["votes"]
    )
    return not cluster["serves"] and {one["outcome"] for one in votes if one["vote"] == Vote.DOWN} == {
        Outcome.TLS
    }


def _first(keys: Iterable[str]) -> str:
    return next(filter(None, keys), "")
