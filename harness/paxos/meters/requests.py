"""What the gate asks of a revision, and the answers. Plans travel as JSON, because each revision has its own defaults."""

import msgspec

from harness.paxos.meters.rows import FaultEvent, Operation

HITS_VARIABLE = "TORTURE_GATE_HITS"
"""Names the file in which probes mark the lines that have run."""
COSTS_VARIABLE = "TORTURE_GATE_COSTS"
"""Names the directory in which real agents leave their costs."""

SYNCS = "syncs per command"
WRITTEN = "bytes written per command"
READ = "bytes read per command"
MESSAGES = "messages per command"
SENT = "bytes sent per command"
DELAYABLE = "sends without TCP_NODELAY per command"
WORK = "work per command"
ALLOCATED = "bytes allocated per command"
PROCESSOR = "relative processor time"
SLEEPS = "sleeps per command"
MEMORY = "memory kept"
LEAK = "memory growth"
DISK = "disk used"
OPEN_FILES = "open files"
MEDIAN = "median latency"
MEAN = "mean latency"
LAG = "replica lag"
GAP = "longest wait for a success"
RECOVERY = "wait after a fault"
LOST = "operations lost"

Sample = dict[str, dict[str, float]]
"""Cost -> part -> amount, as in ``harness.regression.samples``."""


class Check(msgspec.Struct, frozen=True):
    """Run a plan with all checks. The answer is ``Checked``."""

    strategy: str = ""
    seed: int = 0
    plan: bytes = b""
    """Used if there is no strategy."""
    salt: int = 0
    """Added to the plan's seed, which changes its random delays but not its faults."""
    store: str = ""
    """If set, the plan runs on real processes and is recorded there."""
    observe: bool = False
    """Whether the answer has ``observed``."""
    only_plan: bool = False
    """Return the plan without running it."""
    as_released: bool = False
    """Switch on what the revision's users get, but a stored plan lacks."""
    library: bool = False
    """Run no plan, but use ``paxos_impl`` as a library, with its files in ``store``."""


class Observed(msgspec.Struct, frozen=True):
    """What recovery time and latency are computed from."""

    history: list[Operation]
    faults: list[FaultEvent]
    healed_ns: int
    messages: int
    """Between agents, before the final heal."""
    decisions: int
    """The slots that some learner had learned by then."""
    shed: int
    """The operations that the load generator dropped."""
    unstarted: list[FaultEvent] | None
    """The notes about operations that were due but never began. None in a revision that has no such notes."""


class Checked(msgspec.Struct, frozen=True):
    rule: str = ""
    """The first rule that the run broke."""
    sentence: str = ""
    plan: bytes = b""
    undecided: bool = False
    """A run on real processes had no verdict; ``sentence`` says why."""
    directory: str = ""
    observed: Observed | None = None


class Measure(msgspec.Struct, frozen=True):
    """Measure the costs of a plan. The answer is a ``Sample``."""

    plan: bytes
    from_ns: int = 0
    """The end of the warm-up."""
    traced_until_ns: int = 0
    """Allocations are measured until then, and processor time afterwards."""
    store: str = ""
    """If set, the plan runs on real processes and is recorded there."""
    by_function: bool = False
    """Measure only the allocations, but for each function."""
    real_timeouts: bool = False
    """Use the revision's timeouts for real processes."""


class MeasureLibrary(msgspec.Struct, frozen=True):
    """Measure the library under writes that come in bursts, from one client after another. The answer is a ``Sample``."""

    over_tcp: bool
    clients: int
    bursts: int
    """Each client sends this many. A burst begins when the one before has been answered."""
    burst: int
    at_once: int
    value_bytes: int = 64
    sync_ns: int = 0
    """Added to each sync. The latency then shows how many syncs a command waits for in a row."""
    store: str = ""


class MeasureServer(msgspec.Struct, frozen=True):
    """Measure a plan on the TCP server, in virtual time. The answer is a ``Sample``."""

    plan: bytes
    store: str = ""


class Failed(msgspec.Struct, frozen=True):
    """The answer to a request that crashed or did not end."""

    rule: str
    sentence: str


Request = Check | Measure | MeasureLibrary | MeasureServer
