"""Which addresses a node that has joined uses at a restart."""

import pytest

from paxos_impl.library.identity import Identity, write_identity
from paxos_impl.library.tcp.server import _find_roster


@pytest.mark.parametrize(
    ("given", "aliases", "roster"),
    [
        ("abx", [], "abxd"),
        ("xyz", [], "xyzd"),
        ("abcx", [], "abcx"),
        ("abx", None, "abxd"),
        ("xyzd", None, "xyzd"),
        ("xyz", None, "abcd"),
        ("xyz", ["x", "y", "z"], "abcd"),
        ("dcba", [], "abcd"),
        ("bcx", [], "abcd"),
        ("x", [], "abcd"),
    ],
)
def test_only_a_whole_list_with_a_new_address_moves_the_nodes(tmp_path, given, aliases, roster):
    identity = Identity("shop", "r3", ["r0", "r1", "r2"], "disk", True, 1, addresses=list("abcd"), aliases=aliases)
    write_identity(tmp_path, identity)
    assert _find_roster(roster[3], list(given), tmp_path, newcomer=object()).addresses == list(roster)
