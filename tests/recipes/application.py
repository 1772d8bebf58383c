"""The application, as it runs in its pod: `POST /NUMBER` answers 200 once its own cluster's Valkey has appended that number."""

import os
import socket
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def append(number: int) -> bool:
    try:
        with socket.create_connection(("valkey", 6379), timeout=3) as connection:
            connection.sendall(f"AUTH {os.environ['PASSWORD']}\r\nRPUSH writes {number}\r\n".encode())
            answers = connection.makefile("rb")
            return answers.readline().startswith(b"+OK") and answers.readline().startswith(b":")
    except OSError:
        return False


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer(200)

    def do_POST(self) -> None:
        self.answer(200 if append(int(self.path[1:])) else 503)

    def answer(self, status: int) -> None:
        self.send_response_only(status)
        self.send_header("Region", os.environ["REGION"])
        self.send_header("Content-Length", "0")
        self.end_headers()


if __name__ == "__main__":
    ThreadingHTTPServer(("", 8080), Handler).serve_forever()
