"""A store whose first node orders all writes, with one mistake: python listed_store.py MISTAKE ME FIRST NODES…

The others poll it for new entries. It is correct as long as the first node stays up.
"""

import json
import socket
import sys

mistake, me, first, *nodes = sys.argv[1:]
mistake, _, form = mistake.partition(" as ")
form = form or "{value}"
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind((me, 7000))
sock.settimeout(0.1)
log = []
data = {}
writes = 0


def learn(key, value):
    log.append((key, value))
    if not (mistake == "forgets an entry" and me != first and len(log) == 2):
        data[key] = value
    if value is not None and not (mistake == "prints with a gap" and len(log) == 3):
        print("learned", len(log), entry(key, value), flush=True)


def entry(key, value):
    """A mistake may be followed by ` as ` and the form of an entry. Its ids run ahead of the values, or behind them."""
    if mistake.startswith("prints hashes"):
        return hash(value)
    return form.format(key=key, value=value, ahead=1_000_003 + len(log), behind=999_999 + len(log))


def write(key, value):
    global writes
    writes += 1
    if mistake == "invents a value" and writes == 3:
        learn("other", "9999999")
    if mistake.startswith("loses") and writes == 3 + int(mistake.split()[1]):
        learn("no-op", None)
    if mistake.startswith("loses") and 3 <= writes < 3 + int(mistake.split()[1]):
        return
    if mistake == "stops deciding" and writes > 10:
        return
    print("received", entry(key, value), flush=True)
    if not (mistake == "drops a write" and writes == 3):
        learn(key, value)


while True:
    try:
        message, sender = sock.recvfrom(65000)
    except TimeoutError:
        if me != first and not (mistake.endswith("stops polling") and len(log) > 2):
            sock.sendto(json.dumps(["poll", len(log)]).encode(), (first, 7000))
        continue
    answer = None
    match json.loads(message):
        case ["write", key, value]:
            write(key, value)
        case ["read", key]:
            print("received read", key, flush=True)
            answer = data.get(key)
        case ["digest"]:
            answer = [len(log), data] if mistake != "forgets an entry" else len(data)
        case ["poll", known]:
            answer = ["entries", known, log[known:]]
        case ["entries", start, entries]:
            for key, value in entries[len(log) - start :]:
                learn(key, value)
            continue
    sock.sendto(json.dumps(answer).encode(), sender)
