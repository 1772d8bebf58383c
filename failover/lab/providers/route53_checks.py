"""The data model of the Route 53 fake's health checks. `checkers` runs them; `Inverted` and `Disabled` work as AWS documents."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any

ENDPOINT_CHECK_TYPES = frozenset({"HTTP", "HTTPS", "HTTP_STR_MATCH", "HTTPS_STR_MATCH", "TCP"})
"""The types of checks that ask an endpoint."""

REQUIRED_FIELDS = {
    "HTTP": (),
    "HTTPS": (),
    "HTTP_STR_MATCH": ("SearchString",),
    "HTTPS_STR_MATCH": ("SearchString",),
    "TCP": ("Port",),
    "CALCULATED": (),
    "CLOUDWATCH_METRIC": ("AlarmIdentifier",),
    "RECOVERY_CONTROL": ("RoutingControlArn",),
}
"""The fields that each type of check needs."""

_HOST = frozenset({"IPAddress", "FullyQualifiedDomainName"})
_FLAG_FIELDS = ("Inverted", "Disabled")


@dataclass(frozen=True, slots=True, kw_only=True)
class HealthCheck:
    """One health check. `healthy`: the result of its probes, or the state of its alarm or routing control. `config`: its
    configuration without `Inverted` and `Disabled`.
    """

    id: str
    reference: str
    config: tuple[tuple[str, Any], ...]
    version: int = 1
    inverted: bool = False
    disabled: bool = False
    healthy: bool = True

    @property
    def passes(self) -> bool:
        """True if records with this check are served. A disabled check counts as healthy before it is inverted."""
        return (self.healthy or self.disabled) is not self.inverted

    @property
    def settings(self) -> dict[str, Any]:
        """Its whole HealthCheckConfig."""
        return {**dict(self.config), "Inverted": self.inverted, "Disabled": self.disabled}

    @classmethod
    def of(cls, row: Mapping[str, Any]) -> HealthCheck:
        """Builds a health check from a dictionary in boto3's format."""
        settings = row.get("HealthCheckConfig") or {}
        return cls(
            id=row["Id"],
            reference=row.get("CallerReference", ""),
            config=tuple(sorted((key, value) for key, value in settings.items() if key not in _FLAG_FIELDS)),
            version=row.get("HealthCheckVersion", 1),
            inverted=settings.get("Inverted", False),
            disabled=settings.get("Disabled", False),
        )

    def row(self) -> dict[str, Any]:
        """The check in boto3's shape."""
        return {
            "Id": self.id,
            "CallerReference": self.reference,
            "HealthCheckConfig": self.settings,
            "HealthCheckVersion": self.version,
        }

    def updated(self, request: Mapping[str, Any]) -> HealthCheck | None:
        """The check after an UpdateHealthCheckRequest. None if the request names another version."""
        if request.get("HealthCheckVersion", self.version) != self.version:
            return None
        dropped = {"HealthCheckVersion", "ResetElements", *request.get("ResetElements", ())}
        settings = {key: value for key, value in {**self.settings, **request}.items() if key not in dropped}
        after = HealthCheck.of({**self.row(), "HealthCheckConfig": settings})
        return replace(after, version=self.version + 1, healthy=self.healthy)

    def problem(self, others: Mapping[str, HealthCheck]) -> str | None:
        """The reason why Route 53 refuses this configuration, or None."""
        settings = self.settings
        kind = settings.get("Type", "")
        if kind not in REQUIRED_FIELDS:
            return f"There is no health check of type {kind!r}"
        if missing := [name for name in REQUIRED_FIELDS[kind] if name not in settings]:
            return f"A health check of type {kind} needs {missing[0]}"
        if kind in ENDPOINT_CHECK_TYPES and not _HOST & settings.keys():
            return f"A health check of type {kind} needs IPAddress or FullyQualifiedDomainName"
        if kind not in ENDPOINT_CHECK_TYPES and {*_HOST, "Port"} & settings.keys():
            return f"A health check of type {kind} has no endpoint"
        for child in _children(self):
            if child not in others or others[child].settings.get("Type") == "CALCULATED":
                return f"The child health check {child} does not exist, or is a calculated one"
        return None


def check_passes(number: str, checks: Mapping[str, HealthCheck]) -> bool:
    """True if records with this health check id are served. Also True for an empty id or a deleted check."""
    check = checks.get(number)
    if check is None:
        return True
    if check.settings.get("Type") != "CALCULATED":
        return check.passes
    passing = sum(child in checks and checks[child].passes for child in _children(check))
    return replace(check, healthy=passing >= int(check.settings.get("HealthThreshold", 0))).passes


def _children(check: HealthCheck) -> Collection[str]:
    return tuple(check.settings.get("ChildHealthChecks", ()))
