"""The data of a report, read from the run directory alone.

Rules
-----
* All times are nanoseconds since the run began (recorded timestamps minus ``started_ns`` of the results).
* A missing or damaged file never stops a report: it is skipped, with an entry in ``warnings``.
* Nothing is checked here. The verdict comes from ``results.json``; without that file there is none.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import msgspec
import numpy as np
import numpy.typing as npt

from harness.record.availability import READS, Availability, availability, by_kind, kind_of, window_width_ns
from harness.record.log_lines import LogLine, Logs
from harness.record.results import SHRINK_FACTS, CheckResult, FaultResult, Results, ShrinkFacts, Verdict, read_results
from harness.record.rows import (
    AgentEvent,
    Command,
    FaultEvent,
    Operation,
    joint_evidence,
    last_tries,
    read_rows,
    with_final_restart,
)
from harness.systems.declared import NOTE, Declared
from nemesis.evidence import took_effect
from nemesis.faults import KINDS
from reports.palette import DEVICE_COLOURS
from reports.statistics import Floats, windowed_counts
from reports.wording import joined, shown

if TYPE_CHECKING:
    import pandas as pd  # slow to import, and the report of a campaign does not need it

OUTCOMES = ("ok", "fail", "info")
OUTCOME_WORDS = {"ok": "succeeded", "fail": "failed", "info": "unknown"}
OUTCOME_MEANING = {
    "ok": "answered with success",
    "fail": "definitely did not happen",
    "info": "may have happened: no answer in time, or none before the record ends",
}
READ_ERRORS = (OSError, msgspec.MsgspecError, ValueError)
"""The errors that reading a damaged file raises."""

Part = TypeVar("Part")


@dataclass(frozen=True)
class ProtocolEvent:
    """One recorded step of an agent. ``time_ns`` counts from the start of the run."""

    time_ns: int
    agent: str
    incarnation: int
    event: AgentEvent


@dataclass(frozen=True)
class RunModel:
    directory: Path
    results: Results | None
    plan: dict[str, Any]
    """plan.json as plain data; empty if missing."""
    environment: dict[str, Any]
    started_ns: int
    """The raw timestamp at which the run began."""
    duration_ns: int
    operations: pd.DataFrame
    """One row per operation, ordered by intended_ns. The columns are process, seq, f, key, value, seen, node, error,
    intended_ns (its scheduled start), invoke_ns, end_ns, latency_ns (end minus intended), outcome (ok, fail or info)
    and answered. An unanswered operation ends with the run, as info."""
    faults: tuple[FaultResult, ...]
    final_faults: tuple[FaultResult, ...]
    """Unplanned faults that the harness injects after the workload, such as a power cut (index -1,
    kind ``final power``)."""
    learned: pd.DataFrame
    """One row each time a learner learned a slot: time_ns, agent, incarnation, slot, value_id, ballot."""
    values: tuple[tuple[Command, ...], ...]
    """value_id -> the commands; equal values have equal ids."""
    covered: dict[str, int]
    """Learner -> the highest slot of a snapshot that it installed."""
    protocol: tuple[ProtocolEvent, ...]
    """The rows in decided/ and trace/ of all agents, in time order."""
    agents: tuple[str, ...]
    warnings: tuple[str, ...]
    shrink: ShrinkFacts | None = None
    """How the plan was shrunk, if it was."""
    commands: dict[tuple[int, int], int] = field(default_factory=dict)
    """(process, seq) -> row of ``operations``."""
    fault_rows: tuple[FaultEvent, ...] = ()
    """Fault events and the harness's notes, with raw timestamps (``started_ns`` is not subtracted)."""

    @property
    def is_black_box(self) -> bool:
        """Whether the run tested a program that a system file describes."""
        return bool(self.plan.get("system"))

    @property
    def all_faults(self) -> tuple[FaultResult, ...]:
        return (*self.faults, *self.final_faults)

    @property
    def checks(self) -> Sequence[CheckResult]:
        return self.results.checks if self.results else ()

    @property
    def recovery_times(self) -> list[int | None]:
        """For each effective fault that was healed, the time until the next success; None if there was none."""
        return [fault.first_ok_after_heal_ns for fault in self.faults if fault.landed and fault.end_ns is not None]

    @cached_property
    def succeeded(self) -> pd.DataFrame:
        return self.operations[self.operations["outcome"] == "ok"]

    def completions_ns(self, outcome: str) -> npt.NDArray[np.int64]:
        table = self.operations
        return table.loc[(table["outcome"] == outcome) & table["answered"], "end_ns"].to_numpy(np.int64)

    def notes(self, kind: str) -> list[FaultEvent]:
        return [row for row in self.fault_rows if row.edge == "note" and row.kind == kind]

    @cached_property
    def logs(self) -> Logs:
        """What the nodes printed, with times since the run began."""
        began_ns = next((int(row.evidence["began_ns"]) for row in self.notes("load")), self.started_ns)
        return Logs(self.directory, began_ns - self.started_ns)

    @cached_property
    def declared(self) -> Declared:
        """The log patterns of the system file."""
        return next((msgspec.convert(row.evidence, Declared) for row in self.notes(NOTE)), Declared())

    @cached_property
    def log_events(self) -> dict[str, list[LogLine]]:
        return {name: [line for line, _ in self.logs.search(one)] for name, one in self.declared.log_events.items()}

    def node_name(self, number: int) -> str:
        """The name of the black-box node with this number; empty if there is none."""
        cluster = self.plan.get("cluster") or {}
        if self.is_black_box and number >= 0:
            return f"n{number + (cluster.get('deployment') != 'maelstrom')}"
        return ""

    def fault_spans(self, begin_ns: int, end_ns: int) -> list[tuple[FaultResult, int, int]]:
        """The faults that were active at some point in this interval, each with its start and end time."""
        spans = []
        for fault in sorted(self.all_faults, key=lambda fault: fault.begin_ns or 0):
            if not fault.landed or fault.begin_ns is None:
                continue
            fault_end_ns = self.duration_ns if fault.end_ns is None else fault.end_ns
            if fault.begin_ns <= end_ns and fault_end_ns >= begin_ns:
                spans.append((fault, fault.begin_ns, fault_end_ns))
        return spans

    @property
    def window_ns(self) -> int:
        """The width of the time windows that the plots and the page use."""
        return window_width_ns(self.duration_ns)

    def throughput(self, outcome: str) -> Floats:
        """For each window, the operations per second that ended with this outcome."""
        return windowed_counts(self.completions_ns(outcome), self.duration_ns, self.window_ns) / (self.window_ns / 1e9)

    @cached_property
    def availability_by_kind(self) -> dict[str, Availability]:
        """Availability of reads and of writes, keyed by ``reads`` and ``writes``."""
        return by_kind(self._attempts("reads"), self.duration_ns, self.results.healed_ns if self.results else None)

    @cached_property
    def availability(self) -> Availability:
        healed_ns = self.results.healed_ns if self.results else None
        return availability(self._attempts(), self.duration_ns, self.window_ns, until_ns=healed_ns)

    def _attempts(self, *more: str) -> Iterable[Any]:
        """(scheduled start, end, whether it succeeded) of each operation, followed by the columns ``more``."""
        table = self.operations.assign(ok=self.operations["outcome"] == "ok")
        return zip(*(table[name].tolist() for name in ("intended_ns", "end_ns", "ok", *more)), strict=True)

    @property
    def verdict(self) -> Verdict | None:
        return self.results.verdict if self.results else None

    @property
    def seed(self) -> int | None:
        if self.results:
            return self.results.seed
        seed = self.plan.get("seed")
        return seed if isinstance(seed, int) else None

    @property
    def name(self) -> str:
        if self.results:
            return self.results.name
        return str(self.plan.get("name", self.directory.name))


