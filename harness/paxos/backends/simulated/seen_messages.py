"""Reports to the oracles (invariant checks) which messages an agent sends and receives.

This does not affect the run's digest.

Messages that state something the agent must not forget (promises, votes,
durable snapshots) can also be written to the record.

A sync or a pause can delay a message long after it was created (``SimulatedProcess.hold``). For such a message, or if
the agent's clock is wrong, the oracles get None instead of timing data, and skip their timing checks.

A handler takes (agent, incarnation, time_ns, ballot, slot, value, extra); see ``oracles/oracle.py``. Sending X is the
event ``told_X``, and receiving it ``heard_X``. The content of ``extra`` depends on the kind, and is unpacked by the
oracles' methods ``on_told_X`` and ``on_heard_X``. It is plain data, because it may be stored.
"""

from collections.abc import Callable, Mapping, Sequence, Set
from typing import Any

from harness.paxos.backends.simulated.adaptive_timing import AdaptiveTiming
from harness.paxos.backends.simulated.loop import EventLoop
from harness.paxos.backends.simulated.network import Sender
from harness.paxos.backends.simulated.pages import PAGED, excess
from harness.paxos.backends.simulated.process import LONG_AGO_NS, SimulatedProcess
from harness.paxos.oracles.heartbeats import DEAF_TIMEOUTS
from harness.paxos.oracles.oracle import Handler, ignore
from nemesis.plan import Plan
from paxos_impl.messages import (
    NO_BALLOT,
    NO_BEAT,
    Accept,
    Accepted,
    AnyMessage,
    Applied,
    CatchUp,
    ChangeMembers,
    FetchPage,
    Heartbeat,
    HeartbeatReply,
    Learn,
    LocalValue,
    MembersReply,
    Pace,
    Prepare,
    PreVote,
    PreVoteReply,
    ProbeReply,
    Promise,
    Relayed,
    Reply,
    Request,
    Resign,
    SnapshotPage,
    StateChecksum,
    Truncated,
    Vote,
)

_UNPROMPTED = frozenset({Applied, CatchUp})
"""A learner sends these unprompted, so they do not show that it can receive messages from the leader."""
LONG_SYNC = 8
"""A sync counts as a delay if it takes more than ``recent_ns`` divided by this."""


def recent_ns(plan: Plan) -> int:
    """How long a received message counts as recent.

    This is also how long timing checks stay off after a delay or clock change.
    """
    return DEAF_TIMEOUTS * plan.timing.election_timeout_ns


def long_sync_ns(plan: Plan) -> int:
    return recent_ns(plan) // LONG_SYNC


OnSend = Callable[[SimulatedProcess, int, Any], None]
"""(sender, target, message)"""
OnReceive = Callable[[SimulatedProcess, Sender, Any], None]
OnViolation = Callable[[str, str, tuple[str, ...]], None]
"""(rule, sentence, names of agents)"""


