"""A Git repository that is served read-only on loopback, over Git's smart HTTP protocol."""

import gzip
import os
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

BRANCH = "main"


def _git(folder: Path, *words: str, given: bytes = b"") -> bytes:
    environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    command = ["git", "-c", "user.name=team", "-c", "user.email=team@example.com", *words]
    return subprocess.check_output(command, cwd=folder, env=environment, input=given)


class Repository:
    """`head`: the hash of the newest commit."""

    def __init__(self, folder: Path, url: str) -> None:
        self.folder, self.url = folder, url
        folder.mkdir(parents=True)
        _git(folder, "init", f"--initial-branch={BRANCH}")
        self.commit({"README": "One folder for each cluster and application.\n"})

    def commit(self, files: Mapping[str, str]) -> None:
        """Write these files, by path, and keep the others."""
        for name, text in files.items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)
        _git(self.folder, "add", "--all")
        _git(self.folder, "commit", "--message=Release")
        self.head = _git(self.folder, "rev-parse", "HEAD").decode().strip()


@contextmanager
def served_repository(folder: Path) -> Iterator[Repository]:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            references = _git(folder, "upload-pack", "--stateless-rpc", "--advertise-refs", ".")
            self._answer("advertisement", b"001e# service=git-upload-pack\n0000" + references)

        def do_POST(self) -> None:
            wanted = self.rfile.read(int(self.headers["Content-Length"]))
            if self.headers["Content-Encoding"] == "gzip":
                wanted = gzip.decompress(wanted)
            self._answer("result", _git(folder, "upload-pack", "--stateless-rpc", ".", given=wanted))

        def _answer(self, kind: str, body: bytes) -> None:
            self.send_response(200)
            self.send_header("Content-Type", f"application/x-git-upload-pack-{kind}")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield Repository(folder, f"http://127.0.0.1:{server.server_port}/fleet.git")
        finally:
            server.shutdown()
