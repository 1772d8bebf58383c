"""`failover dns prepare` creates health checks, which Route 53 bills, only after the person has confirmed them."""

import asyncio
import io
import json
import re
import sys
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
import yaml

from failover.cli import exit_codes, run_plan
from failover.cli.commands.zones import dns_prepare
from failover.cli.exit_codes import Stop
from failover.controller.diagnostics.zone_preparation import prepare_zone
from failover.lab.providers.route53_checks import check_passes
from failover.model import api
from failover.model.errors import TargetError, UsageError
from failover.policy import load_directory
from tests.cli.test_dns import TwoProviders, providers
from tests.dnszones.conftest import only_loopback
from tests.dnszones.worlds import CloudDNSWorld, Route53World
from tests.support.zone_folder import STEERED, ZoneFolder, alias, aws, folder_of, google

__all__ = ["aws", "folder_of", "google", "only_loopback", "providers"]

ADDRESSES = ["198.51.100.11", "198.51.100.12", "198.51.100.21", "198.51.100.22", "203.0.113.31"]


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


class Person:
    """Runs the command against the imitation of Route 53. A fake controller offers a plan for the records."""

    def __init__(self, providers: TwoProviders, monkeypatch: pytest.MonkeyPatch) -> None:
        self.providers, self._monkeypatch = providers, monkeypatch
        self.verbs: list[str] = []
        self.told = ""
        monkeypatch.setattr(run_plan, "command", self._controller)
        monkeypatch.setattr(run_plan, "show_plan", lambda answer, output: None)

    def _controller(self, place: object, route: Any, request: api.Planning, **_: object) -> dict[str, Any]:
        assert (request.kind, request.domain, request.applications) == ("adoption", "aws", ["shop"])
        self.verbs.append(route.name)
        return {"refusals": [], "empty": False, "hash": "h"}

    async def prepares(self, *typed: str, yes: bool = False) -> int:
        """The exit code. `typed`: the answers at a terminal; without any there is no terminal."""
        stream = Terminal if typed else io.StringIO
        stderr, self.verbs = stream(), []
        with self._monkeypatch.context() as patch:
            patch.setattr(sys, "stdin", stream("\n".join(typed)))
            patch.setattr(sys, "stderr", stderr)
            with pytest.raises(Stop) as stop:
                await asyncio.to_thread(
                    dns_prepare, "aws", yes=yes, policies=self.providers.policies, state=self.providers.state
                )
        self.told = " ".join(f"{stderr.getvalue()} {stop.value.sentence}".split())
        return stop.value.code


@pytest.fixture
def person(providers: TwoProviders, monkeypatch: pytest.MonkeyPatch) -> Person:
    zones, applications = providers.policies / "dns.yaml", providers.policies / "applications.yaml"
    aws, google = yaml.safe_load_all(zones.read_text())
    aws["spec"]["prepare"] = True
    zones.write_text(yaml.safe_dump_all([aws, google]))
    shop, *others = yaml.safe_load_all(applications.read_text())
    shop["spec"]["dns"][0]["weights"] = True
    applications.write_text(yaml.safe_dump_all([shop, *others]))
    return Person(providers, monkeypatch)


@pytest.mark.parametrize(
    ("typed", "code"), [((), exit_codes.USAGE), (("no",), exit_codes.ERROR)], ids=["no terminal", "declined"]
)
async def test_no_check_is_created_without_confirmation(
    person: Person, typed: tuple[str, ...], code: int
) -> None:
    assert await person.prepares(*typed) == code
    assert person.providers.aws.checks == {}
    assert ", ".join(ADDRESSES) in person.told
    assert "nothing was changed" in person.told
    assert person.verbs == []


async def test_declining_the_records_says_that_the_new_checks_stay(person: Person) -> None:
    assert await person.prepares("aws", "no") == exit_codes.ERROR
    assert len(person.providers.aws.checks) == len(ADDRESSES)
    assert person.told.endswith("not confirmed; the health checks were created, but no record was changed")
    assert person.verbs == ["plan"]


async def test_with_every_check_in_place_only_the_records_are_confirmed(person: Person) -> None:
    assert await person.prepares(yes=True) == exit_codes.DONE
    assert person.verbs == ["plan", "start"]
    checks = dict(person.providers.aws.checks)
    assert all(f"health check {number} was created" in person.told for number in checks)
    assert "attached to the weighted records" in person.told
    assert await person.prepares("aws") == exit_codes.DONE
    assert person.told.count("Type aws") == 1
    assert all(f"health check {number} exists already" in person.told for number in checks)
    assert await person.prepares("no") == exit_codes.ERROR
    assert person.told.endswith("nothing was changed")
    assert person.providers.aws.checks == checks


