"""The stack of each proposal, without the frames of helpers such as ``send`` and ``broadcast``.

Those are found by comparison: a broadcast of another kind, such as a Prepare, has the same innermost frames.
"""

from harness.failures.explaining.clues import CERTAIN, Clue
from harness.failures.explaining.stacks import Taken, without_shared_frames
from harness.programs.consensus.explaining.conversation import Sent
from harness.programs.consensus.explaining.story import Proposal, Story
from harness.record.explanation import Event, Frame

SEARCHED_MESSAGES = 300

Stack = tuple[Frame, ...]


class ProposalStacks:
    def __init__(self, story: Story) -> None:
        self._story = story
        self._sends = {proposal: proposal.copies[0] for proposal in story.proposals if proposal.copies}

    def clues(self) -> list[Clue]:
        """The sends at which a replay must take a stack."""
        sends = self._sends.values()
        other_broadcasts = filter(None, map(self._other_broadcast, sends))
        return [_clue(message) for message in (*sends, *other_broadcasts)]

    def trimmed(self, taken: Taken) -> dict[Proposal, Stack]:
        stacks = {}
        for proposal, send in self._sends.items():
            other_stack = _stack_at(self._other_broadcast(send), taken)
            stacks[proposal] = without_shared_frames(_stack_at(send, taken), other_stack)
        return stacks

    def _other_broadcast(self, send: Sent) -> Sent | None:
        """The sender's last earlier broadcast of another kind."""
        sent = self._story.conversation.sent[send.sender]
        others = [message for message in sent[: sent.index(send)] if message.content.kind != send.content.kind]
        return next(filter(self._story.leads.is_broadcast, reversed(others[-SEARCHED_MESSAGES:])), None)


def _clue(message: Sent) -> Clue:
    return Clue(CERTAIN, Event(message.send.time_ns, message.send.node, ""), message.send)


def _stack_at(message: Sent | None, taken: Taken) -> Stack:
    return taken.attach(_clue(message)).event.stack if message else ()
