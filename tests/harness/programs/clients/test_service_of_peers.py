"""A node that refuses after the faults is compared with what its peers did before them."""

import pytest

from harness.programs.clients.service import Service

FIRST_FAULT_NS = 100
VERIFICATION_NS = 200


@pytest.mark.parametrize(
    ("serving", "early_error", "declined", "must_serve"),
    [
        ([0, 1], "connection refused", False, True),
        ([0, 1], "Refused: still joining", True, True),
        ([0, 1], "Refused: a witness stores no data", True, False),
        ([0, 1], None, False, False),  # nobody asked it, so it may be a witness
        ([0], "connection refused", False, False),
    ],
)
def test_node_must_serve_like_its_peers_unless_it_may_have_another_role(serving, early_error, declined, must_serve):
    service = Service(3)
    for time_ns in (10, 20, 210):
        for node in serving:
            service.observe("write", node, True, False, time_ns, time_ns + 1)
    for node in {0, 1, 2}.difference(serving):
        if early_error:
            service.observe("write", node, False, declined, 10, 11, early_error)
        service.observe("write", node, False, True, 220, 221, "Refused")
    missing = service.missing({"write": 211}, range(3), VERIFICATION_NS, FIRST_FAULT_NS, like_peers=True)
    assert list(missing) == [("write", 2)] * must_serve
