"""What the story of an instance says about restarts, threads and learners, for small hand-made records."""

import xmlrpc.client

import pytest

from harness.failures.explaining.decoding.framing import decode
from harness.failures.explaining.evidence import Evidence
from harness.failures.explaining.payloads import Payloads
from harness.programs.consensus.checkers.printed_record import ConsensusRecord
from harness.programs.consensus.checkers.votes import InstanceVotes
from harness.programs.consensus.explaining.agent_names import AgentNames
from harness.programs.consensus.explaining.conversation import Conversation
from harness.programs.consensus.explaining.disks import Disks
from harness.programs.consensus.explaining.dispute import Dispute, Offence, prints_in
from harness.programs.consensus.explaining.sentences import Sentences
from harness.programs.consensus.explaining.story import Story
from harness.programs.consensus.explaining.timeline import Timeline
from harness.programs.consensus.system import Declaration
from harness.record.log_lines import Logs
from harness.record.observations import FileCall, FileUndone, Lifecycle, Message, Receipt
from nemesis.plan import MILLISECOND, SECOND

PATTERNS = {
    "learned": r"(?P<agent>\w+) learned (?P<instance>\d+) (?P<value>.*)",
    "promised": r"(?P<agent>\w+) promised (?P<instance>\d+) (?P<ballot>\d+)",
    "accepted": r"(?P<agent>\w+) accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)",
}


class Script:
    """Each action takes a millisecond. A place is a node and a thread."""

    def __init__(self, directory, nodes):
        self.directory = directory
        self.nodes = nodes
        self.observations = []
        self.incarnations = dict.fromkeys(nodes, 1)
        self.now_ns = 0
        (directory / "logs").mkdir()
        (directory / "trace").mkdir()

    def observe(self, node, observation):
        self.now_ns += MILLISECOND
        observation.node, observation.time_ns, observation.number = node, self.now_ns, len(self.observations) + 1
        self.observations.append(observation)
        return observation.number

    def deliver(self, sender, receiver, text):
        data = text.encode()
        number = self.observe(
            sender[0], Message(receiver[0], 0, len(data), data, content=data, pid=5, thread=sender[1])
        )
        self.observe(receiver[0], Receipt(number, 5, receiver[1]))

    def say(self, node, line):
        self.now_ns += MILLISECOND
        name = f"{node}.{self.incarnations[node]}"
        (self.directory / "trace" / f"{name}.pids").write_text("0 5\n")
        with (self.directory / "logs" / f"{name}.log").open("a") as log:
            log.write(f"{self.now_ns / 1e9:.6f} {line}\n")

    def restart(self, node):
        self.incarnations[node] += 1
        self.observe(node, Lifecycle("start"))

    def promise(self, proposer, acceptor, name, ballot, vote=""):
        self.deliver(proposer, acceptor, f"prepare 7 {ballot}")
        self.say(acceptor[0], f"{name} promised 7 {ballot}")
        self.deliver(acceptor, proposer, f"promise 7 {ballot} {vote}")

    def vote(self, proposer, acceptor, name, ballot, value, write=None):
        self.deliver(proposer, acceptor, f"accept 7 {ballot} {value}")
        if write:
            self.observe(acceptor[0], write)
        self.say(acceptor[0], f"{name} accepted 7 {ballot} {value}")

    def tell(self, votes=None, rule=""):
        """The summary and the lines. ``rule``: the one that the last step breaks."""
        declared = Declaration(dict.fromkeys(self.nodes, ""), **PATTERNS)
        record = ConsensusRecord(declared, Logs(self.directory), self.directory, 0)
        prints = prints_in(record, SECOND)
        dispute = Dispute(record, "7", prints, prints[-1:], Offence(prints[-1], rule, "") if rule else None, votes)
        evidence = Evidence(self.observations, until_ns=SECOND)
        story = Story(dispute, Conversation(dispute, evidence, SECOND))
        payloads = Payloads(evidence, dispute.values)
        names = AgentNames(story, payloads)
        timeline = Timeline(story, names, payloads)
        disks = Disks(story, timeline.steps, evidence, payloads)
        events = [*timeline.shown({}), *disks.events(dict.fromkeys(self.nodes, self.now_ns))]
        return "\n".join(Sentences(story, names)), events


P, A, B = ("p", 5), ("a", 5), ("b", 5)


