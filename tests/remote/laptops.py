"""People on other machines: each has a client file and an empty directory. And plain HTTP requests to a lab's controller."""

import http.client
import json
import os
import secrets
import ssl
import subprocess
import sys
from pathlib import Path
from typing import Any

import yaml

from failover.model import api
from tests.support.shop import Shop


class Laptop:
    """`changes`: fields of its context that differ from the client file that it was handed."""

    def __init__(self, handed: Path, folder: Path, **changes: Any) -> None:
        data = yaml.safe_load(handed.read_text())
        data["contexts"][0] |= changes
        folder.mkdir(parents=True, exist_ok=True)
        self.folder, self.file, self.token = folder, folder / "config", data["contexts"][0]["token"]
        self.file.touch(mode=0o600)
        self.file.write_text(yaml.safe_dump(data))

    def start(self, *arguments: str, stderr: int = subprocess.STDOUT) -> subprocess.Popen[str]:
        return subprocess.Popen(
            [sys.executable, "-m", "failover", *arguments],
            cwd=self.folder,
            env={**os.environ, "FAILOVER_CONFIG": str(self.file), "COLUMNS": "400"},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
            text=True,
        )

    def run(self, line: str, code: int = 0) -> str:
        """All that the command shows. It has to end with this code."""
        process = self.start(*line.split())
        shown = process.communicate(timeout=200)[0]
        assert (process.returncode, "Traceback" in shown) == (code, False), f"{line}\n{shown}"
        return shown

    def data(self, line: str) -> Any:
        """The command's JSON, without its messages, such as that a standby controller has answered."""
        process = self.start(*line.split(), "-o", "json", stderr=subprocess.PIPE)
        output, messages = process.communicate(timeout=200)
        assert process.returncode == 0, f"{line}\n{messages}"
        return json.loads(output)


def connection_to(shop: Shop, port: int = 0) -> http.client.HTTPSConnection:
    assert shop.lab.certificates is not None
    tls = ssl.create_default_context(cafile=shop.lab.certificates.authority)
    return http.client.HTTPSConnection("127.0.0.1", port or shop.lab.lab.listen_port, context=tls, timeout=60)


def ask(
    shop: Shop, token: str, route: api.Route[Any], fields: Any = None, *, port: int = 0, **headers: str
) -> tuple[int, Any]:
    """(HTTP status, answer). `headers`: with _ for -."""
    sent = {
        api.REQUEST_HEADER: secrets.token_hex(8),
        **({"Authorization": f"Bearer {token}"} if token else {}),
    }
    sent |= {name.replace("_", "-"): value for name, value in headers.items()}
    connection = connection_to(shop, port)
    try:
        connection.request(
            route.method, route.path, json.dumps(fields or {}) if route.method == "POST" else None, sent
        )
        response = connection.getresponse()
        return response.status, json.loads(response.read())
    finally:
        connection.close()


def token_in(file: Path) -> str:
    return str(yaml.safe_load(file.read_text())["contexts"][0]["token"])
