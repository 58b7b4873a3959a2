"""Black-box runs that fail in different ways, for the tests of the page."""

from pathlib import Path

from tests.harness.programs.checks.recordings import NODES, Run, ns

SYSTEM = r"agreement = {'entry': r'applied (?P<key>\d+): (?P<value>.*)'}; log_events = {'elected': 'became leader'}"


def lost_write(directory: Path) -> Path:
    """Operations a millisecond apart, two faults at once, chatty nodes, and recorded traffic."""
    run = Run(directory, SYSTEM)
    run.note(-0.5, "leader", "n2")
    run.log(-0.6, "n2", "became leader")
    run.op(1, "n1", "write", "old")
    for number in range(8):
        run.op(4 + number / 1000, NODES[number % 3], "write", f"a-rather-long-value-{number}")
    for index in range(600):
        run.log(3.5 + index / 1000, NODES[index % 3], f"applied {index // 3}: no-op")
    run.log(4.1, "n3", "skipping the sync of a-rather-long-value-7 <b>now</b>")
    run.fault("power", 4.2, 5, *NODES)
    run.fault("delay", 4.2, 5.5, "n1")
    run.log(5.1, "n1", "became leader", incarnation=2)
    run.note(5.2, "leader", "n1")
    run.op(6, "n1", "read", result="old")
    heartbeats = (["message", ns(at / 100), ns(at / 100 + 0.001), "n2", "n1", 20, "heartbeat"] for at in range(700))
    run.wire(
        *heartbeats,
        ["message", ns(4.0071), ns(4.008), "clients", "n2", 40, "write a-rather-long-value-7"],
        ["message", ns(4.009), None, "n2", "n3", 900, "append a-rather-long-value-7 " + "W" * 200],
        ["sync", ns(4.01), ns(4.012), "n2", "log"],
        ["from a later version"],
    )
    run.results()
    return directory


def divergence(directory: Path) -> Path:
    run = Run(directory, SYSTEM)
    for index in range(1, 30):
        for node in NODES:
            run.log(index / 10, node, f"applied {index}: {'other' if (node, index) == ('n3', 17) else 'same'}")
    run.fault("partition", 1, 2, "n3")
    run.results()
    return directory
