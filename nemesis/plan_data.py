"""A plan: everything a run does, as data. Running the plan again repeats the run; a seed only helps to make a plan.

All times are nanoseconds of the run's own time (virtual in the simulator). A plan made for the simulator runs in real time
after its times are multiplied by ``timing.scale``, since real pauses are up to 10 ms longer or shorter than asked for.

The text below a field is its description in docs/plans.md.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from nemesis.faults import Fault

PLAN_VERSION = 1
MILLISECOND = 1_000_000
SECOND = 1_000_000_000
DEFAULT_MIX = {"read": 0.35, "local-read": 0.05, "write": 0.3, "cas": 0.15, "delete": 0.05, "append": 0.1}
FUNCTIONS = (*DEFAULT_MIX, "txn", "txn-register", "bank", "counter", "unique-ids", "queue", "fifo-queue", "guarded")
"""What a mix may ask for: besides functions of the store, transactions, transfers between accounts, counts and identities."""

Deployment = Literal["collapsed", "classic", "system", "maelstrom"]
Heal = Literal["all", "majority"]
Reads = Literal["log", "index", "lease"]
CLOCK_DRIFT = 0.1
"""What leases rely on: no clock runs faster or slower by more than this share, and none jumps."""


class Plant(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A planted bug. It is stored with the plan, so that the plan repeats the same run anywhere."""

    id: str
    """One of ``torture list mutants``, such as ``A01``; ``A01+P05`` plants both; ``FILE.py:ID`` is a bug of that file."""
    source_hash: str = ""
    """SHA-256 of its source. If the source is another one now, the plan is refused: it would run something else."""
    texts: dict[str, str] = {}
    """Name of a file, as in ``id`` -> its text when the plan was made. This text is run, not the file of today."""


