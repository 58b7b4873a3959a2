"""One recorded run, read once and arranged for the checkers.

* Events of the history are paired into ``Call`` records. If something cannot be paired, the record is wrong, not the
  tested system.
* The logs of all learners and incarnations are merged into one ``log``: slot -> the value learned first.
* ``problems`` lists, by part of the record, what is missing or contradicts itself. A checker that needs such a part
  still checks what is there, but its violations count as INCONCLUSIVE (see ``conclude``).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from itertools import islice
from typing import Any, Literal, TypeVar, get_args

import msgspec

from harness.checkers.model import EFFECTS, KNOWN, LOCAL_READ, KeyValueModel, Outcome, shown
from harness.checkers.roster import Roster, roster_of
from harness.plugins.registry import plugin_for
from harness.record.log_lines import Logs
from harness.record.results import CheckResult, Coverage, Verdict, Violation
from harness.record.rows import NO_NODE, AgentEvent, Ballot, Command, FaultEvent, Operation, RecordedRun, client_name
from nemesis.plan import Plan

Part = Literal["end", "history", "decided", "trace", "faults"]
NOT_APPLIED = "past it"
"""The skip reason in a slot that no learner applied: the client's session has already executed this command or a later
one."""
_LAST_NOTES = ("network", "simulated")
SEEN = "violation"
"""The kind of the note that records a violation which the simulator detected,
but which the recorded rows do not show."""
Value = tuple[Command, ...]
Rows = TypeVar("Rows")
Learner = tuple[str, int]
"""(agent name, incarnation)"""

OperationName = tuple[int, int]
"""(process, seq) of an operation, (client, seq) of its command."""

MAX_VIOLATIONS = 20
"""The maximum number of violations that a checker lists. Its stats have the full count."""


class Call(msgspec.Struct, gc=False):
    """One operation of a client: its invocation together with its completion."""

    index: int
    """Position of the invocation in the history."""
    process: int
    seq: int
    f: str
    key: str
    value: Any
    """The argument."""
    call_ns: int
    intended_ns: int
    type: Literal["ok", "fail", "info"] = "info"
    """``info`` also when no completion was recorded."""
    ret_ns: int | None = None
    result: Any = None
    """The value of the completion."""
    applied: bool | None = None
    seen: Any = None
    node: int = NO_NODE
    error: str | None = None

    @property
    def name(self) -> str:
        return f"{self.f} {self.key} (client {client_name(self.process)}, operation {self.seq})"

    def as_dict(self) -> dict[str, Any]:
        value = self.result if self.f == "read" and self.type == "ok" else self.value
        names = ("index", "process", "seq", "f", "key", "value", "type", "call_ns", "ret_ns", "applied", "seen")
        return {name: getattr(self, name) for name in names} | {"value": value}


class Chosen(msgspec.Struct, frozen=True, gc=False):
    """The value chosen for a slot, and the first learner that learned it."""

    value: Value
    learner: Learner
    time_ns: int
    ballot: Ballot | None


class Entry(msgspec.Struct, frozen=True, gc=False):
    """A command at its position in the agreed log, with everything that is known about it."""

    slot: int
    place: int
    """The command's position within the slot's value."""
    command: Command
    operation: OperationName
    chosen: Chosen
    call: Call | None
    """The client operation that sent the command, or None if no client requested it."""
    applied: tuple[Learner, AgentEvent] | None
    """The first learner that applied the slot, with its ``applied`` row. None if no learner applied it."""
    skip: str | None
    """Why that learner's client-session table skipped the command (as a duplicate, say). None if it was executed."""


class Replay(msgspec.Struct, frozen=True):
    """The results of replaying the agreed log on the model."""

    outcomes: list[Outcome | None]
    """The result that each of ``Case.executions`` must give; None for a command that is not a client's operation."""
    local: dict[int, Any]
    """The expected result of each local read,
    by call index: the key's value after the slot that the read's reply names."""
    again: dict[int, list[Outcome]] = {}
    """For each retried read, by call index: its results at the other log positions where it was chosen."""


