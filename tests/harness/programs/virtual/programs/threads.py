"""Two threads take turns to broadcast to two others, which print what they got. The argument names the transport."""

import queue
import socket
import sys
import threading
import time

ROUNDS = 20


def mailbox():
    if sys.argv[1] == "unix":
        near, far = socket.socketpair(type=socket.SOCK_DGRAM)
        return near.send, lambda: far.recv(9)
    inbox = getattr(queue, sys.argv[1])()
    return inbox.put, inbox.get


def send(name, start_s):
    time.sleep(start_s)
    for number in range(ROUNDS):
        for put, _ in mailboxes:
            put(f"{name}{number}".encode())
        time.sleep(0.1)


def receive(get):
    got = b" ".join(get() for _ in range(2 * ROUNDS))
    sys.stdout.write(f"{got.decode()}\n")


mailboxes = [mailbox(), mailbox()]
for _, get in mailboxes:
    threading.Thread(target=receive, args=(get,)).start()
for name, start_s in (("a", 1), ("b", 1.05)):
    threading.Thread(target=send, args=(name, start_s)).start()
