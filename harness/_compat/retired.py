"""Constants, functions and methods kept for compatibility with earlier releases.

The harness itself no longer uses them.
"""

import inspect
from bisect import bisect_right
from collections import namedtuple
from collections.abc import Callable, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any, TypeVar

import click

from harness.api.listener import Listener
from harness.backends.isolation.private_files import boot_id, make_private
from harness.backends.maelstrom.backend import MaelstromBackend
from harness.checkers.histories.events import TYPES, FormatError
from harness.checkers.roster import Roster
from harness.checkers.transactions import uncommitted
from harness.checkers.transactions.dependencies import Dependencies
from harness.checkers.transactions.levels import LevelResults
from harness.checkers.transactions.witness import order_writes
from harness.clients.context import open_system
from harness.files import write_atomically
from harness.paxos.planning import with_options
from harness.paxos.strategies.elections import bare_quorum, force_election
from harness.record.figures import Figures
from harness.systems.system import System
from nemesis.backend_interface import Evidence
from nemesis.draws import Draw
from nemesis.faults import KINDS, Fault
from nemesis.faults.active_links import effect_names, evidence_of
from nemesis.faults.messages import Tally
from nemesis.plan import Plan
from paxos_impl.extensions.operator import ChangeRequest, Operator
from paxos_impl.parts import CORRECT
from paxos_impl.runtime.context import Context

ONLY_DIRTY = ("G1a", "G1b", "future-read")
ROUNDS = 30
LATE_COUNTER = "stale-counter"
LEASES = "leader leases"
READ_INDEX = "reads by read index"
MEMBERS = "members that are added and removed by decree"
AT_ONCE = "members that count before their decree is chosen"
Waiting = namedtuple("Waiting", "id about source waits_for")
WAITING = (
    Waiting("A14", "promise and vote in two files, crash in between", "etcd PR 13967", "a second state file"),
    Waiting("L06", "recovery replays the log over live state", "etcd PR 13967", "a store that keeps its state on disk"),
    Waiting("E12", "step-down timer coarser than the lease", "sofa-jraft PR 34", f"a planted version: {LEASES} exist"),
    Waiting("C08", "a restarted client uses its number again", "own", "faults that restart client processes"),
    Waiting("S01", "torn tail taken as a record", "etcd #14098, #5230", "records without a length"),
    Waiting("S12", "state file overwritten in place", "ROCm/spur PR 635", "a state file"),
    Waiting("M03", "several members swapped at once", "own", "a decree that swaps several members"),
    Waiting("M05", "members changed before the leader's first commit", "raft-dev 2015; baidu/braft #182", AT_ONCE),
    Waiting("M08", "weights changed at learners only", "an earlier Paxos", "weighted quorums"),
    Waiting("T02", "a killed process keeps a shared queue's lock", "measured", "a shared queue"),
    Waiting("T05", "unbounded buffer to a dead peer", "own", "buffers for each peer inside the agent"),
)
"""Known bugs that cannot be planted, because they need a feature which the built-in Paxos lacks."""
T = TypeVar("T")
MOST_SHAPES = 8
NOT_ROOT = ("unshare", "--user", "--map-user=1000", "--map-group=1000")
"""A command prefix that runs a program as an ordinary user.

It is kept for system files written before ``refuses_root`` existed.
"""
UNSUPPORTED = MaelstromBackend.unsupported_kinds()
EFFECTS = tuple(effect_names())
_ON_MESSAGES = {kind.name: kind.on_messages for kind in KINDS.values() if kind.on_messages is not None}
STAGES = tuple(sorted(_ON_MESSAGES, key=lambda name: _ON_MESSAGES[name].stage))
"""Kinds of link fault, in the order in which they act on one link."""
STAYS_BROKEN = frozenset({"kill", "power", "pause", "partition"})
"""Fault kinds that always disable their target nodes; see ``Steps.disables``."""
RULE_METHODS = {
    place: tuple(
        name for name, method in inspect.getmembers(part, inspect.isfunction) if method.__doc__ and name[0] != "_"
    )
    for place, part in vars(CORRECT).items()
}
LONGEST_LOG = 4 << 20


