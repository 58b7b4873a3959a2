"""A plan: everything a run does, as data. Running the same plan repeats the run; a seed only serves to generate a plan.

All times are nanoseconds of the run's own time (virtual in the simulator). A plan made for the simulator runs in real
time after its times are multiplied by ``timing.scale``, since real timers may be off by 10 ms.

A field's docstring is its description in docs/schemas/plan.schema.json and docs/reference/plan-format.md.
"""

from collections import Counter
from typing import Any, Literal

import msgspec

from harness.system_kind import kind_deployed_as
from nemesis.faults import Fault
from nemesis.plan.client_script import Call
from nemesis.plan.clockless_steps import Step
from nemesis.plan.reproducer import Reproducer
from nemesis.user_code import UserCode
from paxos_impl import defaults

PLAN_VERSION = 2
MILLISECOND = 1_000_000
SECOND = 1_000_000_000
DEFAULT_MIX: dict[str, float] = {
    "read": 0.35,
    "local-read": 0.05,
    "write": 0.3,
    "cas": 0.15,
    "delete": 0.05,
    "append": 0.1,
}
FUNCTIONS = (*DEFAULT_MIX, "txn", "txn-register", "bank", "counter", "unique-ids", "queue", "fifo-queue", "guarded")
"""The operations that a mix may contain: the store's functions, transactions, transfers, counters and unique ids."""
SHORT_BACKLOG = 10
"""A ``Workload.max_waiting`` with which an outage leaves little work behind."""

Deployment = Literal["collapsed", "classic", "system", "maelstrom"]
Heal = Literal["all", "majority"]
Reads = Literal["log", "index", "lease"]
CLOCK_DRIFT = 0.1
"""The clock bound that leases assume: no clock runs fast or slow by more than this fraction, and none jumps."""