def load(directory: Path) -> RunModel:
    """Read a run directory. Raises NotADirectoryError if there is none; other problems become warnings."""
    if not directory.is_dir():
        raise NotADirectoryError(
            f"{directory} is not a run directory; give one that `torture run` wrote, such as store/latest"
        )
    warnings: list[str] = []
    results = _read_or_warn(lambda: read_results(directory), None, "results.json", warnings)
    nothing: dict[str, Any] = {}
    plan = _read_or_warn(lambda: _read_json_object(directory / "plan.json"), nothing, "plan.json", warnings)
    environment = _read_or_warn(lambda: _read_json_object(directory / "env.json"), nothing, "env.json", warnings)
    history = _rows(directory, "history", Operation, warnings)
    recorded_faults = with_final_restart(list(_rows(directory, "faults", FaultEvent, warnings)))
    faults = last_tries(sorted(recorded_faults, key=lambda row: row.time_ns))
    events = [*_agent_events(directory, "decided", warnings), *_agent_events(directory, "trace", warnings)]
    if not history:
        warnings.append("history/ has no operations, so latency and availability are unknown")
    started = results.started_ns if results else _first_time(history, faults, events)
    protocol = tuple(
        ProtocolEvent(row.time_ns - started, agent, incarnation, row)
        for row, agent, incarnation in sorted(events, key=lambda item: item[0].time_ns)
    )
    edges = [msgspec.structs.replace(row, time_ns=row.time_ns - started) for row in faults]
    times = [row.time_ns - started for row in history] + [row.time_ns for row in edges]
    if results:
        times.append(results.duration_ns)
    if protocol:
        times.append(protocol[-1].time_ns)
    duration = max([1_000_000, *times])
    operations = _operations_table(history, started, duration, warnings)
    learned, values = _learned_table(protocol)
    snapshots = sorted((item.agent, item.event.slot) for item in protocol if item.event.kind == "installed")
    names = zip(operations["process"].tolist(), operations["seq"].tolist(), strict=True)
    shrink = None
    path = directory / SHRINK_FACTS
    if path.is_file():
        shrink = _read_or_warn(
            lambda: msgspec.json.decode(path.read_bytes(), type=ShrinkFacts), None, SHRINK_FACTS, warnings
        )
    return RunModel(
        directory=directory,
        results=results,
        plan=plan,
        environment=(results.environment if results and results.environment else environment),
        started_ns=started,
        duration_ns=duration,
        operations=operations,
        faults=results.faults if results else _faults_from_record([row for row in edges if row.fault >= 0], operations),
        final_faults=_final_faults(edges, operations),
        learned=learned,
        values=values,
        covered=dict(snapshots),
        protocol=protocol,
        agents=_agents(protocol, faults),
        warnings=tuple(warnings),
        shrink=shrink,
        fault_rows=tuple(faults),
        commands={name: row for row, name in enumerate(names)},
    )


