"""A recorded run as checkers see it: history, faults and log lines on one clock, which is 0 when the load begins."""

import re
from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from itertools import groupby
from pathlib import Path
from typing import Any, Literal
from weakref import WeakKeyDictionary

import msgspec

from harness.checkers.calls import Call
from harness.checkers.case import Case
from harness.checkers.latencies import due_latencies_ns
from harness.checkers.linearizability.history import freeze, show_value
from harness.host.run_cache import latest_for_run
from harness.record.log_lines import LogLine
from harness.record.results import Coverage, Violation
from harness.record.rows import FaultEvent, client_name, joint_evidence, with_final_restart
from harness.text.abridging import shortened
from harness.text.lists import joined
from harness.text.plurals import plural
from harness.text.times import instant
from harness.workloads.specified import calls
from nemesis.faults.custom import CUSTOM
from nemesis.faults.evidence import took_effect
from nemesis.tolerance.fault_model import UDP
from nemesis.triggers.single_call import CALL
from nemesis.wording.injected_faults import silences_connections, special_wording, what_happened


class Op(msgspec.Struct, frozen=True, gc=False):
    """One client operation."""

    f: str
    """The client method: read, write, cas, …"""
    key: str
    """The key that the operation used."""
    value: Any
    """The argument; ``[expected, new]`` for cas."""
    result: Any
    """The method's return value, if ``type`` is ok."""
    type: Literal["ok", "fail", "info"]
    """``ok``: it succeeded. ``fail``: it did not happen. ``info``: it may have happened."""
    node: str | None
    """The node that answered, if ``type`` is ok."""
    start_ns: int
    """When the operation was invoked."""
    end_ns: int | None
    """When the operation returned; None if ``type`` is info."""
    error: str | None
    """The error, if the operation did not succeed."""
    process: int
    """The client's process number. As in Jepsen, a client gets a new number after an ``info``."""
    seq: int

    @property
    def time_ns(self) -> int:
        """When the operation ended, or when it started if it never ended."""
        return self.start_ns if self.end_ns is None else self.end_ns

    def __str__(self) -> str:
        """``write k = v``, ``read k → v``, ``cas k: a → b``, ``book(room='k1') returned True``."""
        if calls.is_call(self.f):
            if self.type == "ok":
                return calls.show_answered(self.f, self.value, self.result)
            return calls.show_call(self.f, self.value)
        call = f"{self.f} {self.key}".rstrip()
        value = show_value(freeze(self.value))
        result = show_value(freeze(self.result))
        if self.f == "cas" and isinstance(self.value, list | tuple) and len(self.value) == 2:
            expected, new = (show_value(freeze(argument)) for argument in self.value)
            return f"{call}: {expected} → {new}{self._cas_mismatch()}"
        if self.f == "write":
            return f"{call} = {value}"
        if self.f == "delete" and self.value is None:
            return call
        if self.f == "txn" and self.type == "ok":
            return f"{call} {result}"
        if self.value is None:
            return f"{call} → {result}" if self.type == "ok" else call
        silent = self.type != "ok" or self.result is None or self.result == self.value
        return f"{call} {value}" if silent else f"{call} {value} → {result}"

    def _cas_mismatch(self) -> str:
        """A compare-and-set returns whether it was applied, optionally followed by the value that it found."""
        reply = self.result if isinstance(self.result, list | tuple) and self.result else [self.result]
        applied, *found = reply
        if applied or self.type != "ok":
            return ""
        return f" (no match, found {show_value(freeze(found[0]))})" if found else " (no match)"


