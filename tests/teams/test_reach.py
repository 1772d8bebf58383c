"""A team can narrow what the platform gave it, and never widen it: with any field, and also with a stored push.

The oracle knows nothing of the check. It lets the compiled policy select from a fixed set of workloads, and compares what each
application would then scale, publish and probe with the platform's documents.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from itertools import product
from pathlib import Path
from typing import Any, get_args

import pytest
import yaml
from hypothesis import event, given, settings
from hypothesis import strategies as st

from failover.cli.controller_policy import store_policy
from failover.controller.clock import SystemClock
from failover.controller.policies.stored_policy import revisions_in
from failover.controller.policies.stored_teams import TeamRevision, TeamStore
from failover.model.endpoints import endpoint_of
from failover.model.errors import PolicyError, Refused
from failover.model.listings import ListedWorkload, WorkloadListing
from failover.model.policy import Policy
from failover.policy.bundle import Bundle
from failover.policy.confinement import load_bundle
from failover.policy.selection import with_selected
from failover.policy.team_document import HARMLESS_FIELDS, GrantedField
from failover.policy.teams.push import PushedObject, TeamPush
from failover.policy.teams.review import invalidated_pushes, shadowed_fields, with_push
from failover.probes.definitions import build_definitions
from failover.store.sqlite import SQLiteStore
from tests.teams.attempts import HARMLESS, OF_THE_PLATFORM
from tests.teams.repositories import FLEET, Data, an_object, application, deployment, review

CLUSTERS = {"north-1": "192.0.2.1", "south-1": "192.0.2.2"}
NAMESPACES, NAMES = ("alpha", "common"), ("api", "beta-api", "gateway")
LABELS = {"api": {"team": "alpha"}, "beta-api": {"team": "beta"}, "gateway": {}}
HOSTS = ("alpha.example.test", "beta.example.test", "reserved.example.test", "free.example.test")
INNER = {"north-1": {"ipv4": ["203.0.113.1"]}}
SWITCH = """
apiVersion: failover/v1alpha1
kind: DNSZone
metadata: {name: switch}
spec:
  apex: example.test
  provider: traffic-manager
  subscription: 00000000-0000-0000-0000-000000000000
  resourceGroup: group
  trafficManagerProfile: profile
  fence: best-effort
