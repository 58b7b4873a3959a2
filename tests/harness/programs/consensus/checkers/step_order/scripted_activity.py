"""Turns a short script into recorded activity and printed steps, in memory.

``receive, 2:store, vote, 10, n2:, b1:send, b:crash`` shows the whole notation:

* An item is an ``Act``, which takes 10 µs, or a number of milliseconds that pass.
* ``2:`` gives the act to a second thread, and ``b1:`` to a thread of a second process. A process that has ended is
  started again by its next act.
* ``n2:`` gives the following items to another node. A script begins on n1.
* ``vote`` and ``promise`` print a new step, ``repeat`` prints the last one again, and ``text`` prints something else.
  ``vote+text`` is one write, and ``vote by A`` is the step of another agent than the node.
* One of ``MARKS`` before an item lets a test refer to its time.
"""

import re
from collections import Counter
from itertools import count

from msgspec.structs import astuple, replace

from harness.programs.consensus.checkers.printed_record import ConsensusRecord, Step
from harness.programs.consensus.checkers.step_order.activity_timelines import ENDS, Timelines
from harness.programs.consensus.checkers.step_order.from_activity import ActivityUncertainty
from harness.programs.consensus.checkers.step_order.output_paths import Printers
from harness.programs.consensus.system import Declaration
from harness.record.activity import ROW, Act, Activities, Activity
from harness.record.log_lines import LogLine
from nemesis.plan import MILLISECOND, SECOND

NODES = ("n1", "n2", "n3")
MARKS = "!<>"
ACT_NS = 10_000
STARTED_NS = 100 * SECOND
_OF_WHOLE_PROCESS = (Act.REST, Act.NODE_REST, *ENDS)
_ITEM = re.compile(
    rf"(?P<mark>[{MARKS}]?)(?:(?P<process>[a-z]?)(?P<thread>\d?):)?(?P<what>[a-z_+]+)(?: by (?P<agent>\w+))?"
)


class Scripted:
    def __init__(self, script):
        self.rows = []
        self.lines = []
        self.moments = {}
        self.marked_ns = {}
        self._now_ns = 0
        self._pids = {}
        self._new_pids = count(10, 10)
        node = NODES[0]
        for item in filter(None, script.split(", ")):
            if item.removesuffix(":") in NODES:
                node = item.removesuffix(":")
            elif item.isdigit():
                self._now_ns += int(item) * MILLISECOND
            else:
                self._do(node, _ITEM.fullmatch(item))
        for node, process in list(self._pids):
            self._do(node, _ITEM.fullmatch(f"{process}:crash"))
        self.timelines = timelines_of(self.rows)

    def _do(self, node, item):
        self._now_ns += ACT_NS
        self.marked_ns[item["mark"]] = self._now_ns
        process = (node, item["process"] or "a")
        if process not in self._pids:
            self._pids[process] = next(self._new_pids)
        pid = self._pids[process]
        act = Act.__members__.get(item["what"].upper(), Act.PRINT)
        if act is Act.PRINT:
            for word in item["what"].split("+"):
                self._print(node, pid, item["agent"] or node, word)
        if act in ENDS:
            del self._pids[process]
        thread = 0 if act in _OF_WHOLE_PROCESS else pid + int(item["thread"] or 1)
        self.rows.append(Activity(STARTED_NS + self._now_ns, NODES.index(node), pid, thread, act))

    def _print(self, node, pid, agent, word):
        number = str(len(self.lines))
        line = LogLine(self._now_ns, node, f"{word} {number}", pid=pid)
        self.lines.append(line)
        if word == "text":
            return
        if word == "repeat":
            step = replace(self.steps[-1], line=line)
        else:
            step = Step(line, agent, number, "1", {"vote": "x", "promise": ""}[word])
        self.moments[step] = len(self.rows)

    @property
    def steps(self):
        return list(self.moments)

    def unsorted(self):
        return self.lines

    def lines_per_write(self):
        return Counter((line.pid, line.time_ns) for line in self.lines)

    def printers(self):
        return Printers(self.timelines, self.moments, self.lines_per_write())

    def uncertainty(self):
        declared = Declaration(dict.fromkeys(NODES, ""), learned="")
        record = ConsensusRecord(declared, self, None, STARTED_NS)
        record.printed = lambda _: self.steps
        agents = {"n1": "n1"} | {step.agent: step.line.node for step in self.steps}
        return ActivityUncertainty(record, self.timelines, agents, self.moments)


def timelines_of(rows):
    return Timelines(Activities(b"".join(ROW.pack(*astuple(row)) for row in rows)), STARTED_NS)


def times(number, script):
    return ", ".join([script] * number)


def beside(habit, script):
    """The script runs on n1, after n2 has shown that the program has this habit."""
    return f"n2:, {times(8, habit)}, n1:, {script}"


IDLE = "rest, node_rest"
PROMPT = f"receive, store, sync, vote, send, wait, {IDLE}"
SENDER_THREAD = f"receive, store, sync, vote, wait, 2:send, {IDLE}"
BUFFERED = f"receive, store, store, sync, send, vote+vote, wait, {IDLE}"
QUEUED = f"receive, store, sync, wake, send, wait, 2:vote, 2:wait, {IDLE}"
GROUP_COMMIT = f"receive, timed_wait, {IDLE}, 10, store, sync, vote, send, timed_wait, {IDLE}"
PRINTS_BEFORE_GROUP_COMMIT = f"receive, vote, timed_wait, {IDLE}, 10, store, sync, send, timed_wait, {IDLE}"
QUEUED_GROUP_COMMIT = f"receive, timed_wait, {IDLE}, 10, store, sync, send, timed_wait, 2:vote, 2:wait, {IDLE}"
FOR_OTHER_NODES = "n2:, send, n1:, receive, vote by A, vote by B"