class InjectedFault(msgspec.Struct, frozen=True):
    """A fault that took effect."""

    kind: str
    """The kind of fault, such as kill."""
    nodes: tuple[str, ...]
    """The nodes that the fault targeted. Empty for a partition that has groups but no target."""
    start_ns: int
    """When the fault started."""
    end_ns: int
    """When the fault ended."""
    index: int
    """The fault's position in the plan; -1 for the power loss that ends a run."""
    groups: tuple[tuple[str, ...], ...] = ()
    """The sides of a partition."""
    everywhere: bool = False
    """Whether the fault hit every node. Always False in a single-node cluster."""
    action: str = ""
    """The name of an operator action, or of your own fault."""
    process: str = ""
    """The fault's field ``process``, if it hit only one process of each node."""
    silences: bool = False
    """Whether it is a ``withhold`` with ``senders: silence``."""
    key: str | None = None
    """If it hit a request to another service: the key of that request's operation."""
    wording: str = ""
    """The template of its sentence, if that depends on its parameters."""

    @property
    def label(self) -> str:
        return f"{self.kind} `{self.action}`" if self.action else self.kind

    @property
    def time_ns(self) -> int:
        return self.start_ns

    def hit(self, node: str | None) -> bool:
        """Whether the fault targeted the node or one of its processes.

        A partition also hits the nodes outside its largest side.
        """
        if len(self.groups) > 1:
            second_largest = sorted(map(len, self.groups))[-2]  # in a tie, no side is the largest
            return any(node in group and len(group) <= second_largest for group in self.groups)
        return not self.nodes or any(target.partition(".")[0] == node for target in self.nodes)

    def __str__(self) -> str:
        """``n1 was killed``, ``all nodes lost power``, ``n1 was partitioned from n2 and n3``."""
        who = "all nodes" if self.everywhere else joined(self.nodes)
        if len(self.groups) > 2:
            sides = [group[0] if len(group) == 1 else f"({', '.join(group)})" for group in self.groups]
            return f"{joined(sides)} were partitioned from each other"
        if len(self.groups) > 1:
            small, large = sorted(self.groups, key=len)
            return f"{joined(small)} {plural(len(small), 'was', 'were')} partitioned from {joined(large)}"
        if self.kind == "partition" and self.process:
            return what_happened(self.kind, self.nodes, process=self.process, wording="{who} {was} cut off")
        if self.kind == "partition":
            links = f"the links of {who}" if who else "some links"
            return f"{links} were partly cut"
        return what_happened(
            self.kind,
            self.nodes,
            process=self.process,
            action=self.action,
            everywhere=self.everywhere,
            wording=self.wording,
        )


class Exit(msgspec.Struct, frozen=True):
    """A process ended although the harness had not asked it to."""

    time_ns: int
    node: str
    code: int | None
    """The exit code, or minus the signal number if a signal ended the process."""
    output: str
    """The last lines that the process printed."""


Evidence = Op | LogLine | InjectedFault | Exit
_FAULTS: WeakKeyDictionary[Case, list[InjectedFault]] = WeakKeyDictionary()
"""Each check has a ``Recording`` of its own."""


