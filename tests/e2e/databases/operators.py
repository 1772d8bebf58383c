"""Installs CloudNativePG and its barman-cloud plugin from their releases' manifests, and starts an object store outside the regions."""

import base64
import json
import re
from typing import Any

import trustme
import yaml

from tests.e2e.databases import images
from tests.e2e.rig.addresses import HUB
from tests.e2e.rig.region import Region
from tests.e2e.rig.rig import Rig
from tests.e2e.rig.waiting import until
from tests.servers.cloudnative_pg import build

STORE, BUCKET, STORE_KEY = f"http://{HUB}:9100", "backups", "stand-in"
NAMESPACE = "cnpg-system"
Item = dict[str, Any]


def start_object_store(rig: Rig) -> None:
    """moto, on the hub. It ends with the rig."""
    request = f"import urllib.request as r; r.urlopen(r.Request('{STORE}/{BUCKET}', method='PUT'))"

    def has_bucket() -> bool:
        return rig.laptop.attempt("python3 -", given=request).returncode == 0

    if not has_bucket():
        server = f"env PYTHONPATH={images.PACKAGES} {images.DEBIAN_PYTHON} -m moto.server -H {HUB} -p 9100"
        rig.laptop.type("sh", given=f"setsid {server} </dev/null >object-store.log 2>&1 &")
        until("the object store", has_bucket, every_s=2)


def archived_files(rig: Rig, server: str) -> set[str]:
    """The files that the object store has under one `serverName`."""
    url = f"{STORE}/{BUCKET}?prefix={server}/"
    listed = rig.laptop.type(
        "python3 -", given=f"import urllib.request as r; print(r.urlopen('{url}').read())"
    )
    return set(re.findall(r"<Key>([^<]+)</Key>", listed))


def install_operators(region: Region) -> None:
    items = [*_of_release(build.OPERATOR, images.OPERATOR), *_of_release(build.PLUGIN, images.POSTGRES)]
    given = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    region.kubectl("apply --server-side --filename -", given=given)
    if "NotFound" in region.kubectl(f"-n {NAMESPACE} get secret/barman-cloud-server-tls", 0, 1):
        region.apply(yaml.safe_dump_all(_plugin_certificates()))
    region.kubectl(f"-n {NAMESPACE} wait --for condition=Available deployments --all --timeout 400s")


def _of_release(project: build.Project, image: str) -> list[Item]:
    """With the rig's images, and without cert-manager's objects."""
    text = re.sub(
        r"\S+/cloudnative-pg/(cloudnative-pg|plugin-barman-cloud)\S*:\S+",
        image,
        build.release(project).read_text(),
    )
    items = [
        one
        for one in yaml.load_all(text, yaml.CSafeLoader)
        if one and "cert-manager" not in one["apiVersion"]
    ]
    for one in items:
        if one["kind"] == "Secret":
            one["data"] = {"SIDECAR_IMAGE": base64.b64encode(image.encode()).decode()}
    return items


def _plugin_certificates() -> list[Item]:
    """In place of cert-manager's. Each side trusts what the other's `tls.crt` holds, so that includes the authority."""
    authority, found = trustme.CA(), []
    for side in ("client", "server"):
        issued = authority.issue_cert("barman-cloud")
        data = {
            "tls.crt": (issued.cert_chain_pems[0].bytes() + authority.cert_pem.bytes()).decode(),
            "tls.key": issued.private_key_pem.bytes().decode(),
        }
        metadata = {"name": f"barman-cloud-{side}-tls", "namespace": NAMESPACE}
        found.append({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data})
    return found
