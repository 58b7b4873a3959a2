"""Registers and sets at a level below linearizability. docs/reference/consistency.md defines the levels.

A *session* is a stretch of one client's operations over one connection. The *final reads* are those for which the
system has had time to converge.

Rules
-----
* consistency/garbage-read: a read returns only values that were written, by writes that did not fail.
* consistency/future-read: no read returns the value of a write that comes after it.
* consistency/stale-read (read-after-write): a read reflects every write that ended before it began.
* consistency/read-your-writes, consistency/monotonic-reads (sequential, session): a client never reads an older state
  than it has written or read before.
* consistency/causality (sequential, session): a read that sees an add also sees what the adding client had
  added or read.
* consistency/lost-update (sequential): no two compare-and-sets replace the same write.
* consistency/no-order (sequential, session): an order of the writes explains the results of all clients.
* consistency/lost-write, consistency/not-converged: the final reads reflect the acknowledged writes, and agree.
"""

import math
from typing import Any, NamedTuple

from msgspec.structs import replace

from harness.checkers.consistency.register_orders import OutOfSteps, RegisterOrders
from harness.checkers.consistency.registers import RegisterHistory
from harness.checkers.consistency.sets import SetHistory
from harness.checkers.consistency_levels import EVENTUAL, MODELS, READ_AFTER_WRITE, SEQUENTIAL, SESSION, WEAKER
from harness.checkers.linearizability.history import NEVER, UNKNOWN, History, Op, by_key
from harness.checkers.linearizability.models import CasRegister, Model, SetModel
from harness.checkers.linearizability.models.invariant import RuleViolation
from harness.checkers.linearizability.own.adapter import Adapter
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.search import search
from harness.workloads.answers import comparable

NAME = "consistency"
ABOUT = "The results satisfy the declared consistency level, and the final reads have converged."
HINT_STEPS = 300_000
HINT_OPERATIONS = 200_000
"""Limits of the search for weaker levels that a failing history satisfies."""


class _Session(NamedTuple):
    client: Any
    number: int
    """How many sessions the client had before."""


def check_consistency(history: History, model: Model, level: str, steps: int) -> Result:
    """Check each key alone. ``steps`` bounds the work on each."""
    undecided = None
    final_reads = 0
    unsettled_keys = 0
    session_of = _sessions_by_op(history)
    for key, unordered in by_key(history.ops).items():
        ops = sorted(unordered, key=lambda op: op.call)
        final = _final_reads(ops, history, level)
        final_reads += len(final)
        if len({comparable(read.result) for read in final}) > 1:
            unsettled_keys += 1
        sessions = _sessions(ops, session_of)
        try:
            if isinstance(model, SetModel):
                _check_set(SetHistory(ops, sessions, model.init), final, level)
            else:
                _check_register(ops, sessions, final, model.init, level, steps)
        except RuleViolation as violation:
            sentence = f"{anomaly(violation.rule)}: {violation.why}, so the history is not {_title(level)}"
            return Result(False, sentence, NAME, violation.rule, key, violation.ops)
        except OutOfSteps:
            why = "the search used up its budget; write each value only once, or raise --steps"
            undecided = Result(None, f"cannot decide whether key {key} is {_title(level)}: {why}", NAME, "budget", key)
    if level == EVENTUAL and not final_reads and not _ended_before_final_reads(history):
        return Result(None, "no read began after the last write, so convergence was not checked", NAME)
    agree = f", and {final_reads:,} final reads have converged" if final_reads else ""
    if unsettled_keys:
        agree = f"; the final reads of {unsettled_keys:,} keys differ, which writes with an unknown outcome may explain"
    return undecided or Result(True, f"{len(history.ops):,} operations are {_title(level)}{agree}", NAME)


_ANOMALIES = {
    "read-your-writes": "Missed own write",
    "monotonic-reads": "Non-monotonic read",
    "causality": "Causality violation",
    "no-order": "Divergence",
    "not-converged": "Divergence",
}


def anomaly(rule: str) -> str:
    return _ANOMALIES.get(rule, rule.replace("-", " ").capitalize())


def _title(level: str) -> str:
    return {SEQUENTIAL: "sequentially", EVENTUAL: "eventually"}.get(level, level) + " consistent"


def _sessions_by_op(history: History) -> dict[int, _Session]:
    """Map ``id(op)`` to its session. That ends after an unknown outcome, or after a failure if clients reconnect."""
    disconnects = history.failed if history.reconnects else []
    disconnect_ids = set(map(id, disconnects))
    ops = sorted([*history.ops, *disconnects], key=lambda op: (op.call, op.index))
    clients = {op.process for op in ops}
    current = {client: _Session(client, number=0) for client in clients}
    session_of = {}
    for op in ops:
        session = session_of[id(op)] = current[op.process]
        if op.pending or id(op) in disconnect_ids:
            current[op.process] = _Session(session.client, session.number + 1)
    return session_of


def _ended_before_final_reads(history: History) -> bool:
    return history.final_from == NEVER


def _without_final_reads(history: History) -> History:
    """The same operations, none of which counts as a final read."""
    return replace(history, final_from=NEVER)


