"""Image references as regions write them."""

import pytest

from failover.model.images import differing_image, is_registry_in, parse_container_image


@pytest.mark.parametrize(
    ("ours", "theirs", "differs"),
    [
        ("eu.example.com/shop-eu/web:1", "us.example.com:5000/mirror/shop/web:1", False),
        ("eu.example.com/web:1", "us.example.com/web:2", True),
        ("web", "localhost:5000/library/web:latest", False),
        ("web", "web:2", True),
        ("web:1", "web@sha256:aa", False),
        ("web:1", "web:2@sha256:aa", True),
        ("web:1@sha256:aa", "web:stable@sha256:aa", False),
        ("web:1@sha256:aa", "web:1@sha256:bb", True),
    ],
)
def test_only_a_known_difference_counts(ours: str, theirs: str, differs: bool) -> None:
    assert bool(differing_image((("web", ours),), (("web", theirs),))) == differs
    assert bool(differing_image((("web", theirs),), (("renamed", ours), ("proxy", "proxy:7")))) == differs
    assert not differing_image((("web", ours),), ())


@pytest.mark.parametrize(
    ("image", "region", "inside"),
    [
        ("123456789012.dkr.ecr.us-east-1.amazonaws.com/web:1", "us-east-1", True),
        ("123456789012.dkr.ecr.us-east-1.amazonaws.com/web:1", "east", False),
        ("europe-west1-docker.pkg.dev/shop/images/web:1", "europe-west1", True),
        ("europe-west10-docker.pkg.dev/shop/images/web:1", "europe-west1", False),
        ("registry.north.example.com:5000/web", "north", True),
        ("registry.example.eu/eu/web", "eu", False),
    ],
)
def test_a_registry_is_in_the_region_that_its_host_names(image: str, region: str, inside: bool) -> None:
    assert is_registry_in(parse_container_image(image).registry, region) == inside
