"""Long values: what a leader sends at once, and what a new one has to fetch."""

from typing import Any

import pytest
from msgspec.structs import replace

from harness.paxos.backends.simulated.disk import SimulatedDisk
from nemesis.plan import Cluster
from paxos_impl.messages import Accept, CatchUp, Command, Learn
from paxos_impl.storage.log import EMPTY_CHECKPOINT, PIECE_BYTES, Log, frame_in_pieces, is_large

ELECTION_NS = 100_000_000
LEARNERS = (5, 6)


def write(client: int, seq: int = 1, session: int = 1) -> Command:
    return Command(client, seq, session, "write", "k", "x" * 65_536)


def slots_sent(cluster: Any, target: int) -> list[int]:
    return [packet.message.slot for packet in cluster.lose(kind=Accept, target=target)]


def test_leader_limits_large_values_in_flight_and_resends_only_the_first(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    for one in range(10):
        cluster.request(0, write(client + one))
    assert slots_sent(cluster, 1) == [1, 2, 3, 4]
    cluster.now_ns += ELECTION_NS // 2
    cluster.fire(0, "retransmit")
    assert slots_sent(cluster, 1) == [1]
    cluster.quiet()
    assert cluster.agent(0).learner.applier.applied == 10


@pytest.fixture
def classic(hand_cluster: Any, client: int) -> Any:
    """Proposer 0 leads. The learners have applied 21 slots, and have no snapshot."""
    cluster = hand_cluster(Cluster(deployment="classic"))
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    for seq in range(1, 21):
        cluster.request(0, write(client, seq, session))
        cluster.quiet()
    cluster.pass_time(ELECTION_NS)
    cluster.trace.clear()
    return cluster


def first_slots(cluster: Any) -> list[int]:
    return [slot for _, kind, _, slot, _, _ in cluster.trace if kind == "prepare"]


def test_phase_1_skips_applied_slots_until_the_learners_lose_them(classic: Any) -> None:
    classic.kill(0)
    classic.pass_time(10 * ELECTION_NS)
    assert first_slots(classic) == [22]
    classic.kill(*LEARNERS)
    classic.start(*LEARNERS)
    classic.pass_time(10 * ELECTION_NS)
    assert first_slots(classic) == [22, 1]
    assert [classic.agent(one).applier.applied for one in LEARNERS] == [21, 21]
    assert classic.violations == []


def test_inherited_slots_are_limited_by_bytes(classic: Any) -> None:
    classic.kill(0, *LEARNERS)
    classic.now_ns += 2 * ELECTION_NS
    classic.fire(1, "election")
    while classic.agent(1).leadership.state != "leading":
        assert classic.deliver()
    assert slots_sent(classic, 2) == [1, 2, 3, 4, 5], "the opening of the session, and four long values"


def test_separate_proposer_sends_a_full_batch_of_catch_up_pages(classic: Any) -> None:
    classic.inject((LEARNERS[0], 1, 0, CatchUp(1)))
    assert len(classic.under_way(kind=Learn)) == classic.configs[0].pages_at_once > 1


def test_large_checkpoint_of_only_votes_is_written_in_pieces(client: int) -> None:
    checkpoint = replace(EMPTY_CHECKPOINT, votes=tuple((slot, (1, 0), (write(client),)) for slot in range(1, 41)))
    pieces = list(frame_in_pieces(checkpoint))
    assert is_large(checkpoint) and max(map(len, pieces)) < 2 * PIECE_BYTES
    assert Log(SimulatedDisk()).read_record(b"".join(pieces), 0, 0)[0] == checkpoint
