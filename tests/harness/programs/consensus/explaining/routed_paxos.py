"""A toy Paxos without phase 1, whose datagrams all go through a router. ``routed_paxos.py ENVELOPE``"""

import json
import os
import socket
import sys
import time

AGENTS = ("router", "L1", "L2", "A1", "A2", "A3", "P1", "P2")
HAS_FIELD = sys.argv[1] == "field"
"""Whether the receiver is a field of the message, or comes before it."""


def address(agent):
    return "127.0.0.1", 7000 + AGENTS.index(agent)


def work(me, sock):
    def send(receivers, **fields):
        for receiver in receivers:
            message = {"from": me, "to": receiver, **fields} if HAS_FIELD else [receiver, {"from": me, **fields}]
            sock.sendto(json.dumps(message).encode(), address("router"))

    if me.startswith("P"):
        time.sleep(int(me[1]) / 4)
        send(("A1", "A2", "A3"), type="accept", slot=1, value=f"fruit{me[1]}")
    votes = []
    while message := json.loads(sock.recv(999)):
        if me == "router":
            receiver, message = (message.pop("to"), message) if HAS_FIELD else message
            sock.sendto(json.dumps(message).encode(), address(receiver))
        elif me.startswith("A"):
            send(("L1", "L2"), type="accepted", slot=1, value=message["value"])
        else:
            votes.append(message["value"])
            if votes.count(message["value"]) == 2:
                os.write(1, f"{me} learned 1 {message['value']}\n".encode())


for agent in AGENTS:
    if not os.fork():
        own = socket.socket(type=socket.SOCK_DGRAM)
        own.bind(address(agent))
        work(agent, own)
time.sleep(1000)
