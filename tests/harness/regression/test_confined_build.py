"""A build changes its own tree, and nothing that the user has installed."""

import os
import shlex

import pytest

from harness.backends.probe.abilities import why_no_virtual_time
from harness.regression.builds import Place, run_build
from harness.regression.confined_build import TRUST_VARIABLE

pytestmark = pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs namespaces")


@pytest.mark.slow
def test_only_the_tree_and_the_caches_keep_what_a_build_writes(tmp_path, monkeypatch):
    tree = tmp_path / "my home/project"
    kept = [tree / "server.py", tmp_path / "my home/.cache/go-build/entry"]
    installed = [tmp_path / "my home/.local/bin/server.py", tmp_path / "prefix/server.py", tree / ".venv/bin/server.py"]
    marker = tree / ".venv/pyvenv.cfg"
    for file in (*kept, *installed, marker):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("old")
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    monkeypatch.setenv("HOME", str(tree.parent))
    monkeypatch.setenv("PATH", f"{tree}/.venv/bin:{os.environ['PATH']}")
    targets = shlex.join(map(str, kept + installed))
    command = f"printf new | tee {targets}; rm .venv/pyvenv.cfg; id -u > user"

    built = run_build(command, Place(tree, tree, tree), tmp_path / "log")

    assert {file.read_text() for file in kept} == {"new"}
    assert {file.read_text() for file in (*installed, marker)} == {"old"}
    assert set(built.discarded) == set(map(str, installed))
    assert int((tree / "user").read_text()) == os.getuid()


def test_trusted_build_may_write_anywhere(tmp_path, monkeypatch):
    tree = tmp_path / "project"
    tree.mkdir()
    monkeypatch.setenv(TRUST_VARIABLE, "1")
    run_build("touch ../outside", Place(tree, tree, tree), tmp_path / "log")
    assert (tmp_path / "outside").exists()
