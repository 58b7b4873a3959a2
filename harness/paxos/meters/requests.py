"""What the gate asks of a revision, and the answers. Plans travel as JSON, because each revision has its own defaults."""

import msgspec

from harness.record.rows import FaultEvent, Operation

COSTS_VARIABLE = "TORTURE_GATE_COSTS"
"""Names the directory in which real agents leave their costs."""

SYNCS = "syncs per command"
"""Syncs of files and of the directory."""
WRITTEN = "bytes written per command"
READ = "bytes read per command"
MESSAGES = "messages per command"
"""Those to clients count too."""
SENT = "bytes sent per command"
DELAYABLE = "sends without TCP_NODELAY per command"
"""The sends that the kernel may hold back."""
WORK = "work per command"
"""The statements that ran; see ``harness/regression/work_counters.py``."""
ALLOCATED = "bytes allocated per command"
"""The most new memory that each step of a node holds at once."""
PROCESSOR = "relative processor time"
"""The nodes' time for each command, as a multiple of a fixed piece of work. It catches a long C call."""
SLEEPS = "sleeps per command"
"""Calls of ``time.sleep``."""
MEMORY = "memory kept"
"""The mean size of all that nodes, clients and modules can reach."""
LEAK = "memory growth"
"""For each attribute, how far its smallest size late in the run exceeds its largest size early in it."""
GROWING = "growing collections"
"""The number of collections that grow throughout the run."""
DISK = "disk used"
"""The mean size of all files."""
OPEN_FILES = "open files"
"""The nodes' file descriptors."""
MEDIAN = "median latency"
"""Latencies count from when an operation was due."""
MEAN = "mean latency"
LAG = "replica lag"
"""The mean time since another replica applied the slot that this one needs next."""
GAP = "longest wait for a success"
RECOVERY = "wait after a fault"
"""The mean time from a fault's end to the next success."""
LOST = "operations lost"
"""The share that did not succeed."""

KILL = "a node is down"
RESTART = "a node restarts"
PAUSE = "a node pauses"
NODE_FAULTS = (KILL, RESTART, PAUSE)
CALLER_NOTICES = "connections break, and the caller notices"
LISTENER_NOTICES = "connections break, and the listener notices"
BOTH_NOTICE = "connections are reset"
NOBODY_NOTICES = "connections break unnoticed"
LATE_DATA = "data of replaced connections arrives late"
OUTAGE = "the network is down"
REBOOT = "a node restarts, and its old data arrives late"
TCP_FAULTS = (CALLER_NOTICES, OUTAGE, REBOOT, LISTENER_NOTICES, LATE_DATA, NOBODY_NOTICES, BOTH_NOTICE, *NODE_FAULTS)

CLUSTER = "Cluster"
SEPARATE_ROLES = "separate roles"
TCP = "TCP"

TEST_FAILED = "unit-test/failed"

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
    real_timeouts: bool = False
    """Use the revision's timeouts for real processes."""
    variation: int = 0
    """Above 0, it seeds a small change to the plan's faults."""


class CheckOrders(msgspec.Struct, frozen=True):
    """Try orders of messages, until one breaks a rule. The answer is ``Checked``."""

    first_seed: int
    runs: int
    store: str = ""
    parents: tuple[bytes, ...] = ()
    """If given, each run varies one of these plans, and none is generated."""


class CheckLibrary(msgspec.Struct, frozen=True):
    """Run a state machine on a ``Cluster`` or on TCP servers, with files in ``store``. The answer is ``Checked``."""

    over_tcp: bool
    fault: str
    """The last of the run's faults: one of ``NODE_FAULTS``, or of ``TCP_FAULTS``."""
    seed: int
    store: str


class CheckTour(msgspec.Struct, frozen=True):
    """Take a user's class through the library's calls and an operator's tasks. The answer is ``Checked``."""

    deployment: str
    """``CLUSTER``, ``SEPARATE_ROLES`` or ``TCP``."""
    is_large: bool
    snapshot_every: int
    seed: int = 0
    store: str = ""


class CheckTests(msgspec.Struct, frozen=True):
    """Run the tests in these files that pytest's expression ``marks`` selects. The answer is ``Checked``."""

    files: tuple[str, ...]
    marks: str
    store: str
    allowed_s: float
    """Once the tests have taken so much of the budget, no further one begins."""
    tree: str = ""
    """A folder to run them in, without the probes."""
    first: str = ""
    """The id of a test to begin with."""
    variables: tuple[tuple[str, str], ...] = ()
    """Added to the environment."""
    watched: tuple[str, ...] = ()
    """Files without probes. A test that enters a function of one has reached the change too."""


class FindBug(msgspec.Struct, frozen=True):
    """Run a planted bug until it has failed this rule, or else these checks. The answer is a tuple of those that it has not."""

    bug: str
    tries: int
    checks: tuple[str, ...] = ()
    rule: str = ""
    store: str = ""


class FindMistake(msgspec.Struct, frozen=True):
    """Search a ``Consensus`` until a rule breaks that begins with one of ``rules``. The answer is ``Checked``."""

    bug: str
    options: tuple[str, ...]
    """Those of `torture simulate` that choose the program."""
    rules: tuple[str, ...]
    tries: int
    seed: int = 0
    store: str = ""


class CheckFiles(msgspec.Struct, frozen=True):
    """Apply random operations to real files in ``store``. The answer is ``Checked``."""

    seed: int
    store: str


class CheckServer(msgspec.Struct, frozen=True):
    """Run the TCP server under a generated plan, from outside and in virtual time. The answer is ``Checked``."""

    seed: int
    store: str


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
    unstarted: list[FaultEvent]
    """The notes about operations that were due but never began."""


class Checked(msgspec.Struct, frozen=True):
    rule: str = ""
    """The first rule that the run broke."""
    sentence: str = ""
    plan: bytes = b""
    undecided: bool = False
    """A run on real processes had no verdict; ``sentence`` says why."""
    directory: str = ""
    observed: Observed | None = None
    runs: int = 1
    """0 if the revision is too old for the request."""
    tracer_s: float = 0.0
    """The processor time of a run in virtual time, whose processes are not children of the meter."""
    executed: tuple[frozenset[int], ...] = ()
    """If it has made several runs: the indexes of the probed lines that each has executed."""
    failed_test: str = ""
    is_cut_short: bool = False
    """Some tests did not fit into their time."""
    plans: tuple[bytes, ...] = ()
    """The plan of each run, if it was generated or varied in the simulator, and all have passed."""
    passed_tests: dict[str, bool] = {}
    """The id of each -> whether it has reached the change."""
    example: str = ""
    """The shrunk example, if the failed test is one of Hypothesis."""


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
    own_class: bool = False
    """Use a typed class, and mix reads and errors into the load. ``KeyValueStore`` bypasses most of the code for those."""
    labels: int = 0
    """The entries that this class holds before the load."""


class MeasureServer(msgspec.Struct, frozen=True):
    """Measure a plan on the TCP server, in virtual time. The answer is a ``Sample``."""

    plan: bytes
    store: str = ""


class Failed(msgspec.Struct, frozen=True):
    """The answer to a request that crashed or did not end."""

    rule: str
    sentence: str


AnyCheck = (
    Check | CheckOrders | CheckLibrary | CheckTour | CheckTests | CheckFiles | CheckServer | FindBug | FindMistake
)
Request = AnyCheck | Measure | MeasureLibrary | MeasureServer
