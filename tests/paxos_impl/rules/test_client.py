"""Which server a client asks, when it asks, and what it reports."""

import pytest

from paxos_impl.client import BUSY_ATTEMPTS, LOCAL_READ, OUTDATED, ClientSession, Finished
from paxos_impl.extensions.epochs import EPOCH_QUERY_SEQ, WHICH_EPOCH
from paxos_impl.messages import (
    BUSY,
    EXPIRED,
    MALFORMED,
    NEW_EPOCH,
    NO_NODE,
    NOT_LEADER,
    OK,
    Command,
    LocalRead,
    LocalValue,
    Reply,
)
from paxos_impl.runtime.config import ClientConfig
from paxos_impl.timing.adaptive_client import (
    _DOUBLINGS_MAX,
    _EAGER_REFUSALS,
    _LONGEST_RETRIES,
    _PATIENT_RETRIES,
    _SEARCHES_PER_RETRY,
)
from paxos_impl.timing.interface import QUICK_REDIRECTS

CLIENT, SESSION = 77, 55
RETRY, PAUSE = 1200, 10
SEARCH = RETRY // _SEARCHES_PER_RETRY
READERS = (7, 8, 9)
both_modes = pytest.mark.parametrize("adaptive", [False, True])


class Client:
    """Times are relative to the start of the current operation."""

    def __init__(self, servers=(0, 1, 2), session=SESSION, timeout=100 * RETRY, draw=0.0, **settings):
        config = ClientConfig(servers, READERS, RETRY, timeout, PAUSE, **settings)
        self.session = ClientSession(CLIENT, config, lambda: draw)
        self.session.session = session
        self.start = self.now = 0

    def invoke(self, f="write", expected=None):
        self.start += self.now + 1
        self.now = 0
        self.asked = []
        assert self.session.invoke(self.start, f, "key", "value", expected) == self.session.seq
        self._collect()
        return self

    def invoke_in_epoch(self):
        return self.invoke("multi", [["epoch", "", None]])

    def reply(self, source, status=OK, result=None, leader=NO_NODE, seq=None, client=CLIENT):
        if seq is None:
            seq = self.last.seq
        outcome = self.session.on_reply(self.start + self.now, source, Reply(client, seq, status, result, leader))
        self._collect()
        return outcome

    def refuse(self, leader=NO_NODE):
        assert self.reply(self.target, NOT_LEADER, leader=leader) is None

    @property
    def deadline(self):
        return self.session.deadline_ns - self.start

    def tick(self):
        assert self.deadline >= self.now
        self.now = self.deadline
        outcome = self.session.on_time(self.start + self.now)
        self._collect()
        return outcome

    def wait_until(self, time):
        for _ in range(500):
            if self.deadline > time:
                self.now = time
                return None
            if outcome := self.tick():
                return outcome
        raise AssertionError("the client spins")

    def give_up(self):
        return self.session.on_time(self.start + self.session.config.timeout_ns)

    def complete(self, *latencies):
        for latency in latencies:
            self.invoke().wait_until(latency)
            assert self.reply(0).type == "ok"
        return self

    def times_of(self, server):
        return [time for time, target in self.asked if target == server]

    def next_retry(self):
        """How long the next operation waits before it asks a silent leader again."""
        leader = self.invoke().target
        self.wait_until((_LONGEST_RETRIES + 1) * RETRY)
        return self.times_of(leader)[1]

    def _collect(self):
        for target, message in self.session.outbox:
            self.asked.append((self.now, target))
            self.target = target
            self.last = getattr(message, "command", message)
        self.session.outbox.clear()


def test_clients_spread_over_servers_and_readers():
    for index, draw in enumerate((0.0, 0.5, 0.99)):
        assert Client(draw=draw).invoke().target == index
        assert Client(draw=draw).invoke(LOCAL_READ).target == READERS[index]


def test_session_is_opened_once_and_operations_are_numbered_from_one():
    client = Client(session=0).invoke()
    assert client.last == Command(CLIENT, 0, 0, "open", "")
    assert client.reply(0, seq=1, result=99) is None
    assert client.reply(2, result=SESSION) is None
    assert client.reply(1, seq=0, result=99) is None
    assert client.asked == [(0, 0), (0, 2)]
    assert client.last == Command(CLIENT, 1, SESSION, "write", "key", "value")
    assert client.reply(2, result="done") == Finished("ok", "done", 2, None)
    assert client.invoke().last == Command(CLIENT, 2, SESSION, "write", "key", "value")


