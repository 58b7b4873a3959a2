"""Which step an explanation blames, and in which order its headline puts the votes."""

from types import SimpleNamespace

from msgspec.structs import replace

from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.payloads import Payloads
from harness.programs.consensus.explaining.agent_names import AgentNames
from harness.programs.consensus.explaining.conversation import Conversation
from harness.programs.consensus.explaining.dispute import dispute_of
from harness.programs.consensus.explaining.sentences import Sentences
from harness.programs.consensus.explaining.story import Story
from tests.harness.programs.consensus.checkers.test_checks import VOTES, Record, ns

PHASE_1 = ["n1 promised 1", "n2 promised 1"]


def explained(directory, lines, rule, patterns=VOTES):
    """The dispute and its summary. Each line begins with its node, and takes a second."""
    record = Record(directory)
    record.declared |= patterns
    for at, line in enumerate(lines):
        node, text = line.split(" ", 1)
        record.log(at, text, (node,))
    [violation] = [one for one in record.check("votes").violations if one.rule == rule]
    subject = SimpleNamespace(
        run=SimpleNamespace(directory=directory),
        plan=record.case().plan,
        violation=replace(violation, sentence="in the words of an earlier release"),
        proof=violation.events,
        disputed_instance="0",
        until_ns=ns(len(lines)),
    )
    dispute = dispute_of(subject)
    assert dispute.headline == violation.sentence.removesuffix(".") + "."
    evidence = Evidence([])
    story = Story(dispute, Conversation(dispute, evidence, subject.until_ns))
    return dispute, " ".join(Sentences(story, AgentNames(story, Payloads(evidence, dispute.values))))


def blamed(dispute):
    return dispute.offence.rule, dispute.offence.culprit.step.agent


def test_vote_after_a_quorum_is_blamed(tmp_path):
    votes = ["n1 accepted 0 1 x", "n2 accepted 0 1 x", "n2 promised 2", "n3 promised 2", "n3 accepted 0 2 y"]
    dispute, summary = explained(tmp_path, PHASE_1 + votes, "vote/contradicts-quorum")
    assert "after n1 and n2 had voted" in dispute.headline
    assert "printed a promise" not in dispute.headline
    assert blamed(dispute) == ("vote/contradicts-quorum", "n3")
    assert "first broken rule" not in summary


def test_vote_before_the_quorum_is_blamed_for_its_missing_promises(tmp_path):
    votes = ["n3 promised 2", "n3 accepted 0 2 y", "n1 accepted 0 1 x", "n2 accepted 0 1 x"]
    dispute, _ = explained(tmp_path, PHASE_1 + votes, "vote/contradicts-quorum")
    assert "Afterwards, n1 and n2 voted" in dispute.headline
    assert "only n3 had printed a promise" in dispute.headline
    assert blamed(dispute) == ("promise/no-quorum", "n3")


def test_vote_without_any_promise_says_that_nobody_promised(tmp_path):
    votes = ["n3 accepted 0 2 y", "n1 accepted 0 1 x", "n2 accepted 0 1 x"]
    dispute, _ = explained(tmp_path, PHASE_1 + votes, "vote/contradicts-quorum")
    assert "nobody" in dispute.headline


def test_safe_proposal_is_not_blamed_for_a_promise_that_is_broken_later(tmp_path):
    votes = ["n1 accepted 0 1 x", "n2 promised 2", "n3 promised 2", "n3 accepted 0 2 y", "n2 accepted 0 1 x"]
    dispute, summary = explained(tmp_path, PHASE_1 + votes, "vote/contradicts-quorum")
    assert "after n1 had voted for `x` in ballot 1. Afterwards, n2 voted" in dispute.headline
    assert blamed(dispute) == ("promise/broken", "n2")
    assert "Without it, there is no quorum" in summary
    assert "nobody disagrees" not in summary


def test_without_promises_the_vote_that_completes_the_quorum_is_blamed(tmp_path):
    votes = ["n3 accepted 0 2 y", "n1 accepted 0 1 x", "n2 accepted 0 1 x", "n3 accepted 0 1 x"]
    dispute, _ = explained(tmp_path, votes, "vote/contradicts-quorum", {"accepted": VOTES["accepted"]})
    assert blamed(dispute) == ("vote/contradicts-quorum", "n2")


def test_broken_promise_without_a_rival_value_is_no_disagreement(tmp_path):
    votes = ["n1 accepted 0 1 x", "n3 accepted 0 1 x", "n2 promised 2", "n2 accepted 0 1 x"]
    _, summary = explained(tmp_path, PHASE_1 + votes, "promise/broken")
    assert "nobody disagrees" in summary
    assert "no quorum" not in summary
