"""Authentication and authorization of a lab cluster: bearer tokens, rules, and the denials of a real API server."""

from dataclasses import dataclass
from typing import Any

from failover.lab.kubeapi.kinds import Kind
from failover.lab.kubeapi.objects import ApiError


@dataclass(frozen=True, slots=True)
class AccessRule:
    """Allows verbs on resources (`deployments`, `deployments/scale`, `*`), in one namespace if it names one."""

    verbs: tuple[str, ...]
    resources: tuple[str, ...]
    namespace: str = ""


@dataclass(frozen=True, slots=True)
class ReviewAttributes:
    """One question of a SelfSubjectAccessReview."""

    verb: str
    resource: str
    namespace: str = ""


ALLOW_ALL_RULES = (AccessRule(("*",), ("*",)),)


class TokenTable:
    """Tokens of one cluster. `users`: token -> (user name, rules)."""

    def __init__(self, users: dict[str, tuple[str, tuple[AccessRule, ...]]]) -> None:
        self._users = users
        self._rules = dict(users.values())

    def authenticate(self, header: str) -> str:
        """The user of an Authorization header. Raises ApiError 401."""
        scheme, _, token = header.partition(" ")
        if scheme != "Bearer" or token not in self._users:
            raise ApiError(401, "Unauthorized", "Unauthorized")
        return self._users[token][0]

    def issue_token(self) -> str:
        """A token for a ServiceAccount. Always the lab user's own token, so it survives a restart."""
        return next(iter(self._users))

    def allows(self, user: str, asked: ReviewAttributes) -> bool:
        """True if a rule of the user allows it."""
        return any(
            ("*" in rule.verbs or asked.verb in rule.verbs)
            and ("*" in rule.resources or asked.resource in rule.resources)
            and (not rule.namespace or rule.namespace == asked.namespace)
            for rule in self._rules.get(user, ())
        )

    def rules(self, user: str, namespace: str) -> list[dict[str, Any]]:
        """The user's rules in a namespace, in the format of a SelfSubjectRulesReview."""
        return [
            {"verbs": list(rule.verbs), "apiGroups": ["*"], "resources": list(rule.resources)}
            for rule in self._rules.get(user, ())
            if rule.namespace in ("", namespace)
        ]

    def require(self, user: str, verb: str, kind: Kind, namespace: str, name: str, subresource: str) -> None:
        """Check that the user may do this. Raises ApiError 403 with the message of a real server."""
        resource = f"{kind.plural}/{subresource}" if subresource else kind.plural
        if self.allows(user, ReviewAttributes(verb, resource, namespace)):
            return
        scope = f' in the namespace "{namespace}"' if namespace else " at the cluster scope"
        raise ApiError(
            403,
            "Forbidden",
            f"{kind.plural}{'.' + kind.group if kind.group else ''} {chr(34) + name + chr(34) + ' ' if name else ''}"
            f'is forbidden: User "{user}" cannot {verb} resource "{resource}" in API group "{kind.group}"{scope}',
        )


def resource_attributes(spec: dict[str, Any]) -> ReviewAttributes:
    """Read the question from a review's spec."""
    asked = spec.get("resourceAttributes", {})
    resource = asked.get("resource", "")
    if asked.get("subresource"):
        resource += "/" + asked["subresource"]
    return ReviewAttributes(asked.get("verb", ""), resource, asked.get("namespace", ""))
