"""mail.py LIBRARY ROLE: a web server or a worker. ``with_LIBRARY.py`` has ``send``, ``inbox`` and ``work``."""

import importlib
import json
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

library, role = sys.argv[1:]
application = importlib.import_module(f"with_{library}")


class Handler(BaseHTTPRequestHandler):
    wbufsize = -1

    def do_POST(self) -> None:
        _, operation, *arguments = self.path.split("/")
        try:
            status, body = HTTPStatus.OK, json.dumps(getattr(application, operation)(*arguments))
        except Exception as error:
            status, body = HTTPStatus.INTERNAL_SERVER_ERROR, repr(error)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(body.encode())


if role == "worker":
    application.work()
else:
    ThreadingTCPServer.allow_reuse_address = True
    ThreadingTCPServer.request_queue_size = 128
    ThreadingTCPServer(("", 8000), Handler).serve_forever()