def stand_up(plan: Plan, draw: Draw, stands: str, quorum: Sequence[str], trigger: str, after_ns: int) -> list[Fault]:
    return force_election(plan, draw, stands, quorum, trigger, after_ns)


def just_enough(plan: Plan, draw: Draw, stands: str, without: Sequence[str]) -> list[str]:
    return bare_quorum(plan, draw, stands, without)


def opened(plan_text: bytes) -> tuple[Plan, System]:
    return open_system(plan_text)[:2]


def has_legal_order(found: Dependencies, kinds: int) -> bool:
    """Whether a serial order was found that respects these kinds of edges."""
    return not found.unsuitable and order_writes(found, kinds) is True


def deployment_for(reads: str | None, deployment: str | None) -> str | None:
    """Return the requested deployment, or the one that the read mode ``reads`` requires."""
    if reads in (None, "log"):
        return deployment
    if deployment == "classic":
        raise click.UsageError(
            f"--reads {reads} needs --deployment collapsed, because a separate proposer has no state to read"
        )
    return "collapsed"


def note_changes(plan: Plan) -> None:
    """Print a note if a file of planted bugs has changed since the plan was made."""
    with_options(plan, {}, Listener().note)


def checked_type(type_: str, path: Path | str, line: int) -> str:
    if type_ not in TYPES:
        raise FormatError(path, line, f"unknown type {type_!r}; expected one of {', '.join(TYPES)}")
    return type_


@property  # type: ignore[misc]
def learner_majority(self: Roster) -> int:
    return len(self.learners) // 2 + 1


def next_deadline_ns(self: Context) -> int | None:
    return min(self.timers.values()) if self.timers else None


def evidence(self: Tally, kind: str) -> Evidence:
    return evidence_of(kind, self)


def want(self: Operator, wish: ChangeRequest, now_ns: int) -> None:
    self.request(wish, now_ns)


def have_own_scratch(scratch: Path, folder: Path) -> None:
    """The old signature of ``make_private``. Raises OSError."""
    make_private(scratch, [folder], boot_id(0, scratch.name, 0), isolated=False)


def breaks_read_uncommitted(judgement: LevelResults) -> object:
    return uncommitted.violation(judgement.found)


def write_whole(path: Path, text: str) -> None:
    write_atomically(path, text.encode())


def write_kill_matrix_page(matrix: Any, path: Path) -> Path:
    from harness.devtools.kill_matrix.page import kill_matrix_html
    from reports.pages.templating import write_page

    write_page(path, kill_matrix_html(matrix))
    return path


Slowdown = Callable[[Figures], Figures]


def recoveries(spans: Sequence[tuple[int, int]], successes: Sequence[int], until_ns: int) -> tuple[list[int], int]:
    """Returns the recovery times, and the number of faults without a recovery. ``successes`` must be sorted."""
    recoveries = []
    never = 0
    for begin_ns, end_ns in spans:
        first = bisect_right(successes, begin_ns)
        after = bisect_right(successes, end_ns)
        if after == len(successes) or successes[after] > until_ns:
            never += 1
            continue
        last_before_ns = successes[first - 1] if first else 0
        times = [last_before_ns, *successes[first : after + 1]]
        recoveries.append(max(later - earlier for earlier, later in pairwise(times)))
    return recoveries, never


def randomised_ns(self: Any, lowest_ns: int) -> int:
    """``Component.randomised_ns``: uniform in [lowest, 2 × lowest)."""
    return lowest_ns + int(self.context.draw() * lowest_ns)


slow_links = property(lambda gate: getattr(gate.admits, "__self__", None))
"""``Gate.slow_links``. It is None while the links are not watched."""