@pytest.mark.parametrize("reported", ["", "11 apple", "\nvote 11 apple"])
def test_vote_that_a_power_cut_has_undone_is_shown_if_the_promise_lacks_it(tmp_path, reported):
    script = Script(tmp_path, ("p", "a"))
    record = b"vote 7 11 apple\n"
    write = FileCall("write", "wal", size=16, asked=16, preview=record, content=record)
    script.promise(P, A, "a", 11)
    script.vote(P, A, "a", 11, "apple", write)
    if not reported:
        script.observe("a", FileUndone("power", "wal", "wal", 16, 0, undone=((0, 16),)))
    script.restart("a")
    script.promise(P, A, "a", 12, reported)
    script.vote(P, A, "a", 12, "pear")
    summary, events = script.tell()
    assert "a had voted for `apple` in ballot 11, and restarted since" in summary
    assert ("replied without" in summary) == (not reported)
    on_disk = [event.text for event in events if event.lane == "disk"]
    assert len(on_disk) == (0 if reported else 2) and all("vote 7 11 apple" in text for text in on_disk)


def test_repeated_and_stale_promises_are_named(tmp_path):
    script = Script(tmp_path, ("p", "a", "b"))
    script.deliver(P, B, "prepare 7 11")
    script.say("b", "b promised 7 11")
    script.observe("b", late := Message("p", 0, 12, b"promise 7 11", content=b"promise 7 11"))
    script.promise(P, A, "a", 12)
    script.promise(P, A, "a", 12)
    script.observe("p", Receipt(late.number, 5))
    script.vote(P, A, "a", 12, "pear")
    summary, _ = script.tell()
    assert "the promise of a (twice)." in summary
    assert "p had also received the promise of b (for ballot 11)" in summary


@pytest.mark.parametrize("quorum", [1, 2])
def test_stale_promise_is_mentioned_only_if_the_others_are_too_few(tmp_path, quorum):
    script = Script(tmp_path, ("p", "a", "b"))
    script.deliver(P, B, "prepare 7 11")
    script.say("b", "b promised 7 11")
    script.observe("b", late := Message("p", 0, 12, b"promise 7 11", content=b"promise 7 11"))
    script.promise(P, A, "a", 12)
    script.observe("p", Receipt(late.number, 5))
    script.vote(P, A, "a", 12, "pear")
    summary, _ = script.tell(InstanceVotes(2, quorum, []))
    assert ("for ballot 11" in summary) == (quorum == 1)


@pytest.mark.parametrize("sending_thread", [5, 6])
def test_unsafe_proposal_has_its_stale_promises_although_the_others_are_enough(tmp_path, sending_thread):
    script = Script(tmp_path, ("p", "a"))
    script.deliver(P, A, "prepare 7 11")
    script.say("a", "a promised 7 11")
    script.observe("a", late := Message("p", 0, 12, b"promise 7 11", content=b"promise 7 11"))
    script.vote(P, A, "a", 11, "apple")
    script.deliver(P, A, "prepare 7 12")
    script.say("a", "a promised 7 12")
    script.observe("p", Receipt(late.number, 5, 5))
    script.deliver(A, P, "promise 7 12 11 apple")
    script.vote(("p", sending_thread), A, "a", 12, "pear")
    summary, _ = script.tell(InstanceVotes(1, 1, []), rule="vote/unsafe-value")
    assert "From a, the promise for another ballot came first" in summary
    assert ("Another thread" in summary) == (sending_thread == 6)


@pytest.mark.parametrize("burst", [0, 99, 150])
def test_vote_is_paired_however_many_messages_came_in_the_same_read(tmp_path, burst):
    script = Script(tmp_path, ("p", "a"))
    texts = [b"accept 7 11 apple", *[b"heartbeat"] * burst]
    numbers = [script.observe("p", Message("a", 0, len(text), text, content=text)) for text in texts]
    script.observations += [Receipt(number, 5, node="a", time_ns=script.now_ns) for number in numbers]
    script.say("a", "a accepted 7 11 apple")
    _, events = script.tell()
    assert any("accept 7 11 apple" in event.text and "and accepted" in event.text for event in events)


@pytest.mark.parametrize("instance", [6, 7])
def test_value_of_another_instance_is_named_with_what_its_learner_printed(tmp_path, instance):
    script = Script(tmp_path, ("a", "b"))
    script.say("a", f"a accepted {instance} 11 apple")
    script.say("a", "idle")
    script.say("b", "installed a snapshot")
    script.say("b", "b learned 7 apple")
    summary, events = script.tell(rule="decision/no-quorum")
    assert ("but a had in instance" in summary) == (instance == 6)
    assert [event.text for event in events if "printed" in event.text] == ["printed: `installed a snapshot`"]


