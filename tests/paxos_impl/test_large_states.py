"""What goes wrong only with long logs, large states or long results."""

import pytest

from nemesis.plan import MILLISECOND, Cluster
from paxos_impl.extensions.epochs import EPOCH_KEY
from paxos_impl.learning import schedule
from paxos_impl.messages import Applied, CatchUp, Command, Join, Prepare, PreVote, PreVoteReply, StateChecksum
from paxos_impl.state.kv import KeyValueStore

LONG = "x" * 65_536


class Served:
    """A cluster with a leader and one client."""

    def __init__(self, cluster, client):
        self.cluster, self.client, self.seq = cluster, client, 0
        cluster.start()
        cluster.elect(0)
        self.session = cluster.open(0, client)

    def ask(self, f, key, value=None, expected=None):
        self.seq += 1
        self.cluster.request(0, Command(self.client, self.seq, self.session, f, key, value, expected))
        self.cluster.quiet()
        return self.cluster.replies[-1]

    def fill(self, keys):
        for number in range(keys):
            self.ask("write", f"k{number}", LONG)

    def keep_writing(self, writes, apart_ms=2):
        for _ in range(writes):
            self.ask("write", "a", "b")
            self.cluster.pass_time(apart_ms * MILLISECOND)


@pytest.fixture
def serve(hand_cluster, client):
    return lambda *shape, **settings: Served(hand_cluster(*shape, **settings), client)


def test_frozen_view_of_the_store_is_not_copied_and_ignores_later_writes():
    store = KeyValueStore()
    store.write("a", "1")
    live = store.data
    first = store.freeze()
    store.write("a", "2")
    second = store.freeze()
    store.append("b", "3")
    assert first is live
    assert (first, second, store.read("a"), store.read("b")) == ({"a": "1"}, {"a": "2"}, "2", ["3"])
    store.thaw()
    assert type(store.data) is dict
    assert store.data == {"a": "2", "b": ["3"]}


def test_compacted_values_are_freed_a_few_at_a_time(serve):
    served = serve(snapshot_every=400, keep_slots=0)
    served.keep_writing(399, apart_ms=0)
    node = served.cluster.node(0)
    assert not node.agent.acceptor.votes
    assert len(node.context.discarded) > 400
    served.cluster.pass_time(500 * MILLISECOND)
    assert not node.context.discarded


def test_the_first_election_timeout_counts_from_the_end_of_recovery(hand_cluster):
    cluster = hand_cluster()
    cluster.start()
    before_ns = cluster.node(1).deadline_ns()
    cluster.node(1).postpone_timers(2000 * MILLISECOND)
    assert cluster.node(1).deadline_ns() == before_ns + 2000 * MILLISECOND


def test_phase_1_completes_if_an_acceptor_restarts_during_a_multi_page_promise(serve):
    served = serve()
    cluster = served.cluster
    cluster.cut = {(0, 1)}
    served.fill(20)
    cluster.kill(0)
    cluster.now_ns += 200 * MILLISECOND
    cluster.fire(1, "election")
    for kind in (PreVote, PreVoteReply, Prepare):
        cluster.deliver(kind=kind)
    cluster.kill(2)
    cluster.start(2)
    cluster.quiet()
    assert cluster.agent(1).proposer.leadership.state == "leading"
    assert not cluster.violations


def test_wiped_replica_rejoins_under_load_with_a_large_state_and_checksums(serve):
    served = serve(by_decree=True, founded=True, checksum_every=150, snapshot_every=150, keep_slots=10)
    served.fill(130)
    served.keep_writing(900)
    served.cluster.lose_disk(2)
    served.cluster.start(2)
    served.keep_writing(150, apart_ms=5)
    assert not served.cluster.node(2).context.forgot


def test_state_is_treated_as_large_while_its_first_snapshot_is_unconfirmed(serve):
    served = serve(checksum_every=1000)
    served.fill(8)
    learner = served.cluster.agent(0).learner
    learner.snapshots.take_snapshot()
    served.keep_writing(30)
    assert learner.snapshots.unconfirmed
    assert learner.snapshots.is_large()


def test_separate_learners_resume_comparing_checksums_after_skipping_different_decrees(serve):
    served = serve(Cluster(deployment="classic"), checksum_every=5, snapshot_every=20)
    cluster = served.cluster
    first, second = cluster.configs[0].learners
    served.fill(24)
    for away in range(3, 12):
        cluster.cut = {(source, second) for source in range(7)}
        served.keep_writing(away)
        cluster.cut = set()
        served.keep_writing(80)
        assert cluster.agent(first).applier.applied - cluster.agent(first).checksums.confirmed[-1] < 60


def test_log_size_limit_in_bytes_also_holds_with_checksums_enabled(serve, monkeypatch):
    monkeypatch.setattr(schedule, "LONGEST_LOG_BYTES", 1 << 20)
    served = serve(checksum_every=5, snapshot_every=10_000, keep_slots=0)
    for _ in range(60):
        served.fill(1)
        served.keep_writing(1)
    assert all(served.cluster.agent(one).acceptor.floor > 50 for one in range(3))


