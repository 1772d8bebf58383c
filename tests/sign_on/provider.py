"""A small OpenID Connect provider on loopback, with the device flow and GitHub's route for a workflow's token."""

import json
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import RSAAlgorithm

AUDIENCE = "failover"
Data = dict[str, Any]


class Provider(ThreadingHTTPServer):
    """`person`: the claims of whoever confirms a code. `polls`: the errors that precede that. `asked`: the paths."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url, self.is_down = f"http://127.0.0.1:{self.server_port}", False
        self.person: Data = {}
        self.polls: list[str] = []
        self.asked: list[str] = []
        self.unknown_clients: set[str] = set()
        self.discovery: Data = {
            "issuer": self.url,
            "jwks_uri": f"{self.url}/keys",
            "device_authorization_endpoint": f"{self.url}/device",
            "token_endpoint": f"{self.url}/token",
        }
        self.replace_key()

    def replace_key(self) -> None:
        self.key, self.key_id = rsa.generate_private_key(65537, 2048), f"key-{time.monotonic_ns()}"

    @property
    def keys(self) -> Data:
        """Like Keycloak's, they include one for encryption."""
        public = RSAAlgorithm.to_jwk(self.key.public_key(), as_dict=True)
        for_encryption = {**public, "kid": "encrypts", "use": "enc", "alg": "RSA-OAEP"}
        return {"keys": [for_encryption, {**public, "kid": self.key_id, "use": "sig", "alg": "RS256"}]}

    def claims(self, **claims: Any) -> Data:
        """A claim with the value None is left out."""
        usual = {"iss": self.url, "aud": AUDIENCE, "sub": "id-1", "exp": int(time.time()) + 300}
        return {name: value for name, value in (usual | claims).items() if value is not None}

    def token(self, headers: Data | None = None, **claims: Any) -> str:
        return jwt.encode(
            self.claims(**claims),
            jwt.Key.load(self.key, "RS256"),
            "RS256",
            {"kid": self.key_id, **(headers or {})},
        )

    def issuer(self, *grants: Data, name: str = "company", **spec: Any) -> Data:
        """Its Issuer document."""
        spec = {"url": self.url, "audience": AUDIENCE, "grants": list(grants), **spec}
        return {"apiVersion": "failover/v1alpha1", "kind": "Issuer", "metadata": {"name": name}, "spec": spec}

    def answer(self, target: str, authorization: str, form: str = "") -> tuple[int, Data]:
        parts = urlsplit(target)
        self.asked.append(parts.path)
        match "down" if self.is_down else parts.path:
            case "/.well-known/openid-configuration":
                return 200, self.discovery
            case "/keys":
                return 200, self.keys
            case "/device" if self.unknown_clients.intersection(parse_qs(form).get("client_id", ())):
                return 401, {"error": "invalid_client"}
            case "/device":
                link = f"{self.url}/confirm"
                return 200, {
                    "device_code": "d",
                    "user_code": "AB-CD",
                    "verification_uri": link,
                    "interval": 1,
                }
            case "/token" if self.polls:
                return 400, {"error": self.polls.pop(0)}
            case "/token":
                return 200, {"id_token": self.token(**self.person)}
            case "/workflow" if authorization == "Bearer of-the-job":
                return 200, {"value": self.token(**self.person, aud=parse_qs(parts.query)["audience"][0])}
        return 503, {}


class _Handler(BaseHTTPRequestHandler):
    server: Provider

    def do_GET(self) -> None:
        form = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        status, answer = self.server.answer(self.path, self.headers.get("Authorization", ""), form)
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: Any) -> None:
        """`asked` is the log."""


@contextmanager
def running_provider() -> Iterator[Provider]:
    with Provider() as provider:
        threading.Thread(target=provider.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield provider
        finally:
            provider.shutdown()


def grant(role: str, *applications: str, **claims: Any) -> Data:
    return {"claims": claims, "role": role, "applications": list(applications)}