class Case:
    """The record of a run, as checkers use it.

    Each part is loaded on first use, and loading adds its defects to ``problems``. So use a part before you look up
    its problems. Only the built-in Paxos records agents (its nodes) and an agreed log.
    """

    def __init__(self, run: RecordedRun, plan: Plan) -> None:
        self.run = run
        self.plan = plan
        self.roster: Roster = roster_of(plan.cluster)
        self.problems: dict[Part, list[str]] = {part: [] for part in get_args(Part)}

    def _read(self, part: Part, read: Callable[[], Rows]) -> Rows:
        """Read a part of the record, and add its damaged blocks to ``problems``."""
        already = len(self.run.torn)
        rows = read()
        self.problems[part].extend(
            f"{torn.path}: a block at byte {torn.offset} does not match its checksum; {torn.lost_bytes} "
            "bytes from there on were skipped"
            for torn in self.run.torn[already:]
            if torn.damaged
        )
        return rows

    def notes(self, kind: str) -> list[FaultEvent]:
        """The rows of this kind that belong to no fault of the plan."""
        return [row for row in self.faults if row.kind == kind and not row.is_planned]

    # Information that only simulated runs record.

    @cached_property
    def deterministic(self) -> bool:
        """Whether the record comes intact from the simulator,
        so that any inconsistency is a bug in the tested system."""
        if not self.notes("simulated"):
            return False
        assert self.operations is not None  # reading them reveals whether their files are intact
        return not self.run.torn

    @cached_property
    def clients(self) -> Mapping[int, int]:
        """Process number -> client, if that is known; otherwise ``roster.client_of`` derives it."""
        return next((dict(row.evidence["clients"]) for row in self.notes("simulated")), {})

    # The history.

    @cached_property
    def operations(self) -> list[Operation]:
        already = len(self.run.torn)
        rows = self._read("history", self.run.history)
        # A client may leave a torn block only if the run was aborted.
        self.problems["history"].extend(
            f"{torn.path}: the last block is incomplete although the run finished; {torn.lost_bytes} bytes were skipped"
            for torn in self.run.torn[already:]
            if not torn.damaged and self.faults and not self.problems["end"]
        )
        return rows

    @cached_property
    def calls(self) -> list[Call]:
        """Operations of clients in the order of their invocations."""
        return list(self.call_of.values())

    @cached_property
    def call_of(self) -> dict[OperationName, Call]:
        """(process, seq) -> its call, in the order of their invocations."""
        calls, problems = pair(self.operations)
        self.problems["history"].extend(problems)
        return calls

    @cached_property
    def acknowledged(self) -> dict[int, Call]:
        """The acknowledged operations that changed the store, by index.
        This excludes a compare-and-set that did not match."""
        return {
            call.index: call
            for call in self.calls
            if call.type == "ok" and call.f in EFFECTS and (call.f != "cas" or call.applied is not False)
        }

    @cached_property
    def local_reads(self) -> list[Call]:
        """Successful local reads whose reply names the slot that they read at, in the order of their invocations."""
        reads = (call for call in self.calls if call.f == LOCAL_READ and call.type == "ok")
        return [read for read in reads if isinstance(read.seen, int)]

    # The agents.

    @cached_property
    def decided(self) -> dict[Learner, list[AgentEvent]]:
        rows = self._read("decided", lambda: self.run.agent_events("decided"))
        problems = self.problems["decided"]
        learners = self.roster.learner_names
        logged = {name for name, _ in rows}
        problems += [f"decided/: there is no log of learner {name}" for name in learners if name not in logged]
        for (name, incarnation), events in rows.items():
            if name in learners and not any(row.kind == "started" or _refused_to_start(row) for row in events):
                problems.append(f"decided/{name}.{incarnation}.rows: no `started` row, so its first slot is unknown")
        return rows

    @cached_property
    def trace(self) -> dict[Learner, list[AgentEvent]]:
        rows = self._read("trace", lambda: self.run.agent_events("trace"))
        problems = self.problems["trace"]
        traced = {name for name, _ in rows}
        for (name, incarnation), events in rows.items():
            if events and events[-1].kind == "bounded":
                problems.append(f"trace/{name}.{incarnation}.rows: truncated at the limit of {events[-1].extra} rows")
        names = (self.roster.names[agent] for agent in sorted(self.roster.voters | self.roster.proposers))
        problems += [f"trace/: there is no trace of {name}" for name in names if name not in traced]
        return rows

    @cached_property
    def faults(self) -> list[FaultEvent]:
        rows = self._read("faults", self.run.faults)
        notes = [row for row in rows if not row.is_planned]
        errors = [row.evidence.get("error") for row in notes if row.kind in ("error", "cut_short")]
        finished = self.run.in_memory or any(row.kind in _LAST_NOTES for row in notes)
        if not errors and not finished:
            errors = ["the harness was killed, could not write its record, or is still running"]
        self.problems["end"] += [f"the run did not finish: {error}" for error in errors]
        return rows

    # The agreed log.

    @cached_property
    def log(self) -> dict[int, Chosen]:
        """Slot -> the value learned first (by the clock), over all learners and incarnations."""
        log: dict[int, Chosen] = {}
        for learner, rows in self.decided.items():
            for row in rows:
                if row.value is None or row.kind not in ("chosen", "applied"):
                    continue
                known = log.get(row.slot)
                if known is None or row.time_ns < known.time_ns:
                    log[row.slot] = Chosen(row.value, learner, row.time_ns, row.ballot)
        return dict(sorted(log.items()))

    @cached_property
    def applied_rows(self) -> dict[int, list[tuple[Learner, AgentEvent]]]:
        """Slot -> the learners that applied it, with their rows."""
        applied: dict[int, list[tuple[Learner, AgentEvent]]] = {}
        for learner, rows in self.decided.items():
            for row in rows:
                if row.kind == "applied":
                    applied.setdefault(row.slot, []).append((learner, row))
        return applied

    def look_for_holes(self) -> None:
        """Add the slots that are in no learner's log to the problems of the record."""
        _ = self.holes

    @cached_property
    def holes(self) -> list[int]:
        """Up to 10 gaps in the merged log. A gap means an incomplete record or, in the simulator, an undecided slot."""
        missing = list(islice((slot for slot in range(1, max(self.log, default=0)) if slot not in self.log), 10))
        if missing and not self.deterministic:
            self.problems["decided"].append(
                f"decided/: no node's log contains slot {missing[0]}, although slot {max(self.log)} was decided"
            )
        return missing

    @cached_property
    def entries(self) -> list[Entry]:
        """The agreed log as a list of commands, in order.

        The first learner that applied a slot reports which commands it skipped. If no learner applied it (at the very
        end), a command counts as skipped if its session has already executed that command or a later one.
        """
        entries: list[Entry] = []
        # Client -> the highest number of its executed commands. Rarely needed.
        last_executed: dict[int, int] | None = None
        call_of = self.call_of
        applied_rows = self.applied_rows
        for slot, chosen in self.log.items():
            rows = applied_rows.get(slot)
            first = rows[0] if rows else None
            if first is None and last_executed is None:
                last_executed = dict(sorted(entry.operation for entry in entries if entry.skip is None))
            skips = _NOTHING_SKIPPED if first is None else skipped(first[1])
            for position, command in enumerate(chosen.value):
                operation = client, seq = command.client, command.seq
                skip = skips.get(position) if skips else None
                if last_executed is not None and skip is None:
                    last = last_executed.get(client, -1)
                    if first is None and seq <= last:
                        skip = NOT_APPLIED
                    last_executed[client] = max(seq, last)
                entries.append(Entry(slot, position, command, operation, chosen, call_of.get(operation), first, skip))
        return entries

    @cached_property
    def executions(self) -> list[Entry]:
        """The entries that were executed, and not skipped by the client-session table."""
        return [entry for entry in self.entries if entry.skip is None]

    @cached_property
    def execution_of(self) -> dict[int, Entry]:
        """The log entry that first executed each call, by call index."""
        return {entry.call.index: entry for entry in reversed(self.executions) if entry.call is not None}

    @cached_property
    def excused(self) -> frozenset[int]:
        """Indexes of the calls whose wrong results are fully explained by an entry that a fault corrupted."""
        excused_calls = plugin_for(self.plan).excused_calls
        return frozenset(excused_calls(self) if excused_calls else ())

    @cached_property
    def replay(self) -> Replay:
        """The agreed log, replayed once for all checkers."""
        model = KeyValueModel()
        replay = Replay([], {})
        waiting = sorted(self.local_reads, key=lambda call: call.seen, reverse=True)
        for entry in self.entries:
            repeated = entry.skip == "duplicate" and entry.command.f == "read" and entry.call is not None
            if entry.skip is not None and not repeated:
                continue
            while waiting and waiting[-1].seen < entry.slot:
                read = waiting.pop()
                replay.local[read.index] = model.state.get(read.key)
            command = entry.command
            known = command.f in KNOWN
            outcome = model.step(command.f, command.key, command.value, command.expected) if known else None
            if not repeated:
                replay.outcomes.append(outcome)
            elif entry.call is not None and outcome is not None:
                replay.again.setdefault(entry.call.index, []).append(outcome)
        replay.local.update((read.index, model.state.get(read.key)) for read in waiting)
        return replay

    # Times.

    @cached_property
    def started_ns(self) -> int:
        """Time 0 of the run on the record's clock: the start of the load if recorded,
        or else the earliest timestamp."""
        if self._load_began_ns is None:
            return min((rows[0].time_ns for rows in self._timed_parts()), default=0)
        return min([self._load_began_ns, *(row.time_ns for row in self.operations[:1])])

    @cached_property
    def _load_began_ns(self) -> int | None:
        return next((int(row.evidence["began_ns"]) for row in self.notes("load")), None)

    @cached_property
    def logs(self) -> Logs:
        """The nodes' log lines, with times since ``started_ns``."""
        return Logs(self.run.directory, (self._load_began_ns or self.started_ns) - self.started_ns)

    @cached_property
    def ended_ns(self) -> int:
        return max((rows[-1].time_ns for rows in self._timed_parts()), default=0)

    def _timed_parts(self) -> list[Sequence[Any]]:
        """The parts of the record that have rows, each in the order of time."""
        parts: list[Sequence[Any]] = [self.operations, self.faults, *self.decided.values()]
        return [rows for rows in parts if rows]

    @cached_property
    def healed_ns(self) -> int | None:
        """When the final heal was done; None if it is not recorded."""
        return next((row.time_ns for row in reversed(self.notes("heal"))), None)

    @cached_property
    def positions_before_cut(self) -> dict[str, int]:
        """The last slot that each learner had applied when the final power cut began.
        Empty if there was no such cut."""
        if self.final_cut is None:
            return {}
        begin_ns, _ = self.final_cut
        last: dict[str, tuple[int, int]] = {}
        for (name, incarnation), rows in self.decided.items():
            if name not in self.roster.learner_names or incarnation < last.get(name, (-1, 0))[0]:
                continue
            for row in rows:
                if row.time_ns >= begin_ns:
                    break
                if row.kind in ("applied", "installed"):
                    last[name] = (incarnation, row.slot)
                elif row.kind == "started" and isinstance(row.extra, dict):
                    last[name] = (incarnation, int(row.extra.get("commit", 0)))
        return {name: slot for name, (_, slot) in last.items()}

    @cached_property
    def compacted_before_cut(self) -> dict[str, int]:
        """Agent -> the slot up to which it had compacted its log when the final power cut began;
        empty if there was none."""
        if self.final_cut is None:
            return {}
        begin_ns, _ = self.final_cut
        compacted: dict[str, int] = {}
        for (name, _), rows in sorted(self.trace.items()):  # a later incarnation replaces an earlier one
            before_cut = (row for row in rows if row.time_ns < begin_ns)
            slots = [row.slot for row in before_cut if row.kind in ("recovered", "restored", "cut")]
            if slots:
                compacted[name] = max(slots)
        return compacted

    @cached_property
    def final_cut(self) -> tuple[int, int] | None:
        """When the final power loss on all nodes began and ended."""
        begins = [row.time_ns for row in self.notes("power") if row.edge == "begin"]
        ends = [row.time_ns for row in self.notes("power") if row.edge == "end"]
        return (begins[0], ends[-1]) if begins and ends else None


