"""Prints what the agents of a Paxos would: python printer.py NODE INSTANCES BALLOTS VALUE_BYTES OTHER_LINES LAST_VALUE

In each instance only the last ballot gets a quorum. The first node has the acceptors, and every node has two learners.
With a LAST_VALUE other than `same`, the learners disagree in the last instance.
"""

import sys


def print_votes(instance: int, ballots: int, value: str) -> None:
    for ballot in range(1, ballots + 1):
        for acceptor in (1, 2, 3):
            print(f"A{acceptor} promised {instance} {ballot}")
        for acceptor in (1, 2, 3) if ballot == ballots else (ballot % 3 + 1,):
            print(f"A{acceptor} accepted {instance} {ballot} {value}")


def main(node: int, instances: int, ballots: int, value_bytes: int, other_lines: int, last_value: str) -> None:
    sys.stdout.reconfigure(line_buffering=False, write_through=False)  # type: ignore[union-attr]
    for line in range(other_lines):
        print(f"DEBUG transport: sent frame {line} of 128 bytes to the next peer in the ring")
    for instance in range(instances):
        value = f"v{instance}x".ljust(value_bytes, "a")
        if node == 0:
            print_votes(instance, ballots, value)
        print(f"L{node}a learned {instance} {value}")
        is_wrong = instance == instances - 1 and last_value != "same"
        print(f"L{node}b learned {instance} {last_value if is_wrong else value}")


if __name__ == "__main__":
    node, instances, ballots, value_bytes, other_lines = map(int, sys.argv[1:6])
    main(node, instances, ballots, value_bytes, other_lines, last_value=sys.argv[6])
