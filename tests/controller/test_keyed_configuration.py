"""The pods' digest of their Secrets confirms no guess, and changes only with their manifests."""

import json
from pathlib import Path
from typing import Any

import pytest

from failover.controller.state import releases
from failover.lab.virtual import run_virtual
from failover.policy.manifests.configuration import ANNOTATION, digest_annotations, with_keyed_digest
from tests.policy.manifests.web import WEB, thing
from tests.support.served_fleet import ServedFleet, loaded, served


def manifests(password: str = "winter", image: str = "web:1", source: str = "secretRef") -> str:
    container = {"name": "main", "image": image, "envFrom": [{source: {"name": "database"}}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}
    spec = {"replicas": 6, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    return (
        thing("Secret", "database", "v1", stringData={"PASSWORD": password})
        + thing("ConfigMap", "database", "v1", data={"HOST": "db"})
        + thing("Deployment", "web", "apps/v1", labels={"team": "shop"}, spec=spec)
    )


def rendered(folder: Path, text: str) -> str:
    """The Deployment as anybody can render it who guesses the Secret."""
    return next(item.body for item in loaded(folder, text).manifests[WEB].objects if item.ref.workload)


def mark(body: str) -> str:
    return str(digest_annotations(json.loads(body))[ANNOTATION])


def marks(web: ServedFleet) -> set[str]:
    return {
        template["metadata"]["annotations"][ANNOTATION] for template in web.specs("deployments", "template")
    }


async def restart(web: ServedFleet, text: str) -> None:
    await web.fleet.crash()
    web.controller = web.fleet.boot()
    await web.write(text)
    await web.fleet.clock.sleep(90)


def test_the_digest_depends_on_the_installation_and_the_namespace(tmp_path: Path) -> None:
    body = rendered(tmp_path, manifests())
    of_a_thief = body.replace('"namespace":"shop"', '"namespace":"thief"')
    keyed = [
        with_keyed_digest(body, b"one"),
        with_keyed_digest(body, b"two"),
        with_keyed_digest(of_a_thief, b"one"),
    ]
    assert len({mark(text) for text in (body, *keyed)}) == 4
    without_secret = rendered(tmp_path, manifests(source="configMapRef"))
    assert with_keyed_digest(without_secret, b"one") == without_secret


def test_every_leader_writes_the_same_keyed_digest(tmp_path: Path) -> None:
    async def story() -> None:
        async with served(tmp_path, manifests()) as web:
            await web.run()
            (first,) = marks(web)
            assert first != mark(rendered(tmp_path / "guess", manifests()))
            await web.write(manifests("summer"))
            await web.run()
            assert len(marks(web) | {first}) == 2
            await restart(web, manifests())
            await web.run()
            assert marks(web) == {first}

    run_virtual(story())


def test_an_upgrade_replaces_no_pod_until_the_manifest_changes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def story() -> None:
        plain = mark(rendered(tmp_path / "guess", manifests()))
        async with served(tmp_path, manifests()) as web:
            with monkeypatch.context() as earlier_release:
                earlier_release.setattr(releases, "with_keyed_digest", lambda body, key: body)
                await web.run()
            await restart(web, manifests())
            await web.lose_north()
            await web.fail_back()
            assert (await web.plan())["empty"]
            assert not web.controller.status()["differences"]

            edit: dict[str, Any] = {"metadata": {"labels": {"team": None}}}
            web.clusters["north-1"].patch("deployments", "web", edit)
            await web.run()
            assert marks(web) == {plain}

            await web.write(manifests(image="web:2"))
            await web.run()
            assert plain not in marks(web)

    run_virtual(story())
