"""An Application's `load`: the utilisation and capacity of its replicas."""

from typing import Annotated, Any

from pydantic import BeforeValidator, Field

from failover.model.traffic import StatedLoad
from failover.policy.fields import Document


def _without_percent_sign(value: Any) -> Any:
    """Reads `40%` as 40."""
    if isinstance(value, str) and value.strip().endswith("%"):
        try:
            return float(value.strip().removesuffix("%"))
        except ValueError:
            return value
    return value


def _percent_schema(schema: dict[str, Any]) -> None:
    schema["anyOf"].insert(1, {"type": "string", "pattern": r"^[0-9.]+ ?%$"})


class LoadDocument(Document):
    """The utilisation and capacity of the application's replicas. They decide whether the other clusters can take a failing one's clients (docs/guides/load.md)."""

    utilisation: Annotated[float | None, BeforeValidator(_without_percent_sign)] = Field(
        None,
        gt=0,
        le=100,
        json_schema_extra=_percent_schema,
        description="Percent of its capacity that a replica uses in your usual busy hour. With 40, it carries 2.5 times "
        "that load before requests fail.",
    )
    requests_per_replica: float | None = Field(
        None,
        gt=0,
        le=1e9,
        description="The most requests per second that one replica carries. Needs `metrics`, which give the present rate. "
        "While Prometheus has no data, `utilisation` applies.",
    )
    collapses: bool = Field(
        False,
        description="Set this if overloaded replicas fail all their requests, and not only the excess: for example if "
        "they run out of memory, or if clients retry. Automation then never sends them more than they carry.",
    )


def compile_load(document: LoadDocument | None) -> StatedLoad:
    if document is None:
        return StatedLoad()
    return StatedLoad(
        utilisation=document.utilisation and document.utilisation / 100,
        requests_per_replica=document.requests_per_replica,
        collapses=document.collapses,
    )
