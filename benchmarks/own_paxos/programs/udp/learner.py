import sys
import time
from collections import defaultdict

from transport import BUG, MAJORITY, Network


def main(id):
    net = Network("learner", id)
    votes, decided = defaultdict(set), {}
    next_instance, progress = 0, time.monotonic()
    while True:
        m = net.receive(0.5)
        if m and m["type"] == "2b":
            key = (m["instance"], m["value"] if BUG == "cross_ballot" else m["ballot"])
            votes[key].add(m["sender"])
            if len(votes[key]) >= MAJORITY:
                decided.setdefault(m["instance"], m["value"])
        elif m and m["type"] == "decisions":
            for instance, value in enumerate(m["values"], m["instance"]):
                decided.setdefault(instance, value)
        while next_instance in decided:
            print(f"decided {next_instance} {decided[next_instance]}", flush=True)
            next_instance, progress = next_instance + 1, time.monotonic()
        if time.monotonic() - progress >= 0.5:
            net.send("proposer", type="catchup", instance=next_instance)
            progress = time.monotonic()


if __name__ == "__main__":
    main(int(sys.argv[1]))
