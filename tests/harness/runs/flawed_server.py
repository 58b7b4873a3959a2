"""A store that offers the operations of every workload, and has at most one flaw. Arguments: own address, primary, flaw.

The primary keeps a synced log. The others forward every request to it, and keep a copy of its log for their digest.
"""

import json
import os
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

ME, PRIMARY, FLAW, INCARNATION = *sys.argv[1:4], int(sys.argv[4])
READS = ("read", "members", "count", "balances", "poll", "entries")
state, log, lock, removed = {}, [], threading.Lock(), []


def apply(f, key=None, *arguments):
    if f in ("write", "cas"):
        if f == "cas" and (state.get(key) != arguments[0] or FLAW == "cas-never-matches"):
            return False
        state[key] = arguments[-1]
    elif f in ("add", "increment", "enqueue", "send"):
        state.setdefault(key, []).append(arguments[0])
        return len(state[key]) - 1
    elif f == "dequeue":
        return state[key].pop(0) if state.get(key) and FLAW != "returns-nothing" else None
    elif f == "poll":
        return [] if FLAW == "returns-nothing" else list(enumerate(state.get(key, [])))[arguments[0] :]
    elif f == "transfer" and FLAW != "ignores-transfers":
        state[key] = state.get(key, 0) - arguments[1]
        state[arguments[0]] = state.get(arguments[0], 0) + arguments[1]
    elif f == "txn":
        return [step_of(*step) for step in key]
    elif f == "generate":
        state["id"] = state.get("id", 0) + 1
        return state["id"]
    elif f in READS:
        return query(f, key)
    return True


def query(f, key):
    if f == "balances":
        return [state.get(account, 0) for account in range(5)]
    return sum(state.get(key, [])) if f == "count" else state.get(key, [] if f == "members" else None)


def step_of(f, key, value):
    if f != "r":
        state[key] = value if f == "w" else [*state.get(key, []), value]
    return [f, key, state.get(key) if f == "r" else value]


def is_stuck(request, writes):
    if FLAW in ("writes-fail", "writes-hang"):
        return writes and INCARNATION > 1
    if FLAW == "cas-fails":
        return request[0] == "cas" and INCARNATION > 1
    if FLAW == "stuck-until-restart":
        return writes and INCARNATION == 2
    return FLAW == "fills-up" and writes and len(log) >= 10


def execute(request):
    writes = any(step[0] != "r" for step in request[1]) if request[0] == "txn" else request[0] not in READS
    if is_stuck(request, writes):
        time.sleep(10**6 if FLAW == "writes-hang" else 0)
        return {"error": "no quorum"}
    with lock:
        if writes:
            log.append(request)
            os.write(FILE, json.dumps(request).encode() + b"\n")
            if FLAW != "no-sync":
                os.fsync(FILE)
        return {"result": len(log) if request[0] == "entries" else json.loads(json.dumps(apply(*request)))}


def forward(request):
    with socket.create_connection((PRIMARY, 7000), 1) as connection, connection.makefile("rw") as lines:
        print(json.dumps(request), file=lines, flush=True)
        return json.loads(lines.readline())


def follow():
    """Counts the primary's entries. Two flaws never reconnect after they have lost it."""
    while not state.get("lost"):
        try:
            state["entries"] = forward(["entries"])["result"]
        except OSError, ValueError:
            state["lost"] = "entries" in state and FLAW in ("follower-stops-copying", "follower-refuses")
        time.sleep(0.2)


def answer(request):
    if request[0] == "digest":
        return {"result": len(log) if ME == PRIMARY else state.get("entries")}
    if request[0] == "leave":
        removed.append(True)
    if removed or (FLAW == "follower-refuses" and state.get("lost")):
        return {"refused": "no route"}
    if ME != PRIMARY and FLAW == "followers-decline":
        return {"refused": "ask elsewhere"}
    return execute(request) if ME == PRIMARY else forward(request)


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        with suppress(OSError, ValueError):
            for line in self.rfile:
                self.wfile.write(json.dumps(answer(json.loads(line))).encode() + b"\n")


if __name__ == "__main__":
    FILE = os.open("log", os.O_WRONLY | os.O_APPEND | os.O_CREAT)
    os.fsync(FILE)
    os.fsync(os.open(".", os.O_RDONLY))
    for line in Path("log").read_text().splitlines():
        log.append(json.loads(line))
        apply(*log[-1])
    if ME != PRIMARY:
        threading.Thread(target=follow).start()
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer((ME, 7000), Handler).serve_forever()