def _read_or_warn(read: Callable[[], Part], missing: Part, name: str, warnings: list[str]) -> Part:
    try:
        return read()
    except FileNotFoundError:
        warnings.append(f"{name} is missing, so the report omits its data")
    except READ_ERRORS as error:
        warnings.append(f"{name} cannot be read ({shown(str(error), 200)}), so the report omits its data")
    return missing


def _read_json_object(path: Path) -> dict[str, Any]:
    found = json.loads(path.read_bytes())
    if not isinstance(found, dict):
        raise ValueError("it is not a JSON object")
    return found


Row = TypeVar("Row", Operation, FaultEvent, AgentEvent)


def _rows(directory: Path, folder: str, row: type[Row], warnings: list[str]) -> list[Row]:
    return [one for path in sorted((directory / folder).glob("*.rows")) for one in _file_rows(path, row, warnings)]


def _file_rows(path: Path, row: type[Row], warnings: list[str]) -> list[Row]:
    name = f"{path.parent.name}/{path.name}"
    try:
        rows, torn = read_rows(path, row)
    except READ_ERRORS as error:
        warnings.append(f"{name} cannot be read ({shown(str(error), 200)}): its rows are left out")
        return []
    if torn is not None:
        warnings.append(f"{name} is truncated: the last {torn.lost_bytes:,} bytes were skipped")
    return rows


