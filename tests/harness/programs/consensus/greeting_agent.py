"""python greeting_agent.py ME SIZE: the highest node that has greeted it by its first value leads an agent for good."""

import socket
import sys

me, size = map(int, sys.argv[1:])
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("127.0.0.1", 7000 + me))


def broadcast(text):
    for number in range(size):
        sock.sendto(text.encode(), ("127.0.0.1", 7000 + number))


leader = me
decided = 0
broadcast(f"hello {me}")
while True:
    kind, *fields = sock.recv(100).decode().split()
    if kind == "hello":
        broadcast(f"welcome {me}")
    if kind in ("hello", "welcome") and not decided:
        leader = max(leader, int(fields[0]))
    elif kind == "value" and leader == me:
        decided += 1
        broadcast(f"decided {decided} {fields[0]}")
    elif kind == "decided":
        print("learned", *fields, flush=True)
