"""Checks an explanation against the run's record, without any of the code that explains.

Each node, fault, message, snapshot and log line that it names must exist, and must come before the harness's verdict.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from harness.checkers.case import Case
from harness.record.arrivals import read_transmissions
from harness.record.explanation import Event, Explanation
from harness.record.results import read_results
from harness.record.rows import RecordedRun
from harness.record.safety import is_safety_rule
from harness.stored.plans import load_plan
from nemesis.plan import MILLISECOND, SECOND

ROUNDING_NS = MILLISECOND
QUOTATION = re.compile(r"`[^`]*`")
INSTANT = r"(-?\d+\.\d{3}) s"
SNAPSHOT = re.compile(rf"At {INSTANT}, (\w+) installed a snapshot")
LOSS = re.compile(rf"At {INSTANT}, (\w+) sent `[^`]*` to ([\w, ]+), which was lost")
PERIOD = re.compile(rf"\({INSTANT} to {INSTANT}\)")
STUCK = re.compile(rf"at instance (\d+) since {INSTANT}")
FAULT_ENDS = re.compile(r"(Fault #\d+|The fault) ends: ")
SAYS_LOST = ("it was lost", "the network lost it")


class Sent(NamedTuple):
    sender: str
    receiver: str
    time_ns: int
    has_arrived: bool


class Facts:
    """Times count from the start of the load."""

    def __init__(self, directory: Path) -> None:
        self.results = read_results(directory)
        case = Case(RecordedRun(directory), load_plan(directory / "plan.json"))
        zero_ns = case.started_ns
        self.nodes = set(case.roster.names)
        self.lines = case.logs.lines
        begins = (row for row in case.faults if row.edge == "begin" or case.plan.steps)  # a step is only a note
        self.fault_begins_ns = [row.time_ns - zero_ns for row in begins]
        self.fault_ends_ns = [row.time_ns - zero_ns for row in case.faults if row.edge == "end"]
        self.ended_ns = case.ended_ns - zero_ns
        self.messages = [
            Sent(one.source, one.target, one.sent_ns, one.arrived_ns < float("inf"))
            for one in read_transmissions(directory, zero_ns)
        ]
        self.is_built_in = case.plan.system is None
        for rows in case.trace.values() if self.is_built_in else ():
            for row in rows.of_kinds("message"):
                fields = row.extra
                sent_ns = fields["sent_ns"] - zero_ns
                self.messages.append(Sent(fields["source"], fields["target"], sent_ns, fields["fate"] != "lost"))

    def verdict_ns(self, rule: str) -> int:
        """A stall, or a wrong result that only the final checks notice, is certain when the run ends."""
        violations = [one for one in self.results.violations if one.rule == rule]
        if not is_safety_rule(rule) or self.is_built_in or any(not one.events for one in violations):
            return self.ended_ns
        return max(time_ns for one in violations for time_ns in (one.time_ns, *(row["time_ns"] for row in one.events)))

    def sends(self, sender: str, receiver: str, time_ns: int) -> list[Sent]:
        """The built-in Paxos holds a message back until its log is synced."""
        latest_ns = self.ended_ns if self.is_built_in else time_ns + ROUNDING_NS
        on_link = (one for one in self.messages if (one.sender, one.receiver) == (sender, receiver))
        return [one for one in on_link if time_ns - ROUNDING_NS <= one.time_ns <= latest_ns]


def false_claims(directory: Path, explanation: Explanation) -> list[str]:
    facts = Facts(directory)
    if explanation.rule not in {violation.rule for violation in facts.results.violations}:
        return [f"the run has not broken {explanation.rule}"]
    verdict_ns = facts.verdict_ns(explanation.rule)
    found = [f"{why}: {event}" for event in explanation.events for why in _of_event(facts, event, verdict_ns)]
    for sentence in explanation.summary:
        found += [f"{why}: {sentence}" for why in _of_sentence(facts, sentence, verdict_ns)]
    return found


def _of_event(facts: Facts, event: Event, verdict_ns: int) -> Iterator[str]:
    yield from _unknown_nodes(facts, " ".join([event.node, event.peer, *event.nodes, event.text]))
    if event.time_ns > verdict_ns + ROUNDING_NS:
        yield "it comes after the violation"
    if event.lane == "fault" and FAULT_ENDS.match(event.text):
        if not _is_among(event.time_ns, facts.fault_ends_ns):
            yield "no fault ended then"
    elif event.lane == "fault" and not _is_among(event.time_ns, facts.fault_begins_ns):
        yield "no fault began then"
    if (logged := re.match(r"(?:logged|printed:) `([^`…]*)", event.text)) and not _has_line(facts, event, logged[1]):
        yield "no such line was printed then"
    if event.node != event.peer and {event.node, event.peer} <= facts.nodes and "send barrier" not in event.text:
        yield from _of_message(facts, event)


def _of_message(facts: Facts, event: Event) -> Iterator[str]:
    if event.sent_ns is not None:
        if not any(one.has_arrived for one in facts.sends(event.peer, event.node, event.sent_ns)):
            yield "no such message has arrived"
        return
    sends = facts.sends(event.node, event.peer, event.time_ns)
    if not sends:
        yield "no such message was sent"
    elif event.text.endswith(SAYS_LOST) and all(one.has_arrived for one in sends):
        yield "that message has arrived"


def _of_sentence(facts: Facts, sentence: str, verdict_ns: int) -> Iterator[str]:
    yield from _unknown_nodes(facts, sentence)
    if any(_ns(seconds) > facts.ended_ns + ROUNDING_NS for seconds in re.findall(INSTANT, QUOTATION.sub("", sentence))):
        yield "the run had ended by then"
    for seconds, node in SNAPSHOT.findall(sentence):
        reports = (line for line in facts.lines if line.node == node and "snapshot" in line.text)
        if _ns(seconds) > verdict_ns or not any(abs(line.time_ns - _ns(seconds)) < SECOND for line in reports):
            yield "the program has not reported a snapshot then"
    for seconds, sender, receivers in LOSS.findall(sentence):
        for receiver in facts.nodes.intersection(re.findall(r"\w+", receivers)):
            if all(one.has_arrived for one in facts.sends(sender, receiver, _ns(seconds))):
                yield "no such message was lost"
    for begin, end in PERIOD.findall(sentence):
        ends_ns = [*facts.fault_ends_ns, facts.ended_ns]
        if not (_is_among(_ns(begin), facts.fault_begins_ns) and _is_among(_ns(end), ends_ns)):
            yield "no fault had that period"
    for _, seconds in STUCK.findall(sentence):
        if not _is_among(_ns(seconds), [0, *(line.time_ns for line in facts.lines)]):
            yield "nothing was printed then"


def _unknown_nodes(facts: Facts, text: str) -> Iterator[str]:
    """Of the words that are spelled like the run's nodes. In the built-in Paxos, keys are spelled like that too."""
    stems = {node.rstrip("0123456789") for node in facts.nodes}
    prose = re.sub(r"\w+\(.*\)", "", QUOTATION.sub("", text))
    for name, stem in re.findall(r"(?<![\w.'\"-])(([a-z]+)\d+)\b(?!['\"])", prose):
        if stem in stems and name not in facts.nodes and not re.search(rf"(key|of|read|write|cas) {name}\b", prose):
            yield f"there is no node {name}"


def _has_line(facts: Facts, event: Event, beginning: str) -> bool:
    lines = (line for line in facts.lines if abs(line.time_ns - event.time_ns) <= ROUNDING_NS)
    return any(set(beginning.split()[:-1]) <= set(line.text.split()) for line in lines)


def _is_among(time_ns: int, times_ns: list[int]) -> bool:
    return any(abs(time_ns - other_ns) <= ROUNDING_NS for other_ns in times_ns)


def _ns(seconds: str) -> int:
    return round(float(seconds) * SECOND)
