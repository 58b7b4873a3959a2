"""Client ids, and the size estimates that bound batches and pages."""

import pytest

from paxos_impl.messages import (
    CLIENT_SERIAL_BITS,
    FIRST_CLIENT_ADDRESS,
    LAST_ADDRESS,
    NO_OP,
    Command,
    client_address,
    client_name,
    command_bytes,
    is_client,
    page_of_values,
    value_bytes,
    wire_bytes,
)

EMPTY = Command(1, 1, 1, "read", "")


@pytest.mark.parametrize(
    ("address", "valid"),
    [(FIRST_CLIENT_ADDRESS - 1, False), (FIRST_CLIENT_ADDRESS, True), (LAST_ADDRESS - 1, True), (LAST_ADDRESS, False)],
)
def test_range_of_client_addresses(address, valid):
    client = address << CLIENT_SERIAL_BITS | 3
    assert client_address(client) == address
    assert is_client(client) == valid


@pytest.mark.parametrize(("process", "name"), [(-1, None), (0, "3"), (1, "3b"), (25, "3z"), (26, None)])
def test_client_is_named_by_its_id_if_there_is_no_letter(process, name):
    client = (FIRST_CLIENT_ADDRESS + process) << CLIENT_SERIAL_BITS | 3
    assert client_name(client) == (name or str(client))


@pytest.mark.parametrize(("content", "size"), [(None, 0), ("abc", 3), (b"abc", 3), ("é€", 8), (["abc"], 7), (12, 2)])
def test_size_counts_key_value_and_expected_value(content, size):
    for fields in [(content, "xy", None), ("xy", content, None), ("x", "y", content)]:
        assert command_bytes(Command(1, 1, 1, "cas", *fields)) == command_bytes(EMPTY) + size + 2


@pytest.mark.parametrize("count", [0, 1, 2])
def test_size_of_a_value_counts_each_command(count):
    assert value_bytes((EMPTY,) * count) == count * command_bytes(EMPTY)
    assert wire_bytes((EMPTY,) * (count + 1)) > wire_bytes((EMPTY,) * count)


def test_page_ends_when_it_is_full_or_at_a_gap():
    values = {slot: (Command(1, slot, 1, "read", ""),) for slot in (1, 2, 3, 4, 6)}
    size = command_bytes(EMPTY)
    for room, slots in [(1, [2]), (size, [2]), (size + 1, [2, 3]), (9 * size, [2, 3, 4])]:
        assert page_of_values(values, 2, room) == tuple(values[slot] for slot in slots)


def test_no_ops_fill_a_page_too():
    assert 1 < len(page_of_values(dict.fromkeys(range(100), NO_OP), 1, 10)) <= 10
