"""Sessions: a command is executed once, however often it is chosen."""

from typing import Any

from paxos_impl.messages import EXPIRED, OK, Command
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import APPLIED, DUPLICATE, Outcome, StateMachine


def machine(most: int = 10) -> StateMachine:
    return StateMachine(KeyValueStore(), most)


def open_(state: StateMachine, client: int, slot: int) -> int:
    return int(state.execute(slot, 0, Command(client, 0, 0, "open", "")).result)


def append(state: StateMachine, client: int, session: int, seq: int) -> Outcome:
    return state.execute(100, 0, Command(client, seq, session, "append", "l", seq))


def test_a_retry_is_answered_from_the_session() -> None:
    state = machine()
    session = open_(state, 7, 1)
    assert append(state, 7, session, 1) == Outcome(APPLIED, OK, 1)
    assert append(state, 7, session, 1) == Outcome(DUPLICATE, OK, 1)
    assert state.store.data["l"] == [1]


def test_a_late_older_command_is_not_executed() -> None:
    state = machine()
    session = open_(state, 7, 1)
    append(state, 7, session, 2)
    assert append(state, 7, session, 1) == Outcome(DUPLICATE, EXPIRED, None)
    assert state.store.data["l"] == [2]


def test_session_id_is_its_log_position_and_stable_on_retry() -> None:
    state = machine()
    first = state.execute(3, 2, Command(7, 0, 0, "open", ""))
    again = state.execute(9, 0, Command(7, 0, 0, "open", ""))
    assert (first.how, again.how) == (APPLIED, DUPLICATE)
    assert first.result == again.result == 3 * 65536 + 2


def test_least_recently_used_session_is_evicted() -> None:
    state = machine(2)
    one, two = open_(state, 1, 1), open_(state, 2, 2)
    append(state, 1, one, 1)
    open_(state, 3, 3)
    assert append(state, 2, two, 1) == Outcome(EXPIRED, EXPIRED, None)
    assert append(state, 1, one, 2).how == APPLIED


def test_a_session_opened_again_does_not_execute_commands_of_the_one_before() -> None:
    state = machine(1)
    old = open_(state, 1, 1)
    append(state, 1, old, 1)
    open_(state, 2, 2)
    new = open_(state, 1, 3)
    assert new != old
    assert append(state, 1, old, 2).how == EXPIRED
    assert append(state, 1, new, 3).how == APPLIED


def test_only_the_last_command_is_cached() -> None:
    state = machine()
    session = open_(state, 7, 1)
    append(state, 7, session, 1)
    assert state.cached(Command(7, 1, session, "append", "l", 1)) == Outcome(DUPLICATE, OK, 1)
    assert state.cached(Command(7, 2, session, "append", "l", 2)) is None
    assert state.cached(Command(7, 1, session + 1, "append", "l", 1)) is None
    assert state.cached(Command(8, 1, session, "append", "l", 1)) is None


def test_sessions_are_part_of_the_snapshot_in_order_of_use() -> None:
    state, other = machine(2), machine(2)
    one, two = open_(state, 1, 1), open_(state, 2, 2)
    append(state, 1, one, 1)
    image = state.image(5, 99)
    back: Any = other.restore(image)
    assert (back.slot, back.outcomes) == (5, 99)
    assert other.image(5, 99) == image
    assert append(other, 1, one, 1) == Outcome(DUPLICATE, OK, 1)
    open_(other, 3, 6)
    assert append(other, 2, two, 1).how == EXPIRED


def test_updating_the_store_does_not_mutate_a_cached_result() -> None:
    """A failed compare-and-set on a list saw the list of that moment; a replica restored from a snapshot answers the same."""
    state, other = machine(), machine()
    session = open_(state, 7, 1)
    append(state, 7, session, 1)
    cas = Command(7, 2, session, "cas", "l", "x", "y")
    first = state.execute(2, 0, cas)
    other.restore(state.image(2, 0))
    for replica in (state, other):
        other_session = open_(replica, 8, 3)
        append(replica, 8, other_session, 1)
    assert first.result == [False, [1]]
    assert state.cached(cas) == other.cached(cas) == Outcome(DUPLICATE, OK, [False, [1]])
    assert state.image(3, 0) == other.image(3, 0)


def test_read_results_are_not_stored_and_retries_read_again() -> None:
    """Four thousand clients that each had read one list made a snapshot of 68 MB out of 60 kB."""
    state = machine()
    writer, reader = open_(state, 7, 1), open_(state, 8, 2)
    append(state, 7, writer, 1)
    read = Command(8, 1, reader, "read", "l")
    first = state.execute(5, 0, read)
    assert first == Outcome(APPLIED, OK, [1])
    assert state.sessions[8].result is None
    assert state.cached(read) is None
    append(state, 7, writer, 2)
    assert state.execute(7, 0, read) == Outcome(DUPLICATE, OK, [1, 2])


def test_session_does_not_cache_the_large_result_of_a_failed_cas() -> None:
    state = machine()
    session = open_(state, 7, 1)
    state.store.data["l"] = ["x" * 60_000] * 2
    cas = Command(7, 1, session, "cas", "l", "new", "other")
    assert state.execute(2, 0, cas).result[0] is False
    assert state.execute(3, 0, cas) == state.cached(cas) == Outcome(DUPLICATE, EXPIRED, None)
    assert len(state.image(3, 0)) < 130_000


def in_epochs(session: int, *epochs: int) -> Command:
    return Command(7, 1, session, "multi", "", [[["write", "k", "v"]], []], [["epoch", "", one] for one in epochs])


def test_guard_is_refused_if_any_of_its_epoch_conditions_fails() -> None:
    state = machine()
    state.begin_epoch(5)
    assert state.execute(9, 0, in_epochs(open_(state, 7, 6), 5, 3)).status == "new_epoch"


def test_command_refused_for_a_future_epoch_is_not_executed_once_that_epoch_begins() -> None:
    state = machine()
    early = in_epochs(open_(state, 7, 1), 5)
    assert state.execute(2, 0, early).status == "new_epoch"
    state.begin_epoch(5)
    state.execute(6, 0, early)
    assert "k" not in state.store.data


def test_idle_sessions_drop_large_transaction_results() -> None:
    state = machine(most=1000)
    state.store.data["k"] = "x" * 60_000
    write = Command(1000, 1, open_(state, 1000, 1), "write", "other", "v")
    reads = [Command(one, 1, open_(state, one, 2), "multi", "", [[["read", "k", None]], []], []) for one in range(200)]
    for command in (write, *reads):
        state.execute(3, 0, command)
    state.forget_long_results()
    assert len(state.image(3, 0)) < 4_400_000, "all of them would be 12 MB"
    statuses = [state.execute(4, 0, command).status for command in (write, reads[0], reads[-1])]
    assert statuses == [OK, EXPIRED, OK], "short results stay, and the newest long ones"
