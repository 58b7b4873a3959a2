"""Read-only methods skip the log, are never stale, and cannot change the leader alone."""

from dataclasses import dataclass
from itertools import count

import pytest

from paxos_impl import CommandFailed, KeyValueStore, StateMachine, read_only
from paxos_impl.library.call_codec import CallCodec
from paxos_impl.library.calls import CALL
from paxos_impl.library.comparing import ResultsDiffer
from paxos_impl.library.safety.parts import make_parts
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, Command
from tests.paxos_impl.conftest import ELECTION_NS, HandCluster
from tests.paxos_impl.library.safety.nodes import SECOND_NS, Nodes, examine_in_a_millisecond

CLIENT = FIRST_CLIENT_ADDRESS << 32 | 1


@dataclass
class Page:
    text: str = ""
    views: int = 0

    def visit(self):
        self.views += 1


class Wiki(StateMachine):
    page: Page = Page()

    def edit(self, text: str) -> None:
        self.page.text = text

    @read_only
    def length(self) -> int:
        return len(self.page.text)

    @read_only
    def views(self, counts: bool) -> int:
        if counts:
            self.page.visit()
        return self.page.views

    @read_only
    def blank(self) -> None:
        self.page = Page()


class Replicas:
    def __init__(self, machine):
        self.cluster = HandCluster(parts=make_parts(machine), reads="index")
        self.cluster.start()
        self.cluster.elect(0)
        self.cluster.request(0, Command(CLIENT, 0, 0, "open", ""))
        self.cluster.pass_time(ELECTION_NS // 2)
        self.session = self.cluster.replies[-1].result
        self.codec = CallCodec(machine)
        self.numbers = count(1)

    def call(self, operation, *args):
        self.cluster.replies.clear()
        call = self.codec.encode(operation, args)
        self.cluster.request(0, Command(CLIENT, next(self.numbers), self.session, CALL, *call))
        self.cluster.pass_time(ELECTION_NS // 2)
        results = [reply.result for reply in self.cluster.replies if reply.status == "ok"]
        return self.codec.decode(operation, results[0]) if results else "no answer"

    def logged(self):
        values = self.cluster.agent(0).learner.chosen.decided.values()
        return [command.key for value in values for command in value if command.f == CALL]


@pytest.mark.parametrize("size", [5, 100_000])
def test_read_sees_the_last_write_and_takes_no_slot(size):
    wiki = Replicas(Wiki)
    wiki.call("edit", "x" * size)
    assert [wiki.call("length"), wiki.call("length")] == [size, size]
    assert wiki.logged() == ["edit"]


def test_key_value_read_takes_no_slot():
    values = Replicas(KeyValueStore)
    values.call("write", "k", "v")
    assert values.call("read", "k") == "v"
    assert values.logged() == ["write"]


def test_isolated_leader_does_not_answer():
    wiki = Replicas(Wiki)
    wiki.cluster.cut = {(0, 1), (0, 2)}
    assert wiki.call("length") == "no answer"


@pytest.mark.parametrize("size", [5, 100_000])
def test_assignment_is_undone_and_reported(size):
    wiki = Replicas(Wiki)
    wiki.call("edit", "x" * size)
    assert isinstance(wiki.call("blank"), CommandFailed)
    assert wiki.call("length") == size


@pytest.mark.parametrize("size", [5, 100_000])
def test_deeper_change_stops_the_leader_and_is_not_saved(size, monkeypatch):
    examine_in_a_millisecond(monkeypatch)
    nodes = Nodes(Wiki)
    nodes.call("edit", "x" * size)
    nodes.call("views", False)
    nodes.pass_time(SECOND_NS)
    nodes.call("views", True)
    with pytest.raises(ResultsDiffer, match=r"page\.views after the read_only methods views"):
        nodes.pass_time(60 * SECOND_NS)
    nodes.kill(0, 1, 2)
    nodes.run(Wiki, 0, 1, 2)
    assert nodes.call("views", False) == 0