@pytest.mark.parametrize("how", ["deleted", "edited"])
async def test_a_check_is_replaced_only_after_confirmation(person: Person, how: str) -> None:
    await person.prepares(yes=True)
    checks = person.providers.aws.checks
    first = checks.pop(min(checks))
    if how == "edited":
        checks[first.id] = replace(first, config=tuple((dict(first.config) | {"Port": "8443"}).items()))
    before = dict(checks)
    assert await person.prepares() == exit_codes.USAGE
    assert checks == before
    assert [address for address in ADDRESSES if address in person.told] == ADDRESSES[:1]
    assert await person.prepares("aws", "aws") == exit_codes.DONE
    assert len(checks) == len(before) + 1
    assert (person.told.count("was created"), person.told.count("exists already")) == (1, len(ADDRESSES) - 1)
    assert await person.prepares("aws") == exit_codes.DONE, "the replacement is found"


async def test_no_check_is_created_while_they_cannot_be_listed(person: Person) -> None:
    person.providers.aws.faults.checks_denied = True
    with pytest.raises(TargetError, match="ListHealthChecks"):
        await person.prepares(yes=True)
    assert person.providers.aws.checks == {}


async def test_no_check_is_created_that_the_person_was_not_shown(person: Person) -> None:
    with pytest.raises(UsageError, match=f"{ADDRESSES[1]} is now missing"):
        await prepare_zone(load_directory(person.providers.policies), "aws", ADDRESSES[:1])
    assert person.providers.aws.checks == {}


@pytest.mark.parametrize("kind", ["TCP", "CALCULATED"], ids=["host-accepted", "host-refused"])
async def test_a_latency_name_gets_the_one_check_that_always_fails_and_keeps_its_records(
    aws: Route53World, folder_of: Callable[..., ZoneFolder], kind: str
) -> None:
    aws.fake.faults.reserved_hosts_refused = kind == "CALCULATED"
    aws.fake.put(alias("north", Region="eu-west-1"), alias("south", Region="us-east-1"))
    folder, before = folder_of(aws.zone), aws.fake.rows()
    folder.publish(STEERED | {"clusters": ["north-1", "south-1"]})
    await folder.run("dns prepare public", exit_codes.USAGE)
    assert "always fails" in folder.told
    assert aws.fake.checks == {}
    made = json.loads(await folder.run("dns prepare public --yes -o json"))
    (number,) = aws.fake.checks
    assert made["checks"] == [{"for": "always-fails", "id": number, "created": True}]
    assert f"health check {number} was created" in folder.told
    assert (aws.fake.checks[number].settings["Type"], check_passes(number, aws.fake.checks)) == (kind, False)
    aws.fake.checks[number] = replace(aws.fake.checks[number], version=2)  # An edit that changed nothing.
    await folder.run("dns prepare public")
    assert "nothing to do in zone public: it is prepared" in folder.told
    assert (aws.fake.rows(), list(aws.fake.checks), aws.fake.changes_made) == (before, [number], 0)
    assert not folder.state.exists(), "no run was planned"


async def test_weighted_members_need_no_check(
    aws: Route53World, folder_of: Callable[..., ZoneFolder]
) -> None:
    aws.fake.put(alias("north", Weight=1), alias("south", Weight=1))
    folder = folder_of(aws.zone)
    folder.publish(STEERED)
    await folder.run("dns prepare public")
    assert re.search(r"nothing to do in zone public: .*no latency or failover", folder.told)
    assert aws.fake.checks == {}


async def test_a_steered_name_is_verified_at_name_servers_and_resolvers(
    aws: Route53World, folder_of: Callable[..., ZoneFolder]
) -> None:
    aws.fake.put(alias("north", Weight=1), alias("south", Weight=0))
    folder = folder_of(replace(aws.zone, resolvers=aws.zone.authoritative[:1]))
    folder.publish(STEERED)
    assert (await folder.run("dns verify public")).count("as the primary") == 3


async def test_another_provider_needs_none(
    google: CloudDNSWorld, folder_of: Callable[..., ZoneFolder]
) -> None:
    folder = folder_of(google.zone)
    await folder.run("dns prepare public")
    assert re.search(r"nothing to do in zone public: .*clouddns", folder.told)