def test_restart_does_not_count_compacted_bytes_towards_a_snapshot(serve, monkeypatch):
    monkeypatch.setattr(schedule, "LONGEST_LOG_BYTES", 1 << 20)
    served = serve(snapshot_every=50)
    for _ in range(540):
        served.ask("write", "k", "x" * 4000)
    served.cluster.kill(1)
    served.cluster.start(1)
    served.keep_writing(5, apart_ms=10)
    assert served.cluster.agent(1).learner.snapshots.slot == 500


def test_leader_restarts_its_wait_when_a_learner_requests_a_skipped_slot_again(serve):
    cluster = serve(Cluster(deployment="classic")).cluster
    leader, learner = cluster.agent(0), cluster.configs[0].learners[0]
    leader.slots.first_slot = 10
    leader.learners.note_request(learner, 5)
    assert not leader.learners.needs_skipped_slot(learner, 5)
    cluster.inject((learner, 1, 0, Applied(9)))
    cluster.pass_time(200 * MILLISECOND)
    leader.learners.note_request(learner, 5)
    assert not leader.learners.needs_skipped_slot(learner, 5)


def test_oversized_multi_op_is_executed_and_returns_an_error(serve):
    served = serve()
    for _ in range(5):
        served.ask("append", "list", LONG)
    reply = served.ask("multi", "", [[["add", "count", 1], *[["read", "list", None]] * 63], []], [])
    assert reply.status == "expired"
    assert "fewer keys" in reply.result
    assert served.ask("read", "count").result == 1


def test_request_with_too_many_empty_strings_is_refused(serve):
    assert serve().ask("cas", "k", "v", [""] * 300_000).status == "malformed"


def test_epoch_key_is_an_ordinary_key_when_epochs_are_disabled(serve):
    served = serve()
    served.ask("write", EPOCH_KEY, "x")
    assert served.ask("multi", "", [[], []], [["epoch", "", 0]]).status == "ok"


def test_late_checksum_confirmation_does_not_replace_the_snapshot_taken_for_a_rejoin(serve):
    served = serve(by_decree=True, founded=True, checksum_every=50, snapshot_every=20, keep_slots=2)
    cluster, lost, inject = served.cluster, [StateChecksum, Join], served.cluster.inject
    served.keep_writing(60)
    cluster.lose_disk(2)
    cluster.start(2)
    cluster.inject = lambda packet, **how: (
        (2 in (packet.source, packet.target) and type(packet.message) in lost) or inject(packet, **how)
    )
    served.keep_writing(100, apart_ms=10)
    assert cluster.agent(2).learner.snapshots.unconfirmed
    while lost:
        lost.pop()
        cluster.pass_time(300 * MILLISECOND)
    assert cluster.node(2).log.checkpoint.slot >= cluster.node(2).context.votes_from - 1 > 0


def test_a_leader_waits_for_the_checksums_of_slower_replicas(serve):
    served = serve(Cluster(nodes=5), checksum_every=5)
    served.cluster.kill(3, 4)
    for one in (1, 2):
        learner = served.cluster.agent(one).learner
        learner.set_timer = lambda name, delay_ns, set_timer=learner.set_timer: set_timer(name, 2 * delay_ns)
    served.fill(30)
    served.keep_writing(400, apart_ms=1)
    leader = served.cluster.agent(0).learner
    assert set(sorted(leader.checksums.reported)[-4:-1]) <= set(leader.checksums.confirmed)


def test_values_after_a_large_snapshot_are_retained_while_a_peer_fetches_it(serve):
    served = serve(snapshot_every=5, keep_slots=0)
    served.cluster.kill(2)
    learner = served.cluster.agent(0).learner

    def next_snapshot():
        before = learner.snapshots.durable_slot
        while learner.snapshots.durable_slot == before:
            served.fill(8)
            served.keep_writing(1, apart_ms=50)
        return learner.snapshots.durable_slot

    next_snapshot()
    fetched = next_snapshot()
    served.cluster.inject((2, 1, 0, CatchUp(1)))
    assert next_snapshot() > learner.chosen.floor == fetched
    served.cluster.pass_time(300 * MILLISECOND)
    assert served.cluster.agent(0).acceptor.floor == learner.chosen.floor == learner.snapshots.durable_slot


def test_search_for_missing_pages_is_incremental(hand_cluster):
    class CountedPages(dict):
        looks = 0

        def __contains__(self, page):
            self.looks += 1
            return super().__contains__(page)

    cluster = hand_cluster(Cluster(nodes=3))
    cluster.start()
    learner = cluster.agent(0).learner
    learner.fetcher.pages = pages = CountedPages()
    for page in range(1000):
        assert learner.fetcher.pages_to_fetch(2000)[0] == page
        pages[page] = b""
    assert pages.looks < 20 * 1000
    learner.fetcher.pages = {5: b""}
    assert learner.fetcher.pages_to_fetch(7) == [0, 1, 2, 3, 4, 6]