class SeenMessages:
    """The messages of one run. ``on_send`` maps a message type to the function to call when an agent sends one."""

    def __init__(
        self,
        plan: Plan,
        loop: EventLoop,
        processes: Sequence[SimulatedProcess],
        handlers: Mapping[str, Handler],
        observed: Callable[[str], Handler],
        found: OnViolation,
        wanted: Set[str],
        *,
        judges: bool,
        records: bool,
    ) -> None:
        """Connect the message types to their handlers.

        * ``handlers``: the oracles' handlers by event kind. ``observed`` returns one that also records the event.
        * ``found`` reports an overlong page.
        * ``wanted``: the high-volume kinds that an oracle needs now.
        * ``judges`` enables the oracles, and ``records`` the recording. Without ``judges``, only the kinds that are
          recorded are reported.
        """
        self.loop = loop
        self.processes = processes
        self.page_bytes = plan.limits.page_bytes
        self.recent_ns = recent_ns(plan)
        self.long_sync_ns = long_sync_ns(plan)
        self._handlers = handlers
        self._checks = judges
        self._learners = frozenset(process.id for process in processes if process.spec.role == "learner")
        self._report_violation = found
        self._wanted = wanted
        # The recorded kinds and the most frequent ones are called directly. All others go through ``_report``.
        self._on_told_promise = observed("told_promise")
        self._on_told_vote = observed("told_vote")
        self._on_told_snapshot = observed("told_snapshot")
        self._on_heard_vote: Handler = handlers.get("heard_vote", ignore)
        self._on_told_confirmation: Handler = handlers.get("told_confirmation", ignore)
        self.on_send: dict[type, OnSend] = {}
        self._on_receive: dict[type, OnReceive] = {}
        self._hears_snapshots = "heard_snapshot" in handlers
        self.adaptive = AdaptiveTiming(plan, loop) if judges and plan.timing.adaptive else None
        if judges or records:
            self._watch_recorded_messages(records=records)
        if judges:
            self._watch_checked_messages()
        if self.adaptive is not None:
            self._watch_adaptive_messages(self.adaptive)

    def _watch_recorded_messages(self, *, records: bool) -> None:
        """Watch the messages that state something the sender must not forget."""
        self.on_send |= {
            Promise: self._sent_promise,
            Accepted: self._sent_vote,
            Vote: self._sent_vote if records else self._sent_vote_to_learner,
            HeartbeatReply: self._sent_heartbeat_reply,
        }

    def _watch_checked_messages(self) -> None:
        """Watch the messages that only the oracles need."""
        self.on_send |= {
            Heartbeat: self._sent_heartbeat,
            Prepare: self._sent_prepare,
            PreVote: self._sent_pre_vote,
            PreVoteReply: self._sent_pre_vote_reply,
            Reply: self._sent_reply,
            LocalValue: self._sent_local_value,
            Learn: self._sent_learn,
            SnapshotPage: self._sent_snapshot_page,
            CatchUp: self._sent_catch_up,
            FetchPage: self._sent_fetch_page,
            MembersReply: self._sent_members_reply,
        }
        self._on_receive |= {
            Accept: self._received_from_leader,
            Heartbeat: self._received_from_leader,
            Learn: self._note_commit_source,
            Request: self._received_request,
            PreVote: self._received_pre_vote,
            Promise: self._received_promise,
            Accepted: self._received_vote,
            Vote: self._received_vote,
            CatchUp: self._received_catch_up,
            Truncated: self._received_truncated,
            Applied: self._received_applied,
            SnapshotPage: self._received_snapshot_page,
            ChangeMembers: self._received_change_members,
            StateChecksum: self._received_checksum,
        }
        if self._hears_snapshots or self.adaptive is not None:
            self._on_receive[HeartbeatReply] = self._received_heartbeat_reply

    def _watch_adaptive_messages(self, adaptive: AdaptiveTiming) -> None:
        self._on_receive |= {
            ProbeReply: adaptive.received_probe_reply,
            Prepare: adaptive.received_prepare,
            Resign: adaptive.received_resignation,
            Pace: self._received_pace,
            Relayed: self._received_relayed,
        }

    def _report(
        self,
        kind: str,
        process: SimulatedProcess,
        ballot: Any = NO_BALLOT,
        slot: int = 0,
        value: Any = None,
        extra: Any = None,
    ) -> None:
        handler: Handler = self._handlers.get(kind, ignore)
        handler(process.id, process.incarnation, self.loop.now_ns, ballot, slot, value, extra)

    def _is_on_time(self, process: SimulatedProcess) -> bool:
        """Whether the agent's timing can be trusted.

        It can if its clock runs at the true rate, and nothing has delayed it recently.
        """
        runs_true = process.clock_is_true or process.clock.rate == 1.0
        return runs_true and self.loop.now_ns > process.held_until_ns + self.recent_ns

    # -- messages that leave -------------------------------------------------------------------------------------------

    def _sent_promise(self, process: SimulatedProcess, target: int, message: Promise) -> None:
        if self._checks:
            self._check_page_size(process, target, message)
            self._report("told_floor", process, message.ballot, message.floor)
        votes = [(vote.slot, vote.ballot, vote.chosen) for vote in message.votes]
        extra: list[Any] = [message.last, votes]  # the fields of ``oracles.events.ToldPromise``
        if message.since != NO_BALLOT:
            extra.append(message.since)
        now_ns = self.loop.now_ns
        self._on_told_promise(process.id, process.incarnation, now_ns, message.ballot, message.start, None, extra)

    def _sent_vote(self, process: SimulatedProcess, target: int, message: Accepted | Vote) -> None:
        self._on_told_vote(process.id, process.incarnation, self.loop.now_ns, message.ballot, message.slot, None, None)

    def _sent_vote_to_learner(self, process: SimulatedProcess, target: int, message: Vote) -> None:
        """Report a vote only once, even if it is sent to several learners."""
        if message is not process.last_sent:
            process.last_sent = message
            self._sent_vote(process, target, message)

    def _sent_heartbeat_reply(self, process: SimulatedProcess, target: int, message: HeartbeatReply) -> None:
        """The reply names the sender's durable snapshot. If it repeats a heartbeat's number, it confirms the leader."""
        now_ns = self.loop.now_ns
        self._on_told_snapshot(process.id, process.incarnation, now_ns, message.ballot, message.durable, None, None)
        if message.beat != NO_BEAT:
            self._on_told_confirmation(process.id, process.incarnation, now_ns, message.ballot, 0, message.beat, None)

    def _sent_heartbeat(self, process: SimulatedProcess, target: int, message: Heartbeat) -> None:
        if message is process.last_sent:
            return  # the same heartbeat, to another agent
        process.last_sent = message
        senders = self._recent_senders(process) if self._is_on_time(process) else None
        self._report("told_heartbeat", process, message.ballot, message.commit, message.beat, [message.stable, senders])
        self._report_accepts_if_wanted()

    def _recent_senders(self, process: SimulatedProcess) -> list[int]:
        since_ns = self.loop.now_ns - self.recent_ns
        senders = [source for source, at_ns in process.heard_ns.items() if at_ns >= since_ns]
        has_slow_link = self.adaptive is not None and self.adaptive.depends_on_impaired_link(process)
        if has_slow_link or self._excused_until_ns(process) >= since_ns:  # it need not have heard a quorum
            senders += [other.id for other in self.processes if other.id not in self._learners]
        return senders

    def _excused_until_ns(self, process: SimulatedProcess) -> int:
        """Until when an agent with adaptive timeouts may wait longer."""
        return LONG_AGO_NS if self.adaptive is None else self.adaptive.excused_until_ns[process.id]

    def _report_accepts_if_wanted(self) -> None:
        """Start reporting Accepts once a check needs them.

        They are the most frequent message, so they are off by default.
        """
        if "told_accept" in self._wanted:
            self.on_send[Accept] = self._sent_accept

    def _sent_prepare(self, process: SimulatedProcess, target: int, message: Prepare) -> None:
        self._report("told_prepare", process, message.ballot, message.slot)

    def _sent_pre_vote(self, process: SimulatedProcess, target: int, message: PreVote) -> None:
        heard_ns = max(process.led_ns, process.held_until_ns, self._excused_until_ns(process))
        if self.adaptive is not None:
            heard_ns = max(heard_ns, self.adaptive.gave_way_ns[process.id])
        self._report("told_pre_vote", process, message.ballot, extra=heard_ns if self._is_on_time(process) else None)

    def _sent_pre_vote_reply(self, process: SimulatedProcess, target: int, message: PreVoteReply) -> None:
        if message.granted:
            led_by = process.led_by if self._is_on_time(process) else None
            self._report("told_grant", process, message.ballot, extra=led_by)
        else:
            self._report("told_denial", process, message.ballot)

    def _sent_accept(self, process: SimulatedProcess, target: int, message: Accept) -> None:
        delayed = self.loop.now_ns <= process.held_until_ns  # paused in the middle of a step
        extra = (target, None if delayed else message.commit)
        self._report("told_accept", process, message.ballot, message.slot, extra=extra)

    def _sent_catch_up(self, process: SimulatedProcess, target: int, message: CatchUp) -> None:
        self._report("told_catch_up", process, slot=message.slot, extra=(target, process.commit_source_changes))

    def _sent_fetch_page(self, process: SimulatedProcess, target: int, message: FetchPage) -> None:
        question = (target, message.page) if self._is_on_time(process) else None
        self._report("told_fetch", process, slot=message.slot, extra=question)

    def _sent_learn(self, process: SimulatedProcess, target: int, message: Learn) -> None:
        self._check_page_size(process, target, message)
        self._report("told_learn", process, slot=message.slot)

    def _sent_snapshot_page(self, process: SimulatedProcess, target: int, message: SnapshotPage) -> None:
        self._check_page_size(process, target, message)
        self._report("told_page", process, slot=message.slot, extra=target)

    def _sent_reply(self, process: SimulatedProcess, target: int, message: Reply) -> None:
        self._report("told_answer", process, value=message.status, extra=(message.client, message.seq))

    def _sent_local_value(self, process: SimulatedProcess, target: int, message: LocalValue) -> None:
        self._report("told_local_value", process, value="ok")

    def _sent_members_reply(self, process: SimulatedProcess, target: int, message: MembersReply) -> None:
        self._report("told_change", process, value=message.status, extra=(message.client, message.seq))

    def _check_page_size(self, process: SimulatedProcess, target: int, message: PAGED) -> None:
        bytes_over = excess(message, self.page_bytes)
        if bytes_over:
            what = f"a {type(message).__name__} that is {bytes_over} bytes longer than a page"
            self._report_violation("crash/page-too-long", f"{process.name} sent {what} may be", (process.name,))

    # -- messages that arrive ------------------------------------------------------------------------------------------

    def arrived(self, process: SimulatedProcess, sender: Sender, message: AnyMessage) -> None:
        """The agent is about to handle the message."""
        kind = type(message)
        if kind not in _UNPROMPTED:
            source, _ = sender
            process.heard_ns[source] = self.loop.now_ns
        report = self._on_receive.get(kind)
        if report is not None:
            report(process, sender, message)

    def _is_current_incarnation(self, sender: Sender) -> bool:
        """Whether the sender has not restarted since sending.

        If it has, the receiver may rightly ignore the message.
        """
        source, incarnation = sender
        return incarnation == self.processes[source].incarnation

    def _received_from_leader(self, process: SimulatedProcess, sender: Sender, message: Accept | Heartbeat) -> None:
        source, _ = sender
        process.led_ns = self.loop.now_ns
        if source != process.commit_source:
            self._note_commit_source(process, sender, message)
        is_current = sender == self.processes[source].sender  # ``_is_current_incarnation``, without the call
        if (self.adaptive is None or self.adaptive.is_sign_of_life(process, message)) and is_current:
            process.led_by = (message.ballot, process.led_ns)

    def _note_commit_source(
        self, process: SimulatedProcess, sender: Sender, message: Accept | Heartbeat | Learn
    ) -> None:
        """Track the peer that the agent would ask first for missing values."""
        source, _ = sender
        if source != process.commit_source:
            process.commit_source = source
            process.commit_source_changes += 1

    def _received_pre_vote(self, process: SimulatedProcess, sender: Sender, message: PreVote) -> None:
        self._report("heard_pre_vote", process, message.ballot)

    def _received_pace(self, process: SimulatedProcess, sender: Sender, message: Pace) -> None:
        self._report("heard_pace", process, message.ballot, extra=process.clock_is_true)

    def _received_relayed(self, process: SimulatedProcess, sender: Sender, message: Relayed) -> None:
        if message.target == process.id:
            assert self.adaptive is not None
            relay, _ = sender
            self.adaptive.received_relayed(process, relay, message.source)
            self.arrived(process, (message.source, message.incarnation), message.message)

    def _received_request(self, process: SimulatedProcess, sender: Sender, message: Request) -> None:
        self._report("request", process, extra=(message.command.client, message.command.seq))

    def _received_change_members(self, process: SimulatedProcess, sender: Sender, message: ChangeMembers) -> None:
        self._report("heard_change", process, value=(message.add, message.remove), extra=(message.client, message.seq))

    def _received_checksum(self, process: SimulatedProcess, sender: Sender, message: StateChecksum) -> None:
        source, _ = sender
        reported = (source, message.checksum)
        self._report(
            "heard_checksum", process, slot=message.slot, value=self._is_current_incarnation(sender), extra=reported
        )

    def _received_heartbeat_reply(self, process: SimulatedProcess, sender: Sender, message: HeartbeatReply) -> None:
        source, _ = sender
        if self.adaptive is not None:
            self.adaptive.received_answer(process, source)
            if "told_accept" in self._wanted and self._is_current_incarnation(sender):
                self._report("heard_confirmation", process, message.ballot, value=message.beat, extra=source)
        if self._hears_snapshots and source in self._learners and self._is_current_incarnation(sender):
            self._report("heard_snapshot", process, slot=message.durable, extra=source)

    def _received_promise(self, process: SimulatedProcess, sender: Sender, message: Promise) -> None:
        source, _ = sender
        next_slot = None if message.last or not message.votes else message.votes[-1].slot + 1
        since = None if message.since == NO_BALLOT else message.since
        self._report("heard_promise", process, message.ballot, message.start, value=since, extra=(source, next_slot))

    def _received_vote(self, process: SimulatedProcess, sender: Sender, message: Accepted | Vote) -> None:
        source, _ = sender
        self._on_heard_vote(
            process.id, process.incarnation, self.loop.now_ns, message.ballot, message.slot, None, source
        )

    def _received_catch_up(self, process: SimulatedProcess, sender: Sender, message: CatchUp) -> None:
        if self._is_current_incarnation(sender):
            source, _ = sender
            self._report("heard_catch_up", process, slot=message.slot, extra=(source, self._is_on_time(process)))

    def _received_applied(self, process: SimulatedProcess, sender: Sender, message: Applied) -> None:
        self._report("heard_applied", process, slot=message.slot)

    def _received_snapshot_page(self, process: SimulatedProcess, sender: Sender, message: SnapshotPage) -> None:
        self._report("heard_page", process, slot=message.slot)

    def _received_truncated(self, process: SimulatedProcess, sender: Sender, message: Truncated) -> None:
        if self._is_current_incarnation(sender):
            self._report("heard_cut", process, message.ballot, message.floor)
            self._report_accepts_if_wanted()
