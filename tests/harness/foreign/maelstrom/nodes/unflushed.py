#!/usr/bin/env python3
"""An echo whose answers stay in a buffer; with ``--one-line`` they come, and no newline ends them."""

import json
import sys

for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    sys.stdout.write(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}))
    if "--one-line" in sys.argv:
        sys.stdout.flush()
    else:
        sys.stdout.write("\n")