def _final_reads(ops: list[Op], history: History, level: str) -> list[Op]:
    """A run records when its final reads began, but a file from another tool does not."""
    reads = [op for op in ops if op.f == "read" and op.result is not UNKNOWN]
    if history.final_from is not None:
        return [read for read in reads if read.call >= history.final_from]
    if level != EVENTUAL:
        return []
    # This level would otherwise check next to nothing. So take each client's last read, if it follows all writes.
    writes_ended = max((op.ret for op in ops if op.f != "read" and not op.pending), default=-math.inf)
    last_read_by_client = {read.process: read for read in reads}
    return [read for read in last_read_by_client.values() if read.call > writes_ended]


def _sessions(ops: list[Op], session_of: dict[int, _Session]) -> list[list[int]]:
    """Each session as a list of positions in ``ops``."""
    positions: dict[_Session, list[int]] = {}
    for position, op in enumerate(ops):
        positions.setdefault(session_of[id(op)], []).append(position)
    return list(positions.values())


def _check_set(history: SetHistory, final: list[Op], level: str) -> None:
    history.check_reads(fresh=level == READ_AFTER_WRITE)
    history.check_converged(final)
    if level == SEQUENTIAL:
        history.check_sequential()
    elif level == SESSION:
        history.check_sessions()


def _check_register(
    ops: list[Op], sessions: list[list[int]], final: list[Op], init: Any, level: str, steps: int
) -> None:
    """If ``init`` is UNKNOWN, the register is legal if any initial value makes it so."""
    sessions = sessions + _ending_in_final_read(ops, sessions, final)
    candidates = _initial_values(ops) if init is UNKNOWN else [init]
    first_violation: RuleViolation | None = None
    for candidate in candidates:
        try:
            register = RegisterHistory(ops, candidate)
            register.check_reads(fresh=level == READ_AFTER_WRITE)
            if final:
                register.check_converged(final)
            if level in (SEQUENTIAL, SESSION):
                _check_order(register, sessions, level, steps)
        except RuleViolation as violation:
            first_violation = first_violation or violation
        else:
            return
    assert first_violation is not None
    raise first_violation


def _ending_in_final_read(ops: list[Op], sessions: list[list[int]], final: list[Op]) -> list[list[int]]:
    """Copies of the sessions that end in a final read; none if the final reads disagree.

    Every client would now read the agreed value, so it must not be one that any client has seen replaced.
    """
    if len({read.result for read in final}) != 1:  # compare exactly: in a register, the order of a list matters
        return []
    final_read = final[0]
    final_position = ops.index(final_read)
    copies = []
    for session in sessions:
        before = [position for position in session if ops[position].ret < final_read.call]
        copies.append([*before, final_position])
    return copies


def _initial_values(ops: list[Op]) -> list[Any]:
    """The candidates for an unknown initial value: each value that was seen, and UNKNOWN for one that nobody saw."""
    read_or_expected = []
    found_instead = []
    for op in ops:
        if op.f == "read":
            read_or_expected.append(op.result)
        elif op.f == "cas":
            expected, _ = op.value
            read_or_expected.append(expected)
            applied, found = (True, None) if op.result is UNKNOWN else op.result
            if not applied:
                found_instead.append(found)
    return list(dict.fromkeys([*read_or_expected, *found_instead, UNKNOWN]))


def _check_order(register: RegisterHistory, sessions: list[list[int]], level: str, steps: int) -> None:
    # Repeated values make the search for sources expensive. Linearizability implies both levels, so try it first.
    if register.is_ambiguous() and search(register.ops, CasRegister(register.init), steps=steps // 4).legal:
        return
    orders = RegisterOrders(register, sessions, steps)
    if level == SEQUENTIAL:
        orders.check_sequential()
    else:
        orders.check_sessions()


def weaker_levels(history: History, model: Model) -> dict[str, Any]:
    """For the details of a violation: a sentence that names the weaker levels that the history satisfies."""
    levels = WEAKER[model.consistency]
    has_levels = model.name in MODELS and not isinstance(model, Adapter)  # a user's model may have any name
    if not has_levels or not levels or len(history.ops) > HINT_OPERATIONS:
        return {}
    legal = _legal_by_level(history, model, levels)
    satisfied = [level for level in levels if legal[level]]
    if satisfied:
        return {"weaker_levels": f"the history satisfies {', '.join(satisfied)}"}
    if history.final_from is not None:
        legal = _legal_by_level(_without_final_reads(history), model, levels)
        # Without the final reads, `eventual` promises too little to be worth naming.
        satisfied = [level for level in levels if legal[level] and level != EVENTUAL]
        if satisfied:
            return {"weaker_levels": f"apart from its final reads, the history satisfies {', '.join(satisfied)}"}
    undecided = ", ".join(level for level in levels if legal[level] is None)
    sentence = "the history satisfies none"
    if undecided:
        sentence += f"; undecided: {undecided}"
    return {"weaker_levels": sentence}


def _legal_by_level(history: History, model: Model, levels: tuple[str, ...]) -> dict[str, bool | None]:
    """None means undecided."""
    return {level: check_consistency(history, model, level, HINT_STEPS).legal for level in levels}
