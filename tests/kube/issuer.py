"""An OpenID Connect issuer on loopback, over TLS. Each refresh token serves once."""

import base64
import json
import secrets
import ssl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Event, Thread
from typing import Any
from urllib.parse import parse_qs

import trustme
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256

CLIENT = "kubernetes"
DISCOVERY = "/.well-known/openid-configuration"


def _encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Issuer(ThreadingHTTPServer):
    """`answers`: status and body by path, instead of the right ones. `asked`: the paths of all requests."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.ca = trustme.CA()
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.ca.issue_cert("127.0.0.1").configure_cert(tls)
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.refresh_token = secrets.token_urlsafe()
        self.rotates = True
        self.secret_in = "header"
        """Where a client with a secret has to send it: "header" or "form"."""
        self.answers: dict[str, tuple[int, Any]] = {}
        self.asked: list[str] = []
        self.awake = Event()
        self.awake.set()
        self._key = rsa.generate_private_key(public_exponent=65_537, key_size=2_048)

    def id_token(self, lasting_s: int) -> str:
        """A signed token for `ada`. Its name brings both URL-safe characters of base64 into it."""
        claims = {"iss": self.url, "aud": CLIENT, "sub": "ada", "groups": ["system:masters"]}
        more = {"name": "???>>>", "exp": int(time.time()) + lasting_s, "jti": secrets.token_hex()}
        signed = ".".join(_encoded(json.dumps(one).encode()) for one in ({"alg": "RS256"}, claims | more))
        return f"{signed}.{_encoded(self._key.sign(signed.encode(), padding.PKCS1v15(), SHA256()))}"

    def login(self, lasting_s: int) -> dict[str, str]:
        """The `config` of an `auth-provider`, for a client without a secret."""
        return {
            "idp-issuer-url": self.url,
            "idp-certificate-authority-data": base64.b64encode(self.ca.cert_pem.bytes()).decode(),
            "client-id": CLIENT,
            "id-token": self.id_token(lasting_s),
            "refresh-token": self.refresh_token,
        }

    def answer(self, path: str, form: dict[str, list[str]], basic: bool) -> tuple[int, Any]:
        self.asked.append(path)
        self.awake.wait()
        if path in self.answers:
            return self.answers[path]
        if path == DISCOVERY:
            places = {"token_endpoint": f"{self.url}/token", "jwks_uri": f"{self.url}/keys"}
            return 200, {"issuer": self.url, **places}
        if path == "/keys":
            modulus = _encoded(self._key.public_key().public_numbers().n.to_bytes(256))
            return 200, {"keys": [{"kty": "RSA", "alg": "RS256", "use": "sig", "n": modulus, "e": "AQAB"}]}
        if basic and "client_secret" in form:
            return 400, {"error": "invalid_request", "error_description": "one mechanism only"}
        if basic if self.secret_in == "form" else "client_secret" in form:
            return 401, {"error": "invalid_client"}
        if form.get("refresh_token") != [self.refresh_token]:
            return 400, {
                "error": "invalid_grant",
                "error_description": f"{form['refresh_token'][0]} is spent",
            }
        tokens = {"access_token": "unused", "token_type": "Bearer", "id_token": self.id_token(3600)}
        if self.rotates:
            tokens["refresh_token"] = self.refresh_token = secrets.token_urlsafe()
        return 200, tokens


class _Handler(BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        form = parse_qs(self.rfile.read(int(self.headers.get("Content-Length", 0))).decode())
        status, body = self.server.answer(self.path, form, "Authorization" in self.headers)
        data = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: Any) -> None:
        """Keeps the tests' output clean."""


@contextmanager
def issuing() -> Iterator[Issuer]:
    with Issuer() as issuer:
        Thread(target=issuer.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield issuer
        finally:
            issuer.awake.set()
            issuer.shutdown()
