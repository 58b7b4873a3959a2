"""The steps that the nodes of the built-in Paxos recorded, as reports query them. Each query reads the files anew."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from harness.record.agent_events import AgentEvents, Condition, in_time_order
from harness.record.rows import AgentEvent


@dataclass(frozen=True)
class ProtocolEvent:
    """One recorded step of an agent. ``time_ns`` counts from the start of the run."""

    time_ns: int
    agent: str
    incarnation: int
    event: AgentEvent


@dataclass(frozen=True)
class Protocol:
    """The rows in decided/ and trace/ of all agents. Steps come in time order."""

    files: Sequence[tuple[tuple[str, int], AgentEvents]]
    """((agent, incarnation), its events)"""
    started_ns: int

    def __iter__(self) -> Iterator[ProtocolEvent]:
        return self.steps()

    def steps(self, *kinds: str, where: Condition | None = None) -> Iterator[ProtocolEvent]:
        """The steps of these kinds, by default of all. ``where`` gets the rows, whose times are as recorded."""
        for (agent, incarnation), row in in_time_order(self.files, kinds or None, where):
            yield ProtocolEvent(row.time_ns - self.started_ns, agent, incarnation, row)

    def between(self, begin_ns: int, end_ns: int) -> Iterator[ProtocolEvent]:
        """The steps in this interval, which includes both ends."""
        recorded_ns = range(self.started_ns + begin_ns, self.started_ns + end_ns + 1)
        return self.steps(where=lambda row: row.time_ns in recorded_ns)

    def agents_with(self, *kinds: str) -> set[str]:
        """The agents that have a step of one of these kinds."""
        return {agent for (agent, _), events in self.files if any(events.counts[kind] for kind in kinds)}
