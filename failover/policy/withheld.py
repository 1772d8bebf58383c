"""Builds the placeholders that replace Kubernetes Secrets in a policy that is pushed to the controller (a "bundle").

The values are "withheld": a bundle never contains them. It has a keyed digest instead, which still shows whether a Secret has
changed.
"""

import hmac
import json
from hashlib import sha256

from failover.model.codec import canonical_json
from failover.model.objects import Manifest


def body_digest(key: bytes, body: str) -> str:
    """Returns an HMAC of an object's body. Without the key, a Secret's value cannot be guessed from the HMAC."""
    return hmac.new(key, body.encode(), sha256).hexdigest()[:32]


def withheld_body(manifest: Manifest, digest: str) -> str:
    """Returns the placeholder that a bundle stores for a Secret: only its name, namespace and digest."""
    metadata = {"name": manifest.ref.name, "namespace": manifest.ref.namespace}
    return canonical_json({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "digest": digest})


def digest_in(withheld: str) -> str:
    return str(json.loads(withheld)["digest"])