def _agent_events(directory: Path, folder: str, warnings: list[str]) -> Iterable[tuple[AgentEvent, str, int]]:
    for path in sorted((directory / folder).glob("*.rows")):
        agent, _, incarnation = path.stem.rpartition(".")
        if not agent or not incarnation.isdecimal():
            warnings.append(f"{folder}/{path.name} is not named <agent>.<incarnation>.rows: it is left out")
            continue
        for row in _file_rows(path, AgentEvent, warnings):
            yield row, agent, int(incarnation)


def _first_time(history: list[Operation], faults: list[FaultEvent], events: list[tuple[AgentEvent, str, int]]) -> int:
    for fault in faults:
        if fault.kind == "load" and fault.edge == "note":
            return int(fault.evidence["began_ns"])
    times = [row.time_ns for row in history] + [row.intended_ns for row in history if row.intended_ns]
    times += [row.time_ns for row in faults] + [row.time_ns for row, _, _ in events]
    return min(times, default=0)


def _operations_table(history: list[Operation], started: int, duration: int, warnings: list[str]) -> pd.DataFrame:
    import pandas as pd

    begun: dict[tuple[int, int], Operation] = {}
    ended: dict[tuple[int, int], Operation] = {}
    for row in history:
        side = begun if row.type == "invoke" else ended
        side[row.process, row.seq] = row
    twice = len(history) - len(begun) - len(ended)
    orphans = len(ended.keys() - begun.keys())
    begun |= {name: row for name, row in ended.items() if name not in begun}
    if twice:
        warnings.append(f"history/: {twice:,} events repeat an operation's (process, seq); the last of each is shown")
    if orphans:
        warnings.append(f"history/: {orphans:,} completions have no invocation; they are shown without a duration")
    rows = list(begun.values())
    ends = [ended.get(name) for name in begun]
    invoke = np.array([row.time_ns for row in rows], dtype=np.int64) - started
    intended = np.array([row.intended_ns or row.time_ns for row in rows], dtype=np.int64) - started
    end = np.array([duration + started if row is None else row.time_ns for row in ends], dtype=np.int64) - started
    values = [_shown_value(row.value, end) for row, end in zip(rows, ends, strict=True)]
    frame = pd.DataFrame(
        {
            "process": np.array([row.process for row in rows], dtype=np.int64),
            "seq": np.array([row.seq for row in rows], dtype=np.int64),
            "f": pd.Series([row.f for row in rows], dtype=object),
            "key": pd.Series([row.key for row in rows], dtype=object),
            "value": pd.Series(values, dtype=object),
            "seen": pd.Series([None if row is None else row.seen for row in ends], dtype=object),
            "node": np.array([-1 if row is None else row.node for row in ends], dtype=np.int64),
            "error": pd.Series([None if row is None else row.error for row in ends], dtype=object),
            "reads": np.array([kind_of(row.f, row.value) in READS for row in rows], dtype=np.bool_),
            "intended_ns": intended,
            "invoke_ns": invoke,
            "end_ns": end,
            "latency_ns": np.maximum(end - intended, 0),
            "outcome": pd.Categorical(["info" if row is None else row.type for row in ends], categories=list(OUTCOMES)),
            "answered": np.array([row is not None for row in ends], dtype=np.bool_),
        }
    )
    return frame.sort_values("intended_ns", kind="stable", ignore_index=True)


def _shown_value(asked: Any, end: Operation | None) -> Any:
    """The value that was read, or else the operation's argument."""
    if end is not None and end.type == "ok" and end.f == "read":
        return end.value
    return asked


def _final_faults(edges: list[FaultEvent], operations: pd.DataFrame) -> tuple[FaultResult, ...]:
    """The faults injected after the workload, one for each kind that began."""
    final_edges = [row for row in edges if row.fault < 0]
    kinds = dict.fromkeys(row.kind for row in final_edges if row.edge == "begin")
    found = []
    for kind in kinds:
        faults = _faults_from_record([row for row in final_edges if row.kind == kind], operations)
        found += [
            msgspec.structs.replace(one, kind=f"final {kind}", describe=f"final {one.describe}") for one in faults
        ]
    return tuple(found)


