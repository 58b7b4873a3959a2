"""Known bugs that do not apply to this Paxos, and pairs of mutants that fail only together."""

from __future__ import annotations

from typing import NamedTuple


class Waiting(NamedTuple):
    """A bug of a real system whose rule does not exist in this code."""

    id: str
    about: str
    source: str
    waits_for: str


class Pair(NamedTuple):
    """Mutants planted together. ``ids``: joined by ``+``; ``why``: how they interact."""

    ids: str
    why: str


AT_ONCE = "members that count before their decree is chosen: here they count a window later"

WAITING: tuple[Waiting, ...] = (
    Waiting(
        "A14",
        "promise and vote in two files, crash in between",
        "etcd PR 13967",
        "a second file of state: one log holds both",
    ),
    Waiting("L06", "recovery replays the log over live state", "etcd PR 13967", "a store that keeps its state on disk"),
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
    Pair("LQ1+P28", "a second chosen value silently replaces the first, so only an outside check sees it"),
    Pair("TQ1+A03", "an unsynced message from an earlier incarnation is accepted"),
    Pair("E14+P03", "without pre-vote a ballot used before the restart is prepared again"),
    Pair("AQ2+EQ4", "a lost promise is never resent, and the ballot is never abandoned"),
)
