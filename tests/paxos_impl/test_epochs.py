"""Epochs: a bound operation that waits through a change of leader is refused, and definitely did not happen."""

from typing import Any

from paxos_impl.client import ClientSession
from paxos_impl.extensions.epochs import EPOCH_KEY, EPOCH_QUERY_SEQ, WHICH_EPOCH, needs_epoch
from paxos_impl.messages import BUSY, NEW_EPOCH, NOT_LEADER, OK, Command, Reply, Request
from paxos_impl.runtime.config import ClientConfig

CLIENT = 1000 << 32 | 1


def bound(client: int, seq: int, session: int, epoch: int | None, value: str = "v") -> Command:
    return Command(client, seq, session, "multi", "", [[["write", "k", value]], []], [["epoch", "", epoch]])


def answers(cluster: Any) -> list[tuple[int, str, Any]]:
    return [(reply.seq, reply.status, reply.result) for reply in cluster.replies]


def test_new_leader_refuses_operations_bound_to_an_old_epoch(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(epochs=True)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    cluster.request(0, Command(client, EPOCH_QUERY_SEQ, session, WHICH_EPOCH, ""))
    cluster.quiet()
    _, status, first = answers(cluster)[-1]
    assert status == OK and first > 0
    cluster.request(0, bound(client, 1, session, first))
    cluster.quiet()
    assert answers(cluster)[-1] == (1, OK, [True, [None]])
    cluster.elect(1)
    cluster.request(1, bound(client, 2, session, first, "late"))
    cluster.quiet()
    seq, status, now = answers(cluster)[-1]
    assert (seq, status) == (2, NEW_EPOCH) and now > first
    cluster.request(1, bound(client, 1, session, first))
    cluster.quiet()
    assert answers(cluster)[-1] == (1, OK, [True, [None]]), "it was executed in its epoch, and a retry is told so"
    assert cluster.agent(1).learner.machine.store.data == {EPOCH_KEY: now, "k": "v"}
    assert cluster.violations == []


def test_only_a_leader_reports_or_changes_the_epoch(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(epochs=True)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    cluster.request(1, Command(client, EPOCH_QUERY_SEQ, session, WHICH_EPOCH, ""))
    cluster.request(0, Command(client, 1, session, "write", EPOCH_KEY, "mine"))
    cluster.request(0, Command(client, 1, session, "multi", "", [[["delete", EPOCH_KEY, None]], []], []))
    cluster.request(0, bound(client, 1, session, None))
    cluster.quiet()
    assert [status for _, status, _ in answers(cluster)[-4:]] == [NOT_LEADER, "malformed", "malformed", "malformed"]


def session_of(*servers: int) -> ClientSession:
    session = ClientSession(CLIENT, ClientConfig(servers), lambda: 0.0)
    session.invoke(0, "multi", "", [[["write", "k", "v"]], []], [["epoch", "", None]])
    session.on_reply(0, 0, Reply(CLIENT, 0, OK, 7))
    return session


def sent(session: ClientSession) -> Command:
    message = session.outbox[-1][1]
    assert isinstance(message, Request)
    return message.command


def test_client_fetches_the_epoch_once_and_sends_it_with_every_attempt() -> None:
    session = session_of(0, 1)
    assert sent(session).f == WHICH_EPOCH
    assert session.on_reply(0, 0, Reply(CLIENT, EPOCH_QUERY_SEQ, BUSY)) is None, "the leader has not begun it yet"
    session.on_time(session.deadline_ns or 0)
    session.on_reply(0, 0, Reply(CLIENT, EPOCH_QUERY_SEQ, OK, 5))
    first = sent(session)
    assert first.expected == [["epoch", "", 5]]
    session.on_time(session.deadline_ns or 0)
    session.on_reply(0, 1, Reply(CLIENT, EPOCH_QUERY_SEQ, OK, 9))
    assert sent(session) == first
    ended = session.on_reply(0, 1, Reply(CLIENT, 1, NEW_EPOCH, 9))
    assert ended is not None and ended.type == "fail", "whatever became of the other attempts"
    session.invoke(0, "multi", "", [[["write", "k", "w"]], []], [["epoch", "", None]])
    assert sent(session).expected == [["epoch", "", 9]], "it was told the new one"


def test_operation_without_a_known_epoch_is_a_definite_failure() -> None:
    session = session_of(0)
    ended = None
    while ended is None:
        ended = session.on_time(session.deadline_ns or 0)
    assert ended.type == "fail"


def test_client_does_not_fetch_the_epoch_for_a_malformed_guard() -> None:
    for guard in ([["epoch", ""]], [[]], 5):
        assert not needs_epoch(Command(CLIENT, 1, 1, "multi", "", [[], []], guard))
