"""What the user is told if setup() does not return."""

from types import SimpleNamespace

import pytest

from harness import System, UserError
from harness.backends.startup import SetUp


def message(tmp_path, state, client_output):
    (tmp_path / "logs").mkdir()
    (tmp_path / "logs/n1.1.log").write_text("WARNING Error reading metadata\n")
    (tmp_path / "logs/clients-0.log").write_text(client_output)
    backend = SimpleNamespace(clients=SimpleNamespace(nodes={"n1": state}, offered=()), nodes_listen=False)
    with pytest.raises(UserError) as raised:
        SetUp(System(), backend, tmp_path).must_be_ready()
    return str(raised.value)


def test_hanging_setup_is_quoted_instead_of_a_node(tmp_path):
    text = message(tmp_path, "setup() has not returned for 5 s", "joining\n" + "cannot connect to port 7001\n" * 9)
    assert "joining" in text and text.count("port 7001") == 1
    assert "metadata" not in text


def test_silent_setup_leaves_the_error_of_a_node_under_its_name(tmp_path):
    assert "the last error of n1: WARNING" in message(tmp_path, "setup() has not returned for 5 s", "")


def test_node_that_is_not_ready_is_still_quoted(tmp_path):
    text = message(tmp_path, "ConnectionRefusedError", "joining\n")
    assert "metadata" in text and "joining" not in text


@pytest.mark.parametrize(("size", "is_mentioned"), [(1, True), (3, False)])
def test_failed_start_names_an_unusual_cluster_size(tmp_path, size, is_mentioned):
    class Store(System):
        nodes = 3
        cluster_sizes = (1, 3)

    clients = SimpleNamespace(nodes={"n1": "ConnectionRefusedError"}, offered=())
    backend = SimpleNamespace(clients=clients, nodes_listen=False, cluster=SimpleNamespace(nodes=range(size)))
    with pytest.raises(UserError) as raised:
        SetUp(Store(), backend, tmp_path).must_be_ready()
    assert ("remove 1 from cluster_sizes" in str(raised.value)) == is_mentioned
