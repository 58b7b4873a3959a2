"""Which sets of opened files show that a commit's own code ran."""

import os
import py_compile
from dataclasses import replace
from pathlib import Path

import pytest

from harness.regression.build_files import changed_ns
from harness.regression.builds import Built, Place
from harness.regression.provenance import OtherBuildRan, Provenance, StaleBuild
from tests.harness.regression.repositories import commit, new_repository

ELF = "\x7fELF"
TRACKED = {
    "src/kv/__init__.py": "",
    "src/kv/log.py": "new = 1",
    "launch.py": "import kv",
    "launch.sh": "#!/bin/sh",
    "server.conf": "",
    "server.c": "",
    "prebuilt": ELF,
}
UNTRACKED = {
    "tree/server": ELF + "new",
    "tree/env/site-packages/kv/log.py": "old = 1",
    "work/src/kv/log.py": "new = 1",
    "old/site-packages/kv/log.py": "old = 1",
    "old/site-packages/library/log.py": "other = 1",
    "new/site-packages/kv/log.py": "new = 1",
    "clone/kv/__init__.py": "",
    "clone/kv/log.py": "old = 1",
    "bin/server": ELF + "old",
    "bin/kvd": ELF,
    "bin/python3": ELF,
}


@pytest.fixture(scope="module")
def build(tmp_path_factory):
    top = tmp_path_factory.mktemp("provenance")
    commit(new_repository(top / "tree"), TRACKED)
    for name, text in UNTRACKED.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_text(text)
        (top / name).chmod(0o755)
    (top / "bin/link.py").symlink_to(top / "work/src/kv/log.py")
    after_all_writes_ns = changed_ns(top / "bin") + 1
    return Provenance.of("HEAD", Place(top / "work", top / "tree", top / "tree"), Built(after_all_writes_ns, {}), ())


def check(build, opened, **fields):
    paths = [str(build.tree.parent / name) for name in opened.split()]
    provenance = replace(build, **fields)
    provenance.refuse_other_code(paths)
    provenance.require_own_code(paths)


@pytest.mark.parametrize(
    ("changed", "opened"),
    [
        pytest.param("src/kv/log.py", "tree/launch.py work/src/kv/log.py", id="editable install"),
        pytest.param("src/kv/log.py", "tree/launch.py bin/link.py", id="link into the working tree"),
        pytest.param("src/kv/log.py", "tree/launch.py old/site-packages/kv/log.py", id="plain install"),
        pytest.param("src/kv/log.py", "tree/launch.py tree/env/site-packages/kv/log.py", id="old install in the tree"),
        pytest.param("src/kv/log.py", "tree/launch.py clone/kv/log.py", id="another clone"),
        pytest.param("Makefile", "bin/server", id="installed binary"),
        pytest.param("server.c", "tree/launch.sh tree/server.conf bin/kvd", id="shell launcher"),
        pytest.param("server.c", "tree/launch.py bin/kvd", id="Python launcher"),
        pytest.param("server.c", "tree/prebuilt", id="committed binary"),
        pytest.param("server.c", "", id="no evidence"),
    ],
)
def test_other_code_is_refused(build, changed, opened):
    with pytest.raises(OtherBuildRan):
        check(build, opened, compared=[changed])


@pytest.mark.parametrize(
    ("changed", "opened"),
    [
        pytest.param("src/kv/log.py", "tree/launch.py old/site-packages/library/log.py", id="namesake in a library"),
        pytest.param("src/kv/log.py", "new/site-packages/kv/log.py", id="exact copy"),
        pytest.param("server.c", "tree/server bin/kvd", id="own binary with a helper"),
        pytest.param("server.c", "bin/python3 tree/src/kv/log.py", id="change to another program"),
        pytest.param("server.conf", "tree/server.conf bin/kvd", id="settings of an installed server"),
        pytest.param("tests/check.py", "tree/server.conf bin/kvd", id="only a test"),
    ],
)
def test_own_code_is_accepted(build, changed, opened):
    check(build, opened, compared=[changed])


def test_helper_that_the_build_tried_to_replace_is_refused(build):
    with pytest.raises(OtherBuildRan, match="kvd"):
        check(build, "tree/server bin/kvd", discarded={str(build.tree.parent / "bin/kvd"): "another hash"})


def test_binary_must_be_newer_than_the_edit(build):
    built_ns = changed_ns(build.tree / "server")
    check(build, "tree/server", edited_ns={build.tree / "server.c": built_ns - 1})
    with pytest.raises(StaleBuild):
        check(build, "tree/server", edited_ns={build.tree / "server.c": built_ns + 1})


@pytest.mark.parametrize("mode", ["TIMESTAMP", "UNCHECKED_HASH"])
def test_bytecode_that_hides_an_edit_is_stale(build, mode):
    source = build.tree / f"{mode}.py"
    cached = build.tree / f"__pycache__/{mode}.cpython-311.pyc"
    source.write_text("a = 1")
    os.utime(source, (1, 1))
    py_compile.compile(source, cached, invalidation_mode=py_compile.PycInvalidationMode[mode])
    check(build, f"tree/{source.name}", edited_ns={source: 0})
    while changed_ns(source) <= changed_ns(cached):  # the file system's clock is coarse
        source.write_text("a = 2")
        os.utime(source, (1, 1))
    with pytest.raises(StaleBuild):
        check(build, f"tree/{source.name}", edited_ns={source: 0})


@pytest.mark.parametrize("command", ["cd {0} && make", "make -C {0}", "cd '{0}';cc -I{0} {0}/a.c /my/app2 /my/app.old"])
def test_only_paths_into_the_working_tree_are_redirected(command):
    place = Place(Path("/my/app"), Path("/copy"), Path("/copy"))
    assert place.relocated(command.format("/my/app")) == command.format("/copy")