"""
ROLLOUT_ALIAS = {"kind": "Thing", "apiVersion": "argoproj.io/v1alpha1", "plural": "rollouts"}
WIDGET = {"kind": "Widget", "apiVersion": "example.com/v1"}
KINDS = (
    {},
    {"kind": "Rollout"},
    ROLLOUT_ALIAS,
    WIDGET,
    WIDGET | {"kind": "Gadget", "plural": "widgets"},
    WIDGET | {"kind": "Deployment"},
)


def some(*values: Any) -> st.SearchStrategy[Any]:
    return st.sampled_from(values)


def joined(*parts: st.SearchStrategy[Data]) -> st.SearchStrategy[Data]:
    return st.tuples(*parts).map(lambda drawn: {key: value for part in drawn for key, value in part.items()})


def entries(*kinds: Data, min_size: int = 0) -> st.SearchStrategy[list[Data]]:
    which = some(
        {},
        *({"selector": {"matchLabels": {"team": team}}} for team in ("alpha", "beta")),
        *({"name": name} for name in NAMES),
        {"names": ["api", "gateway"]},
    )
    return st.lists(
        joined(some(*kinds), some(*({"namespace": name} for name in NAMESPACES)), which),
        min_size=min_size,
        max_size=2,
    )


PATTERNS = st.lists(some("gateway", "beta-*", "preview-*", "*"), max_size=2, unique=True)
ROUTING = some(
    {},
    {"clusters": ["north-1"]},
    {"clusters": ["south-1"]},
    {"endpoints": INNER},
    {"endpoints": INNER, "clusters": ["north-1"]},
    {"zone": "switch", "steer": True},
    {"zone": "switch", "steer": {"north-1": "of-beta"}},
)
VALUES: dict[str, st.SearchStrategy[Any]] = {
    **{
        name: st.just(value)
        for name, value in (HARMLESS | OF_THE_PLATFORM).items()
        if name not in ("team", "metrics")
    },
    "namespace": some(*NAMESPACES),
    "overrides": st.builds(
        lambda path, value: [
            {"where": "region/north", "object": "Deployment/alpha/web", "set": {path: value}}
        ],
        some("metadata.name", "metadata.namespace", "metadata.labels[team]"),
        some("gateway", "common", "beta"),
    ),
    "ignoreWorkloads": PATTERNS,
    # Most kinds cannot collide with a Deployment, so half of the pushes have only those.
    "workloads": entries({}, min_size=1) | entries(*KINDS, min_size=1),
    "dns": st.lists(joined(some(*({"name": host} for host in HOSTS)), ROUTING), min_size=1, max_size=1),
    "placement": some([{"cluster": "south-1"}], [{"domain": "fleet"}]),
    "probe": st.fixed_dictionaries(
        {"kind": some("http", "https"), "port": some(443, 8443), "host": some(*HOSTS)}
    ),
}
SETTABLE = sorted({*HARMLESS_FIELDS, *get_args(GrantedField)})
USUAL: Data = {"onShortage": "partial", "placement": [{"domain": "fleet"}]}


def bundle_with(alpha: Data, beta: Data) -> Bundle:
    documents = (application("alpha", **USUAL | alpha), application("beta", **USUAL | beta))
    files = {
        "fleet.yaml": f"{FLEET}---{SWITCH}",
        "applications.yaml": yaml.safe_dump_all(json.loads(json.dumps(documents))),
    }
    return Bundle(files=files)


def push_of(name: str, spec: Data, *objects: Data) -> TeamPush:
    spec = {"manifests": "k8s", **spec}
    return TeamPush(
        application=name,
        file="failover.yaml",
        text=yaml.safe_dump(json.loads(json.dumps(application(name, **spec)))),
        namespace=spec.get("namespace", name),
        objects=tuple(
            PushedObject(file="k8s/a.yaml", body=json.dumps(body)) for body in (deployment(), *objects)
        ),
        fields=tuple(spec),
    )


# -- the oracle --------------------------------------------------------------------------------------------------------


def scaled_by(policy: Policy, name: str) -> dict[tuple[str, str, str, str], bool]:
    """The objects that a drain would scale, by group, plural, namespace and name; for each, whether a selector found it."""
    listed = tuple(ListedWorkload(name=name, labels=tuple(LABELS[name].items())) for name in NAMES)
    kinds = {kind.get("kind", "Deployment") for kind in KINDS}
    listings = tuple(
        WorkloadListing(object_kind=kind, namespace=namespace, workloads=listed)
        for kind, namespace in product(kinds, NAMESPACES)
    )
    selected = with_selected(policy, dict.fromkeys(CLUSTERS, listings)).application(name)
    return {
        (
            workload.ref.api.group,
            workload.ref.api.plural,
            workload.ref.namespace,
            workload.ref.name,
        ): workload.by_selector
        for workload in selected.workloads
    }


def published_by(policy: Policy, name: str) -> set[tuple[str, str]]:
    """Each DNS name with each address, switch and routing record that a run could change for it."""
    reached = set()
    for dns in policy.application(name).dns:
        endpoints = (endpoint_of(dns, policy.fleet.cluster(cluster)) for cluster in dns.clusters)
        targets = [address for endpoint in endpoints for address in endpoint.targets]
        targets += [record for _, record in dns.identifiers] + ["switch"] * (dns.zone == "switch")
        reached |= {(dns.name.rstrip("."), target) for target in targets}
    return reached


def probes_of(policy: Policy, name: str) -> set[Any]:
    return {probe for probe in build_definitions(policy, {}, str) if probe.subject.application == name}


@dataclass(frozen=True)
class Platform:
    alpha: Data
    beta: Data

    def gains(self, before: Policy, after: Policy) -> Iterator[str]:
        """Yields what alpha has `after` its push, and may not have."""
        team, had, of_beta = self.alpha["team"], scaled_by(before, "alpha"), scaled_by(before, "beta")
        for workload, by_selector in scaled_by(after, "alpha").items():
            *_, namespace, name = workload
            if workload in had:
                continue
            is_ignored = any(fnmatchcase(name, pattern) for pattern in self.alpha["ignoreWorkloads"])
            awaits_beta = by_selector and namespace in self.beta["team"]["namespaces"]
            if namespace not in team["namespaces"] or is_ignored or awaits_beta or workload in of_beta:
                yield f"alpha scales {workload}"
        yield from (f"beta loses {workload}" for workload in of_beta.keys() - scaled_by(after, "beta").keys())

        placed = set(CLUSTERS.values())
        if "placement" not in team["fields"] and self.alpha["placement"] == [{"cluster": "north-1"}]:
            placed = {CLUSTERS["north-1"]}
        given = published_by(before, "alpha")
        has_own_ingress = "endpoints" in self.alpha["dns"][0] and "placement" not in team["fields"]
        names = {"alpha.example.test"} if not has_own_ingress else set()
        names |= {"free.example.test"} if team["hosts"] else set()
        yield from (
            f"alpha publishes {pair}"
            for pair in published_by(after, "alpha") - given - set(product(names, placed))
        )
        if published_by(after, "beta") != published_by(before, "beta") or probes_of(
            after, "beta"
        ) != probes_of(before, "beta"):
            yield "the names or probes of beta change"
        addresses = {*CLUSTERS.values(), *(target for _, target in given)}
        yield from (
            f"alpha probes {probe.address}"
            for probe in probes_of(after, "alpha")
            if probe.address not in addresses
        )


# -- the property ------------------------------------------------------------------------------------------------------


def test_every_field_that_a_team_may_set_has_values() -> None:
    assert sorted(VALUES) == SETTABLE


@st.composite
def platforms(draw: st.DrawFn, fields: list[str]) -> Platform:
    team = {
        "namespaces": draw(some(["alpha", "common"], ["alpha"])),
        "hosts": draw(some(["*.example.test"], [])),
        "fields": [name for name in fields if name not in HARMLESS_FIELDS],
    }
    own_routing = draw(
        some({}, {"endpoints": INNER, "clusters": ["north-1"]}, {"zone": "switch", "steer": True})
    )
    alpha = {
        "team": team,
        "placement": draw(some([{"domain": "fleet"}], [{"cluster": "north-1"}])),
        "workloads": draw(entries({})),
        "ignoreWorkloads": draw(PATTERNS.filter(lambda patterns: "*" not in patterns)),
        "dns": [{"name": "alpha.example.test", **own_routing}],
    }
    beta = {
        "team": {"namespaces": draw(some(["beta"], ["beta", "common"])), "hosts": ["reserved.example.test"]},
        "workloads": draw(entries({}, {"kind": "Rollout"}, WIDGET)),
        "ignoreWorkloads": draw(PATTERNS),
        "dns": [{"name": "beta.example.test"}],
        "probe": {"kind": "http"},
    }
    return Platform(alpha, beta)


@pytest.mark.parametrize("field", SETTABLE)
def test_no_push_reaches_more_than_the_platform_gave(field: str) -> None:
    names_something = field in ("workloads", "ignoreWorkloads", "dns", "manifests")

    @settings(max_examples=(300 if field == "workloads" else 100) if names_something else 5, deadline=None)
    @given(data=st.data())
    def check(data: st.DataObject) -> None:
        fields = sorted({field, *data.draw(st.lists(some(*SETTABLE), max_size=2))})
        platform = data.draw(platforms(fields))
        more = st.builds(deployment, name=some(*NAMES), namespace=some(*NAMESPACES))
        objects = [data.draw(more)] if "manifests" in fields else []
        push = push_of("alpha", {name: data.draw(VALUES[name], label=name) for name in fields}, *objects)
        bundle = bundle_with(platform.alpha, platform.beta)
        try:
            before, stored = load_bundle(bundle).policy, load_bundle(with_push(bundle, push)).policy
        except PolicyError:
            event("invalid")
            return
        assert not list(platform.gains(before, stored)), "as a stored push"
        try:
            accepted = review(bundle, push).result.policy
        except Refused, PolicyError:
            event("refused")
            return
        event("accepted")
        assert not list(platform.gains(before, accepted))
        assert not accepted.application("alpha").left_out, "an accepted push applies in full"

    check()


# -- examples ----------------------------------------------------------------------------------------------------------

COMMON = {"namespace": "common"}


def sharing(alpha: Data | None = None, beta: Data | None = None) -> Bundle:
    """Both teams may use the namespace `common` and all names of the zone."""
    grant = {"fields": ["workloads", "dns"], "hosts": ["*.example.test"]}
    teams = [{"team": {"namespaces": [name, "common"], **grant}} for name in ("alpha", "beta")]
    return bundle_with(teams[0] | (alpha or {}), teams[1] | (beta or {}))


def refusal(bundle: Bundle, push: TeamPush) -> str:
    with pytest.raises(Refused) as caught:
        review(bundle, push)
    return " ".join(caught.value.refusals[0].evidence)


def test_a_team_adds_to_the_ignored_workloads_and_the_platform_still_changes_its_own() -> None:
    many = [f"old-{number}" for number in range(100)]
    first = sharing({"workloads": [COMMON], "ignoreWorkloads": many})
    accepted = review(first, push_of("alpha", {"ignoreWorkloads": ["api"]}))
    second = with_push(sharing({"workloads": [COMMON], "ignoreWorkloads": ["gateway"]}), accepted.push)
    assert invalidated_pushes(accepted.result, second, load_bundle) == {}
    assert {name for *_, name in scaled_by(load_bundle(second).policy, "alpha")} == {"beta-api", "web"}
    assert not list(shadowed_fields(accepted.result))


@pytest.mark.parametrize(
    ("of_beta", "deployed", "spec"),
    [
        ({}, [deployment(name="api", **COMMON)], {"workloads": [COMMON | {"name": "api"}]}),
        (
            {"workloads": [COMMON | WIDGET | {"name": "api"}]},
            [],
            {"workloads": [COMMON | KINDS[4] | {"name": "api"}]},
        ),
        ({}, [], {"workloads": [COMMON]}),
    ],
)
def test_another_teams_push_stays_whole(of_beta: Data, deployed: list[Data], spec: Data) -> None:
    bundle = with_push(sharing(), review(sharing(), push_of("beta", of_beta, *deployed)).push)
    assert "application beta" in refusal(bundle, push_of("alpha", spec))
    stored = load_bundle(with_push(bundle, push_of("alpha", spec))).policy
    assert set(scaled_by(stored, "alpha")) == {("apps", "deployments", "alpha", "web")}
    assert scaled_by(stored, "beta") == scaled_by(load_bundle(bundle).policy, "beta")


@pytest.mark.parametrize(
    ("spec", "objects"),
    [
        ({"workloads": [COMMON | {"name": "gateway"}]}, []),
        ({}, [deployment(name="gateway", **COMMON)]),
        ({}, [an_object("HorizontalPodAutoscaler", "autoscaling/v2", metadata=COMMON, spec={"scaleTargetRef": {"name": "gateway"}})]),
    ],
)  # fmt: skip
def test_an_excluded_workload_is_reached_in_no_other_way(spec: Data, objects: list[Data]) -> None:
    excluding, push = {"ignoreWorkloads": ["gate*"]}, push_of("alpha", spec, *objects)
    assert "`ignoreWorkloads`" in refusal(sharing(excluding), push)
    review(sharing(excluding | {"workloads": [COMMON | {"name": "gateway"}]}), push)


def test_flaggers_copy_goes_with_its_original() -> None:
    push = push_of("alpha", {"workloads": [COMMON | {"name": "api-primary"}]})
    assert "`ignoreWorkloads`" in refusal(sharing({"ignoreWorkloads": ["api"]}), push)
    assert "application beta" in refusal(sharing(beta={"workloads": [COMMON | {"name": "api"}]}), push)


DATABASE = """
---
apiVersion: failover/v1alpha1
kind: Database
metadata: {name: orders}
spec:
  driver: cloudnative-pg
  members:
    - {cluster: north-1, namespace: common, name: orders, host: north.example.net}
    - {cluster: south-1, namespace: common, name: orders, host: south.example.net}
  dns: {name: orders.example.test, zone: example}
