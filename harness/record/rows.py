"""The record of a run: client operations, decisions, traces, and the faults that took effect.

Rules
-----
* Recording never checks. A run writes its record as it goes; checkers and reports work from the run directory alone.
* Each file has one writer and consists of *blocks* of ``length u32 | crc32 u32 | msgpack array of rows``, little
  endian, handed to the kernel in one ``write``. A writer killed in the middle leaves at most one torn block, at the
  end, which the reader reports and leaves out.
* ``CLOCK_MONOTONIC`` (or the simulator's virtual clock) is common to all writers, so files are merged by time
  afterwards. That puts causes before effects: every CPU reads the same clock, in steps of a nanosecond or little more,
  and no message takes less than some microseconds. No logical clock is needed; a checker verifies the order.

An *agent* is a node of the built-in Paxos, and ``<inc>`` its incarnation, which counts its starts. Run directory::

    plan.json  env.json  results.json  report.html  *.png
    history/<writer>.rows      Operation    clients: every invocation and completion
    faults/<writer>.rows       FaultEvent   the nemesis: begin and end of every fault, with evidence
    decided/<agent>.<inc>.rows AgentEvent   the kinds in DECIDED_KINDS: complete, no size limit
    trace/<agent>.<inc>.rows   AgentEvent   all other kinds: size-limited, and marks where it was truncated
    logs/<agent>.<inc>.log                  what a process printed
    data/<agent>/                           the write-ahead logs (kept on failure)
"""

import os
import struct
import zlib
from collections.abc import Generator, Iterable, Iterator, Sequence
from functools import cache, lru_cache, reduce
from io import BytesIO
from itertools import chain
from operator import attrgetter
from pathlib import Path
from string import ascii_lowercase
from typing import Any, BinaryIO, Literal

import msgspec

from harness.host.files import names_in
from harness.host.run_cache import cached_for_run
from nemesis.backend_interface import UNPLANNED as UNPLANNED
from nemesis.faults.evidence import BEGUN_AGAIN

MALFORMED_SERIAL = (1 << 32) - 1
"""The serial number of the client that sends malformed requests, which must be refused."""
TIMED_OUT = "timeout"
"""The error of an operation that got no answer in time."""
REFUSED_OR_UNREACHED = "RefusedOrUnreached"
"""Begins the error of a client program's ``fail`` that does not say whether the node was reached."""
NO_CONNECTION = "no connection"
"""How the error of an operation begins if its client could not connect."""
CLIENT_SERIAL_BITS = 32
FIRST_CLIENT_ADDRESS = 1000
NO_NODE = -1
"""The ``node`` of an operation that no node answered, or whose client does not say which one did."""
SUBMISSIONS = "history/submitted"
"""The file in which the load of a ``Consensus`` records its values, as ``Operation`` rows."""
OperationType = Literal["invoke", "ok", "fail", "info"]
Ballot = tuple[int, int]
"""(round, node), ordered as tuples are."""