def _faults_from_record(edges: list[FaultEvent], operations: pd.DataFrame) -> tuple[FaultResult, ...]:
    """Build fault results from the nemesis's events. Used for unchecked runs, and for the faults after the workload."""
    begins = {row.fault: row for row in edges if row.edge == "begin"}
    ends = {row.fault: row for row in edges if row.edge == "end"}
    done = np.sort(operations.loc[operations["outcome"] == "ok", "end_ns"].to_numpy())
    unknown = operations.loc[operations["outcome"] == "info", "end_ns"].to_numpy()
    found = []
    for index in sorted(begins.keys() | ends.keys()):
        edge = begins.get(index) or ends[index]
        begin = begins[index].time_ns if index in begins else None
        end = ends[index].time_ns if index in ends else None
        evidence = joint_evidence(row for row in (begins.get(index), ends.get(index)) if row is not None)
        low = begin or 0
        high = end if end is not None else np.iinfo(np.int64).max
        result = FaultResult(
            index=index,
            kind=edge.kind,
            targets=edge.targets,
            describe=f"{edge.kind} of {joined(edge.targets) or 'nobody'}",
            begin_ns=begin,
            end_ns=end,
            evidence=evidence,
            landed=begin is not None and took_effect(edge.kind, edge.targets, evidence),
            operations_ok_inside=int(((done >= low) & (done <= high)).sum()),
            operations_unknown_inside=int(((unknown >= low) & (unknown <= high)).sum()),
            first_ok_after_begin_ns=_time_to_next(done, begin),
            first_ok_after_heal_ns=_time_to_next(done, end),
        )
        found.append(result)
    return tuple(found)


def _time_to_next(times: Any, since: int | None) -> int | None:
    position = len(times) if since is None else int(np.searchsorted(times, since))
    return None if since is None or position == len(times) else int(times[position]) - since


def _learned_table(protocol: tuple[ProtocolEvent, ...]) -> tuple[pd.DataFrame, tuple[tuple[Command, ...], ...]]:
    import pandas as pd

    ids: dict[bytes, int] = {}
    values: list[tuple[Command, ...]] = []
    encode = msgspec.msgpack.Encoder().encode
    rows = []
    for item in protocol:
        if item.event.kind == "chosen" and item.event.value is not None:
            value_id = ids.setdefault(encode(item.event.value), len(ids))
            if value_id == len(values):
                values.append(item.event.value)
            rows.append((item.time_ns, item.agent, item.incarnation, item.event.slot, value_id, item.event.ballot))
    columns = ["time_ns", "agent", "incarnation", "slot", "value_id", "ballot"]
    return pd.DataFrame(rows, columns=columns), tuple(values)


def _agents(protocol: tuple[ProtocolEvent, ...], faults: list[FaultEvent]) -> tuple[str, ...]:
    names = {item.agent for item in protocol if item.event.kind != "message"}
    names.update(name for row in faults for name in row.targets)
    return tuple(sorted(names, key=_lane_order))


def _lane_order(name: str) -> tuple[int, str, int, str]:
    """Proposers, acceptors, learners, then replicas and anything else; numbers sort numerically."""
    letters = name.rstrip("0123456789")
    digits = name[len(letters) :]
    return ("pal".find(letters) if letters in ("p", "a", "l") else 3, letters, int(digits or 0), name)


def fault_name(fault: FaultResult) -> str:
    """Kind and targets: ``delay of a0``."""
    return f"{fault.kind} of {joined(fault.targets[:8])}" if fault.targets else fault.kind


def takes_down(kind: str) -> bool:
    known = KINDS.get(kind.removeprefix("final "))
    return known is not None and known.leaves == "down"


def device(kind: str) -> str:
    """The category of a fault kind, such as process, link, disk or clock;
    ``other`` if it is unknown or has no colour."""
    known = KINDS.get(kind.removeprefix("final "))
    return known.device if known and known.device in DEVICE_COLOURS else "other"
