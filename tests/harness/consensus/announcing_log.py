"""A log whose first node announces each entry once: python announcing_log.py REPAIR ME FIRST NODES…

REPAIR says when a follower gets the entries that it has missed.
"""

import json
import socket
import sys

repair, me, first, *nodes = sys.argv[1:]
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind((me, 7000))
sock.settimeout(0.3)
log = []


def send(node, *message):
    sock.sendto(json.dumps(message).encode(), (node, 7000))


def learn(value):
    log.append(value)
    print("learned", len(log), value, flush=True)


while True:
    try:
        message, (sender, _) = sock.recvfrom(65000)
    except TimeoutError:
        if repair == "on a timer" and me != first:
            send(first, "missing", len(log))
        continue
    match json.loads(message):
        case ["submit", value]:
            learn(value)
            start = 0 if repair == "every 50 entries" and len(log) % 50 == 0 else len(log) - 1
            for node in set(nodes) - {me}:
                send(node, "entries", start, log[start:])
        case ["missing", start]:
            send(sender, "entries", start, log[start:])
        case ["entries", start, entries] if start <= len(log):
            for value in entries[len(log) - start :]:
                learn(value)
        case ["entries", *_] if repair == "at the next entry":
            send(first, "missing", len(log))
