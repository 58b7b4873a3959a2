"""Crash before first sync: repeated restarts overwrite the tail of a node's log.

Syncs are slow and writes are frequent, so a power cut keeps a random subset of the unsynced writes. A restarted node
must make its truncation of the log durable before it overwrites the tail. To test that, its power fails again during
its first sync, several times in a row.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, if_power, inject, random_times, with_faults
from nemesis.draws import Draw, between, choice, weighted
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Plan, playing
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import BACK_NS, DOWN_NS, before_end, timeouts


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "crash-before-first-sync", frame)
    plan = _many_writes(plan, draw, frame)
    slow_ns = timeouts(plan, draw, 0.1, choice(draw, (0.4, 0.8)))
    faults = network_noise(plan, draw)
    faults.append(inject("slow_sync", "all", 0, UNTIL_THE_END, delay_ns=slow_ns))
    for at_ns in random_times(plan, draw, first=(0.5, 3.0), gap=(0.5, 2.0)):
        faults += _short_incarnations(plan, draw, at_ns, slow_ns)
    return with_faults(plan, draw, faults)


def _many_writes(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Write one record per command, most of the same length, and keep writing during syncs."""
    mix = dict(choice(draw, ({"write": 1.0}, {"append": 1.0}, plan.workload.mix)))
    clients = choice(draw, (4, 8, 8))
    rate = choice(draw, (200.0, 400.0))
    plan = frame.with_load(plan, clients=clients, rate=rate, mix=mix, value_bytes=16)
    plan = frame.with_limits(plan, window=choice(draw, (4, 16, 16)), batch_commands=choice(draw, (1, 1, 1, 4)))
    return replace(plan, disk=replace(plan.disk, sync_blocks=False))


def _short_incarnations(plan: Plan, draw: Draw, at_ns: int, slow_ns: int) -> Faults:
    """Crash and restart one node, or sometimes all nodes, several times in quick succession."""
    acceptor = f"agent:{choice(draw, playing(plan.cluster, 'acceptor'))}"
    target = choice(draw, (acceptor, acceptor, acceptor, "all"))
    for _ in range(between(draw, 2, 6)):
        kind = weighted(draw, {"power": 5.0, "kill": 1.0})
        unsynced = choice(draw, ("scattered", "scattered", "scattered", "garbled", "torn"))
        yield inject(kind, target, before_end(plan, at_ns), DOWN_NS, **if_power(kind, unsynced))
        at_ns += BACK_NS + spread(draw, slow_ns, 0.1, 1.2)
