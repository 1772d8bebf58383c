"""The wiki, as it runs in its pod: `POST /NUMBER` answers 200 once that record is a file on its volume."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

RECORDS = Path("/data/records")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer()

    def do_POST(self) -> None:
        number = str(int(self.path[1:]))
        RECORDS.mkdir(0o700, exist_ok=True)
        (RECORDS / number).write_text(number)
        self.answer()

    def answer(self) -> None:
        self.send_response_only(200)
        self.send_header("Region", os.environ["REGION"])
        self.send_header("Content-Length", "0")
        self.end_headers()


if __name__ == "__main__":
    ThreadingHTTPServer(("", 8080), Handler).serve_forever()
