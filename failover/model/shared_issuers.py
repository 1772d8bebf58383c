"""The identity providers at which strangers get tokens too, and the claims that tell one customer from another.

Sources: the vendors' pages on their tokens, and "Identity-provider controls for shared OIDC providers" in AWS's IAM guide.
An issuer whose address or audience belongs to one customer, as at CircleCI, Bitbucket or Cognito, needs no row.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from urllib.parse import urlsplit

Claim = tuple[str, str]
"""A claim's name and one of its values."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedIssuer:
    """`address`: a regular expression for the issuer's host and path.

    `ids`: claims whose values never pass to a stranger, the two most useful first. `names`: claims whose values a stranger can
    take once they are free. `subject_prefix`: a `sub` counts only if it begins so.
    """

    title: str
    address: str
    ids: tuple[str, ...]
    names: tuple[str, ...] = ()
    subject_prefix: str = ""

    @property
    def advice(self) -> str:
        return " or ".join(f"`{claim}`" for claim in self.ids[:2])

    def owner_claims(self, claims: Iterable[Claim]) -> list[Claim]:
        """Those of `claims` that are about a project, an organization or a person."""
        return [
            (name, value)
            for name, value in claims
            if name in (*self.ids, *self.names) and (name != "sub" or value.startswith(self.subject_prefix))
        ]

    def naming_claims(self, claims: Iterable[Claim]) -> set[str]:
        """The names of the claims that keep strangers out. An empty value or a pattern names nobody."""
        return {name for name, value in self.owner_claims(claims) if value.strip() and "*" not in value}


GITHUB = SharedIssuer(
    title="GitHub",
    address=r"token\.actions\.(githubusercontent\.com|[^./]+\.ghe\.com)(/.*)?",
    ids=("repository_id", "repository_owner_id"),
    names=("repository", "repository_owner", "sub"),
    subject_prefix="repo:",  # a repository can reduce its subject to, say, its environment
)
SHARED_ISSUERS = (
    GITHUB,
    SharedIssuer(
        title="GitLab.com",
        address=r"gitlab\.com",
        # The last two are for people, whose tokens name no project.
        ids=("project_id", "namespace_id", "job_project_id", "job_namespace_id", "email", "groups_direct"),
        names=("project_path", "namespace_path", "job_project_path", "job_namespace_path", "sub"),
    ),
    SharedIssuer(
        title="Buildkite",
        address=r"agent\.buildkite\.com",
        ids=("organization_id", "pipeline_id", "sub"),
        names=("organization_slug",),
    ),
    SharedIssuer(
        title="HCP Terraform",
        address=r"app(\.eu)?\.terraform\.io",
        ids=("terraform_organization_id", "terraform_workspace_id", "terraform_project_id"),
        names=("terraform_organization_name", "terraform_full_workspace", "sub"),
    ),
    SharedIssuer(
        title="Codefresh",
        address=r"oidc\.codefresh\.io",
        ids=("account_id", "pipeline_id", "sub"),
        names=("account_name",),
    ),
    SharedIssuer(
        title="Scalr",
        address=r"scalr\.io",
        ids=("scalr_account_id", "scalr_environment_id", "scalr_workspace_id"),
        names=("scalr_account_name", "sub"),
    ),
    SharedIssuer(
        title="Vercel", address=r"oidc\.vercel\.com", ids=("owner_id", "project_id"), names=("owner", "sub")
    ),
    SharedIssuer(title="DVC Studio", address=r"studio\.datachain\.ai/api", ids=("sub",)),
    SharedIssuer(title="Shisho Cloud", address=r"tokens\.cloud\.shisho\.dev", ids=("sub",)),
    SharedIssuer(title="Upbound", address=r"proidc\.upbound\.io", ids=("sub",)),
    SharedIssuer(title="Google", address=r"accounts\.google\.com", ids=("hd", "email", "sub")),
    SharedIssuer(title="Apple", address=r"appleid\.apple\.com", ids=("sub", "email")),
    SharedIssuer(
        title="Microsoft's personal accounts",
        address=r"login\.microsoftonline\.com/9188040d-6c67-4c5b-b112-36a304b66dad(/v2\.0)?",
        ids=("sub", "oid"),
    ),
)


def shared_issuer_at(url: str) -> SharedIssuer | None:
    parts = urlsplit(url)
    address = (parts.hostname or "").rstrip(".") + parts.path.rstrip("/").lower()
    return next((shared for shared in SHARED_ISSUERS if re.fullmatch(shared.address, address)), None)
