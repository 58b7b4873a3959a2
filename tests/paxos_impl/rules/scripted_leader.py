"""A leading proposer, node 2. The test plays its peers and the other roles of its process."""

from types import SimpleNamespace

from msgspec.structs import replace

from paxos_impl.extensions.members import Members
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, Command, HeartbeatReply, Promise, Reply, Request
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.states import LEADING
from paxos_impl.runtime.context import Context
from paxos_impl.runtime.local_roles import LocalRoles
from tests.paxos_impl.agreement.one_node import CLIENT, config_of, of_type


def command(client=0, seq=1, f="write"):
    return Command(CLIENT + client, seq, 1, f, "key")


class ScriptedRoles(LocalRoles):
    def __init__(self, config):
        self.applied = 0
        self.membership = Members(config.acceptors, config.window)

    def progress(self):
        return self.applied, 0

    def members(self):
        return self.membership

    def read(self, command):
        return "found"


class Leader(Proposer):
    """With ``by_decree``, nodes 3 and 4 exist but are not members."""

    def __init__(self, role="replica", **settings):
        config = config_of(role, **settings)
        if config.by_decree:
            config = replace(config, names=tuple("01234"))
        self.sent = []
        self.traced = []
        gate = SimpleNamespace(send=lambda target, message: self.sent.append((target, message)))
        context = Context(config, [], gate, lambda: 0.5, lambda *event: self.traced.append(event), 1)
        context.local = ScriptedRoles(config)
        context.now_ns = 100 * config.election_timeout_ns
        super().__init__(context)
        self.get_elected()

    def get_elected(self):
        self.begin_phase_1()
        for source in self.config.acceptors:
            self.receive(source, 1, Promise(self.leadership.ballot, 1, last=True, floor=0, votes=()))
        assert self.leadership.state == LEADING

    def yield_to(self, leader):
        self.election.step_down("deposed")
        self.leadership.leader = leader

    def wait(self, duration_ns):
        self.context.now_ns += duration_ns

    def answered_by(self, *sources, beat=None, applied=0):
        """These nodes answer a heartbeat, by default the latest."""
        for source in sources:
            self.receive(source, 1, HeartbeatReply(self.leadership.ballot, beat or self.followers.beat, applied, 0))

    def heartbeat_round(self, *sources, applied=0):
        self.send_heartbeat()
        self.answered_by(*sources, applied=applied)

    def request(self, *commands):
        for one in commands:
            self.receive(FIRST_CLIENT_ADDRESS, 1, Request(one))
        return self.replies()

    def replies(self, kind=Reply):
        """The replies to clients since the last call."""
        sent, self.sent = self.sent, []
        return of_type(kind, sent, to=FIRST_CLIENT_ADDRESS)
