"""The search's constants. Parts choose from these few scales, and have no probabilities of their own."""

from typing import NamedTuple

from nemesis.plan import MILLISECOND, SECOND

# Probabilities.
RARELY = 0.12
SOMETIMES = 0.35
EVENLY = 0.5
USUALLY = 0.8


class Span(NamedTuple):
    """A range of durations, in multiples of the failover time or else of the shorter ``Dice.short_ns``."""

    lowest: float
    highest: float
    of_failover: bool = False


# With a failover time of one second, ``Dice.short_ns`` is 500 ms, so a ``FLASH`` lasts 2.5 to 50 ms.
FLASH = Span(0.005, 0.1)
BRIEF = Span(0.02, 0.4)
SHORT = Span(0.1, 0.5)
MEDIUM = Span(0.35, 1)
LONG = Span(1, 5)
HOP = Span(0.02, 0.04, of_failover=True)
SHORT_HEAD_START = Span(0.2, 0.3, of_failover=True)
HEAD_START = Span(0.25, 0.5, of_failover=True)
LONG_HEAD_START = Span(0.6, 0.75, of_failover=True)  # about the shortest election timeout
WITHIN_FAILOVER = Span(0.4, 1, of_failover=True)
BEYOND_FAILOVER = Span(1.15, 1.7, of_failover=True)
ANY_LENGTH = Span(0.2, 2, of_failover=True)
ANY_DELAY = Span(0.02, 3, of_failover=True)
LEASE = Span(2, 14, of_failover=True)

# Times.
ASSUMED_FAILOVER_NS = 500 * MILLISECOND
SHORTEST_FAILOVER_NS = 250 * MILLISECOND
LONGEST_SPAN_NS = 4 * SECOND  # or two failovers, if that is longer
SHORTEST_DELAY_NS = MILLISECOND // 5
LONGEST_HOP_NS = 20 * MILLISECOND
LONGEST_SLOWDOWN_NS = 80 * MILLISECOND  # of a message or a sync that must not cause a timeout
IN_FLIGHT_NS = 40 * MILLISECOND  # how long before a fault the requests start that it should catch in flight
QUIET_NS = (2 * SECOND, 8 * SECOND)
WARM_UP_NS = 400 * MILLISECOND
LONGEST_EXTENSION_NS = 180 * SECOND  # of a run, plus twice the system's longest failover
PATIENCE = 3  # how many failover times a fault waits for the event that ends it

# Parameters of faults.
AFFECTED_SHARE = (0.05, 0.6)
THROTTLED_RATE = (20, 400)
FAILED_OPERATIONS = (1, 1, 3, 0)  # 0: all
LONGEST_CLOCK_JUMP_NS = 10 * SECOND
CLOCK_RATE = (0.95, 1.05)  # leases are sound only while the drift is bounded
TERMINATION_GRACE_NS = 2 * SECOND  # the scheduler blocks until the exit, which prolongs other active faults

# The table. Each of its routes may cost a share of what all the scenarios have cost.
DOWN_NS = 10 * MILLISECOND
MOST_MISSES = 3  # of a call or a node, after which the table calls it unreached
SHARPNESS = 3  # the exponent by which its restarts shun power cuts that have ended runs
ROUTE_SHARE = 0.05  # if elections, or the races of a specification, need time too; otherwise as much as they
TABLE_EPISODE_NS = 450 * MILLISECOND  # at least
TABLE_EPISODE = 0.25  # how much one of its episodes counts towards the length of a run

# Messages about unsynced data.
LOG_FILES = 2  # those that are written most often
SENDS_BEFORE_CUT = (2, 4)
BATCHING_SYNC_NS = (8 * MILLISECOND, 25 * MILLISECOND)

# Load.
FULL_SURGE_NS = 2500 * MILLISECOND  # shows a system's periodic work, such as snapshots
SURGE_RATE = 250
SHORTEST_BACKLOG_NS = 400 * MILLISECOND
WRITES_TOGETHER = (3, 8, 8, 12)
PERIODS_IN_BACKLOG = 2.5
ONE_WRITER = {"clients": 1, "per_second": 500}
LIGHT_WRITES = {"clients": 2, "per_second": 30}
PATIENT_WRITES = {"clients": 24, "per_second": 30}  # enough clients to keep the rate while the answers are late
BUSY_WRITES = {"clients": 8, "per_second": 80}
CONTENDING_WRITES = {"clients": 8, "per_second": 150, "together": 3}
WAKE_HOLD_NS = MILLISECOND  # enough for a woken thread to take a lock and finish a step
LOST_REPLIES = 4  # in one episode
WAITING_READS = {"clients": 8, "per_second": 200, "reads": 1.0}  # at a node that is about to resume
PROBE_CLIENTS = 8
PROBE_REQUESTS = 8  # per ``Dice.short_ns``
BURST_REQUESTS = 25  # likewise, around an operator action, whose windows are a few messages long
LOWEST_PROBE_RATE = 20
PIPELINE_HOPS = 5  # a forwarded write takes four message delays
WRITES_PER_HOP = 2  # at each node
BURST_NS = 100 * MILLISECOND
BURST_CLIENTS = (16, 24, 24, 32, 80)
BURST_RATE = 25  # per client

