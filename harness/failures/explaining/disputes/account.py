"""Puts the explanation of a disputed instance together."""

from collections.abc import Iterator
from itertools import takewhile

from msgspec.structs import replace

from harness.checkers.recording import listed
from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.disputes.agent_names import AgentNames
from harness.failures.explaining.disputes.conversation import Conversation, Sent
from harness.failures.explaining.disputes.disks import Disks
from harness.failures.explaining.disputes.dispute import dispute_of
from harness.failures.explaining.disputes.sentences import Sentences
from harness.failures.explaining.disputes.story import Proposal, Story
from harness.failures.explaining.disputes.timeline import MAX_OTHERS, Timeline
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.fault_lines import FaultLines
from harness.failures.explaining.payloads import Payloads
from harness.failures.explaining.stacks import Taken
from harness.failures.explaining.subject import Subject
from harness.record.explanation import Event, Explanation, Frame
from nemesis.faults import KINDS, Trait, has_trait
from reports.wording import count

MAX_FAULTS = 4
"""Besides the restarts."""


class Account:
    """Without an observed replay, ``evidence`` is empty and only the printed steps are shown."""

    def __init__(self, subject: Subject, evidence: Evidence) -> None:
        self._subject = subject
        self._dispute = dispute = dispute_of(subject)
        self._story = Story(dispute, Conversation(dispute, evidence, subject.until_ns))
        payloads = Payloads(evidence, dispute.values)
        self._names = AgentNames(self._story, payloads)
        self._timeline = Timeline(self._story, self._names, payloads)
        self._disks = Disks(self._story, self._timeline.steps, evidence, payloads)
        self._sent_proposals = [proposal for proposal in self._story.proposals if proposal.copies]

    def proposal_clues(self) -> list[Clue]:
        """The sends whose stacks are worth a replay."""
        sends = [proposal.copies[0] for proposal in self._sent_proposals]
        return [_clue(message) for message in (*sends, *filter(None, map(self._other_broadcast, sends)))]

    def explanation(self, taken: Taken) -> Explanation:
        events = self._timeline.shown({proposal: self._stack(proposal, taken) for proposal in self._sent_proposals})
        last_ns = self._last_appearances(events)
        events += self._disks.events(last_ns)
        faults, other_faults = self._faults(events, last_ns)
        agents = {name for event in events for name in (event.node, event.peer) if name}
        proposers = {self._names[proposal.copies[0].sender] for proposal in self._sent_proposals}
        has_mixed_roles = any(one.step.agent in proposers for one in self._dispute.prints if one.verb != "learned")
        summary = tuple(Sentences(self._story, self._names))
        others = _in_order([*self._timeline.others(), *other_faults])[-MAX_OTHERS:]
        return Explanation(
            headline=self._dispute.headline,
            rule=self._subject.violation.rule,
            summary=summary,
            events=_in_order([*faults, *events]),
            more_events=others,
            nodes=tuple(sorted(agents, key=lambda name: (has_mixed_roles or name not in proposers, name))),
            notes=tuple(self._notes(agents)),
            instance=self._dispute.instance,
        )

    # -- stacks

    def _other_broadcast(self, proposal: Sent) -> Sent | None:
        """The sender's last broadcast of another kind. The frames that the two share only transport messages."""
        earlier = takewhile(lambda message: message is not proposal, self._story.conversation.sent[proposal.sender])
        others = [message for message in earlier if message.content.kind != proposal.content.kind]
        return next(filter(self._story.leads.is_broadcast, reversed(others[-MAX_OTHERS:])), None)

    def _stack(self, proposal: Proposal, taken: Taken) -> tuple[Frame, ...]:
        """Without the innermost frames that only transport the message."""
        message = proposal.copies[0]
        stack = taken.attach(_clue(message)).event.stack
        other = self._other_broadcast(message)
        other_stack = taken.attach(_clue(other)).event.stack if other else ()
        shared = len(list(takewhile(lambda pair: pair[0] == pair[1], zip(stack, other_stack, strict=False))))
        return stack[shared:] if any(frame.is_own for frame in stack[shared:]) else stack

    # -- faults

    def _last_appearances(self, events: list[Event]) -> dict[str, int]:
        """For each node, when it last does something that is shown."""
        node_of = {one.step.agent: one.step.line.node for one in self._dispute.prints}
        appearances = [(event.time_ns, event.node) for event in events]
        appearances += [(event.sent_ns, event.peer) for event in events if event.sent_ns is not None]
        return {node_of.get(name, name): time_ns for time_ns, name in sorted(appearances)}

    def _faults(self, events: list[Event], last_ns: dict[str, int]) -> tuple[list[Event], list[Event]]:
        """The faults to show, and the others during the story. A restart matters if its node takes part afterwards."""
        subject = self._subject
        began_ns = min((event.time_ns for event in events), default=subject.until_ns)
        lines = FaultLines(subject)
        restarts, others, idle = [], [], []
        for fault in subject.run.faults:
            if _is_noise(fault.kind) or fault.end_ns < began_ns or fault.start_ns > subject.until_ns:
                continue
            event = lines.event(fault)
            if self._dispute.is_one_program:
                others.append(replace(event, nodes=()))
            elif not has_trait(fault.kind, Trait.RESTARTS):
                others.append(event)
            elif any(last_ns.get(node, fault.start_ns) > fault.start_ns for node in event.nodes):
                restarts.append(event)
            else:
                idle.append(event)
        return restarts + others[-MAX_FAULTS:], idle + others[:-MAX_FAULTS]

    def _notes(self, agents: set[str]) -> Iterator[str]:
        story = self._story
        if votes := self._dispute.votes:
            yield f"A quorum is {votes.quorum} of the {votes.acceptors} acceptors."
        if story.untold_ballots:
            yield f"The instance has {count(story.untold_ballots, 'other ballot')}."
        faults = (fault for fault in self._subject.run.faults if fault.start_ns <= self._subject.until_ns)
        effects = [KINDS[fault.kind].on_messages for fault in faults if _is_noise(fault.kind)]
        if effects:
            yield f"Faults have {listed(sorted({one.effect for one in effects if one}))} messages."
        if story.conversation.messages and not any(story.cause_of(one).request for one in self._dispute.prints):
            basis = "their contents and times" if story.leads.knows_instances else "their times"
            yield f"It is not known which message caused which step. The messages were chosen by {basis}."
        if story.conversation.agents.shared:
            yield "Several agents share a process, and it is not known which of them sent or got a message."
        if guessed := sorted(self._names.guessed & agents):
            yield f"These names are guessed from the messages, because your program does not print them: {listed(guessed)}."
        if not self._dispute.record.declared.accepted:
            yield "Set `promised` and `accepted` in your system to see the ballots too."


def _clue(message: Sent) -> Clue:
    return Clue(CERTAIN, Event(message.send.time_ns, message.send.node, ""), message.send)


def _is_noise(kind: str) -> bool:
    """Such faults act on single messages, whose own lines show the effect."""
    return kind in KINDS and "way" in KINDS[kind].params


def _in_order(events: list[Event]) -> tuple[Event, ...]:
    return tuple(sorted(events, key=lambda event: event.time_ns))