def skipped(row: AgentEvent) -> Mapping[int, str]:
    """The reason for each command that an ``applied`` row reports as skipped,
    keyed by its position in the slot's value."""
    if not row.extra or not row.extra[1]:
        return _NOTHING_SKIPPED
    return {int(position): str(reason) for position, reason in row.extra[1]}


_NOTHING_SKIPPED: Mapping[int, str] = {}


def pair(operations: Sequence[Operation]) -> tuple[dict[OperationName, Call], list[str]]:
    """Pair events into calls. Returns (process, seq) -> call, in order of invocation, and the problems found."""
    calls: dict[OperationName, Call] = {}
    # `in_flight` holds each process's latest open invocation. `overtaken` holds older invocations that are still open.
    in_flight: dict[int, Call] = {}
    overtaken: dict[OperationName, Call] = {}
    problems: list[str] = []
    for index, op in enumerate(operations):
        process = op.process
        seq = op.seq
        if op.type == "invoke":
            call = Call(index, process, seq, op.f, op.key, op.value, op.time_ns, op.intended_ns or op.time_ns)
            if calls.setdefault((process, seq), call) is not call:
                problems.append(f"history: {_operation_name(op)} is invoked twice")
                continue
            if process in in_flight:
                other = in_flight[process]
                overtaken[process, other.seq] = other
                problems.append(
                    f"history: client {client_name(process)} invokes operation {seq} while {other.seq} is in flight"
                )
            in_flight[process] = call
            continue
        opened = in_flight.pop(process, None)
        if opened is None or opened.seq != seq:
            if opened is not None:
                overtaken[process, opened.seq] = opened
            opened = overtaken.pop((process, seq), None)
            if opened is None:
                problems.append(f"history: {_operation_name(op)} completes but was not in flight")
                continue
        if op.time_ns < opened.call_ns:
            problems.append(f"history: {_operation_name(op)} completes before its invocation")
        opened.type = op.type
        opened.result = op.value
        opened.applied = op.applied
        opened.seen = op.seen
        opened.node = op.node
        opened.error = op.error
        if op.type != "info":
            opened.ret_ns = op.time_ns
    return calls, problems[:MAX_VIOLATIONS]


