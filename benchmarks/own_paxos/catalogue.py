"""The programs and their planted mistakes.

``programs/leader/proofs.py`` shows that each of the leader's does harm, and ``service_proofs`` does so for the services.
"""

import shutil
from pathlib import Path
from typing import NamedTuple

from benchmarks.children import ROOT
from benchmarks.own_paxos.edit import Edit

PROGRAMS = Path(__file__).with_name("programs")
EDITED_PROGRAMS = ROOT / "store/own-paxos/programs"


class Subject(NamedTuple):
    """One program with one mistake, or without any."""

    system: str
    bug: str
    nodes: int | None = None
    runtime: str = ""
    """The program that runs it, if that is not Python."""
    edits: tuple[Edit, ...] | None = None
    """They plant the mistake in a copy of the program. None if the program's setting ``bug`` selects it instead."""
    sentence: str = ""
    """What the edited program does wrong."""

    @property
    def name(self) -> str:
        return f"{Path(self.system).parent}-{self.bug}"

    @property
    def folder(self) -> Path:
        """Where the program runs from. If it has edits, call ``plant`` first."""
        return EDITED_PROGRAMS / self.name if self.edits else self._original

    @property
    def _original(self) -> Path:
        return PROGRAMS / Path(self.system).parent

    def plant(self) -> None:
        """Write the edited copy, if the mistake needs one."""
        if not self.edits:
            return
        shutil.rmtree(self.folder, ignore_errors=True)
        shutil.copytree(self._original, self.folder, ignore=shutil.ignore_patterns("__pycache__"))
        for edit in self.edits:
            edit.apply(self.folder)

    def options(self, slower: str = "1") -> list[str]:
        """``slower``: a factor on all timeouts, which only the program with a leader has."""
        size = [f"--nodes={self.nodes}"] if self.nodes else []
        setting = [f"--set=bug={self.bug}"] if self.edits is None else []
        if slower == "1":
            return [f"--system={self.folder / Path(self.system).name}", *setting, *size]
        return [f"--system={PROGRAMS / _SCALED}", *setting, f"--set=slower={slower}", *size]

    def with_learners_only(self) -> Subject:
        return self._replace(system=f"{Path(self.system).parent}/learners_only.py")

    def with_queued_lines(self) -> Subject:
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
_THREADS = "threads/system.py"
_RAFT = "raft/system.py"
_OF_RAFT = (
    *("term-not-persisted", "vote-without-log-check", "commit-old-term", "commit-past-new-entries"),
    *("ack-before-fsync", "stale-snapshot"),
)
"""Its other two bugs only let clients read old values. An old snapshot can wipe entries that were acknowledged."""
_BANK = "bank/system.py"
_LEASES = "leases/system.py"


def _edited(system: str, bug: str, sentence: str, *edits: Edit) -> Subject:
    return Subject(system, bug, edits=edits, sentence=sentence)


