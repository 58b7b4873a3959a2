"""What the diagnosis of a start-up reads from /proc."""

import os
import socket

import pytest

from harness.backends.open_files import listening, written_elsewhere


def test_sibling_whose_name_extends_the_data_folder_is_outside_it(tmp_path):
    folder = tmp_path / "n1"
    folder.mkdir()
    with (folder / "log").open("w") as inside, (tmp_path / "n1.db").open("w") as outside:
        found = written_elsewhere([os.getpid()], folder)
    assert outside.name in found
    assert inside.name not in found


@pytest.mark.skipif(not socket.has_dualstack_ipv6(), reason="no IPv6")
def test_ipv4_mapped_listener_has_its_ipv4_address():
    with socket.create_server(("::ffff:127.0.0.1", 0), family=socket.AF_INET6, dualstack_ipv6=True) as server:
        assert ("127.0.0.1", server.getsockname()[1]) in listening(os.getpid())
