"""The application, as it runs in its pod: `POST /NUMBER` answers 200 once the database has committed that row.

`GET /` answers 200 while its own region's member takes queries. `GET /alive` asks nobody.
"""

import os
import queue
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

IDLE = queue.SimpleQueue()
"""Open connections, as in a pool."""


def execute(statement: str) -> int:
    try:
        try:
            connection = IDLE.get_nowait()
        except queue.Empty:
            connection = psycopg2.connect(os.environ["DATABASE"], connect_timeout=3, tcp_user_timeout=5000)
            connection.autocommit = True
        connection.cursor().execute(statement)
    except psycopg2.Error:
        return 503
    IDLE.put(connection)
    return 200


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.answer(200 if self.path == "/alive" else execute("select 1"))

    def do_POST(self) -> None:
        self.answer(execute(f"insert into writes values ({int(self.path[1:])})"))

    def answer(self, status: int) -> None:
        self.send_response_only(status)
        self.send_header("Region", os.environ["REGION"])
        self.send_header("Content-Length", "0")
        self.end_headers()


if __name__ == "__main__":
    ThreadingHTTPServer(("", 8080), Handler).serve_forever()
