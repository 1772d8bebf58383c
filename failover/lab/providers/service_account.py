"""A Google service account for the lab: its key file, and the token endpoint that checks its signatures."""

import base64
import json
import secrets
import time
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import parse_qs

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

EMAIL = "failover@failover-lab.iam.gserviceaccount.com"


@dataclass(slots=True)
class Account:
    """An account with one key, and the tokens issued to it."""

    key: rsa.RSAPrivateKey
    tokens: set[str] = field(default_factory=set)

    @classmethod
    def generate(cls) -> Account:
        """Create an account with a new key."""
        return cls(key=rsa.generate_private_key(public_exponent=65537, key_size=2048))

    def document(self, project: str, token_uri: str) -> dict[str, Any]:
        """The content of the key file."""
        pem = self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        return {
            "type": "service_account",
            "project_id": project,
            "private_key_id": "lab",
            "private_key": pem.decode(),
            "client_email": EMAIL,
            "client_id": "1",
            "token_uri": token_uri,
        }

    def exchange(self, form: str) -> str | None:
        """Issue a token for a signed assertion. None if its signature or its time is invalid."""
        header, _, rest = parse_qs(form).get("assertion", [""])[0].partition(".")
        claims, _, signature = rest.partition(".")
        try:
            self.key.public_key().verify(
                _decode(signature), f"{header}.{claims}".encode(), padding.PKCS1v15(), hashes.SHA256()
            )
            claim_set = json.loads(_decode(claims))
        except InvalidSignature, ValueError:
            return None
        if not claim_set["iat"] - 60 <= time.time() <= claim_set["exp"]:
            return None
        token = secrets.token_urlsafe(16)
        self.tokens.add(token)
        return token

    def knows(self, authorization: str) -> bool:
        """True if the request carries a token that was issued here."""
        return authorization.removeprefix("Bearer ") in self.tokens


def _decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