class SystemUsed(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The program that is tortured, if it is not our Paxos."""

    name: str
    """Of one that comes with the harness, ``etcd``; or the user's file, ``my_store.py`` or ``my_store.py:Class``."""
    arguments: tuple[str, ...] = ()
    """For the command line of every node."""
    text: str | None = None
    """Of the user's file: it is run wherever the file is, or whatever became of it."""
    workload: str = ""
    """What its clients ask for (``torture list workloads``); empty: the first that they offer all functions for."""
    settings: dict[str, str] = {}
    """Those of the system's settings that are not as usual, from ``--set NAME=VALUE``."""
    pickled: str = ""
    """The system object itself, if it was passed to the Python API and has no file that could stand for it."""


class Cluster(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The agents that take part."""

    deployment: Deployment = "collapsed"
    """``collapsed``: replicas r0, r1, …, which play all roles; ``classic``: proposers p0, …, acceptors a0, …, learners l0, …;
    ``system``: nodes n1, n2, … of the program that ``system`` names; ``maelstrom``: nodes n0, n1, … of a Maelstrom program."""
    nodes: int = 3
    """Replicas, if collapsed."""
    spares: int = 0
    """If collapsed: further replicas that are no members at first. A fault of the kind ``members`` may add them."""
    proposers: int = 2
    """If classic."""
    acceptors: int = 3
    """If classic."""
    learners: int = 2
    """If classic."""
    reads: Reads = "log"
    """How a leader answers reads, if collapsed. ``log``: each takes a slot; ``index``: from its state, once a quorum has
    confirmed that it still leads; ``lease``: from its state at once, if a quorum lets nobody else lead for a while. Leases need
    clocks that do not jump and run at most 10 % too fast or slow: otherwise clients may read old values."""
    names: tuple[str, ...] = ()
    """Of Maelstrom nodes, if they are not n0, n1, …"""


class Timing(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Timeouts of the protocol and the clients."""

    scale: float = 1.0
    """Real processes take all times of the plan this many times longer."""
    heartbeat_ns: int = 20 * MILLISECOND
    """Between two heartbeats of a leader."""
    election_timeout_ns: int = 100 * MILLISECOND
    """Time without a leader before an agent tries to become one; each wait is drawn between this and twice this."""
    retransmit_ns: int = 40 * MILLISECOND
    """After this an agent repeats what was not answered."""
    client_retry_ns: int = 60 * MILLISECOND
    """After this a client repeats its request, at another agent."""
    operation_timeout_ns: int = 500 * MILLISECOND
    """After this a client gives up; the operation counts as unknown (``info``)."""


class Limits(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Bounds of the protocol."""

    window: int = 16
    """Slots that a leader proposes in at the same time."""
    batch_commands: int = 64
    """Most commands in one slot."""
    batch_bytes: int = 65_536
    """Most bytes in one slot, about."""
    snapshot_every: int = 500
    """Slots between two snapshots; 0: no snapshots."""
    keep_slots: int = 100
    """Chosen values that are kept although a snapshot covers them, for agents that are a little behind."""
    max_sessions: int = 4096
    """Client sessions that each learner keeps. With more active clients than this they push out each other's sessions."""
    page_bytes: int = 65_536
    """Size of the pages in which promises, chosen values and snapshots are sent."""
    queue_commands: int = 4096
    """Commands that may wait at a leader; it refuses more."""
    rounds_kept: int = 256
    """Classic: ballot rounds in a proposer's log before a checkpoint replaces them."""
    checksum_every: int = 0
    """Slots after which all replicas compare the checksums of their states, so that damaged memory is noticed; 0: never."""


class Workload(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What the clients ask for. Operations start by the clock, not when the last one ended (an open loop)."""

    clients: int = 8
    """Clients, each with one operation at a time. Operations that find no free client wait; if too many wait, they are dropped
    and counted."""
    rate: float = 200.0
    """Operations a second, of all clients together; 0: each client asks again as soon as it is answered."""
    settle_rate: float = 1.0
    """Simulator: share of ``rate`` that goes on after the faults."""
    keys: int = 5
    """Keys of each kind; at most ten million."""
    mix: dict[str, float] = msgspec.field(default_factory=lambda: dict(DEFAULT_MIX))
    """How often each function is asked for, in proportion. Also ``txn``: transactions of appends and reads;
    ``txn-register``: of writes and reads; ``bank``: transfers between accounts, and reads of all balances;
    ``counter``: additions and reads; ``unique-ids``; ``queue``, ``fifo-queue``; ``guarded``: MultiOps of any shape."""
    lists_apart: bool = True
    """Appends have keys of their own. If false, all functions share all keys, and a list may be deleted or overwritten."""
    value_bytes: int = 16
    """Size of the values written; at most 65,536 bytes on every machine, also for appends. Longer ones are refused."""
    bound: float = 0.0
    """Share of the commands on several keys (transactions, transfers, …) that are refused if another leader has begun since
    their client last heard of one. With more than 0 each new leader begins a new epoch."""
    operations: int = 0
    """Stop after this many operations; 0: at the end of the plan."""
    malformed: float = 0.0
    """Share of the operations beside which a request is sent that is malformed or too long. For this project's own Paxos."""
    pinned: bool = False
    """With `system`: each node also has a client and a reader that never leave it, so load reaches both sides of a fault."""


class Network(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The simulated network without faults. Real processes have a network of their own."""

    latency_ns: int = 1 * MILLISECOND
    """Simulator: shortest time that a message takes."""
    jitter_ns: int = 1 * MILLISECOND
    """Simulator: added at random, up to this."""


class Disk(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The disk without faults."""

    sync_ns: int = 500_000
    """Simulator: shortest time that a sync takes."""
    jitter_ns: int = 500_000
    """Simulator: added at random, up to this."""
    sync_blocks: bool = False
    """Simulator: an agent waits for its sync, as a real process does, and then handles all messages that came meanwhile. If
    false, it handles them while the sync is under way."""
    kind: Literal["disk", "memory"] = "disk"
    """Real processes: where their logs are. In ``memory`` a sync costs nothing."""


class Costs(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What size costs in the simulator. The defaults were measured on real processes by ``torture costs``, except for the rate
    of links, which is that of a common network."""

    slower: float = 1.0
    """All work of agents takes so many times longer: a slow machine, or one with other work."""
    link_bytes_per_second: int = 125_000_000
    """Each message occupies its link for its size divided by this; 0: for no time."""
    message_ns: int = 11_000
    """Of an agent's processor, for each message that it sends or receives."""
    coding_ns_per_kb: int = 1_800
    """To encode or decode 1000 bytes of messages."""
    command_ns: int = 33_000
    """To execute one command."""
    log_ns_per_kb: int = 9_700
    """To write or read 1000 bytes of the log."""
    state_ns_per_kb: int = 12_000
    """To encode or decode 1000 bytes of state, for a snapshot or a checksum."""
    sync_ns_per_kb: int = 2_300
    """Added to a sync for each 1000 bytes that were written since the last one."""


class Storm(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Faults that are generated during the run, at the pace of the system. The stored plan has the faults instead."""

    kinds: tuple[str, ...] = ()
    """Only these kinds, and each of them at least once. Empty: all that the backend offers, except `corrupt` and `wipe`."""
    scenarios: int = 1
    """The run is extended until this many scenarios are over."""
    rolling_upgrade: bool = False
    """Upgrade one node after the other, between the scenarios."""
    without: tuple[str, ...] = ()
    """Kinds to leave out if `kinds` is empty."""


class Plan(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What a run does. All fields have defaults."""

    version: int = PLAN_VERSION
    """Of the format."""
    name: str = "torture"
    """Directory of the run in the store."""
    seed: int = 0
    """Of what is random while the plan runs: delays, losses, targets. Each link, disk and fault draws from a stream of its own,
    so leaving out one fault changes the others little."""
    strategy: str = ""
    """Which strategy made the plan. Changes nothing."""
    duration_ns: int = 4 * SECOND
    """Load and faults last this long. Then everything is healed."""
    settle_ns: int = 2 * SECOND
    """Within this time after the heal every client must make progress and all learners must know the same."""
    heal: Heal = "all"
    """``majority``: a minority that is down, stopped or cut off stays so after ``duration_ns``, until every client has made
    progress without it."""
    final_power_cut: bool = True
    """Cut the power of all agents at the very end: acknowledged writes must survive it."""
    cluster: Cluster = Cluster()
    timing: Timing = Timing()
    limits: Limits = Limits()
    workload: Workload = Workload()
    network: Network = Network()
    disk: Disk = Disk()
    faults: tuple[Fault, ...] = ()
    """See above."""
    mutant: Plant | None = None
    """A planted bug, written by ``--mutant``."""
    client_links_faulty: bool = False
    """Link faults also touch the links of clients. Then a request may arrive twice, so "not leader" no longer proves that an
    operation did not happen."""
    costs: Costs | None = None
    """Simulator: what size costs; none: messages, work and bytes take no time."""
    system: SystemUsed | None = None
    """The program that is tortured, with ``cluster.deployment`` "system" or "maelstrom"; none: this project's Paxos."""
    storm: Storm | None = None
    """With `system`: generate faults during the run."""

    @property
    def built_in(self) -> bool:
        """The plan tests the built-in Paxos. What follows from that is in ``harness/systems/resolve.py``."""
        return self.system is None


def members(cluster: Cluster) -> list[tuple[str, str]]:
    """(name, role) of every agent of the cluster, in the order of their ids."""
    if cluster.deployment == "collapsed":
        return [(f"r{number}", "replica") for number in range(cluster.nodes + cluster.spares)]
    if cluster.deployment == "system":
        return [(f"n{number + 1}", "replica") for number in range(cluster.nodes)]
    if cluster.deployment == "maelstrom":
        return [(name, "replica") for name in cluster.names or [f"n{number}" for number in range(cluster.nodes)]]
    return [
        (f"{role[0]}{number}", role)
        for role, count in (
            ("proposer", cluster.proposers),
            ("acceptor", cluster.acceptors),
            ("learner", cluster.learners),
        )
        for number in range(count)
    ]


def playing(cluster: Cluster, role: str) -> list[str]:
    """Names of the agents that play a role, in the order of their ids; a replica plays all of them. Of the acceptors those that
    vote at first."""
    names = [name for name, played in members(cluster) if played in (role, "replica")]
    return names[: len(names) - cluster.spares] if role == "acceptor" else names


def changes_members(plan: Plan) -> bool:
    """Whether an operator may add or remove members."""
    return any(fault.kind == "members" for fault in plan.faults)


def fault_key(plan: Plan, index: int) -> str:
    """The name under which a fault draws its random numbers. It stays the same when other faults are removed from the plan, or
    when the fault's own target, length or parameters are simplified."""
    keys = [_key(fault) for fault in plan.faults[: index + 1]]
    twins = keys[:-1].count(keys[-1])
    return f"{keys[-1]}#{twins}" if twins else keys[-1]


def _key(fault: Fault) -> str:
    if fault.trigger is None:
        return f"{fault.kind}@{fault.at_ns}"
    if fault.from_ns is not None:
        return f"{fault.kind}@{fault.from_ns}:{fault.trigger}+{fault.after_ns}"
    return f"{fault.kind}@{fault.trigger}+{fault.after_ns}" if fault.after_ns else f"{fault.kind}@{fault.trigger}"
