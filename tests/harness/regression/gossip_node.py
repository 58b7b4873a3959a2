"""A node that decides its own values alone, and tells the others. It is no Paxos: an instance follows from its value.

Arguments: its number, and the seconds that it waits before it learns its own value, before it tells the last node,
before it asks for what it has missed, and before it takes values after a restart. Each line ends with its own clock,
except that `sent` has the client's.
"""

import heapq
import os
import select
import socket
import sys
import time

ASK_EVERY_S = 0.25


def main():
    number = int(sys.argv[1])
    own_s, tell_s, ask_s, take_s = map(float, sys.argv[2:])
    link = socket.socket(type=socket.SOCK_DGRAM)
    link.bind(("127.0.0.1", 7200 + number))
    began_s = time.time()
    has_restarted = os.access("started", os.F_OK)
    os.close(os.open("started", os.O_CREAT))
    os.sync()
    say("started")
    others = [other for other in (1, 2, 3) if other != number]
    due = [(began_s + (ask_s if has_restarted else ASK_EVERY_S), number, "tick")]
    known = set()
    while True:
        while due[0][0] <= time.time():
            _, to, text = heapq.heappop(due)
            link.sendto(text.encode(), ("127.0.0.1", 7200 + to))
            if text == "tick":
                heapq.heappush(due, (time.time() + ASK_EVERY_S, number, "tick"))
        if not select.select([link], [], [], max(0, due[0][0] - time.time()))[0]:
            continue
        verb, *words = link.recv(60_000).decode().split()
        now_s = time.time()
        if verb == "new" and not (has_restarted and now_s < began_s + take_s):
            os.write(1, f"sent {words[0]} at {words[1]}\n".encode())
            say(f"took {words[0]}")
            for to in (1, 2, 3):
                delay_s = own_s if to == number else tell_s * (to == 3)
                heapq.heappush(due, (now_s + delay_s, to, f"tell {words[0]}"))
        elif verb == "tick":
            for to in others:
                link.sendto(f"ask {number}".encode(), ("127.0.0.1", 7200 + to))
        elif verb == "ask":
            heapq.heappush(due, (now_s + max(own_s, tell_s), int(words[0]), " ".join(["tell", *sorted(known)])))
        elif verb == "tell":
            for value in sorted(set(words) - known):
                say(f"learned {int(value) % 100_000} {value}")
            known.update(words)


def say(text):
    os.write(1, f"{text} at {time.time():.6f}\n".encode())


if __name__ == "__main__":
    main()
