"""The `spec` of a User document."""

from datetime import UTC, datetime
from typing import Annotated, Any, Literal

from pydantic import BeforeValidator, Field, WithJsonSchema

from failover.policy.fields import Document, Name, TokenDigests, quote_value


def parse_moment(value: Any) -> datetime:
    """Parses an RFC 3339 time, or a date, which means midnight UTC. Raises ValueError."""
    try:
        found = datetime.fromisoformat(str(value))
        return found.astimezone(UTC) if found.tzinfo else found.replace(tzinfo=UTC)
    except ValueError, OverflowError:
        raise ValueError(
            f"{quote_value(value)} is not a valid date; write 2030-01-31, or 2030-01-31T18:00:00Z"
        ) from None


Moment = Annotated[datetime, BeforeValidator(parse_moment), WithJsonSchema({"type": "string"})]


class UserSpec(Document):
    """A person or a pipeline that gives commands over the network."""

    role: Literal["viewer", "responder", "admin"] = Field(
        description="A `viewer` has read-only access. A `responder` can also move replicas and traffic, approve, pause and override. An `admin` can also deploy, delete and push policies."
    )
    token_sha256: TokenDigests = Field(
        alias="tokenSHA256",
        description="SHA-256 digest of the user's token, or a list of two during a rotation.",
    )
    expires: Moment | None = Field(
        None, description="When the user's tokens expire: a date (from midnight UTC) or an RFC 3339 time."
    )
    issued: Moment | None = Field(
        None,
        description="When the token was created. `status` then warns only in the last quarter of its lifetime.",
    )
    break_glass: bool = Field(
        False,
        description="Keeps the user for emergencies: each use sends a warning, and is marked in the journal.",
    )
    applications: list[Name] = Field(
        [],
        description="Restricts the user to changing these applications. A restricted user cannot pause "
        "automation, cordon, or push the whole policy. A restricted admin may still push a listed "
        "application if it has a `team` field. Default: all applications.",
    )
