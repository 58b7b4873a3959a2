"""A log whose first node decides, and that comes to harm: python harmed_log.py HARM ME FIRST OTHERS…

The harm begins at the third entry. "elects for N s" refuses all values until then, and "silent" prints nothing.
"floods for N hops" bounces messages between two nodes, and refuses all values meanwhile.
"floods if overtaken" does so for ever, once a node has received an older log after a newer one.
"repeats for N s" does the same with messages that are all equal.
"drops N values" takes that many without deciding them.
"""

import os
import socket
import sys
import time

harm, me, first, *others = sys.argv[1:]
for _ in range(2500 if harm == "starts slowly" else 0):
    os.close(os.open(__file__, os.O_RDONLY))
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind((me, 7000))
sock.settimeout(0.5)
elected_s = time.monotonic() + (int(harm.split()[2]) if harm.startswith("elects") else 0)
log = ["no-op"]
printed = 0
BOUNCING_MESSAGES = 20
bouncing = 0
to_drop = int(harm.split()[1]) if harm.startswith("drops") else 0


def show(instance):
    value = log[instance]
    is_harmed = instance >= 3 and me == others[-1]
    if harm == "silent" or (harm == "stuck" and is_harmed):
        return
    if harm == "invents" and instance == 3:
        value = "9999999"
    if harm.endswith("disagrees") and is_harmed:
        value = log[1]
    print("learned", instance, value, flush=True)
    if instance == 3 and is_harmed:
        if harm == "exits":
            sys.exit(3)
        if harm == "asserts":
            print("AssertionError: a thread has died", flush=True)


def flood(hops):
    """Returns the number of its messages. No two are equal."""
    for number in range(BOUNCING_MESSAGES):
        sock.sendto(f"bounce {hops} {number}".encode(), (others[-1], 7000))
    return BOUNCING_MESSAGES


def is_refusing():
    has_stalled = harm == "stalls" and len(log) > 3
    return me != first or has_stalled or bouncing or time.monotonic() < elected_s


while True:
    try:
        message, sender = sock.recvfrom(65000)
    except TimeoutError:
        message, sender = b"tick", None
    kind, *words = message.decode().split()
    if kind == "value" and is_refusing():
        sock.sendto(b"no", sender)
    elif kind == "value" and to_drop:
        to_drop -= 1
        sock.sendto(b"ok", sender)
    elif kind == "value":
        assert harm != "crashes at the first value"
        log += words
        sock.sendto(b"ok", sender)
        if harm.startswith("floods for") and len(log) == 4:
            bouncing = flood(hops=int(harm.split()[2]))
        if harm.startswith("repeats") and len(log) == 4:
            elected_s = time.monotonic() + int(harm.split()[2])
            for _ in range(BOUNCING_MESSAGES):
                sock.sendto(b"again", (others[-1], 7000))
    elif kind == "overtaken" and not bouncing:
        bouncing = flood(hops=10**9)
    elif kind == "again":
        if me != first or time.monotonic() < elected_s:
            sock.sendto(message, sender)
        continue
    elif kind == "bounce":
        if hops := int(words[0]):
            sock.sendto(f"bounce {hops - 1} {words[1]}".encode(), sender)
        else:
            bouncing -= 1
        continue
    elif kind == "log" and len(words) > len(log):
        log = words
    elif kind == "log" and len(words) < len(log) and harm == "floods if overtaken":
        sock.sendto(b"overtaken", sender)
    if me == first:
        for node in others:
            sock.sendto(" ".join(["log", *log]).encode(), (node, 7000))
    for instance in range(printed, len(log) if time.monotonic() >= elected_s else 0):
        show(instance)
        printed += 1
