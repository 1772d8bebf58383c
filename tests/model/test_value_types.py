"""A `value_type` behaves like the frozen dataclass with the same body."""

import copy
import dataclasses
import json
import pickle
from dataclasses import dataclass, field
from typing import Any, ClassVar

import msgspec
import pytest

from failover.model.codec import canonical_json, from_newer, later, without_later_fields
from failover.model.ids import Domain, DomainKind
from failover.model.policy import WorkloadRef
from failover.model.values import replace, value_type


@pytest.fixture(
    params=[value_type, dataclass(frozen=True, slots=True, kw_only=True)], ids=["struct", "dataclass"]
)
def sample(request: pytest.FixtureRequest) -> Any:
    class Sample:
        kind: ClassVar[str] = "sample"
        size: int = 1
        name: str
        parts: tuple[str, ...] = field(default_factory=lambda: ("a",))
        note: str = later("", compare=False)

    return request.param(Sample)


def test_it_is_frozen_and_takes_only_its_keywords(sample: Any) -> None:
    with pytest.raises(AttributeError):
        sample(name="x").size = 2
    for arguments, keywords in [((1, "x"), {}), ((), {}), ((), {"name": "x", "more": 1})]:
        with pytest.raises(TypeError):
            sample(*arguments, **keywords)


def test_a_field_can_be_left_out_of_comparisons(sample: Any) -> None:
    one, noted, other = sample(name="x"), sample(name="x", note="n"), sample(name="y")
    assert (one == noted, one != noted, one == other, one != other) == (True, False, False, True)
    assert len({one, noted, other}) == 2


@pytest.mark.parametrize("changed", [replace, dataclasses.replace])
def test_a_copy_differs_only_in_the_named_fields(sample: Any, changed: Any) -> None:
    one = sample(name="x", note="n")
    assert repr(changed(one, size=2)).endswith("Sample(size=2, name='x', parts=('a',), note='n')")
    assert dataclasses.astuple(one) == (1, "x", ("a",), "n")
    with pytest.raises(TypeError):
        changed(one, more=1)


def test_both_encoders_write_the_same_bytes(sample: Any) -> None:
    one = sample(name="x", note="n")
    assert msgspec.json.encode(one) == b'{"size":1,"name":"x","parts":["a"],"note":"n"}'
    assert canonical_json(without_later_fields(one)) == '{"kind":"sample","name":"x","parts":["a"],"size":1}'
    assert from_newer(sample, json.loads(canonical_json(one)) | {"more": 1}).note == "n"


def test_values_reach_a_worker_process() -> None:
    values = (
        Domain(kind=DomainKind.REGION, name="a"),
        WorkloadRef(object_kind="Job", namespace="a", name="b"),
    )
    assert pickle.loads(pickle.dumps(values)) == copy.deepcopy(values) == values


def test_an_ordered_one_sorts_by_its_fields() -> None:
    assert Domain(kind=DomainKind.CLUSTER, name="b") < Domain(kind=DomainKind.REGION, name="a")


def test_a_class_that_a_struct_cannot_stand_for_is_refused() -> None:
    class Login:
        password: str = field(repr=False)

    class Derived(Login):
        pass

    for one in (Login, Derived):
        with pytest.raises(TypeError, match="make it a dataclass"):
            value_type(one)
