"""Each risky disk state is reported, and its careful counterpart is not."""

import stat
from contextlib import suppress

import pytest

from harness.backends.disk_model.volume import EXPIRE_NS, Volume
from nemesis.draws import stream
from nemesis.triggers.disk_risks import RISKS


class Node:
    def __init__(self, store):
        self.now_ns = 0
        self.volume = Volume(store, 0, 0, lambda: self.now_ns)
        self.send = self.volume.risks.sent
        self.restart = self.volume.program_starts
        self.files = self.volume.top.entries
        for name in (b"a", b"b"):
            self.volume.make(self.volume.top, name, stat.S_IFREG, 0, 0)
            self.write(name)
        self.volume.all_synced()

    def write(self, name):
        with suppress(OSError):
            self.volume.write(self.files[name], self.files[name].size, b"x" * 4096)

    def overwrite(self, name):
        self.volume.write(self.files[name], 0, b"y")

    def sync(self, name):
        self.volume.sync(self.files[name], data_only=True)

    def fail(self, name):
        self.volume.fail_sync(self.files[name])

    def open(self, name):
        self.volume.risks.opened(self.files[name])

    def rename(self, old, new):
        self.volume.rename(self.volume.top, old, self.volume.top, new)

    def fill(self):
        self.volume.full = True

    def wait(self):
        self.now_ns += EXPIRE_NS + 1

    def power(self):
        self.volume.cut_power("kept", stream(""))


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("write a, send, send", ["send-unsynced a"]),
        ("rename a c, send", ["send-unsynced c"]),
        ("write a, sync a, send", []),
        ("write a, wait, send", []),
        ("write a, rename a c", ["rename-unsynced a c"]),
        ("write a, sync a, rename a c", []),
        ("write a, write b, sync b", ["sync-out-of-order a b"]),
        ("write a, write b, sync a, sync b", []),
        ("rename a c, overwrite b, sync b", ["sync-out-of-order c b"]),
        ("rename a c, write b, sync b", []),
        ("write a, restart, open a, write b, sync b", ["open-inherited a", "sync-over-inherited a b"]),
        ("write a, restart, sync a, write a, open a", []),
        ("write a, power, restart, open a, write b, sync b", []),
        ("write a, fail a, sync a, sync a", ["sync-after-error a"]),
        ("fill, write a, sync a", ["sync-after-error a"]),
        ("write a, fail a, restart, sync a", []),
        ("write a, overwrite a, sync a", ["sync-unordered a"]),
        ("write a, write a, sync a", ["sync-unordered a"]),
        ("write a, sync a, overwrite a, sync a", []),
        ("overwrite a, overwrite a, sync a", []),
    ],
)
def test_risky_states(tmp_path, steps, expected):
    node = Node(tmp_path)
    observed = []
    node.volume.observer = lambda *words: observed.append(words)
    for step in steps.split(", "):
        action, *names = step.split()
        getattr(node, action)(*map(str.encode, names))
    node.volume.close()
    assert [" ".join(words) for words in observed if words[0] in RISKS] == expected