def test_refused_opening_follows_the_redirect():
    client = Client(session=0).invoke()
    client.refuse(leader=2)
    client.tick()
    assert client.asked == [(0, 0), (0, 2)]
    assert client.last.f == "open"


def test_finished_client_is_idle():
    client = Client().invoke()
    assert client.session.busy
    client.reply(0)
    assert not client.session.busy
    assert client.session.deadline_ns is None
    assert client.reply(0) is None
    assert client.give_up() is None
    assert not client.session.outbox


@pytest.mark.parametrize(
    "fields",
    [{"client": CLIENT - 1}, {"client": CLIENT + 1}, {"seq": 1}, {"seq": 3}, {"seq": EPOCH_QUERY_SEQ}, {"status": "?"}],
)
def test_unrelated_reply_changes_nothing(fields):
    client = Client().complete(0).invoke()
    assert client.reply(1, **fields) is None
    assert (client.asked, client.deadline) == ([(0, 0)], RETRY)


@pytest.mark.parametrize(
    ("status", "result", "outcome", "error", "next_request"),
    [
        (MALFORMED, "why", "fail", "why", "write"),
        (NEW_EPOCH, 4, "fail", OUTDATED, "write"),
        (EXPIRED, None, "info", "session expired", "open"),
        (EXPIRED, "why", "info", "why", "open"),
    ],
)
def test_final_errors(status, result, outcome, error, next_request):
    client = Client().invoke()
    assert client.reply(1, status, result) == Finished(outcome, None, 1, error)
    assert client.invoke().last.f == next_request


@pytest.mark.parametrize(("source", "leader", "target"), [(1, 2, 1), (7, 2, 2), (7, NO_NODE, 0)])
def test_next_operation_goes_to_the_server_that_succeeded(source, leader, target):
    client = Client().invoke()
    client.reply(source, leader=leader)
    assert client.invoke().target == target


@both_modes
@pytest.mark.parametrize(
    ("f", "session", "outcome"), [("write", SESSION, "info"), ("write", 0, "fail"), (LOCAL_READ, SESSION, "fail")]
)
def test_operation_ends_exactly_at_its_timeout(adaptive, f, session, outcome):
    timeout = 2 * RETRY + 1
    client = Client(session=session, timeout=timeout, adaptive=adaptive).invoke(f)
    assert client.wait_until(timeout).type == outcome
    assert client.now == timeout


@pytest.mark.parametrize(
    ("refusals", "duplicates", "outcome"),
    [(1, False, "info"), (2, False, "fail"), (3, False, "info"), (2, True, "info")],
)
def test_failure_is_definite_only_with_one_refusal_for_each_attempt(refusals, duplicates, outcome):
    client = Client(links_may_duplicate=duplicates).complete(RETRY).invoke()
    client.tick()
    for _ in range(refusals):
        client.refuse()
    assert client.give_up().type == outcome


def test_silent_servers_are_asked_in_turn():
    client = Client().invoke()
    client.wait_until(4 * RETRY)
    assert client.asked == [(turn * RETRY, turn % 3) for turn in range(5)]


@both_modes
@pytest.mark.parametrize(("leader", "target"), [(1, 2), (2, 1)])
def test_rotation_continues_after_a_redirect_to_a_dead_server(adaptive, leader, target):
    client = Client(adaptive=adaptive).invoke()
    client.refuse(leader)
    client.tick()
    client.tick()
    assert client.asked == [(0, 0), (0, leader), (SEARCH if adaptive else RETRY, target)]


@both_modes
@pytest.mark.parametrize("leader", [NO_NODE, 7])
def test_refusal_without_a_redirect_leads_to_the_next_server_after_a_pause(adaptive, leader):
    client = Client(adaptive=adaptive).invoke()
    client.refuse(leader)
    client.tick()
    assert client.asked == [(0, 0), (PAUSE, 1)]


@pytest.mark.parametrize("adaptive", [False, True])
def test_busy_leader_is_asked_again_before_the_next_server(adaptive):
    attempts = BUSY_ATTEMPTS
    client = Client(adaptive=adaptive).invoke()
    for _ in range(attempts):
        client.reply(0, BUSY, leader=2)
        client.tick()
    assert client.asked == [*((number * PAUSE, 0) for number in range(attempts)), (attempts * PAUSE, 1)]


def test_each_operation_has_its_own_attempts_at_a_busy_leader():
    client = Client()
    for _ in range(BUSY_ATTEMPTS):
        client.invoke().reply(0, BUSY)
        client.tick()
        assert client.target == 0
        client.reply(0)