# Closed loops.
RELIABLE = 0.6  # the share of its attempts in which a sufficient rung has the effect
LONGEST_STRIDE = 3  # in rungs
SWAMPED_SHARE = 0.2  # of a surge's operations that time out
MEASURABLE_OPERATIONS = 4
KEEPING_UP = 0.6  # the share of the due operations that are answered
PATIENT_WARM_UP_NS = 3 * SECOND  # if the system seems not to keep up
LOWEST_CAPACITY = 4
CAPACITY_GROWTH = 1.5
STEADY_SHARE = 0.4  # of the capacity, for the load outside surges

# Sizes and long faults.
TRIAL_BYTES = (250, 1000, 4000, 16_000)  # a little below the usual limits, to leave room for the rest of a request
SIZE_PRECISION = 1.05
SMALLEST_LARGE_VALUE = 32
BATCH_WRITES = (4, 24, 100, 300)
BATCH_BYTES = (128_000, 1_000_000)
SURGE_BYTES = (16_000, 256_000)  # of an ordinary surge with large values
LONG_SURGE_NS = 8 * SECOND  # from here on, values grow too, for the systems whose thresholds are in bytes
LONG_SURGE_BATCH = 32
LONG_SURGE_BYTES = 2_000_000
PAGE_SPANNING_BYTES = 5000
REPLACED_WRITES = 20  # a few for each key in use
REPLACING_WRITES = {"clients": 1, "per_second": 80}
MOST_SEVERED_BYTES = 300  # that a connection still carries before it breaks
SHORTEST_HOLD_NS = 8 * SECOND
NO_QUORUM_NS = 5500 * MILLISECOND  # outlasts the usual timeouts of requests
HOLD_FAILOVERS = 5
HOLD_DOUBLINGS = 3
HOLD_REQUESTS = 900  # in the shortest hold
LAG_STAGES = 4
LAGS_PER_STAGE = 2.2

# Strikes.
ALTERNATIVES = 10  # sites at which one strike waits
LATEST_OCCURRENCE = 30
ACCIDENTAL_REACH = 0.05
INTERRUPTED_STEPS = 3  # of a recovering node, and as many of its peers
LINES_SAMPLED = 12
LINES_PER_NODE = 4
SUCCESSIVE_LEADERS = (2, 4)
PROTOCOL_HOPS = (1, 7)  # message delays that a new leader gets before it is cut off
REPAIR_HOPS = (4, 10)  # message delays that a new leader gets to overwrite the log of its predecessor
REQUEST_HOPS = (0.5, 3)  # message delays that an operator action gets

# Cost, in client operations.
RESTART_COST = 40
BATCHED_COST = 0.5  # a write of a surge shares its messages and syncs with others
LOW_COST = 150
USUAL_COST = 300
VERY_HIGH_COST = 1500
BYTES_PER_OPERATION = 30_000
IDLE_NS_PER_OPERATION = 30 * MILLISECOND

# Runs and memory.
COMMON_EPISODES = 4  # a source line that this many episodes have reached is no longer recorded all the time
MOST_FAILED_TRIES = 3  # after which the search gives up on something that the system refuses
FIRST_EPISODES = 2  # of a scenario; they make its main test, without optional parts
MOST_REPAIRS = 4  # actions that are spent on a node whose membership is in doubt
PROMOTIONS = 2  # elections that a node gets to win, after a state transfer
MEASUREMENTS = 2  # runs of a campaign that measure the failover time
NODES_MEASURED = 3  # if the system does not name its leader
EXTRA_EPISODES = 8  # while no operation has succeeded during a fault
FIRST_RUN_EPISODES = 3  # each later run has twice as many as all before it, up to the usual number
SHORT_RUN_CALLS = 50_000  # for the episodes of an early run; about 15 s of processor time
SHORT_RUN_SHARE = 0.2  # of the campaign's calls so far, if that is more
STARTS_PER_RUN = 2  # or the calls of so many starts of the system, if that is more
YOUNG_CAMPAIGN_CALLS = 1_000_000  # after which its runs are no longer cut short
SLOW_START_CALLS = 3000  # of one node; etcd makes 1,200 and ZooKeeper 4,300, which take 3 s of processor time
EPISODES_IN_SHORT_RUNS = 400  # short runs try more settings; later ones are twice as long, which costs less
PAIR = 2  # the smallest cluster that has links
SMALLEST_CLUSTER = 3  # that tolerates a failure
EPISODES_BEFORE_SMALL_CLUSTERS = 40
FALSE_ELECTION_VOTES = -3  # for a log line that failed to mark a new leader
TIMES_KEPT = 15
MOST_SITES = 30_000  # per context