"""
POSTGRES = COMMON | {"kind": "Cluster", "apiVersion": "postgresql.cnpg.io/v1", "name": "orders"}


@pytest.mark.parametrize(
    ("spec", "objects", "owner"),
    [
        ({"workloads": [POSTGRES]}, [], "database orders"),
        (
            {},
            [an_object("Ingress", "networking.k8s.io/v1", spec={"rules": [{"host": "orders.example.test"}]})],
            "database orders",
        ),
        ({"dns": [{"name": "north.example.test"}]}, [], "cluster north-1"),
    ],
)
def test_a_team_takes_nothing_from_a_database_or_a_cluster(
    spec: Data, objects: list[Data], owner: str
) -> None:
    bundle, endpoint = sharing(), "ipv4: [192.0.2.1]"
    files = {
        name: text.replace(endpoint, f"{endpoint}, hostname: north.example.test")
        + DATABASE * (endpoint in text)
        for name, text in bundle.files.items()
    }
    assert owner in refusal(replace(bundle, files=files), push_of("alpha", spec, *objects))


def labelled(team: str) -> Data:
    return {"workloads": [COMMON | {"selector": {"matchLabels": {"team": team}}}]}


def test_the_labels_of_a_manifest_take_no_workload_from_another_selector() -> None:
    push = push_of("alpha", {}, deployment(name="beta-api", labels={"team": "alpha"}, **COMMON))
    advice = refusal(sharing(labelled("alpha"), labelled("beta")), push)
    assert "application beta" in advice
    assert "such as `alpha-`" in advice
    assert "ignoreWorkloads" not in advice, "that would unprotect the workload of beta"


def test_a_reserved_prefix_shares_a_namespace() -> None:
    bundle = sharing(
        labelled("alpha") | {"ignoreWorkloads": ["beta-*"]},
        labelled("beta") | {"ignoreWorkloads": ["alpha-*"]},
    )
    policy = review(bundle, push_of("alpha", {}, deployment(name="alpha-new", **COMMON))).result.policy
    assert {name for *_, name in scaled_by(policy, "alpha")} == {"alpha-new", "api", "web"}
    assert {name for *_, name in scaled_by(policy, "beta")} == {"beta-api"}
    assert "application beta" in refusal(bundle, push_of("alpha", {}, deployment(name="beta-api", **COMMON)))


@pytest.mark.parametrize("has_selector", [True, False])
def test_a_team_need_not_name_what_its_selector_finds(has_selector: bool) -> None:
    bundle = sharing(labelled("alpha") if has_selector else {}, labelled("beta"))
    advice = refusal(bundle, push_of("alpha", {"workloads": [COMMON | {"name": "api"}]}))
    assert ("need not name it" in advice) == has_selector
    assert "ignoreWorkloads" not in advice


PATRONI = """
---
apiVersion: failover/v1alpha1
kind: Database
metadata: {name: stock}
spec:
  driver: patroni
  fence: best-effort
  members:
    - {cluster: north-1, namespace: common, statefulSet: stock, host: a.example.net}
    - {cluster: south-1, namespace: common, statefulSet: stock, host: b.example.net}
  dns: {name: stock.example.test, zone: example}
