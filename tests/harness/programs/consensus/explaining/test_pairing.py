"""The story of an instance pairs steps with their real messages, or with none."""

from collections import Counter

import pytest

from harness.failures.explaining.payloads import Payloads
from harness.programs.consensus.explaining.agent_names import AgentNames
from harness.programs.consensus.explaining.conversation import Conversation
from harness.programs.consensus.explaining.dispute import Dispute, prints_in
from harness.programs.consensus.explaining.message_content import split
from harness.programs.consensus.explaining.sentences import Sentences
from harness.programs.consensus.explaining.story import Story
from harness.programs.consensus.explaining.timeline import Timeline
from tests.harness.programs.consensus.explaining.generated_paxos import (
    END_NS,
    INSTANCES,
    STYLES,
    Style,
    Trace,
    json_line,
    scrambled,
)

SEEDS = range(2)


def story_of(trace, directory, instance):
    record = trace.record(directory)
    prints = prints_in(record, END_NS)
    proof = [one for one in prints if one.step.instance == str(instance)][-1:]
    dispute = Dispute(record, str(instance), prints, proof)
    evidence = trace.evidence()
    return Story(dispute, Conversation(dispute, evidence, END_NS)), Payloads(evidence, dispute.values)


def is_packet(trace, message, packet):
    """Whether the message is this very one, and not another of the same send."""
    if message.send.number != packet.send:
        return False
    return not message.shares_send or [message.content.values] == split(trace.style.encode(packet))


def check_pairs(trace, story):
    """Returns how many requests and replies there are, and how many were found."""
    counts = Counter()
    for one in story.dispute.prints:
        truth = trace.truths[one.step.agent, one.step.line.text]
        cause = story.cause_of(one)
        if cause.request:
            assert truth.request and is_packet(trace, cause.request.message, truth.request), one
        assert not (cause.own and truth.request), one
        replies = story.replies_to(one)
        assert all(any(is_packet(trace, reply, packet) for packet in truth.replies) for reply in replies), one
        counts.update(true=1 + len(truth.replies), found=bool(cause.request or cause.own) + len(replies))
    for proposal in story.proposals:
        vote = proposal.votes[0].step
        for copy in proposal.copies:
            packets = [packet for packet in trace.packets_in[copy.send.number] if is_packet(trace, copy, packet)]
            assert [(one.kind, str(one.ballot)) for one in packets] == [("accept", vote.ballot)]
            assert [int(vote.instance), vote.value] in packets[0].entries
    return counts


@pytest.mark.parametrize("style", STYLES)
def test_steps_are_paired_with_their_true_messages(tmp_path, style):
    counts = Counter()
    for seed in SEEDS:
        trace = Trace(STYLES[style], seed)
        story, _ = story_of(trace, tmp_path / str(seed), seed % INSTANCES)
        counts += check_pairs(trace, story)
    assert counts["found"] >= (0.7 if style == "ranged batches" else 1) * counts["true"] > 0


@pytest.mark.parametrize("style", STYLES)
def test_proposal_has_the_promises_that_it_was_made_on(tmp_path, style):
    trace = Trace(STYLES[style], seed=7)
    story, _ = story_of(trace, tmp_path, instance=1)
    sent = [proposal for proposal in story.proposals if proposal.copies]
    assert sent
    for proposal in sent:
        shown = {reply.delivery.message.send.number for reply in proposal.promises}
        assert {packet.send for packet in trace.promises_at_proposal[proposal.votes[0].step.ballot]} <= shown


def test_unknown_format_is_paired_with_nothing_and_says_so(tmp_path):
    story, payloads = story_of(Trace(Style(scrambled), seed=1), tmp_path, instance=1)
    names = AgentNames(story, payloads)
    events = Timeline(story, names, payloads).shown({})
    steps = [event for event in events if "promised" in event.text or "accepted" in event.text]
    assert steps and all(not event.peer and "not known" in event.text for event in steps)
    assert any(event.peer for event in events)
    assert not any("replied" in sentence or "proposed" in sentence for sentence in Sentences(story, names))


def test_promise_whose_reply_is_not_understood_is_not_told_as_missing(tmp_path):
    def doubts(unreadable):
        def encode(packet):
            return scrambled(packet) if (packet.kind, packet.sender) == ("promise", unreadable) else json_line(packet)

        story, payloads = story_of(Trace(Style(encode), seed=0), tmp_path / str(unreadable), instance=1)
        return any("Whether it had heard from" in one for one in Sentences(story, AgentNames(story, payloads)))

    assert any(map(doubts, (1, 2, 3)))
    assert not doubts(None)
