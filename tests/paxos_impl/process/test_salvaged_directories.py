"""Which directories count as those of one cluster, when a backup is made from them."""

import pytest

from paxos_impl import SetupError
from paxos_impl.library.admin.salvage import _find_nodes
from paxos_impl.library.identity import LOCAL_CLUSTER, Identity, write_identity

NAMES = ["r0", "r1", "r2"]


def write_directories(root, replaced_disk):
    restored = Identity(LOCAL_CLUSTER, "r0", NAMES, "first", False, 0, origin="backup", peer_disks={"r1": "known"})
    replaced = Identity(LOCAL_CLUSTER, "r1", NAMES, replaced_disk, True, 0, origin=None)
    for identity in (restored, replaced):
        (root / identity.agent).mkdir()
        write_identity(root / identity.agent, identity)


def test_replaced_directory_belongs_to_the_restored_cluster_that_knows_it(tmp_path):
    write_directories(tmp_path, replaced_disk="known")
    assert [path.name for path in _find_nodes([tmp_path])] == ["r0", "r1"]


def test_replaced_directory_of_another_cluster_is_refused(tmp_path):
    write_directories(tmp_path, replaced_disk="unknown")
    with pytest.raises(SetupError, match="different clusters"):
        _find_nodes([tmp_path])
