#!/usr/bin/env python3
"""A broadcast over n0, which tells all others: two hops. For measuring; what is lost is lost."""

import json
import sys

me, names, seen = "", [], set()


def send(dest, body):
    sys.stdout.write(json.dumps({"src": me, "dest": dest, "body": body}) + "\n")
    sys.stdout.flush()


for line in sys.stdin:
    message = json.loads(line)
    source, body = message["src"], message["body"]
    kind, reply = body["type"], {}
    if kind == "init":
        me, names = body["node_id"], body["node_ids"]
    elif kind == "read":
        reply = {"messages": list(seen)}
    elif kind in ("broadcast", "tell"):
        seen.add(body["message"])
        if me == "n0" or kind == "broadcast":
            for name in names if me == "n0" else ["n0"]:
                if name not in (me, source):
                    send(name, {"type": "tell", "message": body["message"]})
    if kind != "tell":
        send(source, {"type": f"{kind}_ok", "in_reply_to": body["msg_id"], **reply})
