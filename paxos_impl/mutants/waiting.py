"""Known bugs that cannot be planted yet, each with the feature it waits for; and pairs of mutants that bite together."""

from __future__ import annotations

from typing import NamedTuple


class Waiting(NamedTuple):
    """A bug of a real system whose rule does not exist in this code."""

    id: str
    about: str
    source: str
    waits_for: str


class Pair(NamedTuple):
    """Mutants planted together. ``ids``: joined by ``+``; ``why`` they bite."""

    ids: str
    why: str


LEASES = "leader leases"
READ_INDEX = "reads by read index"
MEMBERS = "members that are added and removed by decree"
AT_ONCE = "members that count before their decree is chosen: here they count a window later"

WAITING: tuple[Waiting, ...] = (
    Waiting(
        "A14",
        "promise and vote in two files, crash in between",
        "etcd PR 13967",
        "a second file of state: one log holds both",
    ),
    Waiting("L06", "recovery replays the log over live state", "etcd PR 13967", "a store that keeps its state on disk"),
    Waiting("E12", "step-down timer coarser than the lease", "sofa-jraft PR 34", f"a planted version: {LEASES} exist"),
    Waiting("C08", "a restarted client uses its number again", "own", "faults that restart client processes"),
    Waiting(
        "S01",
        "torn tail taken as a record",
        "etcd #14098, #5230",
        "records without a length: here a torn one is too short",
    ),
    Waiting(
        "S12",
        "state file overwritten in place",
        "ROCm/spur PR 635",
        "a state file: only logs and renamed checkpoints here",
    ),
    Waiting(
        "M03", "several members swapped at once", "own", "a decree that swaps several members: here each changes one"
    ),
    Waiting(
        "M05", "members changed before an entry of the own ballot is chosen", "raft-dev 2015; baidu/braft #182", AT_ONCE
    ),
    Waiting("M08", "weights changed at learners only", "an earlier Paxos", "weighted quorums"),
    Waiting(
        "T02",
        "a killed process keeps a shared queue's lock",
        "measured",
        "a shared queue: agents talk by sockets of their own",
    ),
    Waiting("T05", "unbounded buffer to a dead peer", "own", "buffers for each peer inside the agent"),
)

PAIRS: tuple[Pair, ...] = (
    Pair("LQ1+P28", "the second value replaces the first without a word: agreement must be seen from outside"),
    Pair("TQ1+A03", "what an earlier life said without having it on disk is believed"),
    Pair("E14+P03", "without pre-vote a ballot used before the restart is prepared again"),
    Pair("AQ2+EQ4", "a promise that was lost is never given again, and the ballot is never given up"),
)
