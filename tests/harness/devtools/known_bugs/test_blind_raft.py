"""The blind bugs are edits of the example server's source, so they must follow its changes."""

import pytest

from harness.systems.bundled.raft_kv import SERVER
from tests.blind_bugs.raft import BUGS, source_with


@pytest.mark.parametrize("bug", BUGS)
def test_raft_bug_patch_still_applies(bug):
    source = source_with(bug)
    assert source != SERVER.read_text()
    assert compile(source, bug, "exec")