class Plant(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """A planted bug. It is stored with the plan, so that the plan repeats the same run anywhere."""

    id: str
    """One of ``torture list mutants``, such as ``A01``.

    ``A01+P05`` plants both; ``FILE.py:ID`` is a bug from that file.
    """
    source_hash: str = ""
    """SHA-256 of the bug's source.

    If the source of a bug from a file has changed, the plan is refused.
    """
    texts: dict[str, str] = {}
    """File name, as in ``id`` -> its text when the plan was made. The plan runs this copy, not the current file."""


class SystemUsed(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The system under test, unless it is the built-in Paxos."""

    name: str
    """A bundled system such as ``etcd``, or the user's file: ``my_store.py`` or ``my_store.py:Class``."""
    arguments: tuple[str, ...] = ()
    """Extra arguments for the command of every node."""
    text: str | None = None
    """A copy of the user's file, so that the plan still runs if that file is moved or changed."""
    workload: str = ""
    """A name from ``torture list workloads``. Empty: the first workload whose methods the clients have."""
    settings: dict[str, str] = {}
    """The settings from ``--set NAME=VALUE``, and the values chosen for those that vary.

    The others have their defaults.
    """
    pickled: str = ""
    """The system object itself, if it was passed to the Python API and has no source file."""
    images: dict[str, str] = {}
    """The name of each container image -> its digest. The plan runs only these images."""
    directory: str = ""
    """The working directory when the plan was made.

    The user's file is looked up there if it is not in the current one.
    """
    plugin: Literal["", "consensus"] = ""
    """``consensus`` if the system declares ``learned``. It is set for you."""
    has_clients: bool = False
    """Whether such a system also has a client. It is set for you."""


class Cluster(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The nodes of the cluster."""

    deployment: Deployment = "collapsed"
    """Which nodes the cluster has.

    ``collapsed``: replicas r0, r1, …, which play all roles;
    ``classic``: proposers p0, …, acceptors a0, …, learners l0, …;
    ``system``: nodes n1, n2, … of the program that ``system`` names;
    ``maelstrom``: nodes n0, n1, … of a Maelstrom program.
    """
    nodes: int = 3
    """The number of nodes, unless the deployment is ``classic``."""
    spares: int = 0
    """Additional replicas that start outside the membership, for the fault ``members`` to add.

    Only for ``collapsed``.
    """
    proposers: int = 2
    """The number of proposers in a ``classic`` deployment."""
    acceptors: int = 3
    """The number of acceptors in a ``classic`` deployment."""
    learners: int = 2
    """The number of learners in a ``classic`` deployment."""
    reads: Reads = "log"
    """How the leader of a ``collapsed`` deployment serves reads.

    ``log``: through the log; ``index``: from its state, after a quorum has confirmed its leadership; ``lease``: from
    its state at once, while it holds a lease. Leases can return stale values if a clock jumps or drifts by more than
    10 %.
    """
    names: tuple[str, ...] = ()
    """The names of Maelstrom nodes, if they are not n0, n1, …"""
    shared_localhost: bool = False
    """With `system`: `localhost` reaches whichever node has bound the port, as if all ran on one machine."""
    roles: tuple[tuple[str, int], ...] = ()
    """With a ``Consensus``: its roles, after which the nodes are named acceptor1, acceptor2, … It is set for you.

    The first role has the nodes that the others leave.
    """
    shared_unix_sockets: bool = False
    """With `system`: a Unix socket that one node has bound can be reached from the other nodes and the clients."""


class Timing(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Timeouts of the protocol and the clients."""

    scale: float = 1.0
    """In a real-time run, all times in the plan are multiplied by this factor."""
    heartbeat_ns: int = defaults.HEARTBEAT_NS
    """The interval between a leader's heartbeats."""
    election_timeout_ns: int = defaults.ELECTION_TIMEOUT_NS
    """How long a node waits for a leader before it starts an election.

    Each wait is random, between this and twice this.
    """
    retransmit_ns: int = defaults.RETRANSMIT_NS
    """How long a node waits for a reply before it resends a message."""
    client_retry_ns: int = defaults.CLIENT_RETRY_NS
    """How long a client waits for a reply before it retries at another node."""
    operation_timeout_ns: int = defaults.OPERATION_TIMEOUT_NS
    """How long a client waits before it gives up and records the operation as ``info``."""
    adaptive: bool = True
    """The built-in Paxos adapts its elections to slow links and disks, and replaces a slow leader.

    If false, its timeouts are fixed.
    """


class Limits(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Bounds of the protocol."""

    window: int = defaults.WINDOW
    """The maximum number of slots that a leader has in flight."""
    batch_commands: int = defaults.BATCH_COMMANDS
    """The maximum number of commands in one slot."""
    batch_bytes: int = defaults.BATCH_BYTES
    """The approximate maximum size of one slot."""
    snapshot_every: int = defaults.SNAPSHOT_EVERY
    """Slots between two snapshots; 0: no snapshots."""
    keep_slots: int = defaults.KEEP_SLOTS
    """How many slots stay in the log after a snapshot covers them, for nodes that are slightly behind."""
    max_sessions: int = defaults.MAX_SESSIONS
    """The number of client sessions that a learner keeps. With more active clients than this, sessions are evicted."""
    page_bytes: int = defaults.PAGE_BYTES
    """Size of the pages in which promises, chosen values and snapshots are sent."""
    queue_commands: int = defaults.QUEUE_COMMANDS
    """The maximum number of commands queued at the leader. It refuses further ones."""
    rounds_kept: int = defaults.ROUNDS_KEPT
    """In a ``classic`` deployment, how many ballot rounds a proposer logs before it writes a checkpoint."""
    checksum_every: int = 0
    """Replicas compare the checksums of their states every this many slots, to detect corrupted memory. 0: never."""


class Workload(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The load. Operations start on a schedule, whether or not earlier ones have ended (an open loop)."""

    clients: int = 8
    """The number of clients.

    Each has one operation in flight. Operations queue for a free client; see `max_waiting`.
    """
    rate: float = 200.0
    """Operations per second, over all clients. 0: each client sends its next request as soon as it has a reply."""
    settle_rate: float = 1.0
    """Simulator: the fraction of ``rate`` that continues after the faults are healed."""
    keys: int = 5
    """The number of keys of each kind; at most ten million."""
    mix: dict[str, float] = msgspec.field(default_factory=lambda: dict(DEFAULT_MIX))
    """The relative frequency of each operation.

    Besides those in the default, there are ``txn`` (transactions of appends and reads), ``txn-register`` (of writes and
    reads), ``bank``, ``counter``, ``unique-ids``, ``queue``, ``fifo-queue`` and ``guarded`` (random multi-key
    commands).
    """
    lists_apart: bool = True
    """Appends use separate keys. If false, all operations share all keys, so a list may be deleted or overwritten."""
    value_bytes: int = 16
    """The size of written and appended values; at most 65,536 bytes."""
    bound: float = 0.0
    """The fraction of multi-key commands that are bound to an epoch, and so are refused after a leader change.

    Above 0, each new leader begins a new epoch.
    """
    operations: int = 0
    """Stop after this many operations; 0: at the end of the plan."""
    malformed: float = 0.0
    """Built-in Paxos: the fraction of operations that are accompanied by a malformed or oversized request."""
    pinned: bool = False
    """With `system`: give each node a client and a reader that stay with it.

    That way, both sides of a partition get requests.
    """
    stand_ins: bool = False
    """With `system`: while all clients are blocked, add further ones, ever more rarely. That is cheaper than `pinned`."""
    extras: tuple[Literal["delete", "watch", "lease"], ...] = ()
    """With `system`: what the load adds to a register workload without options, if the client supports it."""
    examples: dict[str, list[Any]] = {}
    """With a specification: for each `operation.parameter`, the values that were drawn from its strategy."""
    max_waiting: int = 0
    """The most operations that may wait for each client. 0: each waits for a free client until its timeout.

    It is 10 with `system`, and in the loads that the simulator's search generates. That bounds the work after an outage.
    """
    surveys_nodes: bool = True
    """With `system`: when the load begins, further clients try each kind of request on every node."""
    quick_ending: bool = False
    """With `system`: leave out the audit at the end of the run. Measurements set it.

    The audit waits for lagging reads before the final power cut, reads back every change, and writes old keys again.
    """
    warms_up: bool = False
    """With a ``Consensus``: before the run begins, submit values until one is learned. A search leaves that out."""
    offers_again: bool = False
    """With a ``Consensus``: a refused value goes to the next node. It is set for you, except in a search."""
    together: int = 1
    """With a system's clients: so many operations are due at the same moment, so that they compete."""
    slows_down: float = 0.0
    """With `system`: operations come at least this share of the elapsed time apart, so that a long wait is cheap."""


class Network(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The simulated network without faults. Real processes have a network of their own."""

    latency_ns: int = 1 * MILLISECOND
    """Simulator: the minimum latency of a message."""
    jitter_ns: int = 1 * MILLISECOND
    """Simulator: the maximum random latency added to that."""


class Disk(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The disk without faults."""

    sync_ns: int = 500_000
    """Simulator: the minimum duration of a sync."""
    jitter_ns: int = 500_000
    """Simulator: the maximum random time added to that."""
    sync_blocks: bool = False
    """Simulator: a node blocks during a sync, as a real process does. If false, it keeps handling messages."""
    kind: Literal["disk", "memory"] = "disk"
    """Real processes: where the logs are stored, on ``disk`` or in ``memory`` (where a sync takes no time)."""


class Costs(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Processing times in the simulator.

    The defaults were measured by ``torture costs``, except for the link bandwidth.
    """

    slower: float = 1.0
    """A factor on all processing times, to model a slow or busy machine."""
    link_bytes_per_second: int = 125_000_000
    """The bandwidth of each link. 0: unlimited."""
    message_ns: int = 11_000
    """CPU time to send or receive one message."""
    coding_ns_per_kb: int = 1_800
    """Time to encode or decode 1000 bytes of messages."""
    command_ns: int = 33_000
    """Time to execute one command."""
    log_ns_per_kb: int = 9_700
    """Time to write or read 1000 bytes of the log."""
    state_ns_per_kb: int = 12_000
    """Time to encode or decode 1000 bytes of state, for a snapshot or a checksum."""
    sync_ns_per_kb: int = 2_300
    """Time added to a sync for every 1000 bytes written since the previous one."""


class Storm(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Settings for generating faults during the run, paced by the system.

    The stored plan lists those faults instead.
    """

    kinds: tuple[str, ...] = ()
    """Only these kinds, and each of them at least once.

    Empty: all that the backend offers, except `corrupt`, and `wipe` unless the system has `replace`.
    """
    scenarios: int = 1
    """The run is extended until this many episodes (generated fault scenarios) have finished."""
    rolling_upgrade: bool = False
    """Upgrade one node after the other, between the episodes."""
    without: tuple[str, ...] = ()
    """Kinds to leave out if `kinds` is empty."""
    fits_rate: bool = False
    """A campaign lowers the workload's rate if the system has not kept up with it."""
    spares_slow_starts: bool = False
    """If the nodes are slow to start, play one episode, and restart no node. A campaign sets it for its first run."""
    max_unanswered: int = 0
    """Play no more episodes once a key that cannot retire has this many changes without an answer; 0: no limit."""
    defers_slow_work: bool = False
    """Leave out long waits and surges. A campaign sets it until each known step has had a crash."""
    max_calls: int = 0
    """Play no more episodes once they have cost this many system calls; 0: no limit. A young campaign sets it."""


class Virtual(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The machines and the network that the backend `virtual` simulates. Other backends ignore it."""

    start_date: str = "2026-01-01"
    """What the wall clocks show when the run begins: an ISO 8601 date or time, in UTC unless it names a zone."""
    split_share: float = 0.0
    """The share of TCP messages to a node that arrive in pieces, once the load has begun.

    Unless it is 0, messages that are longer than a segment are split more often.
    """
    socket_buffer_bytes: int = 0
    """The initial size of the nodes' TCP buffers once the load has begun.

    A program may set its own. 0: large buffers.
    """
    processors: int = 1
    """How many processors each node sees, at most 64.

    Threads still run one at a time, but runtimes such as Go and tokio start a worker for each processor, so their races
    can happen.
    """
    memory_mb: int = 4096
    """The memory of each node. A node that uses more ends the run without a verdict."""
    disk_mb: int = 4096
    """The size of each node's disk."""
    lazy_leader: bool = False
    """Poll for the leader less often.

    The system's `leader` is always called once a second, when an event has ended a fault, after a verification, and up
    to 20 times a second while a fault waits for a new leader. Unless this is set, it is also called that often before
    and during each fault, and while no node leads.
    A ``storm`` always sets it.
    """
    end_early: bool = False
    """With `storm` or a `Consensus`, begin no more episodes once the run has a violation.

    With a `Consensus`, also end the wait for recovery then. With any plan, do not wait for the final reads of a node that
    has exited. Generated plans set it.
    """
    check_after_verify: bool = False
    """Check the record after each `verify` step, and skip the remaining faults once it has a violation."""
    cached_failed_pages: bool = True
    """The data of a failed sync stays readable until a power cut, even for a restarted program.

    If false, that data is dropped when the file's last descriptor is closed, as under memory pressure.
    """
    typical_speeds: bool = False
    """The disks and the network have their typical mean delays. Without it, the seed chooses fast or slow ones."""
    processor_s: float = 0.0
    """The real processor time after which the run ends without a verdict. 0: a limit that grows with virtual time."""
    limits_bursts: bool = False
    """The default limit also ends a run whose virtual time has almost stopped, as in a storm of retries.

    The plans of a search set it, so that one run cannot use up a campaign's time.
    """
    busy_waits: bool = False
    """A thread that polls without sleeping takes naps of up to 20 ms, and a spin on memory is no endless loop.

    Its default is the system's attribute of this name.
    """
    reseeds: dict[str, int] = {}
    """The name of a fault -> the seed of the programs' random numbers and of their timing, once that fault has begun.

    Crash tests use it to try other recoveries from the same crash.
    """
    poll_ns: int = 0
    """With a `Consensus`: how often the harness looks at an idle run, whose load then sleeps between values. 0: 50 ms."""
    max_calls: int = 0
    """With a `Consensus`: the load ends once it has cost this many system calls. 0: no limit.

    A recovery that takes longer than the system's `recovery_s` may then cost 120,000. If it needs more, it is inconclusive.
    """
    restart_calls: int = 0
    """Each restart of a node counts as so many further calls towards `max_calls`."""
    closing_ns: int = 0
    """At this time, or at `max_calls`, skip to the episodes whose `scenario` begins with `closing: `. 0: no such time."""
    usual_end_ns: int = 0
    """The faults end at this time, or at `max_calls`, once a tenth of the values have been learned. 0: no such time."""
    outlasts_episodes: bool = False
    """The load goes on when the plan's episodes are over. A search sets it if you give `--duration`."""


class Pace(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The trial's measurements of a ``Consensus``. A search derives its plans from them. 0 means not measured."""

    start_ns: int = 0
    """When the first value was learned."""
    latency_ns: int = 0
    """How soon a value is learned without faults."""
    takeover_ns: int = 0
    """The longest time that the others took to decide a new value without one agent."""
    replaced_leader: bool = False
    """Whether the record shows that one of those agents was the leader, if the program has one."""
    retry_ns: int = 0
    """How soon a value was learned after its proposer's messages had been lost."""
    script_ns: int = 0
    """How long a program that makes its own values takes for its first 20 instances."""
    forked: int = 0
    """How many agents a single node has forked."""
    renames: bool = False
    """Whether the program has renamed a file under load, as it may when it compacts its log."""
    reaction_ns: int = 0
    """How soon an agent prints its step after a message has arrived."""
    removal: str = ""
    """The first of `partition`, `pause` and `kill` after which the others went on."""
    waited_ns: int = 0
    """If they never did, and a longer wait would have cost too much: how long the trial waited."""
    start_calls: int = 0
    """How many system calls the start of one node takes, in whole thousands."""
    is_partial: bool = False
    """Whether a failed run ended the trial before it could show a takeover, or the lack of one."""
    streams_only: bool = False
    """Whether the agents have sent each other no datagram, so that no message can be lost or duplicated."""


class Plan(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What a run does. All fields have defaults."""

    version: int = PLAN_VERSION
    """The version of the plan format."""
    recorded_by: str = ""
    """The version of the harness that ran the plan and stored it. Only that version is sure to repeat the run exactly."""
    name: str = "torture"
    """The name of the run's directory in the store."""
    seed: int = 0
    """Seeds the random choices during the run: delays, losses and targets.

    Each link, disk and fault has its own random stream, so removing one fault barely affects the others.
    """
    strategy: str = ""
    """The strategy that generated the plan. Without one, a fault that misses its target makes the run inconclusive."""
    duration_ns: int = 4 * SECOND
    """How long the load and the faults last. Afterwards all faults are healed."""
    settle_ns: int = 2 * SECOND
    """Within this time after the faults are healed, every client must make progress and all learners must catch up."""
    heal: Heal = "all"
    """Which faults are healed after ``duration_ns``.

    With ``majority``, a minority that is down, paused or isolated stays so until every client has made progress without
    it.
    """
    final_power_cut: bool = True
    """Cut the power of all nodes at the end, to check that acknowledged writes survive."""
    cluster: Cluster = Cluster()
    timing: Timing = Timing()
    limits: Limits = Limits()
    workload: Workload = Workload()
    network: Network = Network()
    disk: Disk = Disk()
    faults: tuple[Fault, ...] = ()
    """The faults to inject."""
    checkers: tuple[UserCode, ...] = ()
    """Your own checks, beside the system's. Write each as `"FILE.py:name"`."""
    mutant: Plant | None = None
    """The planted bug, as set by ``--mutant``."""
    client_links_faulty: bool = False
    """Apply link faults to the clients' links too.

    A request may then arrive twice, so "not leader" no longer proves that an operation did not happen.
    """
    costs: Costs | None = None
    """Simulator: processing times and bandwidth. Without it, processing takes no time."""
    system: SystemUsed | None = None
    """The system under test, if ``cluster.deployment`` is "system" or "maelstrom".

    Without it, the plan runs the built-in Paxos.
    """
    storm: Storm | None = None
    """With `system`: generate faults during the run."""
    virtual: Virtual = Virtual()
    durable_first_boot: bool = False
    """With `system`: sync the nodes' disks before the load begins.

    That way, no power cut loses files from their first start.
    """
    reproducer: Reproducer | None = None
    """In a shrunk plan: how it fails, and how often."""
    steps: tuple[Step, ...] = ()
    """Simulator: run these steps instead of a load and ``faults``, without a clock. Only safety is checked."""
    calls: tuple[Call, ...] = ()
    """With a specification: the clients make these calls and no others, instead of the load that `workload` describes."""
    spares_parents: bool = False
    """With `system`: a node is not restarted because a `kill` has hit its child. It is set if `kill` is excluded."""
    pace: Pace | None = None
    """With a ``Consensus``: the measurements from which this plan was generated. Changing them has no effect."""

    @property
    def built_in(self) -> bool:
        """Whether the plan tests the built-in Paxos."""
        return self.system is None

    @property
    def has_final_calls(self) -> bool:
        return any(call.final for call in self.calls)


def members(cluster: Cluster) -> list[tuple[str, str]]:
    """(name, role) of every node, in the order of their ids."""
    return kind_deployed_as(cluster.deployment).members(cluster)


def named_by_role(cluster: Cluster) -> list[str]:
    counts = dict(cluster.roles)
    first, *others = counts
    counts[first] = cluster.nodes - sum(counts[role] for role in others)
    return [f"{role}{number + 1}" for role, count in counts.items() for number in range(min(count, cluster.nodes))]


def playing(cluster: Cluster, role: str) -> list[str]:
    """The names of the nodes that play a role, in the order of their ids.

    A replica plays all roles; spares do not count as acceptors.
    """
    names = [name for name, played in members(cluster) if played in (role, "replica")]
    return names[: len(names) - cluster.spares] if role == "acceptor" else names


def changes_members(plan: Plan) -> bool:
    """Whether an operator may add or remove members."""
    return any(fault.kind == "members" for fault in plan.faults) or any(step.do == "members" for step in plan.steps)


def with_system_of(plan: Plan, other: Plan) -> Plan:
    """The plan with another's system, arguments, settings and planted bug. It keeps its workload."""
    system = other.system
    if system is not None:
        system = msgspec.structs.replace(system, workload=plan.system.workload if plan.system else "")
    return msgspec.structs.replace(plan, system=system, mutant=other.mutant)


def fault_keys(plan: Plan) -> list[str]:
    """The key of each fault's random stream.

    It stays the same when other faults are removed from the plan, or when the fault's own target, duration or
    parameters are simplified.
    """
    keys = []
    seen: Counter[str] = Counter()
    for key in map(_key, plan.faults):
        keys.append(f"{key}#{seen[key]}" if seen[key] else key)
        seen[key] += 1
    return keys


def _key(fault: Fault) -> str:
    if fault.episode:
        return f"{fault.kind}@episode {fault.episode}.{fault.stage}"
    if fault.trigger is None:
        return f"{fault.kind}@{fault.at_ns}"
    if fault.from_ns is not None:
        return f"{fault.kind}@{fault.from_ns}:{fault.trigger}+{fault.after_ns}"
    if fault.after_ns:
        return f"{fault.kind}@{fault.trigger}+{fault.after_ns}"
    return f"{fault.kind}@{fault.trigger}"
