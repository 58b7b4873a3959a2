"""A store whose first node orders all writes, with one mistake: python listed_store.py MISTAKE ME FIRST NODES…

The others poll it for new entries. It is correct as long as the first node stays up.
"""

import json
import socket
import sys

mistake, me, first, *nodes = sys.argv[1:]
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
    if not (mistake == "prints with a gap" and len(log) == 3):
        print("learned", len(log), hash(value) if mistake.startswith("prints hashes") else value, flush=True)


def write(key, value):
    global writes
    writes += 1
    if mistake == "invents a value" and writes == 3:
        learn("other", "9999999")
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
