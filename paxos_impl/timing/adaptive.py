"""Adaptive timing: waits grow with the measured delays of links, disks and commands.

Rules
* A duplicate or overtaken message is **no sign of life**, because its sender may be long gone.
* An acceptor protects a candidate that has just got its promise like a leader. It does not protect a leader that has resigned.
* A learner **waits longer** each time that no peer has answered, because the answers may be filling slow links.
  A few small values cannot do that, so their answers were lost.
* A separate learner then also waits for **a random time**, or each request could meet a link that a heartbeat has just filled.
* A sync holds up the replies to clients. So the slower the disk is, the rarer are the syncs that no message needs.
"""

from paxos_impl.messages import Prepare, Promise
from paxos_impl.timing.adaptive_proposer import AdaptiveProposer
from paxos_impl.timing.detours import Detours
from paxos_impl.timing.interface import NEVER_NS, ProposerTiming, Timing
from paxos_impl.timing.mechanism import Delays
from paxos_impl.timing.repeated_promises import RepeatedPromises
from paxos_impl.timing.slow_links import SlowLinks
from paxos_impl.timing.slow_work import SlowWork
from paxos_impl.timing.sync_times import SyncTimes
from paxos_impl.timing.views import AgentView, ProcessView, ProposerView

CATCH_UP_DOUBLINGS_MAX = 2
PAUSE_SYNCS = 20
"""The pause before a spare sync is at least this many times as long as a sync."""


class Adaptive(Timing):
    def __init__(self, process: ProcessView) -> None:
        self.process = process
        self.config = config = process.config
        timeout_ns = config.election_timeout_ns
        slow_links = SlowLinks(process, self._watch_messages)
        self.delays = Delays(SyncTimes(timeout_ns), slow_links, SlowWork(timeout_ns))
        self.repeated_promises = RepeatedPromises(timeout_ns)
        self.on_arrival = None

    def for_proposer(self, proposer: ProposerView) -> ProposerTiming:
        return AdaptiveProposer(self.process, proposer, self.delays)

    def is_sign_of_life(self, is_latest: bool) -> bool:
        return is_latest

    def leader_is_missed_ns(self, heard_ns: int, promised_ns: int, has_resigned: bool) -> int:
        if has_resigned:
            return NEVER_NS
        since_ns = max(heard_ns, promised_ns)
        allowance_ns = self.delays.syncs.allowance_ns(since_ns, self.process.now_ns)
        allowance_ns += self.delays.slow_links.allowance_ns(for_acceptors=False)
        return since_ns + self.config.election_timeout_ns + allowance_ns

    def may_send_promise(self, candidate: int, request: Prepare, pages: list[Promise]) -> bool:
        return self.repeated_promises.permit(candidate, request, pages, self.process.now_ns)

    def catch_up_wait_ns(self, unanswered: int, expects_little: bool) -> int:
        rotations = 0 if expects_little else unanswered // len(self.config.learners)
        wait_ns = self.config.retransmit_ns << min(rotations, CATCH_UP_DOUBLINGS_MAX)
        if unanswered >= len(self.config.learners) and not self.config.collapsed:
            wait_ns += int(self.process.draw() * self.config.heartbeat_ns)
        return wait_ns

    def sync_ns(self) -> int:
        return self.delays.syncs.usual_ns()

    def needs_sync(self, waiting_since_ns: int) -> bool:
        return self.delays.syncs.needs_new_sample(waiting_since_ns, self.process.now_ns)

    def has_spare_sync(self) -> bool:
        syncs = self.delays.syncs
        return self.process.now_ns - syncs.ended_ns >= PAUSE_SYNCS * syncs.usual_ns()

    def on_agent_created(self, agent: AgentView) -> None:
        self.delays.ask_for_detours = Detours(self.process, agent).ask

    def on_sync_begin(self, now_ns: int) -> None:
        self.delays.syncs.began_ns = now_ns

    def on_sync_end(self, now_ns: int) -> None:
        self.delays.syncs.end(now_ns)

    def on_slow_work(self, length_ns: int) -> None:
        self.delays.slow_work.note(length_ns, self.process.now_ns)

    def on_clock_set_back(self, by_ns: int) -> None:
        self.delays.slow_links.forget()
        self.delays.syncs.on_clock_set_back(by_ns)

    def _watch_messages(self, is_watching: bool) -> None:
        """A healthy node makes no extra call for each message."""
        slow_links = self.delays.slow_links
        self.on_arrival = slow_links.note_arrival if is_watching else None
        self.process.gate.admits = slow_links.admit if is_watching else None
