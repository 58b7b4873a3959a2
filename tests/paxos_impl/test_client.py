"""The client session: retries, the choice of server, and when a failure is definite."""

import pytest

from paxos_impl.client import ClientSession, Finished
from paxos_impl.messages import BUSY, EXPIRED, MALFORMED, NOT_LEADER, OK, Command, Reply, Request
from paxos_impl.runtime.config import ClientConfig

CLIENT = 1000 << 32 | 5
RETRY_NS, TIMEOUT_NS, PAUSE_NS = 60_000_000, 500_000_000, 5_000_000


def session(*, opened: bool = True, duplicate: bool = False) -> ClientSession:
    made = ClientSession(CLIENT, ClientConfig((0, 1, 2), links_may_duplicate=duplicate), lambda: 0.0)
    if opened:
        made.invoke(0, "read", "k")
        made.on_reply(0, 0, Reply(CLIENT, 0, OK, 77))
        made.on_reply(0, 0, Reply(CLIENT, 1, OK, None))
        made.outbox.clear()
    return made


def refuse(client: ClientSession, now_ns: int, *, seq: int = 2, leader: int = -1, status: str = NOT_LEADER) -> None:
    assert client.on_reply(now_ns, client.server, Reply(CLIENT, seq, status, None, leader)) is None


def run_out(client: ClientSession) -> Finished:
    """Let time pass; nobody answers any more."""
    for _ in range(1000):
        assert client.deadline_ns is not None
        finished = client.on_time(client.deadline_ns)
        if finished is not None:
            return finished
    raise AssertionError("the client never gives up")


def test_the_first_operation_opens_a_session() -> None:
    client = session(opened=False)
    client.invoke(0, "write", "k", "v")
    assert client.outbox == [(0, Request(Command(CLIENT, 0, 0, "open", "")))]
    assert client.on_reply(1, 0, Reply(CLIENT, 0, OK, 77)) is None
    assert client.outbox[1:] == [(0, Request(Command(CLIENT, 1, 77, "write", "k", "v")))]
    assert client.on_reply(2, 0, Reply(CLIENT, 1, OK, None)) == Finished("ok", None, 0, None)
    assert not client.busy and client.deadline_ns is None


def test_retry_sends_the_same_command_to_another_server() -> None:
    client = session()
    client.invoke(0, "cas", "k", "v", "e")
    assert client.deadline_ns == RETRY_NS
    client.on_time(RETRY_NS)
    (first, request), (second, again) = client.outbox
    assert (first, second) == (0, 1)
    assert request == again == Request(Command(CLIENT, 2, 77, "cas", "k", "v", "e"))


def test_client_follows_a_redirect_at_once_and_pauses_without_one() -> None:
    client = session()
    client.invoke(0, "read", "k")
    refuse(client, 10, leader=2)
    assert (client.server, client.deadline_ns) == (2, 10)
    client.on_time(10)
    refuse(client, 20)
    assert (client.server, client.deadline_ns) == (1, 20 + PAUSE_NS)


def test_two_servers_redirecting_to_each_other_do_not_trap_a_client() -> None:
    """Regression: clients alternated forever between two partitioned replicas that named each other as the leader."""
    hints = {0: 1, 2: 1, 3: -1, 4: 3}
    for first in range(5):
        client = ClientSession(CLIENT, ClientConfig(tuple(range(5))), lambda first=first: first / 5)
        client.invoke(0, "read", "k")
        asked = [client.server]
        while client.server != 1:
            refuse(client, 0, seq=0, leader=hints[client.server])
            assert client.on_time(client.deadline_ns or 0) is None
            asked.append(client.server)
            assert len(asked) < 10, asked


def test_redirect_to_a_dead_server_does_not_trap_a_client() -> None:
    """0 is dead, 1 believes that it leads, 2 leads."""
    client = session()
    client.invoke(0, "read", "k")
    now_ns, asked = 0, []
    while client.server != 2:
        asked.append(client.server)
        assert len(asked) < 10, asked
        if client.server == 1:
            refuse(client, now_ns, leader=0)
        now_ns = client.deadline_ns or 0
        assert client.on_time(now_ns) is None


def test_refused_local_read_does_not_change_the_known_leader() -> None:
    client = ClientSession(CLIENT, ClientConfig((0, 1, 2), readers=(0, 1, 2)), lambda: 0.5)
    before = client.server
    client.invoke(0, "local-read", "k")
    client.on_reply(1, 2, Reply(CLIENT, 1, BUSY, None, 2))
    assert client.server == before


def test_local_read_waits_only_once_for_a_dead_reader() -> None:
    """0 is dead, and 1 lags at first."""
    client = ClientSession(CLIENT, ClientConfig((0, 1, 2), readers=(0, 1, 2), adaptive=True), lambda: 0.0)
    client.invoke(0, "local-read", "k")
    client.on_time(RETRY_NS)
    client.on_reply(RETRY_NS, 1, Reply(CLIENT, 1, BUSY, None))
    assert client.deadline_ns == RETRY_NS + PAUSE_NS
    client.on_time(RETRY_NS + PAUSE_NS)
    assert [reader for reader, _ in client.outbox] == [0, 1, 1]


def test_pauses_of_the_leader_hardly_delay_the_search_for_the_next() -> None:
    client = ClientSession(CLIENT, ClientConfig((0, 1, 2), adaptive=True), lambda: 0.0)
    client.session = 77
    now_ns = 0
    for _ in range(2):
        seq = client.invoke(now_ns, "read", "k")
        client.on_time(client.deadline_ns)
        now_ns += 6 * RETRY_NS
        client.on_reply(now_ns, 0, Reply(CLIENT, seq, OK, None))
    client.invoke(now_ns, "read", "k")
    assert client.deadline_ns == now_ns + 2 * RETRY_NS


