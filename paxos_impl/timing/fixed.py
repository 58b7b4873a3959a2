"""Fixed timing: every wait comes from the configuration, and nothing is measured."""

from collections.abc import Collection

from paxos_impl.messages import NO_NODE, Prepare, Promise
from paxos_impl.runtime.config import ClientConfig
from paxos_impl.timing import interface
from paxos_impl.timing.interface import (
    QUICK_REDIRECTS,
    ClientTiming,
    ElectionTiming,
    ProposalTiming,
    ProposerTiming,
    Timing,
)
from paxos_impl.timing.views import ProcessView, ProposerView, Refusal


class Fixed(Timing):
    def __init__(self, process: ProcessView) -> None:
        self.process = process
        self.config = process.config

    def for_proposer(self, proposer: ProposerView) -> ProposerTiming:
        return FixedProposer(self.process, proposer)

    def is_sign_of_life(self, is_latest: bool) -> bool:
        return True

    def leader_is_missed_ns(self, heard_ns: int, promised_ns: int, has_resigned: bool) -> int:
        return heard_ns + self.config.election_timeout_ns

    def may_send_promise(self, candidate: int, request: Prepare, pages: list[Promise]) -> bool:
        return True

    def catch_up_wait_ns(self, unanswered: int, expects_little: bool) -> int:
        return self.config.retransmit_ns

    def sync_ns(self) -> int:
        return 0

    def needs_sync(self, waiting_since_ns: int) -> bool:
        return False

    def has_spare_sync(self) -> bool:
        return True


class FixedProposer(ProposerTiming):
    def __init__(self, process: ProcessView, proposer: ProposerView) -> None:
        self.process = process
        self.proposer = proposer
        self.election = FixedElection(process, proposer)
        self.proposals = FixedProposals(process, proposer)
        self.handlers = {}

    def allowance_ns(self, since_ns: int, for_acceptors: bool = True) -> int:
        return 0

    def excuses_pause(self) -> bool:
        return False

    def prepare_interval_ns(self) -> int:
        return self.process.config.retransmit_ns

    def acceptors_to_ask_again(self) -> Collection[int]:
        return self.proposer.quorums.electors()

    def on_heartbeat_due(self) -> None:
        self.proposer.send_heartbeat()


class FixedElection(ElectionTiming):
    free_failures = 0
    backs_off_after_leading = True

    def __init__(self, process: ProcessView, proposer: ProposerView) -> None:
        self.process = process
        self.proposer = proposer

    def timeout_ns(self) -> int:
        """Between one and two election timeouts. With equal ones, two candidates could disrupt each other forever."""
        shortest_ns = self.process.config.election_timeout_ns
        return shortest_ns + int(self.process.draw() * shortest_ns)

    def extends_wait(self) -> bool:
        return False

    def on_poll_due(self) -> None:
        election = self.proposer.election
        election.begin_poll()
        election.send_pre_votes(self.proposer.quorums.electors())
        election.await_leader()


class FixedProposals(ProposalTiming):
    def __init__(self, process: ProcessView, proposer: ProposerView) -> None:
        self.process = process
        self.proposer = proposer
        self.limit_flight(interface.FLIGHT_BYTES)

    def limit_flight(self, limit_bytes: int) -> None:
        self.flight_bytes = limit_bytes

    def has_room(self, bytes_in_flight: int) -> bool:
        return bytes_in_flight < self.flight_bytes

    def on_retransmit_due(self) -> None:
        self.proposer.repeat_accepts()

    def slots_to_repeat(self) -> list[int]:
        before_ns = self.process.now_ns - self.process.config.retransmit_ns
        return [slot for slot, proposal in self.proposer.slots.proposals.items() if proposal.sent_ns <= before_ns]


class FixedClient(ClientTiming):
    def __init__(self, config: ClientConfig) -> None:
        self.config = config
        self.awaited_until_ns = {}

    def wait_for_server_ns(self, server: int, now_ns: int) -> int:
        return self.config.retry_ns

    def wait_for_reader_ns(self, reader: int, now_ns: int) -> int:
        return self.config.retry_ns

    def pause_ns(self, refusal: Refusal, now_ns: int) -> int | None:
        if refusal.attempts > refusal.refused and not refusal.is_leader_busy:
            return None
        if refusal.leader != NO_NODE and refusal.refused <= QUICK_REDIRECTS:
            return 0
        return self.config.pause_ns
