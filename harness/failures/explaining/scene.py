"""The violation and its observed replay, indexed for the questions that the walk asks."""

from bisect import bisect_left

from harness.failures.explaining import phrasing
from harness.failures.explaining.clues import Clue, Fact
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.file_history import FileHistory
from harness.failures.explaining.learning import Learning
from harness.failures.explaining.logs import Logs
from harness.failures.explaining.payloads import Payloads
from harness.failures.explaining.subject import Subject
from harness.failures.explaining.traffic import LOG_PRECISION_NS, Traffic
from harness.record.explanation import Event
from harness.record.log_lines import LogLine
from harness.record.observations import FailedCall, FileCall, FileCorrupted, FileUndone, Lifecycle, Message


class Scene:
    def __init__(self, subject: Subject, evidence: Evidence) -> None:
        self.subject = subject
        self.evidence = evidence
        keys = [subject.answer.key] if subject.answer and subject.answer.key else []
        self.payloads = Payloads(evidence, tuple(subject.values | subject.blamed_values) or keys)
        self.traffic = Traffic(evidence, subject.run.faults, subject.run.nodes)
        self.logs = Logs(subject)
        self.learning = Learning(subject)
        self._histories: dict[str, FileHistory] = {}

    def files(self, node: str) -> FileHistory:
        if node not in self._histories:
            self._histories[node] = FileHistory(self.evidence, node)
        return self._histories[node]

    def last_start(self, node: str, time_ns: int) -> Lifecycle | None:
        return next((start for start in reversed(self.evidence.starts(node)) if start.time_ns <= time_ns), None)

    def last_end(self, node: str, time_ns: int) -> Lifecycle | None:
        return next((end for end in reversed(self.evidence.ends(node)) if end.time_ns <= time_ns), None)

    def next_end_ns(self, node: str, time_ns: int) -> int:
        """When the incarnation of that time ends, at the latest with the failure."""
        ends_ns = (end.time_ns for end in self.evidence.ends(node) if end.time_ns >= time_ns)
        return next(ends_ns, self.subject.until_ns)

    def with_stack(self, weight: float, line: LogLine) -> Clue:
        """The clue for a log line, with the stack that has printed it."""
        prints = self.evidence.prints
        position = bisect_left(prints, line.time_ns - LOG_PRECISION_NS, key=lambda one: one.time_ns)
        write = prints[position] if position < len(prints) else None
        if write is None or write.node != line.node or write.time_ns > line.time_ns + LOG_PRECISION_NS:
            return self.clue(weight, line)
        return self.clue(weight, line)._replace(printed_at=write.number)

    def clue(self, weight: float, fact: Fact, remark: str = "") -> Clue:
        """The usual line for a fact. ``remark`` is for a message or a file operation."""
        match fact:
            case LogLine():
                return Clue(weight, phrasing.log_event(fact), fact)
            case Message():
                likeness = (fact.node, self.payloads.quoted(fact), remark, phrasing.is_late(fact) and fact.number)
                return Clue(weight, phrasing.message_event(fact, self.payloads, remark), fact, likeness)
            case FileCall():
                return Clue(weight, phrasing.call_event(fact, self.payloads, self.files(fact.node), remark), fact)
            case FileUndone() | FileCorrupted() | FailedCall():
                return Clue(weight, phrasing.damage_event(fact), fact)
        assert isinstance(fact, Lifecycle)
        if fact.event == "start":
            return Clue(weight, Event(fact.time_ns, fact.node, "started again"), fact)
        ending = f"exited with code {fact.code}" if fact.code >= 0 else f"was ended by signal {-fact.code}"
        return Clue(weight, Event(fact.time_ns, fact.node, ending), fact)
