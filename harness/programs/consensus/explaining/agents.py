"""Which agent a process or a thread belongs to."""

from bisect import bisect_right
from collections import Counter, defaultdict
from typing import NamedTuple

from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.traffic import LOG_PRECISION_NS
from harness.programs.consensus.explaining.dispute import Dispute, Print
from harness.record.observations import Receipt

LEAST_THREAD_SHARE = 0.9
"""A thread is an agent's own if it has made the last read before this share of the agent's steps."""


class Agent(NamedTuple):
    """A node, a process or a thread. A part that does not tell agents apart is 0."""

    node: str
    pid: int = 0
    thread: int = 0


class Agents:
    def __init__(self, dispute: Dispute, evidence: Evidence) -> None:
        prints = dispute.all_prints
        self._divided_nodes = {one.step.line.node for one in prints if dispute.is_one_program}
        self._divided_nodes |= {agent.node for agent in _shared([(Agent(one.step.line.node), one) for one in prints])}
        self._threads: dict[tuple[Agent, str], int] = {}
        """By process and printed name."""
        self._lasting_threads: set[Agent] = set()
        for process in _shared([(self._process_of(one), one) for one in prints]):
            self._divide(process, [one for one in prints if self._process_of(one) == process], evidence)
        self.shared = _shared([(self.printer_of(one), one) for one in prints])
        """Each of these is really several acceptors or learners, whose messages cannot be told apart."""

    def at(self, node: str, pid: int, thread: int) -> Agent:
        if node not in self._divided_nodes:
            return Agent(node)
        agent = Agent(node, pid, thread)
        return agent if agent in self._lasting_threads else Agent(node, pid)

    def printer_of(self, one: Print) -> Agent:
        process = self._process_of(one)
        return process._replace(thread=self._threads.get((process, one.step.agent), 0))

    def _process_of(self, one: Print) -> Agent:
        line = one.step.line
        return Agent(line.node, line.pid if line.node in self._divided_nodes else 0)

    def _divide(self, process: Agent, prints: list[Print], evidence: Evidence) -> None:
        """A printed line does not name its thread. Divide the process only if each name has one reading thread."""
        reads = [one for one in evidence.receipts if Agent(one.node, one.pid) == process]
        threads = {name: _usual_thread(counts) for name, counts in _last_readers(prints, reads).items()}
        if not threads or not all(threads.values()) or len(set(threads.values())) < len(threads):
            return
        self._threads |= {(process, name): thread for name, thread in threads.items()}
        sends = Counter(one.thread for one in evidence.messages if Agent(one.node, one.pid) == process)
        repeated_senders = [thread for thread, times in sends.items() if times > 1]
        self._lasting_threads |= {process._replace(thread=thread) for thread in (*threads.values(), *repeated_senders)}


def _shared(printers: list[tuple[Agent, Print]]) -> set[Agent]:
    """Those that print one kind of step under several names."""
    names: defaultdict[tuple[Agent, str], set[str]] = defaultdict(set)
    for agent, one in printers:
        names[agent, one.verb].add(one.step.agent)
    return {agent for (agent, _), used in names.items() if len(used) > 1}


def _last_readers(prints: list[Print], reads: list[Receipt]) -> dict[str, Counter[int]]:
    """For each name, how often each thread has made the last read before its steps."""
    readers: defaultdict[str, Counter[int]] = defaultdict(Counter)
    for one in prints:
        position = bisect_right(reads, one.time_ns + LOG_PRECISION_NS, key=lambda read: read.time_ns)
        readers[one.step.agent][reads[position - 1].thread if position else 0] += 1
    return readers


def _usual_thread(counts: Counter[int]) -> int:
    [(thread, times)] = counts.most_common(1)
    return thread if times >= LEAST_THREAD_SHARE * counts.total() else 0