class Recording:
    """The input of a checker. All times are nanoseconds since the load began, as in the logs and the report."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self.nodes: tuple[str, ...] = case.roster.names
        self.directory: Path = case.run.directory
        """The run directory."""
        self.splits_messages: bool = case.plan.virtual.split_share > 0
        """Whether the plan makes TCP messages arrive in pieces."""
        self.coverage = Coverage(1, 1, "runs")
        """The coverage that the checker has reported with ``covered``."""
        self._searched: set[str] = set()

    def covered(self, checked: int, total: int, unit: str) -> None:
        """Report how much your checker examined, as in ``covered(3, 4, "snapshots")``.
        With 0 checked, it does not pass."""
        self.coverage = Coverage(int(checked), int(total), str(unit))

    @cached_property
    def history(self) -> list[Op]:
        """All client operations, in the order in which they started."""
        return [self.operation(call) for call in self._case.calls]

    @cached_property
    def latencies_ns(self) -> list[int]:
        """The latencies that the reported percentiles cover. They count from when each operation was due."""
        return [latency_ns for _, latency_ns in due_latencies_ns(self._case)]

    def operation(self, call: Call) -> Op:
        zero_ns = self._case.started_ns
        return Op(
            call.f,
            call.key,
            call.value,
            call.result if call.type == "ok" else None,
            call.type,
            self.nodes[call.node] if 0 <= call.node < len(self.nodes) else None,
            call.call_ns - zero_ns,
            None if call.ret_ns is None else call.ret_ns - zero_ns,
            call.error,
            call.process,
            call.seq,
        )

    @cached_property
    def faults(self) -> list[InjectedFault]:
        """The faults that took effect, in the order in which they started."""
        if self._case not in _FAULTS:
            _FAULTS[self._case] = self._read_faults()
        return list(_FAULTS[self._case])

    def _read_faults(self) -> list[InjectedFault]:
        rows: dict[tuple[int, str], list[FaultEvent]] = {}
        for row in with_final_restart(self._case.faults):
            if row.edge != "note":
                rows.setdefault((row.fault, row.kind), []).append(row)
        inputs = (self._case.plan.faults, self.nodes, self._case.started_ns)
        ended: dict[tuple[int, str], tuple[list[FaultEvent], InjectedFault | None]]
        ended = latest_for_run(InjectedFault, inputs, dict)  # later looks at the run need not read these again
        faults = []
        for key, edges in rows.items():
            known_edges, fault = ended.get(key, ([], None))
            if edges != known_edges:
                fault = self._fault_of(*edges)
                if len(edges) > 1:
                    ended[key] = edges, fault
            if fault and not (fault.kind == "duplicate" and self._discards_duplicates):
                faults.append(fault)
        return faults

    def _fault_of(self, begin: FaultEvent, *later: FaultEvent) -> InjectedFault | None:
        """None if it took no effect."""
        evidence = joint_evidence([begin, *later])
        if begin.edge != "begin" or (later and not took_effect(begin.kind, begin.targets, evidence)):
            return None
        zero_ns = self._case.started_ns
        end_ns = later[-1].time_ns if later else self._case.ended_ns
        return InjectedFault(
            kind=begin.kind,
            nodes=begin.targets,
            start_ns=begin.time_ns - zero_ns,
            end_ns=end_ns - zero_ns,
            index=begin.fault,
            groups=self._sides(evidence.get("groups", ())),
            everywhere=len(self.nodes) > 1 and set(begin.targets) >= set(self.nodes),
            action=self._action_name(begin),
            process=evidence.get("process", ""),
            silences=self._silences(begin),
            key=evidence.get(CALL, {}).get("key"),
            wording=self._wording(begin),
        )

    @cached_property
    def _discards_duplicates(self) -> bool:
        """Whether the faulty links are known to have carried no datagram. No other copy of a packet reaches a program."""
        networks = [row.evidence for _, row in self._notes("network") if "transports" in row.evidence]
        if not networks or self._case.plan.client_links_faulty:  # the clients' transports are not recorded
            return False
        return UDP not in (*networks[-1]["transports"], *networks[-1].get("loopback_transports", ()))

    def _action_name(self, row: FaultEvent) -> str:
        planned = self._case.plan.faults
        if row.kind in ("action", CUSTOM) and row.is_planned and row.fault < len(planned):
            return str(planned[row.fault].params.get("name", ""))
        return ""

    def _silences(self, row: FaultEvent) -> bool:
        planned = self._case.plan.faults
        return row.is_planned and row.fault < len(planned) and silences_connections(planned[row.fault])

    def _wording(self, row: FaultEvent) -> str:
        planned = self._case.plan.faults
        if row.is_planned and row.fault < len(planned):
            return special_wording(planned[row.fault], row.evidence.get("peer", ""))
        return ""

    def _sides(self, groups: Sequence[Sequence[str]]) -> tuple[tuple[str, ...], ...]:
        """Turn a partition's recorded groups into disjoint sides.

        Unlisted nodes form a side, and bridge nodes are dropped.
        """
        if not groups:
            return ()
        members = Counter(node for group in groups for node in group)
        sides = [tuple(node for node in group if members[node] == 1) for group in groups]
        sides.append(tuple(node for node in self.nodes if members and node not in members))
        return tuple(side for side in sides if side)

    @property
    def logs(self) -> list[LogLine]:
        """Every line that the nodes printed, merged by time."""
        self._searched.add("")
        return self._case.logs.lines

    def grep(self, pattern: str | re.Pattern[str]) -> list[tuple[LogLine, re.Match[str]]]:
        """The log lines that match a regular expression, each with its match, merged by time."""
        compiled = re.compile(pattern)
        has_flags = not isinstance(pattern, str) and compiled.flags != re.UNICODE
        self._searched.add("" if has_flags else compiled.pattern)
        return self._case.logs.search(compiled)

    @cached_property
    def leaders(self) -> list[tuple[int, str]]:
        """(time, node) whenever ``System.leader`` named another node. It is polled, so the times are a little late."""
        named = [(time_ns, joined(row.targets)) for time_ns, row in self._notes("leader") if row.targets]
        return [next(same) for _, same in groupby(named, key=lambda entry: entry[1])]

    def leader_at(self, time_ns: int) -> str | None:
        return next((node for since_ns, node in reversed(self.leaders) if since_ns <= time_ns), None)

    @cached_property
    def exits(self) -> list[Exit]:
        """The processes that ended by themselves."""
        return [
            Exit(time_ns, row.targets[0], row.evidence.get("code"), str(row.evidence.get("said") or ""))
            for time_ns, row in self._notes("exit")
        ]

    def _notes(self, kind: str) -> list[tuple[int, FaultEvent]]:
        zero_ns = self._case.started_ns
        return [(row.time_ns - zero_ns, row) for row in self._case.faults if row.edge == "note" and row.kind == kind]

    def violation(self, message: str, *evidence: Evidence, rule: str = "", anomaly: str = "") -> Violation:
        """A violation for a checker to yield.

        ``evidence``: the operations, log lines and faults that show it. The report lists them in order, with the faults
        between them. ``rule``: campaigns and the shrinker group failures by it; by default the checker's name.
        ``anomaly``: a short name such as "Split brain" to put in front of the message.
        """
        for item in evidence:
            if not isinstance(item, Evidence):
                kind = type(item).__name__
                raise TypeError(f"evidence must be an operation, a log line, a fault or an exit, not {kind}")
        events = [event_of(item) for item in evidence]
        return Violation(
            rule,
            f"{anomaly}: {message}" if anomaly else message,
            max(item.time_ns for item in evidence) + self._case.started_ns if evidence else 0,
            agents=tuple(dict.fromkeys(event["node"] for event in events if event["node"])),
            anomaly=anomaly,
            events=tuple(sorted(events, key=lambda event: event["time_ns"])),
        )


def searched_patterns(run: Recording) -> set[str]:
    """What a checker has looked for in the logs so far. The empty pattern stands for all lines."""
    return run._searched


def event_of(evidence: Evidence) -> dict[str, Any]:
    """An entry of ``Violation.events``."""
    event: dict[str, Any] = {"time_ns": evidence.time_ns}
    if isinstance(evidence, InjectedFault):
        text = f"{evidence} (until {instant(evidence.end_ns)})"
        return event | {"kind": "fault", "node": "", "text": text, "fault": evidence.index}
    if isinstance(evidence, LogLine):
        return event | {"kind": "log", "node": evidence.node, "text": shortened(evidence.text)}
    if isinstance(evidence, Exit):
        return event | {"kind": "exit", "node": evidence.node, "text": f"exited with code {evidence.code}"}
    outcome = {"ok": "", "fail": "failed, ", "info": "no answer, "}[evidence.type]
    text = f"{shortened(str(evidence))} ({outcome}client {client_name(evidence.process)})"
    names = {"process": evidence.process, "seq": evidence.seq}
    return event | {"kind": "operation", "node": evidence.node or "", "text": text} | names