def test_lost_attempt_does_not_delay_the_next_one_at_a_busy_leader():
    client = Client().invoke()
    client.tick()
    client.reply(1, BUSY)
    client.tick()
    assert client.asked[-1] == (RETRY + PAUSE, 1)


@both_modes
def test_circular_redirects_slow_down(adaptive):
    client = Client(adaptive=adaptive).invoke()
    pauses = []
    for _ in range(_EAGER_REFUSALS + 1):
        client.refuse(leader=1 - client.target)
        pauses.append(client.deadline - client.now)
        client.tick()
    assert pauses.pop() == (2 * PAUSE if adaptive else PAUSE)
    assert pauses == [0] * QUICK_REDIRECTS + [PAUSE] * (_EAGER_REFUSALS - QUICK_REDIRECTS)


@pytest.mark.parametrize(("adaptive", "time"), [(False, 2 * RETRY), (True, RETRY)])
def test_unanswered_attempt_delays_a_redirect_unless_the_client_searches(adaptive, time):
    client = Client(adaptive=adaptive).invoke()
    client.tick()
    client.refuse(leader=0)
    client.tick()
    assert client.asked[-1] == (time, 0)


def test_search_asks_each_server_briefly_and_backs_off():
    client = Client(adaptive=True).invoke()
    rounds = [RETRY]
    for attempt in range(1, _DOUBLINGS_MAX + 3):
        rounds.append(rounds[-1] + (RETRY << min(attempt, _DOUBLINGS_MAX)))
    expected = [(time + turn * SEARCH, (turn + 1) % 3) for time in rounds for turn in range(3)]
    client.wait_until(rounds[-1] + 2 * SEARCH)
    assert client.asked == [(0, 0), *expected]


def test_backoff_starts_anew_with_each_operation():
    client = Client(adaptive=True).complete(8 * RETRY)
    first = client.asked
    client.complete(8 * RETRY)
    assert [time for time, _ in client.asked] == [time for time, _ in first]


def test_backoff_starts_anew_when_the_server_answers():
    client = Client(servers=(0,), adaptive=True).invoke()
    client.wait_until(3 * RETRY)
    client.refuse()
    client.wait_until(6 * RETRY)
    assert client.times_of(0)[-2:] == [3 * RETRY + PAUSE, 5 * RETRY + PAUSE]


def test_redirects_to_an_awaited_leader_do_not_hasten_the_retry():
    client = Client(adaptive=True).invoke()
    client.refuse(leader=2)
    client.wait_until(SEARCH)
    client.refuse(leader=2)
    assert client.deadline == 2 * SEARCH
    client.wait_until(2 * RETRY)
    assert client.times_of(2) == [0, 2 * RETRY]


@pytest.mark.parametrize(
    ("named_at", "asked_at"), [(3 * RETRY + SEARCH, 4 * RETRY + SEARCH), (2 * RETRY + 2 * SEARCH, 3 * RETRY)]
)
@pytest.mark.parametrize("earlier", [NO_NODE, 2])
def test_newly_named_leader_is_asked_within_one_retry(named_at, asked_at, earlier):
    client = Client(adaptive=True).invoke()
    client.wait_until(named_at)
    client.reply(2, NOT_LEADER, leader=earlier)
    client.reply(2, NOT_LEADER, leader=1)
    client.wait_until(asked_at)
    assert client.asked[-1] == (asked_at, 1)


@pytest.mark.parametrize(
    ("latencies", "retry"),
    [
        ((3,), 1),
        ((3, 4), 6),
        ((4, 3), 6),
        ((3, 0.75), 1.5),
        ((3, 0.75, 0.75), 1.5),
        ((3, 3, 0), 1),
        ((3, 0.5, 0.75, 0.75), 1),
        ((0.75, 0.75), 1),
        ((_LONGEST_RETRIES, _LONGEST_RETRIES), _LONGEST_RETRIES),
    ],
)
def test_retry_follows_the_faster_of_two_slow_operations(latencies, retry):
    client = Client(servers=(0,), adaptive=True).complete(*(int(latency * RETRY) for latency in latencies))
    assert client.next_retry() == retry * RETRY


def test_retry_is_fixed_unless_adaptive():
    assert Client(servers=(0,)).complete(3 * RETRY, 3 * RETRY).next_retry() == RETRY


def test_retry_leaves_a_quarter_of_the_timeout():
    client = Client(servers=(0,), adaptive=True, timeout=8 * RETRY).complete(7 * RETRY, 7 * RETRY)
    assert client.next_retry() == 6 * RETRY