def test_circular_redirects_are_rate_limited() -> None:
    client = session()
    client.invoke(0, "read", "k")
    for _ in range(4):
        refuse(client, 0, leader=1 - client.server)
        waits_ns = client.deadline_ns
        client.on_time(0)
    assert waits_ns == PAUSE_NS


@pytest.mark.parametrize("status", [NOT_LEADER, BUSY])
def test_failure_is_definite_if_every_attempt_was_refused(status: str) -> None:
    client = session()
    client.invoke(0, "write", "k", "v")
    now_ns = 0
    while True:
        refuse(client, now_ns, status=status)
        now_ns = client.deadline_ns or 0
        finished = client.on_time(now_ns)
        if finished is not None:
            break
    assert (finished.type, finished.error) == ("fail", "no leader took it")
    assert now_ns >= TIMEOUT_NS


def test_malformed_operation_is_a_definite_failure() -> None:
    client = session()
    client.invoke(0, "sum", "k", "v")
    client.on_time(client.deadline_ns or 0)
    finished = client.on_reply(1, 0, Reply(CLIENT, client.seq, MALFORMED, "unknown function 'sum'"))
    assert finished is not None
    assert (finished.type, finished.error) == ("fail", "unknown function 'sum'")
    assert not client.busy


def test_failure_is_not_definite_if_one_attempt_was_never_answered() -> None:
    """A former leader may have proposed it: refusals of the others say nothing of that."""
    client = session()
    client.invoke(0, "write", "k", "v")
    client.on_time(RETRY_NS)
    refuse(client, RETRY_NS + 1)
    assert run_out(client).type == "info"


def test_failure_is_not_definite_with_an_attempt_in_flight() -> None:
    client = session()
    client.invoke(0, "write", "k", "v")
    refuse(client, 1)
    client.on_time(1 + PAUSE_NS)
    assert run_out(client).type == "info"


def test_failure_is_never_definite_if_links_may_duplicate() -> None:
    """The copy of a refused request may reach a leader later."""
    client = session(duplicate=True)
    client.invoke(0, "write", "k", "v")
    refuse(client, TIMEOUT_NS)
    client.deadline_ns = TIMEOUT_NS
    assert run_out(client).type == "info"


def test_timeout_before_the_session_opens_is_a_definite_failure() -> None:
    client = session(opened=False)
    client.invoke(0, "write", "k", "v")
    assert run_out(client).type == "fail"
    assert {type(request.command) and request.command.f for _, request in client.outbox} == {"open"}


def test_timeout_restarts_when_the_session_opens() -> None:
    """Refusals of the request that opens the session do not count as refusals of the operation."""
    client = session(opened=False)
    client.invoke(0, "write", "k", "v")
    refuse(client, 1, seq=0)
    client.on_time(1 + PAUSE_NS)
    client.on_reply(2 + PAUSE_NS, 1, Reply(CLIENT, 0, OK, 77))
    assert run_out(client).type == "info"


def test_answers_to_earlier_operations_are_ignored() -> None:
    client = session()
    client.invoke(0, "read", "k")
    assert client.on_reply(1, 0, Reply(CLIENT, 1, OK, "old")) is None
    assert client.on_reply(1, 0, Reply(CLIENT, 0, OK, 78)) is None
    assert client.on_reply(1, 0, Reply(CLIENT + 1, 2, OK, "other")) is None
    assert client.busy and client.session == 77


def test_late_refusals_of_an_earlier_operation_do_not_count() -> None:
    client = session()
    client.invoke(0, "write", "k", "v")
    client.on_reply(1, 0, Reply(CLIENT, 1, NOT_LEADER, None))
    assert run_out(client).type == "info"


def test_expired_session_makes_the_outcome_indeterminate_and_the_client_opens_a_new_one() -> None:
    """Regression: the client kept using the expired session, and never got an answer again."""
    client = session()
    client.invoke(0, "write", "k", "v")
    finished = client.on_reply(1, 0, Reply(CLIENT, 2, EXPIRED, None))
    assert finished is not None and finished.type == "info"
    client.outbox.clear()
    client.invoke(2, "write", "k", "w")
    assert client.outbox[-1][1] == Request(Command(CLIENT, 0, 0, "open", ""))
    client.on_reply(3, 0, Reply(CLIENT, 0, OK, 99))
    assert client.outbox[-1][1] == Request(Command(CLIENT, 3, 99, "write", "k", "w"))


def test_sequence_numbers_are_never_reused() -> None:
    client = session()
    seqs = []
    for _ in range(3):
        seqs.append(client.invoke(0, "read", "k"))
        client.on_reply(1, 0, Reply(CLIENT, seqs[-1], OK, None))
    assert seqs == [2, 3, 4]


def test_redirect_is_followed_after_a_timeout() -> None:
    """Regression: one unanswered attempt made a client ignore all redirects, so with one server down it never reached the
    leader."""
    client = session()
    client.server = 1
    client.invoke(0, "read", "k")
    client.on_time(RETRY_NS)
    assert client.server == 2, "1 kept silent"
    client.on_reply(RETRY_NS, 2, Reply(CLIENT, 2, NOT_LEADER, None, 0))
    client.on_time(2 * RETRY_NS)
    assert client.outbox[-1][0] == 0
