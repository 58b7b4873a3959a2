"""What an acceptor had stored of its steps before it restarted, and what a power cut has taken."""

from collections.abc import Iterator, Sequence
from functools import cache, partial

from msgspec.structs import replace

from harness.failures.explaining.decoding.framing import decode
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.file_history import FileHistory
from harness.failures.explaining.payloads import QUOTED_CHARACTERS, Payloads
from harness.failures.explaining.phrasing import call_event, damage_event
from harness.programs.consensus.explaining.dispute import Print
from harness.programs.consensus.explaining.message_content import Content, words_of
from harness.programs.consensus.explaining.story import Story
from harness.record.explanation import Event
from harness.record.observations import FileCall, FileUndone
from harness.text.lists import joined

MAX_WRITES = 2


class Disks:
    """``steps``: those that are shown."""

    def __init__(self, story: Story, steps: Sequence[Print], evidence: Evidence, payloads: Payloads) -> None:
        self._story = story
        self._steps = [one for one in steps if one.verb != "learned"]
        self._evidence = evidence
        self._payloads = payloads
        self._files = cache(partial(FileHistory, evidence))

    def events(self, last_ns: dict[str, int]) -> Iterator[Event]:
        """``last_ns``: for each node, the time of its last line. What happens to its disk later does not matter."""
        for one in self._maybe_forgotten(last_ns):
            yield from self._stored(one)
        for vote, promise in self._omitted_votes().items():
            yield from self._replacement(vote, promise)
        steps_ns = [one.time_ns for one in self._steps]
        first_ns = min(steps_ns or [message.time_ns for message in self._story.leads.messages], default=0)
        for undone in self._evidence.undone:
            if first_ns <= undone.time_ns < last_ns.get(undone.node, first_ns):
                yield self._loss(undone)

    def _maybe_forgotten(self, last_ns: dict[str, int]) -> list[Print]:
        """Steps of the violation, and votes that a promise leaves out, if their node has restarted after them."""
        suspects = {*self._story.dispute.proof, *self._omitted_votes()}
        return [one for one in self._steps if one in suspects and self._restarts_after(one, last_ns)]

    def _omitted_votes(self) -> dict[Print, Print]:
        """Each vote that a reply leaves out, with the first such promise."""
        story = self._story
        omitted: dict[Print, Print] = {}
        for promise in (one for one in self._steps if one.verb == "promised"):
            vote = story.dispute.latest_vote(promise, promise.time_ns)
            if vote and any(story.omits_vote(reply, promise) for reply in story.replies_to(promise)):
                omitted.setdefault(vote, promise)
        return omitted

    def _replacement(self, vote: Print, promise: Print) -> Iterator[Event]:
        """The first rename over the file with the vote, before the promise, after which that record is gone."""
        files = self._files(vote.step.line.node)
        writes = [call for call in files.calls(*self._period_of(vote)) if call.operation == "write"]
        stored = min(self._naming(writes, [vote]), key=lambda write: abs(write.time_ns - vote.time_ns), default=None)
        if stored is None:
            return
        for rename in files.calls(vote.time_ns, promise.time_ns):
            if rename.operation != "rename" or rename.new_path != stored.path:
                continue
            steps = reversed(list(files.earlier_steps(rename)))
            parts = [step for step in steps if isinstance(step, FileCall) and step.operation == "write"]
            is_known = all(len(part.content) == part.size for part in parts)
            if parts and is_known and stored.content not in b"".join(part.content for part in parts):
                text = f"replaced {stored.path} with a new file, which lacks the bytes that it had written for its vote"
                if beginning := self._payloads.quoted(parts[0]):
                    text += f". The first write to it was{beginning}"
                yield Event(rename.time_ns, vote.step.agent, text, "disk", is_key=True)
                return

    def _restarts_after(self, one: Print, last_ns: dict[str, int]) -> bool:
        node = one.step.line.node
        return any(one.time_ns < start.time_ns <= last_ns[node] for start in self._evidence.starts(node))

    def _stored(self, one: Print) -> Iterator[Event]:
        """The writes around a step, as far as they name it."""
        node = one.step.line.node
        files = self._files(node)
        writes = [call for call in files.calls(*self._period_of(one)) if call.operation == "write"]
        if not writes:
            yield Event(one.time_ns, one.step.agent, "wrote nothing to its folder at that step", "disk", is_key=True)
        naming = self._naming(writes, [one])
        for write in sorted(naming, key=lambda write: abs(write.time_ns - one.time_ns))[:1]:
            yield call_event(write, self._payloads, files)

    def _period_of(self, one: Print) -> tuple[int, int]:
        """From the last message that the agent received before the step, to its next one or its end."""
        conversation = self._story.conversation
        agent = conversation.agents.printer_of(one)
        request = self._story.cause_of(one).request
        before = [request] if request else conversation.received_before(agent, one.time_ns, 1)
        from_ns = before[0].time_ns if before else conversation.started_ns(agent, one.time_ns) or 0
        replies_ns = [reply.time_ns for reply in self._story.replies_to(one)[:1]]
        since_ns = max([one.time_ns, *replies_ns])
        later_ns = [delivery.time_ns for delivery in conversation.received[agent]]
        later_ns += [start.time_ns for start in self._evidence.starts(agent.node)]
        return from_ns, min((time_ns for time_ns in later_ns if time_ns > since_ns), default=since_ns)

    def _naming(self, writes: list[FileCall], steps: list[Print]) -> list[FileCall]:
        """The writes with the value of one of the steps, or with the ballot of a promise."""
        items_of = self._story.dispute.items_of
        wanted = {tuple(items_of(one.step.value) if one.step.value else words_of(one.step.ballot)) for one in steps}
        contents = [(write, Content("", write.content, decode(write.content), ())) for write in writes]
        return [write for write, content in contents if any(map(content.contains, wanted))]

    def _loss(self, undone: FileUndone) -> Event:
        event = damage_event(undone)
        files = self._files(undone.node)
        lost = files.undone_writes(undone)
        own = [one for one in self._steps if one.step.line.node == undone.node]
        with_value = [one for one in self._story.dispute.prints if one.step.value]
        chosen = self._naming(lost, with_value) or self._naming(lost, own)
        texts = filter(None, (self._payloads.readable(write, QUOTED_CHARACTERS // 2) for write in chosen[:MAX_WRITES]))
        if quotes := [f"`{text}`" for text in texts]:
            return replace(event, text=f"{event.text}. That affected {joined(quotes)}")
        return event