@pytest.mark.parametrize("keeps_vote", [False, True])
def test_compaction_is_shown_only_if_it_has_dropped_the_omitted_vote(tmp_path, keeps_vote):
    def write(path, data):
        return FileCall("write", path, size=len(data), asked=len(data), preview=data, content=data)

    script = Script(tmp_path, ("p", "a"))
    script.promise(P, A, "a", 11)
    script.vote(P, A, "a", 11, "apple", write("wal", b"vote 7 11 apple\n"))
    script.observe("a", write("new", b"snapshot 7\nvote "))
    script.observe("a", write("new", b"7 11 apple\n" if keeps_vote else b"8 11 plum\n"))
    script.observe("a", FileCall("rename", "new", "wal"))
    script.promise(P, A, "a", 12)
    script.vote(P, A, "a", 12, "pear")
    _, events = script.tell()
    assert any("replaced wal" in event.text for event in events) == (not keeps_vote)


@pytest.mark.parametrize(("voter", "name"), [(A, "a"), (B, "b")])
def test_vote_below_its_own_promise_is_named_under_any_rule(tmp_path, voter, name):
    script = Script(tmp_path, ("p", "a", "b"))
    script.promise(P, A, "a", 12)
    script.vote(P, A, "a", 12, "pear")
    script.vote(P, voter, name, 11, "apple")
    summary, _ = script.tell(rule="vote/contradicts-quorum")
    assert ("after it had promised ballot 12" in summary) == (voter == A)


def test_promise_after_the_proposal_is_told_apart(tmp_path):
    script = Script(tmp_path, ("p", "a", "b"))
    script.promise(P, A, "a", 11)
    script.vote(P, B, "b", 11, "apple")
    script.promise(P, B, "b", 11, "11 apple")
    summary, _ = script.tell()
    assert "phase 1: a promised. It had not voted in this instance. b promised only after the proposal.\n" in summary


def test_values_in_promises_have_their_ballots_and_every_learner_has_a_line(tmp_path):
    script = Script(tmp_path, ("p", "a", "b"))
    script.promise(P, A, "a", 11)
    script.vote(P, A, "a", 11, "apple")
    script.say("b", "b learned 7 apple")
    script.say("a", "a learned 7 apple")
    script.promise(P, A, "a", 12, "11 apple")
    script.vote(P, A, "a", 12, "pear")
    summary, events = script.tell()
    assert "contained `apple` (voted for in ballot 11)" in summary
    assert "and learned it" in summary
    assert {event.node for event in events if event.text == "learned `apple`"} == {"a", "b"}


@pytest.mark.parametrize(("threads", "is_divided"), [((7, 8), True), ((7, 7), False)])
def test_threads_are_named_only_if_each_acceptor_has_its_own(tmp_path, threads, is_divided):
    script = Script(tmp_path, ("n1",))
    acceptors = {name: ("n1", thread) for name, thread in zip(("A1", "A2"), threads, strict=True)}
    for name, place in acceptors.items():
        script.promise(("n1", 6), place, name, 11)
    for name, place in acceptors.items():
        script.vote(("n1", 6), place, name, 11, "pear")
    summary, events = script.tell()
    assert {"acceptor A1", "acceptor A2"} <= {event.node for event in events}
    assert ("the promises of acceptor A1 and acceptor A2" in summary) == is_divided
    assert any(event.peer == "acceptor A1" for event in events) == is_divided


def test_short_number_is_not_taken_for_a_value(tmp_path):
    script = Script(tmp_path, ("p", "a", "b"))
    for learner in (A, B):
        script.deliver(P, learner, "commit 7 from 0 round 1")
    script.say("a", "a learned 7 0")
    script.say("b", "b learned 7 1")
    summary, events = script.tell()
    assert "received" not in summary and "sent" not in summary and "not known" in summary
    assert sum("commit 7" in event.text for event in events) == 2


def test_http_response_is_read_if_both_ends_are_on_one_node():
    request = b"POST /prepare HTTP/1.1\r\nHost: n1\r\nContent-Length: 3\r\n\r\n[1]"
    response = b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n[true]"
    sends = [
        Message("n1", 1, len(data), data, content=data, node="n1", number=number, is_reverse=data is response)
        for number, data in enumerate((request, response))
    ]
    assert [send.content for send in Evidence(sends).messages] == [b"[1]", b"[true]"]


def test_xml_rpc_is_decoded_unless_it_defines_entities():
    call = xmlrpc.client.dumps((4711, {"value": "red"}), "accept").encode()
    assert decode(call) == [["accept", 4711, {"value": "red"}]]
    assert decode(xmlrpc.client.dumps(([True, 3],), methodresponse=True).encode()) == [[True, 3]]
    assert decode(call.replace(b"<methodCall>", b'<!DOCTYPE a [<!ENTITY b "c">]><methodCall>')) is None
    assert decode(call[:-20]) is None