"""


@pytest.mark.parametrize(
    ("spec", "owner"),
    [
        ({"dns": [{"name": "beta.example.test"}]}, "belongs to the application beta"),
        ({"dns": [{"name": "granted.example.test"}]}, "belongs to the application beta"),
        ({"dns": [{"name": "stock.example.test"}]}, "belongs to the database stock"),
        (labelled("beta"), "application beta, which uses this namespace too: repeat the platform's selector"),
        ({"workloads": [COMMON | {"name": "gateway"}]}, "belongs to the application beta"),
        ({"workloads": [COMMON | {"kind": "StatefulSet", "name": "stock"}]}, "belongs to the database stock"),
    ],
)
def test_a_collision_is_refused_in_the_teams_file_and_names_the_owner(spec: Data, owner: str) -> None:
    hosts = ["*.example.test", "granted.example.test"]
    team = {"namespaces": ["alpha", "common"], "fields": ["workloads", "dns"], "hosts": hosts}
    beta = {
        "workloads": [*labelled("beta")["workloads"], COMMON | {"name": "gateway"}],
        "dns": [{"name": "beta.example.test"}, {"name": "granted.example.test"}],
    }
    bundle = sharing(labelled("alpha") | {"team": team}, beta)
    bundle = replace(bundle, files={**bundle.files, "databases.yaml": PATRONI})
    push = push_of("alpha", spec)
    evidence = refusal(bundle, push)
    file, line, _ = evidence.split(":", 2)
    assert file == push.file
    assert push.text.splitlines()[int(line) - 1].startswith("  - ")
    assert owner in evidence


def test_a_name_that_another_team_has_pushed_stays_its_own() -> None:
    spec = {"dns": [{"name": "free.example.test"}]}
    bundle = with_push(sharing(), review(sharing(), push_of("beta", spec)).push)
    assert "belongs to the application beta" in refusal(bundle, push_of("alpha", spec))


def test_a_mistake_that_takes_nothing_stays_an_error() -> None:
    with pytest.raises(PolicyError, match="nowhere"):
        review(sharing(), push_of("alpha", {"dns": [{"name": "free.example.test", "clusters": ["nowhere"]}]}))


def test_a_namespace_is_shared_before_the_other_team_has_pushed() -> None:
    assert "application beta" in refusal(sharing(), push_of("alpha", {"workloads": [COMMON]}))


def test_a_team_cannot_deploy_what_another_has_named() -> None:
    bundle = with_push(sharing(), push_of("beta", {"workloads": [COMMON | {"name": "api"}]}))
    assert "application beta" in refusal(bundle, push_of("alpha", {}, deployment(name="api", **COMMON)))


@pytest.mark.parametrize("of_beta", [{"ignoreWorkloads": ["*"]}, {"workloads": []}])
def test_what_one_team_gives_up_is_not_free_for_another(of_beta: Data) -> None:
    bundle = with_push(sharing(beta={"workloads": [COMMON]}), push_of("beta", of_beta))
    assert "application beta" in refusal(bundle, push_of("alpha", {"workloads": [COMMON | {"name": "api"}]}))


def test_a_team_uses_what_is_free() -> None:
    spec = {
        "workloads": [COMMON | {"name": "api"}, {"namespace": "alpha"}],
        "dns": [{"name": "free.example.test", "clusters": ["south-1"]}],
    }
    policy = review(sharing(), push_of("alpha", spec)).result.policy
    assert ("apps", "deployments", "common", "api") in scaled_by(policy, "alpha")
    assert published_by(policy, "alpha") == {("free.example.test", CLUSTERS["south-1"])}


def test_a_stored_selector_gives_way_to_the_platforms_and_a_warning() -> None:
    bundle = sharing({"workloads": [COMMON | {"selector": {"matchLabels": {"team": "alpha"}}}]})
    policy = load_bundle(with_push(bundle, push_of("alpha", {"workloads": [COMMON]}))).policy
    assert {name for *_, name in scaled_by(policy, "alpha")} == {"api", "web"}
    assert ["workloads[0]" in sentence for sentence in policy.application("alpha").left_out] == [True]


async def test_a_stored_push_that_reaches_too_far_blocks_no_restore(tmp_path: Path) -> None:
    bundle, push = sharing(), push_of("alpha", {"workloads": [COMMON]})
    (folder := tmp_path / "policies").mkdir()
    for name, text in bundle.files.items():
        (folder / name).write_text(text)
    store = await SQLiteStore.open(tmp_path / "state", SystemClock())
    try:
        await store_policy(store, folder, "first", load_bundle, number=1)
        await TeamStore(store).save(
            "alpha", push, TeamRevision(number=1, by="a", at=SystemClock().now().wall), None
        )
        await store_policy(store, folder, "restore", load_bundle, number=2)
        assert len((await revisions_in(store))[1]) == 2
    finally:
        await store.close()
