"""Planted bugs of reads that bypass the log, using either a read index or a leader lease."""

from functools import partial
from typing import Any

import msgspec

from paxos_impl.acceptor import Acceptor
from paxos_impl.extensions.leader_leases import Leases
from paxos_impl.extensions.reads import BY_INDEX, Reads, WaitingRead
from paxos_impl.messages import OK, Ballot, Command
from paxos_impl.mutants.registry import mutant
from paxos_impl.proposer import Proposer
from paxos_impl.proposing.requests import Requests


def read_mutant(id_: str, about: str = "", *, rule: str, paper: str, by: str, **more: Any) -> Any:
    """``mutant`` with the defaults for a bug in reads ``by`` index or lease."""
    oracle = "read, linearizability" if by == "index" else "lease, read, linearizability"
    bug = partial(mutant, oracle=oracle, seen_in=f"reads by {by}", deployments="collapsed")
    return bug(id_, about, rule=rule, paper=paper, breaks="" if "equivalent" in more else "L", **more)


# Decorators with this file's defaults. `registry.mutant` explains their arguments and abbreviations.
by_index = partial(read_mutant, paper="Ongaro's thesis, 6.4", by="index")
by_lease = partial(read_mutant, paper="PML, 5.2", by="lease")


@by_index("R01", rule="a quorum confirms the leader after the read arrives", source="d-engine #381; rafter #8")
class SkipsLeadershipCheck(Reads):
    """A leader answers reads without confirming that it still leads."""

    def has_led_since(self, read: WaitingRead) -> bool:
        return True


@by_index("R02", rule="a quorum confirms the leader after the read arrives")
class CountsEarlierHeartbeat(Reads):
    """An answer to the heartbeat before the read counts."""

    def has_led_since(self, read: WaitingRead) -> bool:
        return super().has_led_since(msgspec.structs.replace(read, beat=read.beat - 1))


@by_index("R03", rule="the read index covers all inherited slots", source="etcd #7331; tikv #9239; redisraft #22")
class ReadsAtOwnCommitIndex(Reads):
    """A new leader reads at its own commit index, although earlier leaders may have acknowledged more."""

    def read_index(self) -> int:
        return self.slots.commit


@by_index("R04", rule="the read is answered when its read index is applied", source="d-engine #381")
class AnswersBeforeApplying(Reads):
    """A read is answered before its read index is applied."""

    def is_applied(self, slot: int) -> bool:
        return True


@by_index("R05", rule="a quorum is counted by sender")
class CountsAcceptorTwice(Reads):
    """An acceptor that answers a heartbeat and votes counts as two."""

    def has_led_since(self, read: WaitingRead) -> bool:
        nodes = [*self.followers.answered_after(read.beat), *self.followers.voted_from(read.slot)]
        return len(nodes) >= self.config.quorum


@by_index("R06", rule="votes count for a value that was proposed after the read arrived")
class CountsEarlierVotes(Reads):
    """Votes for a value that was proposed before the read arrived count."""

    def has_led_since(self, read: WaitingRead) -> bool:
        return super().has_led_since(msgspec.structs.replace(read, slot=read.slot - 1))


@by_index("R07", rule="a leader that steps down refuses the waiting reads")
class AnswersReadsOnStepDown(Proposer):
    """A leader that steps down answers the waiting reads."""

    def on_stepped_down(self) -> None:
        waiting, self.read_only.waiting = self.read_only.waiting, {}
        for read in waiting.values():
            self.read_only.answer_read(read)
        super().on_stepped_down()


@by_index("R08", rule="a quorum confirms the leader after the read arrives", source="consul #54; jraft #25")
class TrustsCheckQuorum(Reads):
    """A leader answers reads if it has heard from a quorum within an election timeout."""

    def has_led_since(self, read: WaitingRead) -> bool:
        return self.followers.hears_quorum()


@by_index("R09", rule="only a leader answers from its state", source="tikv #6340")
class FollowerAnswersReads(Requests):
    """A follower answers reads too."""

    def refuse(self, command: Command) -> None:
        if command.f == "read":
            details = [command.client, command.seq, BY_INDEX, 0]
            self.trace("read", self.leadership.ballot, self.local.progress()[0], None, details)
            self.reply(command, OK, self.local.read(command))
        else:
            super().refuse(command)


@by_index("R10", rule="a reply confirms only its own heartbeat", source="etcd #20418")
class LateAnswerCountsAsLatest(Reads):
    """A late answer to an old heartbeat counts as an answer to the latest one."""

    def note_beat(self, source: int, beat: int) -> None:
        super().note_beat(source, self.followers.beat)


@by_lease("R11", rule="the leader counts a lease from when it sent the heartbeat")
class LeaseStartsAtAnswer(Leases):
    """A lease counts from when the acceptor's answer arrives."""

    def note_lease(self, source: int, beat: int) -> None:
        self.leased_from_ns[source] = self.context.now_ns


@by_lease("R12", rule="the leader counts a lease from when it sent the heartbeat")
class LeaseStartsAtLatestHeartbeat(Leases):
    """A late answer to an old heartbeat grants a lease from the latest one."""

    def note_lease(self, source: int, beat: int) -> None:
        super().note_lease(source, self.followers.beat)


@by_lease("R13", rule="the leader shortens a lease by the allowed clock drift", source="jraft #34")
class IgnoresClockDrift(Leases):
    """The leader does not allow for clock drift."""

    def lease_ns(self) -> int:
        return self.config.election_timeout_ns


@by_lease("R14", rule="a lease expires", source="tikv #964")
class LeaseNeverExpires(Leases):
    """A leader relies on its leases for as long as it leads."""

    def holds_lease(self, slot: int) -> bool:
        return bool(self.leased_from_ns)


@by_lease("R15", rule="a lease also blocks Prepares", source="hashicorp/raft #108; jraft #25")
class LeaseBlocksOnlyPreVotes(Acceptor):
    """A lease blocks pre-votes, but not Prepares."""

    def must_wait_for_leases(self, ballot: Ballot) -> bool:
        return False


@by_lease("R16", rule="a restarted acceptor waits for one lease period", source="cockroach #59874")
class ForgetsTheLease(Acceptor):
    """An acceptor that restarts has forgotten the lease that it granted."""

    def recover_leases(self) -> None:
        pass


@by_lease("R17", rule="a leader needs leases from a quorum")
class OwnLeaseSuffices(Leases):
    """A leader relies on a single lease, such as its own, instead of a quorum of leases."""

    def holds_lease(self, slot: int) -> bool:
        since_ns = self.context.now_ns - self.lease_ns()
        return any(from_ns > since_ns for from_ns in self.leased_from_ns.values())


@by_lease(
    "R18",
    rule="a leader that steps down gives up its leases",
    source="openraft #1748; tikv #1595",
    equivalent="acceptors grant a lease to the node, not to its ballot, so they block other nodes just as long",
)
class KeepsLeasesOnStepDown(Leases):
    """A leader that steps down keeps its leases, and uses them when it leads again."""

    def give_up_leases(self) -> None:
        pass
