"""A log whose first node announces each entry once: python announcing_log.py REPAIR ME FIRST NODES…

REPAIR says when a follower gets the entries that it has missed. A follower that has left ignores all entries.
"""

import json
import socket
import sys
import time

repair, me, first, *nodes = sys.argv[1:]
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind((me, 7000))
sock.settimeout(0.3)
log = []
received = {}
has_left = False
was_idle = False
gaps_seen = 0
GAPS_UNTIL_REPAIR = {"at the next entry": 1, "at the second entry": 2, "at the third entry": 3, "slowly": 1}


def send(node, *message):
    sock.sendto(json.dumps(message).encode(), (node, 7000))


def learn(value):
    log.append(value)
    print("learned", len(log), value, flush=True)


while True:
    try:
        message, sender = sock.recvfrom(65000)
    except TimeoutError:
        was_idle = bool(log)
        if repair == "on a timer" and me != first:
            send(first, "missing", len(log))
        continue
    match json.loads(message):
        case ["submit", value]:
            learn(value)
            sock.sendto(b"done", sender)
            for node in set(nodes) - {me}:
                send(node, "entries", len(log) - 1, [value])
        case ["leave" | "join" as change]:
            has_left = change == "leave"
        case ["missing", start]:
            send(sender[0], "entries", start, log[start:])
        case ["entries", *_] if has_left:
            pass
        case ["entries", start, entries]:
            received.update(enumerate(entries, start))
            while len(log) in received:
                learn(received[len(log)])
            gaps_seen = gaps_seen + 1 if start > len(log) else 0
            if gaps_seen == GAPS_UNTIL_REPAIR.get(repair):
                time.sleep(3 if repair == "slowly" and was_idle else 0)
                send(first, "missing", len(log))
