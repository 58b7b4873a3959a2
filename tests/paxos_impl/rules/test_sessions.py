"""Each command is executed once, in its epoch, and the state stays bounded."""

import pytest
from msgspec.msgpack import encode
from msgspec.structs import replace

from paxos_impl.extensions.decrees import CHECKSUM, EPOCH, MEMBER
from paxos_impl.extensions.epochs import EPOCH_KEY, bound_to, epoch_of, needs_epoch, writes_epoch
from paxos_impl.extensions.members import Members
from paxos_impl.extensions.multi_op import MAX_READ_CHARACTERS, READ_TOO_MUCH
from paxos_impl.messages import EXPIRED, NEW_EPOCH, OK, Command
from paxos_impl.state.kv import MAX_TEXT_BYTES, KeyValueStore
from paxos_impl.state.sessions import (
    APPLIED,
    CLOSE,
    DUPLICATE,
    KEPT_BYTES_PER_SESSION,
    OUTDATED,
    PLACES_IN_VALUE,
    SHORT_RESULT_BYTES,
    Outcome,
    StateMachine,
)

UNKNOWN = Outcome(DUPLICATE, EXPIRED, None)
NO_SESSION = Outcome(EXPIRED, EXPIRED, None)
READMISSION = Command(0, 2, 0, MEMBER, "1", "2")
READ_KEY = [[["read", "key", None]], []]


def opening(client):
    return Command(client, 0, 0, "open", "")


def command(seq, f="append", value="a", expected=None, client=1):
    return Command(client, seq, PLACES_IN_VALUE + client, f, "key", value, expected)


def in_epoch(epoch, seq=1):
    return command(seq, "multi", [[["add", "key", 1]], []], [["not", "key", "x"], ["epoch", "", epoch]])


def run(machine, command, slot=2):
    return machine.execute(slot, 0, command)


@pytest.fixture
def machine():
    machine = StateMachine(KeyValueStore(), max_sessions=3)
    machine.members = Members((0, 1, 2), window=2)
    for client in (1, 2, 3):
        assert machine.execute(1, client, opening(client)) == Outcome(APPLIED, OK, PLACES_IN_VALUE + client)
    return machine


def test_retries_and_late_copies_are_not_executed(machine):
    for seq in (1, 2):
        assert machine.cached(command(seq)) is None
        assert run(machine, command(seq)) == Outcome(APPLIED, OK, seq)
        assert run(machine, opening(1)) == Outcome(DUPLICATE, OK, PLACES_IN_VALUE + 1)
        assert run(machine, command(seq)) == machine.cached(command(seq)) == Outcome(DUPLICATE, OK, seq)
    assert run(machine, command(1)) == UNKNOWN
    assert machine.cached(command(1)) is None
    assert machine.store.data == {"key": ["a", "a"]}


def test_closed_session_stays_closed_when_its_client_returns(machine):
    assert run(machine, command(1, CLOSE)) == Outcome(APPLIED, OK, None)
    assert run(machine, command(2)) == NO_SESSION
    assert machine.cached(command(2)) is None
    session = run(machine, opening(1)).result
    assert run(machine, replace(command(2), session=session)).how == APPLIED
    assert run(machine, command(2)) == NO_SESSION
    assert machine.cached(command(2)) is None


def test_least_recently_used_session_makes_room(machine):
    run(machine, command(1))
    run(machine, opening(4))
    assert list(machine.sessions) == [3, 1, 4]


def test_retry_of_a_read_reads_again(machine):
    machine.store.write("key", "old")
    run(machine, command(1, "read"))
    machine.store.write("key", "new")
    assert b"old" not in machine.image(2, 0)
    assert machine.cached(command(1, "read")) is None
    assert run(machine, command(1, "read")) == Outcome(DUPLICATE, OK, "new")


@pytest.mark.parametrize(("excess", "status"), [(0, OK), (1, EXPIRED)])
def test_long_list_found_by_cas_is_not_kept(machine, excess, status):
    machine.store.write("key", ["x" * MAX_TEXT_BYTES, "x" * excess])
    assert run(machine, command(1, "cas")).status == OK
    assert run(machine, command(1, "cas")).status == status


