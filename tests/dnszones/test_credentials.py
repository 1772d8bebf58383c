"""Missing or expired credentials for Route 53 and Cloud DNS: the error says first what to do."""

import json
import re
from pathlib import Path

import pytest

from failover.lab.providers.clouddns import CloudDNSFake
from failover.model.errors import LocalFault

from .worlds import APEX, SHOP, ZONE, CloudDNSWorld, Route53World, record

SHOP_EAST = record("shop", "192.0.2.10")


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        (None, r"no credentials were found; .*`credentialsFile`"),
        ("[default]\naws_access_key_id = A\n", "the profile is incomplete; it needs aws_access_key_id"),
        (
            "nonsense\n",
            r"the file under `credentialsFile` is not .*\[default\]",
        ),
    ],
    ids=["none", "half", "nonsense"],
)
async def test_aws_credentials_that_are_missing_say_first_what_to_set(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, text: str | None, sentence: str
) -> None:
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "nothing"))
    world = Route53World(tmp_path)
    await world.start()
    path = tmp_path / "given"
    if text is not None:
        path.touch(mode=0o600)
        path.write_text(text)
    with pytest.raises(LocalFault) as caught:
        await world.open(credentials_file=str(path) if text else "").read([SHOP_EAST], [SHOP])
    (line,) = str(caught.value).splitlines()
    assert re.match(f"zone {ZONE}: no usable AWS credentials: {sentence}", line)
    await world.close()


async def test_google_credentials_that_are_missing_or_have_expired_say_first_what_to_do(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NO_GCE_CHECK", "true")
    monkeypatch.setenv("CLOUDSDK_CONFIG", str(tmp_path / "nothing"))
    monkeypatch.delenv("GOOGLE_APPLICATION_CREDENTIALS", raising=False)
    world = CloudDNSWorld(tmp_path)
    await world.start()
    nonsense = tmp_path / "nonsense"
    nonsense.touch(mode=0o600)
    nonsense.write_text("{}")
    for path, sentence in (
        ("", r"found none; .*`credentialsFile`.*key file"),
        (str(nonsense), r"the file under `credentialsFile` is not .*account key"),
    ):
        with pytest.raises(LocalFault) as caught:
            await world.open(credentials_file=path).read([SHOP_EAST], [SHOP])
        (line,) = str(caught.value).splitlines()
        assert re.match(f"zone {ZONE}: no usable Google credentials: {sentence}", line)
    world.fake.faults.expired = True
    with pytest.raises(LocalFault, match=r"have expired or were revoked.*a new .*key"):
        await world.open().read([SHOP_EAST], [SHOP])
    await world.close()


@pytest.mark.parametrize("kind", [Route53World, CloudDNSWorld])
async def test_credentials_that_are_put_right_on_disk_are_used_without_a_restart(
    kind: type[Route53World | CloudDNSWorld], tmp_path: Path
) -> None:
    world = kind(tmp_path)
    await world.start()
    path = Path(world.zone.credentials_file)
    right = path.read_bytes()
    if isinstance(world, Route53World):
        path.write_bytes(right.replace(b"lab-secret", b"the-secret-of-last-year"))
    else:
        CloudDNSFake(APEX).write_credentials(tmp_path / "another.json")
        others = json.loads((tmp_path / "another.json").read_text())
        path.write_text(json.dumps({**json.loads(right), "private_key": others["private_key"]}))
    zone = world.open()
    with pytest.raises(LocalFault):
        await zone.read([SHOP_EAST], [SHOP])
    path.write_bytes(right)
    assert (await zone.read([SHOP_EAST], [SHOP])).record_sets == ()
    await world.close()