def _operation_name(op: Operation) -> str:
    return f"operation {op.seq} of client {client_name(op.process)}"


def rule_of_problem(part: str, problem: str) -> str:
    """The rule that a problem in a complete record breaks. A reused seq, for example, is the client session's bug."""
    return "client/seq-reused" if problem.endswith("is invoked twice") else f"record/{part}"


def conclude(
    name: str,
    about: str,
    case: Case,
    needs: Iterable[Part],
    violations: list[Violation],
    summary: str,
    stats: dict[str, Any] | None = None,
    coverage: Coverage | None = None,
) -> CheckResult:
    """FAIL if there are violations, but INCONCLUSIVE if a part of the record that the checker needs has problems."""
    problems = [problem for part in needs for problem in case.problems[part]]
    stats = dict(stats or {})
    if violations:
        stats["violations"] = len(violations)
    kept = tuple(violations[:MAX_VIOLATIONS])
    if problems:
        text = f"the record is incomplete ({problems[0]})"
        if violations:
            text += f"; the recorded part would be a violation: {violations[0].sentence}"
        stats["suspicions"] = [violation.rule for violation in kept]
        return CheckResult(name, Verdict.INCONCLUSIVE, text, (), stats, about, coverage=coverage)
    if violations:
        return CheckResult(name, Verdict.FAIL, violations[0].sentence, kept, stats, about, coverage=coverage)
    return CheckResult(name, Verdict.PASS, summary, (), stats, about, coverage=coverage)


def brief(value: Any) -> str:
    """A slot's value in a few words: its commands, or a no-op."""
    if value is None:
        return "nothing"
    if not value:
        return "a no-op"
    words = [_command(item) for item in value[:2]]
    more = f" and {len(value) - 2} more" if len(value) > 2 else ""
    return ", ".join(words) + more


def _command(command: Any) -> str:
    """Format a command, recorded or live, which has the fields (process, seq, session, f, key, value, expected)."""
    parts = msgspec.to_builtins(command)
    if not isinstance(parts, (list, tuple)) or len(parts) < 6:
        return repr(command)
    process, seq, _, f, key, value = parts[:6]
    what = "" if value is None else f" {shown(value)}"
    request = f"{f} {key}" if key else f
    return f"{request}{what} (client {client_name(process)}, operation {seq})"


def _refused_to_start(row: AgentEvent) -> bool:
    """Whether the agent stopped with an error while reading its log. A missing ``started`` row is then expected."""
    return row.kind == "stopped" and isinstance(row.extra, dict) and "error" in row.extra
