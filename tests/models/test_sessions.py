"""Sessions and epochs: each command runs once, and a retry gets its first result, also after a snapshot."""

from hypothesis import given
from msgspec.structs import replace

from paxos_impl.messages import Command
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine
from tests.models.plain_machine import PlainMachine
from tests.models.scripts import examples, play, scripts, step

CLIENTS = (1, 2, 3)
MAX_SESSIONS = 2
VALUES = ("a", "b")


class Sessions:
    def __init__(self):
        self.real = StateMachine(KeyValueStore(), MAX_SESSIONS)
        self.plain = PlainMachine(MAX_SESSIONS)
        self.slot = 1
        self.place = 0
        self.sent = {client: [] for client in CLIENTS}
        self.session_of = dict.fromkeys(CLIENTS, 0)
        self.open(1)
        self.open(2)

    def execute(self, command):
        outcome = self.real.execute(self.slot, self.place, command)
        assert (outcome.status, outcome.result) == self.plain.execute(self.slot, self.place, command)
        self.place += 1
        return outcome.result

    def new_command(self, client, f, value=None, expected=None):
        sent = self.sent[client]
        sent.append(Command(client, len(sent) + 1, self.session_of[client], f, "key", value, expected))
        return sent[-1]

    @step(weight=6, client=CLIENTS, f=("write", "read", "cas", "append", "delete"), value=VALUES)
    def call(self, client, f, value):
        self.execute(self.new_command(client, f, value, "a" if f == "cas" else None))

    @step(weight=4, client=CLIENTS, age=(1, 1, 2, 3))
    def retry(self, client, age):
        if age <= len(self.sent[client]):
            self.execute(self.sent[client][-age])

    @step(client=CLIENTS)
    def reopen_and_repeat(self, client):
        """A sequence number identifies a command only within its session."""
        self.open(client)
        if sent := self.sent[client]:
            sent.append(replace(sent[-1], session=self.session_of[client]))
            self.execute(sent[-1])

    @step(client=CLIENTS)
    def delay_a_call(self, client):
        self.new_command(client, "append", "late")

    @step(weight=2, client=CLIENTS)
    def open(self, client):
        self.session_of[client] = self.execute(Command(client, 0, 0, "open", ""))

    @step(client=CLIENTS)
    def close(self, client):
        self.execute(self.new_command(client, "close"))

    @step(weight=2, client=CLIENTS, slots_ahead=(0, -1, 1))
    def call_in_epoch(self, client, slots_ahead):
        guard = [["epoch", "", self.real.epoch() + slots_ahead]]
        self.execute(self.new_command(client, "multi", [[["append", "key", "e"]], []], guard))

    @step()
    def begin_epoch(self):
        self.slot += 1
        self.place = 0
        self.execute(Command(0, self.slot, 0, "epoch", ""))

    @step(over_older_state=(False, True))
    def restore_snapshot(self, over_older_state):
        restored = StateMachine(KeyValueStore(), MAX_SESSIONS)
        if over_older_state:
            restored.execute(1, 0, Command(3, 0, 0, "open", ""))
            restored.store.write("older", "a")
        restored.restore(self.real.image(self.slot, 0))
        assert restored.digest() == self.real.digest()
        self.real = restored

    def check(self):
        assert dict(self.real.store.data) == self.plain.store.data
        for sent in self.sent.values():
            for command in sent[-2:]:
                self.check_answer_of_leader(command)

    def check_answer_of_leader(self, command):
        cached = self.real.cached(command)
        if self.plain.is_latest(command) and command.f != "read":
            assert (cached.status, cached.result) == self.plain.answer_retry(command)
        else:
            assert cached is None


@examples(150)
@given(scripts(Sessions))
def test_sessions_execute_each_command_once(script):
    play(Sessions(), script)
