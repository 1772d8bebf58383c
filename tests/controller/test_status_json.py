"""The stored status reads as if `canonical_json` had written it."""

import json

import pytest

from failover.controller.storage.persistence import status_json
from failover.model.codec import canonical_json
from failover.model.verdict import Vote


@pytest.mark.parametrize("value", [{"b": 1e-7, "a": (Vote.UP, None, 'é\x01"')}, {2: "b", 1: "a"}])
def test_values_and_the_order_of_keys_are_the_same(value: object) -> None:
    fast, canonical = (
        json.loads(encode({"x": value}), object_pairs_hook=list) for encode in (status_json, canonical_json)
    )
    assert fast == canonical
