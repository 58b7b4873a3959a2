"""Strategies: ways to make a plan from a seed. None is best for all bugs, so there is a portfolio of them.

Each strategy is one file with a function ``generate(seed, frame) -> Plan`` and one row in ``STRATEGIES``. Its module is
imported when first used. Equal seeds and frames give equal plans, on every machine and Python version.
"""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

import msgspec

from nemesis.plan import Plan, validate
from nemesis.strategies.frame import Frame, as_can_be_served, room_for
from nemesis.strategies.names import released
from nemesis.strategies.ways_of_reads import with_reads
from nemesis.suggest import did_you_mean


class Strategy(msgspec.Struct, frozen=True):
    name: str
    about: str
    module: str
    weight: float
    """Share in the portfolio; 0: only when asked for by name."""


def _module_of(name: str) -> str:
    """A strategy that has no file here knows the built-in Paxos."""
    here = Path(__file__).with_name(f"{name}.py").exists()
    return f"{__name__ if here else 'harness.paxos.strategies'}.{name}"


STRATEGIES: dict[str, Strategy] = {
    name: Strategy(name, about, _module_of(name), weight)
    for name, about, weight in (
        ("calm", "no faults, to check the setup", 0.02),
        ("fast_uniform", "a random fault on a random target, about once per election timeout", 0.1),
        ("swarm", "like fast_uniform, but each plan uses only some kinds, at its own pace", 0.1),
        ("aimed", "faults at critical steps: at the leader, with a bare quorum left, between append and sync", 0.2),
        (
            "usurp",
            "leaders are replaced while they are alive and working; some of their messages arrive much later",
            0.09,
        ),
        ("succession", "several leaders in a row, each of which reaches only a few nodes", 0.08),
        ("scatter", "each leader loses many of its messages, and is soon replaced", 0.1),
        ("relay", "nodes go down in turn, so each must catch up from others that have gaps too", 0.1),
        ("islands", "random one-way links are cut, and the set changes about once per election timeout", 0.1),
        ("brink", "a bare quorum with slow disks crashes, and crashes again during recovery", 0.12),
        ("relapse", "a node crashes again while it recovers from a crash", 0.08),
        ("laggard", "a node falls so far behind that it needs a snapshot, and faults hit while it fetches one", 0.1),
        (
            "castaway",
            "an isolated leader keeps accepting its own proposals, and returns to a log with other values",
            0.12,
        ),
        ("molasses", "all links and disks are slow for a long time; the cluster must recover after the heal", 0.1),
        ("untimely", "single messages are lost, held back for long, or repeated much later", 0.08),
        ("pct", "links have random priorities: messages on fast links overtake those on slow ones", 0.03),
        (
            "margins",
            "like another strategy, with extreme sizes: even node counts, tiny pages, short queues, full lists",
            0.15,
        ),
        ("doubt", "replies are lost and clients give up; their requests arrive again later, at other nodes", 0.1),
        ("echo", "catch-up messages arrive a second time, much later", 0.06),
        ("palimpsest", "a node restarts and loses power again before its first sync, several times in a row", 0.1),
        ("coup", "a series of random leaders, each elected by a random quorum and heard by few", 0.08),
        ("twins", "two leaders with ballots of the same round, each reaching different nodes", 0.12),
        ("legacy", "only one node knows what was chosen; it passes on part of it and never returns", 0.06),
        (
            "gaps",
            "a leader's proposal reaches no node and its next one only a few, so later leaders must fill the gap",
            0.12,
        ),
        ("schism", "two leaders leave different values in one slot; the third must choose the right one", 0.12),
        (
            "hangover",
            "failed elections and wrong clocks until the heal; afterwards timers and backoffs must not block progress",
            0.08,
        ),
        (
            "heir",
            "the next leader lacks slots that another node has already compacted",
            0.09,
        ),
        ("power_sweep", "one power cut, at one append or sync of one node", 0.05),
        (
            "portfolio",
            "the default for simulating the built-in Paxos: picks another strategy by weight, usually adding a fault "
            "at the first leader",
            0.0,
        ),
        ("sizes", "like portfolio, with many keys, large values, many clients, and slow machines and links", 0.0),
        ("forgetful", "like portfolio, and a disk is lost or its newest record is corrupted", 0.0),
        (
            "reads",
            "like portfolio, with read-index or lease reads while leaders are isolated, paused or replaced",
            0.0,
        ),
        ("members", "like portfolio, and members are added, removed and replaced at critical moments", 0.0),
        ("checksums", "like portfolio, with state checksums and memory corruption", 0.0),
        ("epochs", "like portfolio, with commands that are refused after a leader change", 0.0),
        ("multi_ops", "like portfolio, with transactions, transfers and random multi-key commands", 0.0),
        (
            "together",
            "like portfolio, combining several of: membership changes, lost disks, leases, checksums, epochs",
            0.0,
        ),
        ("second_try", "a candidate reuses the promises of a failed phase 1, although another node has led since", 0.0),
        ("long_promise", "a candidate needs many pages from a bare quorum, and is interrupted between them", 0.0),
        ("heavy", "values large enough to reach every size limit, with faults while they are transferred", 0.0),
        ("malformed", "like portfolio, and clients also send malformed requests", 0.0),
        ("jepsen", "for comparison: one fault at a time, at least five election timeouts apart", 0.0),
        (
            "jepsen_fixed",
            "for comparison: like jepsen, with one cluster and one load of usual size, and a longer run",
            0.0,
        ),
        ("takeover", "for the regression gate: only the leader is hit, and another one has time to take over", 0.0),
        ("torture", "for real processes: about a minute of all kinds of faults and targets, with time to recover", 0.0),
        (
            "storm",
            "the default with --system: overlapping and chained faults, sized by the measured failover time. For the built-in"
            " Paxos, the same as outside",
            0.0,
        ),
        (
            "outside",
            "for a system file: a fixed sequence of crashes, pauses, lossy links, partitions and power cuts",
            0.0,
        ),
        (
            "boundaries",
            "for a system file: all nodes lose power at the 1st write after a start, at the 2nd write after a later "
            "start, and so on; odd seeds count syncs instead of writes",
            0.0,
        ),
        (
            "rolling_upgrade",
            "for a system file: the default faults, while one node after the other is upgraded. The built-in Paxos has one"
            " version, and gets only the faults",
            0.0,
        ),
        (
            "lost_disks",
            "for a system file: one node after the other loses its disk, and a new one takes its place",
            0.0,
        ),
    )
}
WITH_OWN_LOAD = frozenset({"sizes", "heavy", "malformed", "epochs", "multi_ops"})
"""Strategies that are about what clients ask for, so no default load may take the place of theirs."""


class UnknownStrategy(ValueError):
    """No strategy has that name. The text lists the names there are."""


def generate(name: str, seed: int, frame: Frame | None = None) -> Plan:
    """The plan that the strategy makes from the seed. What ``frame`` gives is kept. Raises UnknownStrategy."""
    strategy = STRATEGIES.get(released(name))
    if strategy is None:
        raise UnknownStrategy(
            f"unknown strategy {name!r}{did_you_mean(name, STRATEGIES)}; the strategies are: {', '.join(STRATEGIES)}"
        )
    frame = frame or Frame()
    plan: Plan = import_module(strategy.module).generate(seed, frame)
    if frame.reads is not None:
        plan = with_reads(plan, frame.reads)
    if frame.limits is None:
        plan = msgspec.structs.replace(plan, limits=room_for(plan.workload, plan.limits))
    if frame.workload is None:
        plan = msgspec.structs.replace(plan, workload=as_can_be_served(plan))
    validate(plan, f"the plan of strategy {name!r}, seed {seed}")
    return plan
