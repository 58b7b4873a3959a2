import os
import sys

from transport import BUG, Journal, Network


def main(id):
    net = Network("acceptor", id)
    journal = Journal(f"acceptor{id}.log")
    promised, accepted = {}, {}
    for kind, instance, ballot, value in journal.records:
        if kind == "vote":
            accepted[instance] = [ballot, value]
        if kind == "promise" or BUG != "accept_no_raise":
            promised[instance] = max(ballot, promised.get(instance, 0))

    while True:
        m = net.receive()
        if m is None:
            continue
        instance, ballot = m["instance"], m["ballot"]
        highest = promised.get(instance, 0)
        if m["type"] == "1a" and ballot >= highest:
            promised[instance] = ballot
            if BUG != "promise_not_saved":
                journal.append("promise", instance, ballot, None)
            if os.environ.get("VOTES"):
                print(f"A{id} promised {instance} {ballot}")
            net.send(
                "proposer", m["sender"], type="1b", instance=instance, ballot=ballot, accepted=accepted.get(instance)
            )
        elif m["type"] == "2a" and (ballot >= highest or BUG == "accept_always"):
            if BUG != "accept_no_raise":
                promised[instance] = max(ballot, highest)
            accepted[instance] = [ballot, m["value"]]
            journal.append("promise" if BUG == "vote_not_saved" else "vote", instance, ballot, m["value"])
            if os.environ.get("VOTES"):
                print(f"A{id} accepted {instance} {ballot} {m['value']}")
            net.send("proposer", m["sender"], type="2b", instance=instance, ballot=ballot, value=m["value"])
            net.send("learner", type="2b", instance=instance, ballot=ballot, value=m["value"])
        else:
            net.send("proposer", m["sender"], type="nack", instance=instance, ballot=highest)


if __name__ == "__main__":
    main(int(sys.argv[1]))
