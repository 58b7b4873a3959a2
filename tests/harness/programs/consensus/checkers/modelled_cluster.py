"""Writes the record of a cluster of three whose stops, leaders and elections are known, without running one."""

import random
import re
from collections import defaultdict
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.history import history_of
from harness.record.rows import SUBMISSIONS, Operation, RecordedRun, RowWriter
from nemesis.plan import SECOND, Timing
from tests.harness.programs.consensus.checkers.test_checks import HEALED_S, NODES, VOTES, Record, ns

LEADERLESS = "leaderless"
FORWARDS = "followers forward"
REFUSES = "followers refuse"
IGNORES = "followers ignore"
PROGRAMS = (LEADERLESS, FORWARDS, REFUSES, IGNORES)
PHASE_1_S = 0.2
TIMEOUT_NS = 2 * SECOND


class Absence(NamedTuple):
    """A node is away. If ``stop_s`` is set, the cluster decides nothing for so long, and the next node then leads."""

    kind: str
    node: int
    begin_s: float
    end_s: float
    stop_s: float = 0


@dataclass
class ModelledCluster:
    program: str
    rate: float
    absences: tuple[Absence, ...] = ()
    seed: int = 0
    drops: float = 0
    """The share of the values that it ignores."""
    latency_s: float = 0.004
    timer_s: float = 0
    """If set, it decides only at the multiples of this time."""
    burst: int = 1
    prints_votes: bool = False

    def case(self, directory):
        directory.mkdir(exist_ok=True)
        record = Record(directory)
        record.declared |= {"has_load": True, "takers": NODES, "submitted": ""} | (VOTES if self.prints_votes else {})
        for absence in self.absences:
            record.fault(absence.kind, NODES[absence.node], absence.begin_s, absence.end_s)
        rows, decisions = self._load()
        self._print(record, sorted(decisions))
        case = record.case()
        _write(directory / SUBMISSIONS, rows)
        history = history_of(record_of(case).requests, TIMEOUT_NS, ns(0), ns(record.ended_s))
        _write(directory / "history" / "modelled.rows", history)
        return Case(RecordedRun(directory), replace(case.plan, timing=Timing(operation_timeout_ns=TIMEOUT_NS)))

    def _load(self):
        draw = random.Random(self.seed)
        rows = []
        decisions = []
        now_s = 0.01
        seq = 0
        while now_s < HEALED_S + 2:
            for place in range(self.burst):
                seq += 1
                offers = self._offers(now_s + place * 1e-4, seq)
                rows += offers
                last = offers[-1]
                learned_s = self._learned_s((last.time_ns - ns(0)) / SECOND, last.node)
                if last.type == "invoke" and learned_s and draw.random() >= self.drops:
                    decisions.append((learned_s, last.value, last.node))
            now_s += self.burst / self.rate * (0.5 + draw.random())
        return rows, decisions

    def _offers(self, now_s, seq):
        rows = []
        for turn in range(len(NODES)):
            node = (seq + turn) % len(NODES)
            sent_ns = ns(now_s + turn * 1e-5)
            rows.append(Operation("invoke", sent_ns, 0, seq, "submit", "", str(seq), ns(now_s), node))
            is_leader = node == self._leader(now_s) and self._resumed_s(now_s) == now_s
            if self.program != REFUSES or is_leader or self._absence(now_s, node):
                break
            rows.append(Operation("fail", sent_ns, 0, seq, "submit", "", str(seq), node=node))
        return rows

    def _learned_s(self, now_s, node):
        """None if the value is lost."""
        if absence := self._absence(now_s, node):
            if absence.kind == "kill":
                return None
            now_s = absence.end_s
        resumed_s = self._resumed_s(now_s)
        if self.program in (REFUSES, IGNORES) and (node != self._leader(now_s) or resumed_s > now_s):
            return None
        waited_s = -resumed_s % self.timer_s if self.timer_s else 0
        return resumed_s + waited_s + self.latency_s

    def _absence(self, now_s, node):
        return next((one for one in self.absences if one.node == node and one.begin_s <= now_s < one.end_s), None)

    def _resumed_s(self, now_s):
        return max([now_s, *(one.begin_s + one.stop_s for one in self.absences if one.begin_s <= now_s)])

    def _elections_s(self):
        return [one.begin_s + one.stop_s for one in self.absences if one.stop_s]

    def _ballot(self, now_s):
        return sum(won_s <= now_s for won_s in self._elections_s())

    def _leader(self, now_s):
        return self._ballot(now_s) % len(NODES)

    def _print(self, record, decisions):
        """Ballots have no node's number in them."""
        lines = defaultdict(list)

        def print_at_quorum(leader, first_s, second_s, text):
            others = (node for node in range(len(NODES)) if node != leader and not self._absence(second_s, node))
            lines[leader].append((first_s, text))
            lines[next(others)].append((second_s, text))

        if self.prints_votes and self.program != LEADERLESS:
            for won_s in (-0.5, *self._elections_s()):
                print_at_quorum(self._leader(won_s), won_s - PHASE_1_S, won_s, f"promised {70 + self._ballot(won_s)}")
        for instance, (at_s, value, node) in enumerate(decisions):
            leader = node if self.program == LEADERLESS else self._leader(at_s)
            ballot = instance if self.program == LEADERLESS else 70 + self._ballot(at_s)
            if self.prints_votes:
                print_at_quorum(leader, at_s - 0.002, at_s - 0.001, f"accepted {instance} {ballot} {value}")
            print_at_quorum(leader, at_s, at_s + 0.05, f"learned {instance} {value}")
        for node, printed in lines.items():
            text = "".join(f"{at_s:12.6f} {line}\n" for at_s, line in sorted(printed))
            (record.directory / "logs" / f"{NODES[node]}.1.log").write_text(text)


def _write(path, rows):
    writer = RowWriter(path)
    writer.write(rows)
    writer.close()


def first_learned_s(directory):
    """When each value was first printed, in order. It reads the raw lines, with none of the harness's code."""
    firsts = {}
    for path in (directory / "logs").glob("*.log"):
        for stamp, value in re.findall(r"^ *(\S+) learned \d+ (\d+)$", path.read_text(), re.MULTILINE):
            firsts[value] = min(float(stamp), firsts.get(value, float("inf")))
    return sorted(firsts.values())