_OF_BANK = (
    _edited(
        _BANK,
        "waiters_survive",
        "A deposed leader keeps its waiting clients, and gives one the result of another entry at its index.",
        Edit("bank.py", " + list(self.waiters.values())", ""),
        Edit("bank.py", "self.reads, self.waiters = [], {}", "self.reads = []"),
    ),
    _edited(
        _BANK,
        "read_before_no_op",
        "A new leader serves a read before its no-op is committed, and returns a stale balance.",
        Edit("bank.py", "index = max(self.commit, self.term_start)", "index = self.commit"),
        Edit("bank.py", "            self.term_start = self.last\n", ""),
    ),
    _edited(
        _BANK,
        "filter_on_arrival",
        "Duplicates are filtered only on arrival, so a retry is applied too if its first attempt was still pending.",
        Edit(
            "bank.py",
            "        last_seq, last_result = self.sessions.get(client, (0, None))\n"
            "        if seq <= last_seq:\n"
            "            return last_result\n",
            "",
        ),
        Edit(
            "bank.py",
            '        if name == "balance":\n',
            '        last_seq, last_result = self.bank.sessions.get(command["client"], (0, None))\n'
            '        if command["seq"] <= last_seq:\n'
            '            reply({"result": last_result})\n'
            "            return\n"
            '        if name == "balance":\n',
        ),
    ),
    _edited(
        _BANK,
        "snapshot_merged",
        "A follower merges a snapshot into its accounts, so one that was drained meanwhile keeps its money.",
        Edit("bank.py", 'self.accounts = dict(state["accounts"])', 'self.accounts.update(state["accounts"])'),
    ),
    _edited(
        _BANK,
        "snapshot_aliased",
        "The snapshot in memory shares the live accounts, so a follower that installs it applies later changes twice.",
        Edit("bank.py", '{"accounts": dict(self.accounts),', '{"accounts": self.accounts,'),
    ),
    _edited(
        _BANK,
        "client_ids_as_strings",
        "Client ids come back from a snapshot as strings, so a node that has loaded one applies a retry again.",
        Edit(
            "bank.py",
            '{int(client): tuple(last) for client, last in state["sessions"].items()}',
            'dict(state["sessions"])',
        ),
    ),
)
_OF_LEASES = (
    _edited(
        _LEASES,
        "lease_from_arrival",
        "A lease counts from the grant's arrival, so a late grant lets a deposed leader serve a stale read.",
        Edit("paxos.py", 'message["sent"] + LEASE - LEASE_MARGIN', "self.clock() + LEASE - LEASE_MARGIN"),
    ),
    _edited(
        _LEASES,
        "grant_forgotten",
        "A restarted node forgets the lease that it has granted, and elects a leader while the old one still serves reads.",
        Edit("paxos.py", "        if self.promised:\n            self.granted_until = self.clock() + LEASE\n", ""),
    ),
    _edited(
        _LEASES,
        "losing_vote_replayed",
        "A restarted node replays its own vote in a slot where another value was decided.",
        Edit("paxos.py", "slot in self.votes and self.votes[slot][1] == value", "slot in self.votes"),
    ),
    _edited(
        _LEASES,
        "chunks_mixed",
        "A node that catches up mixes the chunks of two snapshots, if both have equally many.",
        Edit("paxos.py", 'self.incoming["slot"] != slot', 'self.incoming["total"] != total'),
        Edit("paxos.py", '{"slot": slot, "total": total, "chunks"', '{"total": total, "chunks"'),
    ),
    _edited(
        _LEASES,
        "any_reply_taken",
        "The client takes any datagram as its answer, so after a duplicate each call gets the previous call's result.",
        Edit(
            "client.py",
            "        while True:\n"
            "            answer = json.loads(self.sock.recv(65535))\n"
            '            if answer["seq"] == self.seq:\n'
            "                return answer\n",
            "        return json.loads(self.sock.recv(65535))\n",
        ),
    ),
    _edited(
        _LEASES,
        "old_request_reapplied",
        "Only a client's latest request counts as a duplicate, so a late copy of an older write takes effect again.",
        Edit("paxos.py", "if seq <= last_seq:", "if seq == last_seq:"),
    ),
)

GROUPS = {
    "leader": [Subject(_LEADER, bug, _SIZES.get(bug)) for bug in _OF_LEADER],
    "leaderless": [*(Subject(_UDP, bug) for bug in _ON_UDP), *(Subject(_QUEUES, bug) for bug in _IN_MEMORY)],
    "coroutines": [Subject(_COROUTINES, bug) for bug in _OF_COROUTINES],
    "threads": [Subject(_THREADS, "ballot_read_late")],
    "raft": [Subject(_RAFT, bug) for bug in _OF_RAFT],
    "services": [*_OF_BANK, *_OF_LEASES],
    "correct": [
        *(Subject(system, "none") for system in (_LEADER, _UDP, _QUEUES)),
        Subject("leader/system.py:Eager", "eager"),
        Subject("leader/system.py:Replay", "replay"),
        Subject("leader/system.py:OneLine", "one_line"),
        Subject(_COROUTINES, "none"),
        Subject(_THREADS, "none"),
        Subject("nodejs/system.py", "none", runtime="node"),
        Subject(_RAFT, "none"),
        *(Subject(system, "none", edits=()) for system in (_BANK, _LEASES)),
    ],
}
