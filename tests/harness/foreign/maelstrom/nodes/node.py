#!/usr/bin/env python3
"""A small node for all workloads. Registers, logs and transactions are kept by n0, to whom the others hand requests on;
sets and counters (``--counts``) gossip.

Wrong on purpose: ``--alone`` (no node tells another anything), ``--once`` (what is lost is not sent again), ``--twice``
(each node counts identities for itself), ``--deaf`` (an echo answers something else).
"""

import json
import sys
import threading
import time

FLAGS = set(sys.argv[1:])
lock = threading.Lock()
me, names = "", []
own, others = {}, {}
"""What this node added (element -> amount), and what it heard from each other one."""
registers, lists, committed = {}, {}, {}


def send(dest, body, source=None):
    print(json.dumps({"src": source or me, "dest": dest, "body": body}), flush=True)


def tell_all(items):
    for name in names:
        if name != me:
            send(name, {"type": "gossip", "own": items})


def gossip():
    while True:
        time.sleep(0.2)
        with lock:
            tell_all(list(own.items()))


def elements():
    return sorted({element for part in (own, *others.values()) for element, _ in part.items()})


def total():
    return sum(amount for part in (own, *others.values()) for _, amount in part.items())


def gather(body):
    """Sets and counters: the answer comes from what this node knows."""
    kind = body["type"]
    if kind == "read":
        if BROADCAST:
            return {"messages": elements()}
        if "--counts" in FLAGS:
            return {"value": total()}
        return {"value": elements()}
    if kind == "broadcast":
        own[body["message"]] = 0
    elif "delta" in body:
        own[len(own)] = body["delta"]
    else:
        own[body["element"]] = 0
    if "--once" in FLAGS:
        tell_all(list(own.items())[-1:])
    return {}


def change(body):
    """What n0 alone does: registers, logs and transactions."""
    kind = body["type"]
    if kind in ("read", "write", "cas"):
        key, held = body["key"], registers.get(body["key"])
        if kind != "write" and held is None:
            return {"type": "error", "code": 20, "text": "no such key"}
        if kind == "cas" and held != body["from"]:
            return {"type": "error", "code": 22, "text": f"it holds {held}"}
        if kind != "read":
            registers[key] = body["to" if kind == "cas" else "value"]
        return {"value": held} if kind == "read" else {}
    if kind == "send":
        log = lists.setdefault(body["key"], [])
        log.append(body["msg"])
        return {"offset": len(log) - 1}
    if kind == "poll":
        asked = body["offsets"].items()
        return {"msgs": {key: [*enumerate(lists.get(key, []))][offset : offset + 10] for key, offset in asked}}
    if kind == "commit_offsets":
        committed.update(body["offsets"])
        return {}
    if kind == "list_committed_offsets":
        return {"offsets": {key: committed[key] for key in body["keys"] if key in committed}}
    return {"txn": [step(*one) for one in body["txn"]]}


def step(f, key, value):
    if f == "append":
        registers[key] = [*registers.get(key, []), value]
    elif f == "w":
        registers[key] = value
    return [f, key, registers.get(key) if f == "r" else value]


def answer(source, body):
    global me, names, BROADCAST
    kind = body["type"]
    if kind == "init":
        me, names = body["node_id"], body["node_ids"]
        return {}
    if kind == "topology":
        BROADCAST = True
        return {}
    if kind == "echo":
        return {"echo": "what?" if "--deaf" in FLAGS else body["echo"]}
    if kind == "generate":
        registers["next"] = registers.get("next", 0) + 1
        return {"id": registers["next"] if "--twice" in FLAGS else f"{me}-{registers['next']}"}
    if kind in ("broadcast", "add") or (kind == "read" and "key" not in body):
        return gather(body)
    return change(body)


BROADCAST = False
for line in sys.stdin:
    message = json.loads(line)
    source, body = message["src"], message["body"]
    with lock:
        if body["type"] == "gossip":
            others.setdefault(source, {}).update(body["own"])
            continue
        if (
            "--alone" not in FLAGS
            and me not in ("", "n0")
            and ("key" in body or "txn" in body or "offsets" in body or "keys" in body)
        ):
            send("n0", body, source)
            continue
        reply = answer(source, body)
        send(source, {"type": f"{body['type']}_ok", "in_reply_to": body["msg_id"], **reply})
        if body["type"] == "init" and not FLAGS & {"--alone", "--once"}:
            threading.Thread(target=gossip, daemon=True).start()