def test_slow_leader_hardly_delays_asking_the_others():
    client = Client(adaptive=True).complete(4 * RETRY, 4 * RETRY)
    assert client.next_retry() == 8 * RETRY
    assert [time for time, _ in client.asked[1:3]] == [_PATIENT_RETRIES * RETRY, _PATIENT_RETRIES * (RETRY + SEARCH)]


@pytest.mark.parametrize(
    ("named", "is_believed"), [((0,), True), ((0, 0), True), ((2,), False), ((2, 0), False), ((NO_NODE, 0), False)]
)
def test_one_long_wait_counts_only_for_an_undisputed_leader(named, is_believed):
    client = Client(adaptive=True).invoke()
    client.wait_until(2 * RETRY)
    for leader in named:
        client.reply(1, NOT_LEADER, leader=leader)
    client.reply(0)
    if is_believed:
        assert client.next_retry() == 4 * RETRY
    else:
        assert client.invoke().deadline == RETRY


def test_redirect_of_an_earlier_operation_does_not_excuse_an_outage():
    client = Client(adaptive=True, draw=0.5).invoke()
    client.refuse(leader=0)
    client.tick()
    client.reply(0)
    assert client.complete(3 * RETRY).invoke().deadline == RETRY


def test_epoch_is_asked_for_once_and_kept_for_all_attempts():
    client = Client(session=0).invoke_in_epoch()
    client.refuse(leader=2)
    assert client.deadline == 0
    client.reply(2, result=SESSION)
    assert client.last == Command(CLIENT, EPOCH_QUERY_SEQ, SESSION, WHICH_EPOCH, "")
    assert client.reply(2, seq=1) is None
    assert client.reply(2, result=4) is None
    assert client.last.expected == [["epoch", "", 4]]
    client.session.epoch = 5
    client.tick()
    assert client.last.expected == [["epoch", "", 4]]
    client.reply(2, NEW_EPOCH, 9)
    assert client.invoke_in_epoch().last.expected == [["epoch", "", 9]]
    assert client.give_up().type == "info"


def test_operation_that_never_got_its_epoch_fails_alone():
    client = Client().invoke_in_epoch()
    assert client.give_up().type == "fail"
    assert client.invoke().give_up().type == "info"
    assert client.invoke("cas", "old").last.expected == "old"


def test_local_reads_never_go_back():
    client = Client(session=0)
    for seq, (at_least, version) in enumerate([(0, 5), (5, 3), (5, 6)], start=1):
        assert client.invoke(LOCAL_READ).last == LocalRead(CLIENT, seq, "key", at_least)
        assert client.session.on_local_value(7, LocalValue(CLIENT, seq - 1, "stale", 99)) is None
        answer = LocalValue(CLIENT, seq, "found", version)
        assert client.session.on_local_value(7, answer) == Finished("ok", ["found", version], 7, None)
        assert client.session.on_local_value(7, answer) is None


def test_local_value_does_not_answer_a_write():
    assert Client().invoke().session.on_local_value(7, LocalValue(CLIENT, 1, "found", 1)) is None


@pytest.mark.parametrize(("adaptive", "readers"), [(False, (7, 7, 7, 7)), (True, (7, 8, 9, 7))])
def test_adaptive_local_read_avoids_silent_readers(adaptive, readers):
    client = Client(adaptive=adaptive).invoke(LOCAL_READ)
    client.wait_until(3 * RETRY)
    assert client.asked == [(turn * RETRY, reader) for turn, reader in enumerate(readers)]
    client.give_up()
    assert client.invoke().deadline == RETRY


@pytest.mark.parametrize(("adaptive", "retries", "server"), [(True, 1, 0), (True, 2, 0), (False, 1, 1)])
def test_silent_reader_does_not_make_an_adaptive_client_forget_the_leader(adaptive, retries, server):
    client = Client(adaptive=adaptive).complete(0)
    client.invoke(LOCAL_READ).wait_until(retries * RETRY)
    assert client.session.on_local_value(client.target, LocalValue(CLIENT, client.last.seq, "found", 1))
    assert client.invoke().target == server


@both_modes
def test_refused_local_read_is_repeated_and_starts_no_search(adaptive):
    client = Client(session=0, adaptive=adaptive).invoke(LOCAL_READ)
    client.reply(7, BUSY)
    client.tick()
    assert client.asked == [(0, 7), (PAUSE, 7)]
    client.give_up()
    client.invoke()
    assert (client.target, client.deadline) == (0, RETRY)


def test_guarded_operation_without_an_epoch_is_sent_at_once():
    client = Client().invoke("multi", [["is", "key", None]])
    assert client.last.f == "multi"
    assert client.reply(0).type == "ok"