class Operation(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One event of the client history: an invocation, or its completion.

    ``fail``: it definitely did not happen. ``info``: it may have happened, now or later, or never.
    ``process``: the logical client, with one operation in flight. After an ``info`` it continues under a new process
    number. ``(process, seq)`` names the operation in the decided logs.

    Values, by function ``f``:

    ==========  =====================  ==========================================================================
    f           value at invoke        value at ok
    ==========  =====================  ==========================================================================
    read        None                   the string written last; {"tombstone": id} after a delete; None = never
                                       written; a list of strings for keys that are appended to
    local-read  None                   as read, but from one learner and perhaps old; ``seen``: the slot up to
                                       which that learner had applied
    write       the string             the same
    cas         [expected, new]        the same; ``applied`` says whether it swapped, ``seen`` the value found
    delete      the tombstone's id     the same
    append      the string             the same; ``seen``: the length of the list after the append
    ==========  =====================  ==========================================================================
    """

    type: OperationType
    time_ns: int
    """Just before the first send (invoke), or when the answer was read (completion)."""
    process: int
    seq: int
    f: str
    key: str
    value: Any = None
    intended_ns: int = 0
    """The scheduled send time of the open-loop load, from which latency is measured. 0 in completions."""
    node: int = NO_NODE
    """The id of the node that answered."""
    applied: bool | None = None
    seen: Any = None
    error: str | None = None


def client_name(process: object) -> str:
    """A process number of the history as reports show it.

    ``3`` is the third client of the first client process, ``3b`` of the second.

    This harness's numbers are ``address << 32 | serial``, with addresses from 1000; a client gets a new serial after an
    ``info``. Numbers of other tools stay as they are.
    """
    if not isinstance(process, int):
        return str(process)
    process_index = (process >> CLIENT_SERIAL_BITS) - FIRST_CLIENT_ADDRESS
    if not 0 <= process_index < len(ascii_lowercase):
        return str(process)
    serial = process & ((1 << CLIENT_SERIAL_BITS) - 1)
    letter = ascii_lowercase[process_index] if process_index else ""
    return f"{serial}{letter}"


class Command(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A client command in the decided logs. ``(client, seq)`` is the history's ``(process, seq)``."""

    client: int
    seq: int
    session: int
    f: str
    key: str
    value: Any = None
    expected: Any = None


class AgentEvent(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One traced step of an agent. Which fields are set depends on ``kind``; see ``EVENT_KINDS``."""

    time_ns: int
    kind: str
    ballot: Ballot | None = None
    slot: int = 0
    value: tuple[Command, ...] | None = None
    """The commands of a slot's value; ``()`` is a no-op; ``None``: the kind has no value."""
    extra: Any = None


CHANGED_FILES = "changed_files"
"""The kind of the note that lists the nodes that changed their folders, on a machine that cannot cut their power."""
NOT_TESTED = "not_tested"
"""The kind of the note that lists the faults a run could not use: fault kind -> why."""
DECIDED_KINDS = frozenset(
    {"chosen", "applied", "installed", "started", "stopped", "state_rotted", "state_damaged", "trial_recovery"}
)
EVENT_KINDS: dict[str, str] = {
    "started": "incarnation begins; extra = {role, commit (slots recovered as applied), promised}",
    "stopped": "it exited on its own; cleanly: extra = {commit, state_digest}; else extra = {type, error}",
    "memory_lost": "the agent may have forgotten promises or votes, so it takes no part; extra = how it noticed",
    "rejoined": "an agent that had lost its memory is a new member by decree and votes in slots >= slot; "
    "extra = the incarnation since which it remembers everything",
    "members": "a replica learned of new members, who vote in slots >= slot; extra = their ids",
    "chosen": "a learner learned that ballot (None: by catch-up) chose value in slot",
    "applied": "a learner applied slot; extra = [outcome digest, [[index in value, reason], ...] of commands skipped]",
    "installed": "a learner replaced its state by a snapshot that covers slots <= slot; extra = state digest",
    "snapshot": "a learner took a snapshot that covers slots <= slot; extra = state digest",
    "restored": "a learner recovered the state of its checkpoint, which covers slots <= slot; extra = state digest",
    "checksum": "a learner computed the checksum of its state after slot; extra = the checksum",
    "state_damaged": "a majority has another state after slot, so a learner discarded its own; "
    "extra = [its checksum, theirs]",
    "state_doubted": "others have another state after slot and there is no majority, so a learner stops answering; "
    "extra = [[learner, checksum], ...]",
    "state_trusted": "a learner whose state was damaged or in doubt has a good one again, which covers slots <= slot",
    "state_rotted": "simulated: a fault changed an entry of the learner's state after slot; extra = what and how",
    "state_rotten": "simulated: long after the heal that entry is still corrupted",
    "promised": "an acceptor raised its promise to ballot",
    "accepted": "an acceptor voted for value in slot at ballot",
    "recovered": "an acceptor recovered promise ballot from its log; extra = list of [slot, ballot]",
    "recovered_round": "a proposer recovered that it has tried no round above that of ballot",
    "told_promise": "simulated: a page of a promise of ballot, of slots >= slot, left its acceptor; "
    "extra = [is it the last, [[slot, ballot, known chosen], ...]], the ballot at which lower slots were reported, "
    "if any",
    "told_vote": "simulated: the reply for a vote in slot at ballot left its acceptor",
    "told_snapshot": "simulated: the notice that a durable snapshot covers slots <= slot left its learner",
    "trial_recovery": "real processes: the harness recovered the agent's synced data as it sent a message; "
    "extra = what a power cut would have lost, or an empty string",
    "pre_vote": "real processes: a proposer asked for pre-votes for ballot",
    "disk_stall": "real processes: a write or sync on the host's disk ended after unusually long; extra = its ns",
    "sync_begun": "simulated: a sync of all that was written began",
    "sync_ended": "simulated: that sync succeeded",
    "power_lost": "simulated: the agent's power was cut",
    "disk_damaged": "simulated: a fault removed or changed durable data on the agent's disk",
    "takeover": "a follower found the leader of ballot much slower than itself, and begins phase 1 without a pre-vote",
    "prepare": "a proposer began phase 1 at ballot for slots >= slot",
    "leader": "a proposer ended phase 1 at ballot; slot = first free slot; extra = acceptors whose promises it counted",
    "propose": "a leader proposed value in slot at ballot (first send)",
    "read": "a leader answered a read from its state after slot; "
    "extra = [client, seq, index or lease, the slot it needed]",
    "leased": "an acceptor granted the leader of ballot a lease",
    "step_down": "a leader or candidate gave up ballot; extra = reason",
    "checkpoint_failed": "a checkpoint that covers slots <= slot could not be written, so the log is not cut; "
    "extra = why",
    "cut": "the log was cut: values of slots <= slot are gone",
    "stale": "a message of an earlier incarnation was rejected; extra = sender",
    "unreadable": "a message that cannot be decoded was refused or dropped; extra = [sender, problem]",
    "bounded": "the trace is cut from here on; extra = limit in rows",
    "message": "the network saw a message; time_ns = when it arrived or was lost; "
    "extra = {name, source, target, sent_ns, fate: delivered or lost}",
}


class FaultEvent(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A row of the fault log: a fault begins or ends, or the harness notes something that it did or saw."""

    time_ns: int
    edge: Literal["begin", "end", "note"]
    fault: int
    """The fault's index in the plan, or ``UNPLANNED``."""
    kind: str
    targets: tuple[str, ...]
    evidence: dict[str, Any]
    """Evidence that it took effect (counts, states seen), or ``{"error": …}`` / ``{"unsupported": …}``."""

    @property
    def is_planned(self) -> bool:
        return self.fault != UNPLANNED


def joint_evidence(events: Iterable[FaultEvent]) -> dict[str, Any]:
    """Merge the evidence of all events of one fault.

    If a value changes, the later one is stored as ``<name>_at_end``.
    """
    return reduce(_joined, (event.evidence for event in events), {})


def _joined(first: dict[str, Any], later: dict[str, Any]) -> dict[str, Any]:
    if first.keys().isdisjoint(later):
        return first | later
    joint = dict(first)
    for name, value in later.items():
        known = joint.get(name, value)
        if isinstance(known, dict) and isinstance(value, dict):
            joint[name] = _joined(known, value)
        else:
            joint[name if known == value else f"{name}_at_end"] = value
    return joint


def last_tries(events: Iterable[FaultEvent]) -> list[FaultEvent]:
    """Drop the events of attempts that had no effect and were retried by ``nemesis/scheduling/retrying_scheduler.py``."""
    events = list(events)
    restarted_at = {event.fault: position for position, event in enumerate(events) if BEGUN_AGAIN in event.evidence}
    if not restarted_at:
        return events
    return [event for position, event in enumerate(events) if position >= restarted_at.get(event.fault, 0)]


_HEAD = struct.Struct("<II")
_encode = msgspec.msgpack.Encoder().encode
WRITE_OUT_BYTES = 1 << 20


class RowWriter:
    """Appends rows of one kind to one file. ``write`` hands a whole block to the kernel: it survives SIGKILL.

    Dirty pages are flushed as the file grows, or a node's fsync on the same disk might wait seconds for all of them.
    """

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self.path = path
        self._fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        self._size = self._written_out = os.fstat(self._fd).st_size

    def write(self, rows: Sequence[msgspec.Struct]) -> None:
        """Append rows as one block. Raises OSError if the disk is full; then at most a torn last block is left."""
        if not rows:
            return
        payload = _encode(rows)
        block = _HEAD.pack(len(payload), zlib.crc32(payload)) + payload
        written = os.write(self._fd, block)
        while written < len(block):
            written += os.write(self._fd, block[written:])
        self._size += written
        dirty = self._size - self._written_out
        if dirty >= WRITE_OUT_BYTES and hasattr(os, "posix_fadvise"):
            os.posix_fadvise(self._fd, self._written_out, dirty, os.POSIX_FADV_DONTNEED)
            self._written_out = self._size

    def close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


class TornTail(msgspec.Struct, frozen=True):
    """The bytes at the end of a file that a reader skipped."""

    path: str
    offset: int
    lost_bytes: int
    damaged: bool = False
    """False: the last block is incomplete because its writer was killed, and nothing that anybody relied on is lost.

    True: a complete block does not match its checksum, so the file was changed afterwards.
    """


class RowFile[Row: msgspec.Struct]:
    """The rows that a file has now. Each pass decodes them again, block by block."""

    def __init__(self, path: Path, row: type[Row]) -> None:
        self.path = path
        self.torn: TornTail | None = None
        """It is known after the first whole pass."""
        self._row = row
        self._size = path.stat().st_size

    def __iter__(self) -> Iterator[Row]:
        return chain.from_iterable(self._blocks())

    def _blocks(self) -> Iterator[list[Row]]:
        with self.path.open("rb") as file:
            self.torn = yield from _blocks_in(file, self._size, self._row, self.path)


def _blocks_in[Row: msgspec.Struct](
    file: BinaryIO, size: int, row: type[Row], path: Path
) -> Generator[list[Row], None, TornTail | None]:
    """The blocks from the file's position up to this size. Returns the torn tail."""
    decode = _decoder_of(row).decode
    rest = size - file.tell()
    is_damaged = False
    while len(head := file.read(_HEAD.size)) == _HEAD.size:
        length, crc = _HEAD.unpack(head)
        if _HEAD.size + length > rest:
            break
        payload = file.read(length)
        if is_damaged := zlib.crc32(payload) != crc:
            break
        try:
            rows = decode(payload)
        except msgspec.ValidationError:
            if row is not AgentEvent:
                raise
            rows = decode(_with_typed_commands(payload))
        yield rows
        rest -= _HEAD.size + length
    return TornTail(str(path), size - rest, rest, is_damaged) if rest else None


@cache
def _decoder_of(row: Any) -> msgspec.msgpack.Decoder[Any]:
    return msgspec.msgpack.Decoder(list[row])


class _GrowingFile[Row: msgspec.Struct]:
    """Keeps the bytes and the rows of a file, so that a later reading decodes only what has been appended."""

    def __init__(self, path: Path, row: type[Row]) -> None:
        self._path = path
        self._row = row
        self._decoded = b""
        self._rows: list[Row] = []
        self._torn: TornTail | None = None

    def read(self) -> tuple[list[Row], TornTail | None]:
        data = self._path.read_bytes()
        if not data.startswith(self._decoded):
            self._decoded, self._rows = b"", []
        self._rows = [*self._rows, *chain.from_iterable(self._new_blocks(data))]
        self._decoded = data[: self._torn.offset] if self._torn else data
        return self._rows.copy(), self._torn

    def _new_blocks(self, data: bytes) -> Iterator[list[Row]]:
        file = BytesIO(data)
        file.seek(len(self._decoded))
        self._torn = yield from _blocks_in(file, len(data), self._row, self._path)


def read_growing_rows[Row: msgspec.Struct](path: Path, row: type[Row]) -> tuple[list[Row], TornTail | None]:
    """Like ``read_rows``, for a small file that a run reads again and again. The readings share their rows."""
    return cached_for_run((_GrowingFile, str(path), row), lambda: _GrowingFile(path, row)).read()


def read_rows[Row: msgspec.Struct](path: Path, row: type[Row]) -> tuple[list[Row], TornTail | None]:
    """All rows of a file, and its torn tail if it has one."""
    file = RowFile(path, row)
    return list(file), file.torn


def _with_typed_commands(payload: bytes) -> bytes:
    """A broken Paxos can log anything as a command. That is evidence against it, and no damage to the record."""
    position = AgentEvent.__struct_fields__.index("value")
    events = msgspec.msgpack.decode(payload, type=list[list[Any]])
    for event in events:
        value = event[position] if len(event) > position else None
        if value is not None:
            commands = value if isinstance(value, list) else [value]
            event[position] = list(map(_typed_command, commands))
    return _encode(events)


def _typed_command(logged: Any) -> Command:
    """An ill-typed text becomes a description of what was logged. If more is wrong, the whole command does."""
    match logged:
        case [int(client), int(seq), int(session), f, key, *rest]:
            f, key = (text if isinstance(text, str) else f"<ill-typed: {text!r}>" for text in (f, key))
            return Command(int(client), int(seq), int(session), f, key, *rest[:2])
        case _:
            return Command(client=-1, seq=-1, session=-1, f=f"<ill-typed: {logged!r}>", key="")


def compacted(history: Iterable[Operation]) -> Iterator[Operation]:
    """The same rows, which share their equal texts. That halves their memory, or more if a value is read often."""
    known: dict[Any, Any] = {}
    share = known.setdefault
    for row in history:
        value = row.value
        if type(value) is str:
            value = share(value, value)
        elif type(value) is list:
            value = [share(item, item) if type(item) is str else item for item in value]
        process = share(row.process, row.process)
        yield msgspec.structs.replace(
            row, process=process, f=share(row.f, row.f), key=share(row.key, row.key), value=value
        )


class RecordedRun:
    """The record of one run, read from its directory on demand."""

    in_memory = False
    """Whether the record exists only in memory, so that no rows can have been lost."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.torn: list[TornTail] = []

    def _read[Row: msgspec.Struct](self, folder: str, row: type[Row]) -> Iterator[Row]:
        for path in self.files(folder):
            file = RowFile(path, row)
            yield from file
            if file.torn is not None:
                self.torn.append(file.torn)

    def files(self, folder: str) -> list[Path]:
        names = names_in(f"{self.directory}/{folder}")
        return [_path_in(self.directory, folder, name) for name in names if name.endswith(".rows")]

    def history(self) -> list[Operation]:
        """All client events, ordered by time (writer order among equal times)."""
        return _by_time(compacted(self._read("history", Operation)))

    def faults(self) -> list[FaultEvent]:
        """The events of all faults, ordered by time, without the attempts that had no effect."""
        events: list[FaultEvent] = []
        for path in self.files("faults"):
            rows, torn = read_growing_rows(path, FaultEvent)
            events += rows
            if torn is not None:
                self.torn.append(torn)
        return last_tries(_by_time(events))


_path_in = lru_cache(maxsize=16)(Path)
"""A new ``Path`` costs more than reading a small file."""


def _by_time[Timed: (Operation, FaultEvent)](rows: Iterable[Timed]) -> list[Timed]:
    return sorted(rows, key=attrgetter("time_ns"))


def with_final_restart(rows: Sequence[FaultEvent]) -> list[FaultEvent]:
    """The same rows, but the run's final fault ends when the nodes are restarted.

    Its end is recorded only after the final reads, because that row holds their outcome.
    """
    restart_ns = next((row.time_ns for row in rows if row.kind == "last_questions"), None)
    if restart_ns is None:
        return list(rows)
    corrected = []
    for row in rows:
        is_late = not row.is_planned and row.edge == "end" and "read_back" in row.evidence
        corrected.append(msgspec.structs.replace(row, time_ns=restart_ns) if is_late else row)
    return corrected
