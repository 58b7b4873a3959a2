"""A ticket shop: HTTP on SQLite, with a thread for each connection. ``tickets.py`` tests it.

python tickets_server.py ADDRESS FOLDER [race|no-sync]

POST   /concerts/NAME/tickets      201 {"id": 7}, or 409 if it is sold out; honours the header Idempotency-Key
DELETE /concerts/NAME/tickets/ID   200, or 404
GET    /concerts/NAME/tickets      200 [{"id": 7, "buyer": "Ada"}]
"""

import json
import os
import socketserver
import sqlite3
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import Any

PORT = 8080
SEATS = 3
SCHEMA = """
    CREATE TABLE IF NOT EXISTS tickets (id INTEGER PRIMARY KEY AUTOINCREMENT, concert TEXT, buyer TEXT);
    CREATE INDEX IF NOT EXISTS by_concert ON tickets (concert);
    CREATE TABLE IF NOT EXISTS replies (request TEXT PRIMARY KEY, reply TEXT) WITHOUT ROWID;
"""
Reply = tuple[int, Any]
"""The status and the body."""


class Shop:
    def __init__(self, folder: Path, bug: str) -> None:
        self.bug = bug
        self.lock = threading.Lock()
        self.database = sqlite3.connect(folder / "shop.db", isolation_level=None, check_same_thread=False)
        self.database.execute("PRAGMA locking_mode = EXCLUSIVE")
        self.database.execute("PRAGMA journal_mode = WAL")
        self.database.executescript(SCHEMA)
        # After a crash, the log may end with a commit that was never synced. Nobody may see it before it is.
        self.database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        self.database.execute(f"PRAGMA synchronous = {'OFF' if bug == 'no-sync' else 'FULL'}")

    @contextmanager
    def transaction(self) -> Iterator[None]:
        with self.lock:
            try:
                self.database.execute("BEGIN")
                yield
                self.database.execute("COMMIT")
            except sqlite3.Error as error:  # what the disk holds is now unknown, so start again from there
                print(f"disk error: {error}", file=sys.stderr, flush=True)
                os._exit(1)

    def buy(self, concert: str, buyer: str, request: str | None) -> Reply:
        counted_early = len(self.tickets(concert)) if self.bug == "race" else None
        with self.transaction():
            for (stored,) in self.database.execute("SELECT reply FROM replies WHERE request = ?", (request,)):
                status, body = json.loads(stored)
                return status, body
            sold = len(self._select(concert)) if counted_early is None else counted_early
            reply: Reply = (409, "sold out")
            if sold < SEATS:
                row = self.database.execute("INSERT INTO tickets (concert, buyer) VALUES (?, ?)", (concert, buyer))
                reply = (201, {"id": row.lastrowid})
            if request is not None:
                self.database.execute("INSERT INTO replies VALUES (?, ?)", (request, json.dumps(reply)))
            return reply

    def refund(self, concert: str, ticket: int) -> Reply:
        with self.transaction():
            deleted = self.database.execute("DELETE FROM tickets WHERE concert = ? AND id = ?", (concert, ticket))
            return (200, "refunded") if deleted.rowcount else (404, "no such ticket")

    def tickets(self, concert: str) -> list[dict[str, Any]]:
        with self.transaction():
            return self._select(concert)

    def _select(self, concert: str) -> list[dict[str, Any]]:
        rows = self.database.execute("SELECT id, buyer FROM tickets WHERE concert = ?", (concert,))
        return [{"id": ticket, "buyer": buyer} for ticket, buyer in rows]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1  # send the headers and the body together
    shop: Shop

    @property
    def concert(self) -> str:
        return self.path.split("/")[2]

    def do_POST(self) -> None:
        length = int(self.headers["Content-Length"] or 0)
        body = self.rfile.read(length)
        if not body or len(body) < length:  # the connection has broken
            self.close_connection = True
            return
        self.reply(*self.shop.buy(self.concert, json.loads(body)["buyer"], self.headers["Idempotency-Key"]))

    def do_DELETE(self) -> None:
        self.reply(*self.shop.refund(self.concert, int(self.path.split("/")[4])))

    def do_GET(self) -> None:
        self.reply(200, self.shop.tickets(self.concert))

    def reply(self, status: int, content: Any) -> None:
        body = json.dumps(content).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exception(), ConnectionError):
            super().handle_error(request, client_address)


def main(address: str, folder: str, bug: str = "none") -> None:
    Handler.shop = Shop(Path(folder), bug)
    Server((address, PORT), Handler).serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