def test_multi_that_reads_too_much_is_executed_once_without_a_result(machine):
    machine.store.write("key", [None] + ["x" * MAX_TEXT_BYTES] * (MAX_READ_CHARACTERS // MAX_TEXT_BYTES))
    assert run(machine, command(1, "multi", READ_KEY, [])).status == OK
    machine.store.append("key", "x")
    assert run(machine, command(2, "multi", READ_KEY, [])) == Outcome(APPLIED, EXPIRED, READ_TOO_MUCH)
    assert run(machine, command(2, "multi", READ_KEY, [])) == UNKNOWN


@pytest.mark.parametrize(
    ("older", "room_left", "status"),
    [(SHORT_RESULT_BYTES, 0, OK), (SHORT_RESULT_BYTES + 1, 0, EXPIRED), (SHORT_RESULT_BYTES + 1, 1, OK)],
)
def test_older_long_results_are_dropped_when_newer_ones_fill_the_room(machine, older, room_left, status):
    newer = machine.max_sessions * KEPT_BYTES_PER_SESSION - room_left
    reads = [command(1, "multi", READ_KEY, [], client) for client in (1, 2)]
    for read, size in zip(reads, (older, newer), strict=True):
        texts = ("x" * length for length in range(size, 0, -1))
        machine.store.write("key", next(text for text in texts if len(encode([True, [text]])) == size))
        run(machine, read)
    machine.forget_long_results()
    assert [run(machine, read).status for read in reads] == [status, OK]


def test_decrees_need_no_session(machine):
    assert run(machine, Command(9, 1, 0, CHECKSUM, "")).how == APPLIED
    assert [run(machine, READMISSION).how for _ in range(2)] == [APPLIED, DUPLICATE]
    assert machine.epoch() == 0
    assert run(machine, Command(9, 1, 0, EPOCH, ""), slot=7).how == APPLIED
    assert machine.epoch() == 7


def test_new_epoch_refuses_only_commands_that_were_not_executed(machine):
    machine.begin_epoch(4)
    assert run(machine, in_epoch(4)) == Outcome(APPLIED, OK, [True, [1]])
    machine.begin_epoch(7)
    assert run(machine, in_epoch(4)) == Outcome(DUPLICATE, OK, [True, [1]])
    for _ in range(2):
        assert run(machine, in_epoch(4, seq=2)) == Outcome(OUTDATED, NEW_EPOCH, 7)
    assert machine.store.read("key") == 1


def test_refusal_for_a_future_epoch_is_final(machine):
    assert run(machine, in_epoch(1)).status == NEW_EPOCH
    machine.begin_epoch(1)
    assert run(machine, in_epoch(1)) == UNKNOWN


def test_binding_fills_only_the_epoch_test():
    unbound = in_epoch(None)
    assert bound_to(unbound, 4) == in_epoch(4)
    assert needs_epoch(unbound)
    assert not needs_epoch(in_epoch(4))
    assert epoch_of(in_epoch(4)) == 4


@pytest.mark.parametrize(
    ("f", "guard"),
    [("cas", [["epoch", "", 4]]), ("multi", 4), ("multi", [4, ["epoch", 4], ["epoch", "", 4, 4], ["is", "", 4]])],
)
def test_other_guards_bind_to_no_epoch(f, guard):
    assert epoch_of(command(1, f, None, guard)) is None


@pytest.mark.parametrize(
    ("f", "key", "writes"), [("write", EPOCH_KEY, True), ("read", EPOCH_KEY, False), ("write", "key", False)]
)
def test_writes_to_the_epoch_are_recognised(f, key, writes):
    assert writes_epoch(Command(1, 1, 1, f, key)) == writes
    assert writes_epoch(command(1, "multi", [[["read", "key", None]], [[f, key, None]]], [])) == writes


@pytest.mark.parametrize("members_changed", [False, True])
def test_snapshot_restores_the_whole_state(machine, members_changed):
    run(machine, command(1))
    if members_changed:
        run(machine, READMISSION)
    state = [dict(machine.store.data), dict(machine.sessions), list(machine.members.terms)]
    content = machine.image(5, 6)
    assert content == encode([5, 6, machine.store.data, machine.sessions, *machine.optional_fields()])
    machine.clear()
    assert [machine.store.data, machine.sessions, machine.members.terms] == [{}, {}, []]
    image = machine.restore(content)
    assert (image.slot, image.outcomes) == (5, 6)
    assert [machine.store.data, machine.sessions, machine.members.terms] == state
    assert machine.coded_bytes == 2 * len(content)


@pytest.mark.parametrize("change", [READMISSION, command(1, "read")])
def test_checksums_cover_members_sessions_and_results(machine, change):
    digest, rest = machine.digest(), machine.checksum_of_rest(0)
    assert machine.checksum_of_rest(1) != rest
    run(machine, change)
    assert machine.digest() != digest
    assert machine.checksum_of_rest(0) != rest


def test_checksums_cover_entries_but_not_their_order(machine):
    def checksums(**entries):
        machine.store.restore(entries)
        return {machine.digest(), machine.checksum_of(entries.items())}

    assert checksums(a="1", b="2") == checksums(b="2", a="1")
    assert checksums(a="1", b="2").isdisjoint(checksums(a="1", b="3"))


def test_guard_without_an_epoch_holds_in_every_epoch(machine):
    unbound = command(1, "multi", READ_KEY, [["is", "key", None]])
    machine.begin_epoch(4)
    assert not needs_epoch(unbound)
    assert run(machine, unbound).how == APPLIED


def test_command_of_a_later_session_is_not_a_retry(machine):
    run(machine, command(1))
    later = replace(command(1), session=9 * PLACES_IN_VALUE)
    assert machine.cached(later) is None
    assert run(machine, later) == NO_SESSION
