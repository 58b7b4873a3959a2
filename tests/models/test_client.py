"""The client: a retry is the same command, "ok" has its own reply, and "fail" means that nothing can have run."""

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.client import LOCAL_READ, ClientSession
from paxos_impl.messages import BUSY, EXPIRED, NO_NODE, NOT_LEADER, OK, LocalRead, LocalValue, Reply
from paxos_impl.runtime.config import ClientConfig
from tests.models.scripts import examples, play, scripts, step

CLIENT = 7
SERVERS = (0, 1, 2)


class Client:
    def __init__(self, adaptive, duplicates):
        timing = {"retry_ns": 40, "timeout_ns": 100, "pause_ns": 20}
        config = ClientConfig(SERVERS, SERVERS, links_may_duplicate=duplicates, adaptive=adaptive, **timing)
        self.real = ClientSession(CLIENT, config, lambda: 0.5)
        self.duplicates = duplicates
        self.now_ns = 0
        self.seq = 0
        self.is_busy = False
        self.commands = {}
        """Seq -> the first attempt."""
        self.on_the_way = []
        self.executed = set()
        self.sessions = []
        self.version = 0

    def note_outcome(self, finished, expected_result=None):
        if finished is None:
            return
        assert self.is_busy
        self.is_busy = False
        if finished.type == "ok":
            assert finished.result == expected_result is not None
        elif finished.type == "fail":
            waiting = [message.command.seq for _, message in self.on_the_way if not isinstance(message, LocalRead)]
            assert self.seq not in (*waiting, *self.executed)

    @step(weight=3, f=("write", "write", LOCAL_READ))
    def invoke(self, f):
        if not self.is_busy:
            seq = self.real.invoke(self.now_ns, f, "key", "value")
            assert seq > self.seq
            self.seq = seq
            self.is_busy = True

    @step(
        weight=6, age=(1, 1, 1, 2, 3), status=(OK, OK, NOT_LEADER, NOT_LEADER, BUSY, EXPIRED, None), leader=(NO_NODE, 1)
    )
    def answer(self, age, status, leader):
        """Without a status, the command is executed and its reply is lost."""
        if age > len(self.on_the_way):
            return
        server, message = self.on_the_way[-age] if self.duplicates else self.on_the_way.pop(-age)
        if isinstance(message, LocalRead):
            self.answer_read(server, message, version=message.at_least + 2 - leader)
            return
        seq = message.command.seq
        result = f"result {seq}"
        if message.command.f == "open":
            self.sessions.append(len(self.sessions) + 1)
            result = self.sessions[-1]
        elif status in (OK, None):
            self.executed.add(seq)
        if status and (seq or status != EXPIRED):
            finished = self.real.on_reply(self.now_ns, server, Reply(CLIENT, seq, status, result, leader))
            if self.is_busy and seq == self.seq and status == OK:
                assert finished.type == "ok"
            self.note_outcome(finished, f"result {self.seq}")

    def answer_read(self, server, message, version):
        finished = self.real.on_local_value(server, LocalValue(CLIENT, message.seq, message.seq, version))
        self.note_outcome(finished, [self.seq, version])
        if finished:
            assert version >= self.version
            self.version = version

    @step(weight=5)
    def reach_deadline(self):
        if self.is_busy:
            self.now_ns = max(self.now_ns, self.real.deadline_ns)
            self.note_outcome(self.real.on_time(self.now_ns))

    def check(self):
        assert self.real.busy == self.is_busy
        for server, message in self.real.outbox:
            assert server in SERVERS
            if isinstance(message, LocalRead):
                assert (message.seq, message.at_least) == (self.seq, self.version)
            elif message.command.f != "open":
                assert message.command.session in self.sessions
                assert self.commands.setdefault(self.seq, message.command) == message.command
                assert message.command.seq == self.seq
        self.on_the_way += self.real.outbox
        self.real.outbox.clear()


@examples(80)
@given(st.booleans(), st.booleans(), scripts(Client))
def test_client_reports_only_what_its_replies_prove(adaptive, duplicates, script):
    play(Client(adaptive, duplicates), script)
