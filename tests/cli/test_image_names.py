"""`install` refuses a malformed image name before it reads a policy or asks a cluster."""

from pathlib import Path

import pytest

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.images import check_image_names
from tests.cli.running import failover


@pytest.mark.parametrize(
    ("image", "valid"),
    [
        ("failover", True),
        ("east=Registry.example:5000/team/fail_over:0.2-RC1", True),
        ("[2001:db8::1]:5000/failover", True),
        (f"registry.example/failover:0.3.0@sha256:{'0' * 64}", True),
        ("https://registry.example/failover:0.3.0", False),
        ("registry.example/Failover:0.2", False),
        ("east=registry.example/failover:", False),
        ("registry.example//failover", False),
        ("registry.example/failover:0.3.0+build", False),
        ("registry.example/failover:0.3.0\n", False),
        ("registry.example/failover@sha256:abc", False),
    ],
)
def test_which_names_are_refused(image: str, valid: bool) -> None:
    if valid:
        check_image_names([image])
    else:
        with pytest.raises(Stop, match="is not the name of an image"):
            check_image_names([image])


def test_the_refusal_comes_first(tmp_path: Path) -> None:
    done = failover("install", "east", "--image", "my image", state=tmp_path, policies=tmp_path / "none")
    assert done.returncode == exit_codes.USAGE
    assert "'my image' is not the name of an image" in done.stderr
