"""Words the explanation of a disputed instance.

A line is a message at the moment when an agent reads it, together with what the agent then prints.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from harness.checkers.consensus.record import quoted
from harness.checkers.recording import listed, seconds
from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.disputes.agent_names import AgentNames
from harness.failures.explaining.disputes.causes import Causes
from harness.failures.explaining.disputes.conversation import Conversation, Delivery, Statement, sent_ns
from harness.failures.explaining.disputes.dispute import Dispute, Print
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.fault_lines import FaultLines
from harness.failures.explaining.payloads import Payloads
from harness.failures.explaining.phrasing import LATE_NS, damage_event
from harness.failures.explaining.stacks import Taken
from harness.failures.explaining.subject import Subject
from harness.record.explanation import Event, Explanation
from nemesis.faults import KINDS, Trait, has_trait
from nemesis.plan import MILLISECOND
from reports.wording import count

MAX_BALLOTS = 4
MAX_PRINTS = 24
MAX_MORE_EVENTS = 300


class Account:
    """Without an observed replay, ``evidence`` is empty and only the printed lines are shown."""

    def __init__(self, subject: Subject, evidence: Evidence) -> None:
        self._subject = subject
        self._evidence = evidence
        self._dispute = dispute = Dispute(subject)
        self._payloads = Payloads(evidence, dispute.values)
        conversation = Conversation(evidence, subject.until_ns, is_one_program=dispute.is_one_program)
        self._causes = Causes(dispute, conversation, self._payloads)
        self._names = AgentNames(dispute, conversation, self._causes, self._payloads)

    def proposal_clues(self) -> list[Clue]:
        """The sends whose stacks are worth a replay."""
        messages = (proposal.message for proposal in self._causes.proposals)
        return [Clue(CERTAIN, Event(message.time_ns, message.node, ""), message) for message in messages]

    def explanation(self, taken: Taken) -> Explanation:
        shown, more = self._steps()
        for proposal, clue in zip(self._causes.proposals, self.proposal_clues(), strict=True):
            shown.append(self._proposal_event(proposal, taken.attach(clue).event))
        summary = (*self._ballots(), *map(self._proposal_sentence, self._causes.proposals))
        agents = {name for event in shown for name in (event.node, event.peer) if name}
        proposers = {self._names[proposal.sender] for proposal in self._causes.all_proposals}
        return Explanation(
            headline=self._subject.violation.sentence.removesuffix(".") + ".",
            rule=self._subject.violation.rule,
            summary=summary,
            events=_in_order([*self._faults(shown), *shown]),
            more_events=_in_order([*more, *self._unread()])[-MAX_MORE_EVENTS:],
            nodes=tuple(sorted(agents, key=lambda name: (name not in proposers, name))),
            notes=tuple(self._notes()),
        )

    # -- the lines

    def _steps(self) -> tuple[list[Event], list[Event]]:
        """The messages and prints to show, and the instance's other ones."""
        causes, dispute = self._causes, self._dispute
        deliveries = causes.deliveries.union(*(statement.deliveries for statement in causes.statements))
        reactions: defaultdict[Delivery, list[Print]] = defaultdict(list)
        shown: list[Event] = []
        more: list[Event] = []
        for one in dispute.prints:
            trigger = causes.trigger_of(one)
            if trigger in deliveries and self._names[trigger.receiver] == one.step.agent and one.verb != "learned":
                reactions[trigger].append(one)
                continue
            is_key = one in dispute.proof
            is_only_evidence = not causes.statements and one in dispute.prints[-MAX_PRINTS:]
            lines = shown if is_key or is_only_evidence or trigger in causes.deliveries else more
            lines.append(Event(one.step.time_ns, one.step.agent, str(one), data=one.step.line.text, is_key=is_key))
        overruled = {ground for proposal in causes.proposals for ground in self._rivals_known_to(proposal)}
        for delivery in sorted(deliveries, key=lambda one: (one.time_ns, one.message.number)):
            is_key = delivery in overruled or any(one in dispute.proof for one in reactions[delivery])
            lines = shown if delivery in causes.deliveries else more
            lines.append(replace(self._delivery_event(delivery, reactions[delivery]), is_key=is_key))
        return shown, more

    def _delivery_event(self, delivery: Delivery, reactions: list[Print]) -> Event:
        message = delivery.message
        sender = self._names[delivery.statement.sender]
        copies = (one for one in delivery.statement.deliveries if one.receiver == delivery.receiver)
        again = " again" if any(one.time_ns < delivery.time_ns for one in copies) else ""
        took_ns = delivery.time_ns - sent_ns(message)
        late = f" ({took_ns // MILLISECOND:,} ms late)" if took_ns >= LATE_NS else ""
        text = f"got {self._payloads.quoted(message).removeprefix(': ')} from {sender}{again}{late}"
        if reactions:
            text += f", and {listed([str(one) for one in reactions])}"
        receiver = self._names[delivery.receiver]
        data = self._payloads.unfolded(message)
        return Event(delivery.time_ns, receiver, text, peer=sender, sent_ns=sent_ns(message), data=data)

    def _proposal_event(self, proposal: Statement, with_stack: Event) -> Event:
        text = f"sent {self._values(proposal)}"
        if proposal.addressees and not self._dispute.is_one_program:
            text += f" to {listed([agent.node for agent in proposal.addressees])}"
        return replace(
            with_stack,
            time_ns=proposal.time_ns,
            node=self._names[proposal.sender],
            text=text,
            data=self._payloads.unfolded(proposal.message),
            is_key=bool(self._rivals_known_to(proposal)),
        )

    def _unread(self) -> Iterator[Event]:
        for statement in self._causes.statements:
            read = {delivery.message.number for delivery in statement.deliveries}
            for copy in statement.copies:
                if copy.number not in read and copy.peer not in ("", copy.node):
                    text = f"sent to {copy.peer}, which did not get it in time{self._payloads.quoted(copy)}"
                    yield Event(copy.time_ns, self._names[statement.sender], text, peer=copy.peer)

    def _faults(self, steps: list[Event]) -> Iterator[Event]:
        """Those during the instance. A restart matters only if its node takes part afterwards."""
        last_ns = {name: time_ns for time_ns, name in sorted(_appearances(steps))}
        earlier_ns = [one.time_ns for one in self._causes.statements[:1]]
        began_ns = min([*earlier_ns, *(step.time_ns for step in steps), self._subject.until_ns])
        lines = FaultLines(self._subject)
        for fault in self._subject.run.faults:
            if _is_noise(fault.kind) or fault.end_ns < began_ns or fault.start_ns > self._subject.until_ns:
                continue
            event = lines.event(fault)
            if self._dispute.is_one_program:
                yield replace(event, nodes=())
            elif not has_trait(fault.kind, Trait.RESTARTS) or _acts_after(fault.start_ns, event.nodes, last_ns):
                yield event
        for undone in self._evidence.undone:
            if undone.time_ns >= began_ns and _acts_after(undone.time_ns, (undone.node,), last_ns):
                yield damage_event(undone)

    # -- the sentences

    def _ballots(self) -> Iterator[str]:
        """One sentence for each ballot of the violation, and for the last others that have votes."""
        ballots: defaultdict[str, list[Print]] = defaultdict(list)
        for one in self._dispute.prints:
            if one.verb != "learned":
                ballots[one.step.ballot].append(one)
        in_proof = [one.step.ballot for one in self._dispute.proof if one.verb != "learned"]
        with_votes = [one.step.ballot for one in reversed(self._dispute.prints) if one.verb == "accepted"]
        chosen = list(dict.fromkeys(in_proof + with_votes))[:MAX_BALLOTS]
        for ballot in filter(chosen.__contains__, ballots):
            agents: defaultdict[str, set[str]] = defaultdict(set)
            for verb, step in ballots[ballot]:
                agents[f"accepted {quoted(step.value)}" if verb == "accepted" else verb].add(step.agent)
            parts = [f"{listed(sorted(names))} {action}" for action, names in agents.items()]
            yield f"Ballot {ballot}: {'; '.join(parts)}."

    def _proposal_sentence(self, proposal: Statement) -> str:
        text = f"{self._names[proposal.sender]} sent {self._values(proposal)} at {seconds(proposal.time_ns)}"
        grounds = self._causes.grounds_of(proposal)
        if grounds:
            senders = sorted({self._names[ground.statement.sender] for ground in grounds})
            text += f", after {count(len(grounds), 'message')} from {listed(senders)}"
        for rival in self._rivals_known_to(proposal)[-1:]:
            text += f". The one from {self._names[rival.statement.sender]} contained {self._values(rival.statement)}"
        return f"{text}."

    def _rivals_known_to(self, proposal: Statement) -> list[Delivery]:
        """Its grounds that have another value."""
        own = set(self._causes.values_in(proposal))
        return [one for one in self._causes.grounds_of(proposal) if set(self._causes.values_in(one.statement)) - own]

    def _values(self, statement: Statement) -> str:
        return listed([quoted(value) for value in self._causes.values_in(statement)])

    def _notes(self) -> Iterator[str]:
        faults = (fault for fault in self._subject.run.faults if fault.start_ns <= self._subject.until_ns)
        effects = [KINDS[fault.kind].on_messages for fault in faults if _is_noise(fault.kind)]
        if effects:
            yield f"Faults have {listed(sorted({one.effect for one in effects if one}))} messages."
        if self._evidence.messages and not self._causes.statements:
            yield "No field of the messages was recognized as the instance, so they were chosen by their times."
        if self._names.has_guessed:
            yield "The processes that print nothing are named after the messages that they send."
        if not self._dispute.record.declared.accepted:
            yield "Set `promised` and `accepted` in your system to see the ballots too."


def _is_noise(kind: str) -> bool:
    """Such faults act on single messages, whose own lines show the effect."""
    return kind in KINDS and "way" in KINDS[kind].params


def _appearances(events: list[Event]) -> Iterator[tuple[int, str]]:
    for event in events:
        yield event.time_ns, event.node
        if event.sent_ns is not None:
            yield event.sent_ns, event.peer


def _acts_after(time_ns: int, nodes: tuple[str, ...], last_ns: Mapping[str, int]) -> bool:
    return any(last_ns.get(node, time_ns) > time_ns for node in nodes)


def _in_order(events: list[Event]) -> tuple[Event, ...]:
    return tuple(sorted(events, key=lambda event: event.time_ns))
