"""The example Raft server with one of the bugs in ``raft.toml``: torture simulate --system raft.py --set bug=ID."""

import tomllib
from pathlib import Path
from typing import ClassVar

from harness.systems.bundled import raft_kv

BUGS = {bug["id"]: bug for bug in tomllib.loads(Path(__file__).with_suffix(".toml").read_text())["bug"]}


def source_with(bug):
    source = raft_kv.SERVER.read_text()
    for edit in BUGS[bug]["edits"]:
        if source.count(edit["old"]) != 1:
            raise ValueError(f"{bug}: the server does not contain exactly one {edit['old']!r}")
        source = source.replace(edit["old"], edit["new"])
    return source


class BlindRaft(raft_kv.RaftKv):
    name = "blind_raft"
    settings: ClassVar = {"bug": tuple(BUGS)}

    def files(self, node, cluster):
        return {"server.py": source_with(self.setting("bug"))}

    def command(self, node, cluster):
        words = super().command(node, cluster)
        return [str(node.folder / "server.py") if word == str(raft_kv.SERVER) else word for word in words]
