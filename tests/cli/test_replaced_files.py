"""`install` from a machine with an older key does not undo a rotation."""

from typing import Any, cast

import pytest

from failover.cli.exit_codes import Stop
from failover.cli.install import files
from failover.cli.install.site import Site


class Controller:
    """Only its Secret of files."""

    def __init__(self) -> None:
        self.held: dict[str, bytes] = {}

    def secret(self, _: str) -> dict[str, bytes]:
        return dict(self.held)

    def write_secret(self, _: str, data: dict[str, bytes]) -> None:
        self.held = dict(data)

    def pods(self, _: str) -> list[Any]:
        return []


def install(key: bytes, *controllers: Controller, insisted: tuple[str, ...] = ()) -> list[str]:
    own, sites = {"tsig.key": key, "other": b"same"}, cast(list[Site], controllers)
    sentences = files.keep_newer(own, sites, insisted)
    for only in (False, True):
        for site in sites:
            files.deliver(site, own, only=only)
    return sentences


@pytest.mark.parametrize("older", [b"first\n", b"second\n", b"first\r\n"])
def test_no_replaced_key_comes_back_and_a_new_controller_gets_the_newest(older: bytes) -> None:
    east, new = Controller(), Controller()
    assert [install(key, east) for key in (b"first\n", b"second\n", b"third\n")] == [[], [], []]
    (sentence,) = install(older, east, new)
    assert "`--older-file tsig.key`" in sentence
    assert east.held["tsig.key"] == new.held["tsig.key"] == b"third\n"


def test_an_interrupted_rotation_is_finished_by_a_machine_with_the_old_key() -> None:
    east, west = Controller(), Controller()
    install(b"first", east, west)
    install(b"second", west)
    install(b"first", east, west)
    assert east.held["tsig.key"] == west.held["tsig.key"] == b"second"


def test_a_person_can_go_back_and_then_the_other_key_is_the_replaced_one() -> None:
    east = Controller()
    for key in (b"first", b"wrong"):
        install(key, east)
    assert install(b"first", east, insisted=("tsig.key",)) == install(b"first", east) == []
    assert install(b"wrong", east)
    assert east.held["tsig.key"] == b"first"
    with pytest.raises(Stop, match="names no file tsig, only other"):
        install(b"first", east, insisted=("tsig",))
