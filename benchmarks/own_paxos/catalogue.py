"""The programs and their planted mistakes. ``programs/leader/proofs.py`` shows that each of the leader's does harm."""

from pathlib import Path
from typing import NamedTuple

PROGRAMS = Path(__file__).with_name("programs")


class Subject(NamedTuple):
    """One program with one mistake, or without any."""

    system: str
    bug: str
    nodes: int | None = None
    runtime: str = ""
    """The program that runs it, if that is not Python."""

    @property
    def name(self) -> str:
        return f"{Path(self.system).parent}-{self.bug}"

    def options(self, slower: str = "1") -> list[str]:
        """``slower``: a factor on all timeouts, which only the program with a leader has."""
        size = [f"--nodes={self.nodes}"] if self.nodes else []
        if slower == "1":
            return [f"--system={PROGRAMS / self.system}", f"--set=bug={self.bug}", *size]
        return [f"--system={PROGRAMS / _SCALED}", f"--set=bug={self.bug}", f"--set=slower={slower}", *size]

    def with_learners_only(self) -> "Subject":
        return self._replace(system=f"{Path(self.system).parent}/learners_only.py")

    def with_queued_lines(self) -> "Subject":
        return self._replace(system=self.system.replace("/system.py", "/queued_lines.py"))

    @property
    def is_scalable(self) -> bool:
        return self.system == _LEADER


_LEADER = "leader/system.py:MultiPaxos"
_SCALED = "leader/system.py:Scaled"
_UDP = "udp/system.py"
_QUEUES = "queues/system.py"
_COROUTINES = "coroutines/system.py"
_OF_LEADER = (
    *("commit_blind", "omit_decided", "omit_truncated", "gap_noop", "lowest_vote", "stale_acks", "stale_promise"),
    *("double_ack", "own_vote_unsynced", "promise_volatile", "ballot_reuse", "no_node_id", "even_majority"),
    *("catchup_off_by_one", "truncate_off_by_one", "keeps_window"),
)
_SIZES = {"stale_acks": 5, "double_ack": 5, "even_majority": 4}
"""These mistakes are harmless with three nodes."""
_IN_MEMORY = (
    *("ignore_accepted", "pick_lowest", "pick_last", "accept_always", "dup_promise", "stale_promise", "cross_ballot"),
    *("same_ballot", "minority"),
)
_ON_UDP = (*_IN_MEMORY, "accept_no_raise", "promise_not_saved", "vote_not_saved", "ballot_reused", "no_fsync")
_OF_COROUTINES = ("refusal_falls_through", "commit_not_awaited", "promise_not_reloaded", "vote_applied_after_sync")
_RAFT = "raft/system.py"
_OF_RAFT = (
    *("term-not-persisted", "vote-without-log-check", "commit-old-term", "commit-past-new-entries"),
    *("ack-before-fsync", "stale-snapshot"),
)
"""Its other two bugs only let clients read old values. An old snapshot can wipe entries that were acknowledged."""

GROUPS = {
    "leader": [Subject(_LEADER, bug, _SIZES.get(bug)) for bug in _OF_LEADER],
    "leaderless": [*(Subject(_UDP, bug) for bug in _ON_UDP), *(Subject(_QUEUES, bug) for bug in _IN_MEMORY)],
    "coroutines": [Subject(_COROUTINES, bug) for bug in _OF_COROUTINES],
    "raft": [Subject(_RAFT, bug) for bug in _OF_RAFT],
    "correct": [
        *(Subject(system, "none") for system in (_LEADER, _UDP, _QUEUES)),
        Subject("leader/system.py:Eager", "eager"),
        Subject("leader/system.py:Replay", "replay"),
        Subject("leader/system.py:OneLine", "one_line"),
        Subject(_COROUTINES, "none"),
        Subject("nodejs/system.py", "none", runtime="node"),
        Subject(_RAFT, "none"),
    ],
}
