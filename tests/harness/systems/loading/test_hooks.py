"""The optional hooks of a system file, as every backend sees them."""

import os
import textwrap
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from harness.errors import UserError
from harness.systems.launching.node_command import incarnation, make_cluster
from harness.systems.loading.declared import quorums_of
from harness.systems.loading.find import _named, load
from harness.systems.loading.hooks import client_nodes, default_nodes, has_hook, undoing_actions
from harness.systems.programs import find_program
from harness.systems.system import Cluster, System
from harness.systems.validation.member_checks import misspelt_hooks
from nemesis.plan import SystemUsed

COMMAND = "def command(self, node, cluster): return ['store', 7000, node.folder, node.incarnation]\n"


def system(body: str, *arguments: str) -> System:
    members = textwrap.indent(textwrap.dedent(body) + "\ndef connect(self, node, cluster): ...\n", "    ")
    return load(
        SystemUsed("mine.py", arguments, f"from harness.systems.system import System\nclass Mine(System):\n{members}")
    )


def cluster_of(one: System, nodes: int = 0) -> Cluster:
    return make_cluster(one, [f"n{n + 1}" for n in range(nodes or default_nodes(one))], str, Path("/data"))


def test_roles_are_assigned_in_order_and_extra_nodes_get_the_first() -> None:
    one = system(COMMAND + "roles, client_roles = {'store': 3, 'proxy': 2}, ('proxy',)")
    assert [node.name for node in client_nodes(one, cluster_of(one))] == ["n4", "n5"]
    assert len(cluster_of(one, 7).with_role("store")) == 5
    with pytest.raises(UserError, match="at least 3"):
        cluster_of(one, 2)


def test_command_sees_the_incarnation_and_node_equality_ignores_it() -> None:
    one = system(COMMAND, "--flag")
    cluster = cluster_of(one)
    later = replace(cluster.nodes[0], incarnation=2)
    assert later == cluster.nodes[0] != cluster.nodes[1]
    (process,) = incarnation(one, later, cluster, empty_disk=False).processes
    assert process.command == ("store", "7000", "/data/n1", "2", "--flag")


def test_prepare_runs_only_on_an_empty_disk() -> None:
    one = system(COMMAND + "def prepare(self, node, cluster): return [['format', 'a b']]")
    cluster = cluster_of(one)
    first, later = (incarnation(one, cluster.nodes[0], cluster, empty_disk=empty) for empty in (True, False))
    assert "format 'a b'" in " ".join(first.processes[0].command)
    assert later.processes[0].command[0] == "store"


def test_quorum_sizes_are_resolved_to_the_nodes_of_each_role() -> None:
    one = system(COMMAND + "roles, quorum_sizes = {'store': 2, 'proxy': 1}, {'proxy': 1, 'all': 2}")
    assert quorums_of(one, cluster_of(one)) == [(["n3"], 1), (["n1", "n2", "n3"], 2)]


@pytest.mark.parametrize(
    ("body", "named"),
    [
        ("def command(self, node, cluster): return 'store --port 1'", "list of strings"),
        ("def command(self, node, cluster): return [node.adress]", "mine.py, line 3"),
        ("def processes(self, node, cluster): return [['store']]", "names"),
        (COMMAND + "def setup(self, node, cluster): ...", r"setup\(self, cluster\)"),
        (COMMAND + "roles = ['store', 'proxy']", "number of nodes"),
        (COMMAND + "quorum_sizes = 2", "number of nodes"),
        (COMMAND + "roles, quorum_sizes = {'store': 3}, {'stor': 2}", "'stor'"),
        (COMMAND + "roles, client_roles = {'store': 1}, ('stor',)", "'stor'"),
    ],
)
def test_malformed_hook_is_a_user_error_that_names_it(body: str, named: str) -> None:
    with pytest.raises(UserError, match=named):
        one = system(body)
        incarnation(one, cluster_of(one).nodes[0], cluster_of(one), empty_disk=True)


@pytest.mark.parametrize(
    ("name", "meant"), [("set_up", "setup"), ("proceses", "processes"), ("role", "roles"), ("is_ready", "ready")]
)
def test_a_misspelt_hook_gets_a_suggestion(name: str, meant: str) -> None:
    (remark,) = misspelt_hooks(system(COMMAND + f"def {name}(self, cluster): ..."))
    assert f"did you mean {meant}?" in remark


def test_programs_are_found_on_the_path_first_and_else_in_the_newest_folder(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for folder in ("9", "15", "own"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "my-server").touch(0o755)
    assert find_program("my-server") == "my-server"
    assert find_program("my-server", f"{tmp_path}/[0-9]*") == str(tmp_path / "15" / "my-server")
    monkeypatch.setenv("PATH", f"{tmp_path / 'own'}:{os.environ['PATH']}")
    assert find_program("my-server", f"{tmp_path}/[0-9]*") == str(tmp_path / "own" / "my-server")


def test_one_client_role_as_a_string_selects_no_role_that_it_contains():
    nodes = (SimpleNamespace(role="store"), SimpleNamespace(role="store-proxy"))
    assert client_nodes(SimpleNamespace(client_roles="store-proxy"), SimpleNamespace(nodes=nodes)) == nodes[1:]


@pytest.mark.parametrize(("suffix", "argument"), [(":Second", "--flag"), ("", "-" + "x" * 300)])
def test_system_file_takes_arguments_after_a_class_and_of_any_length(tmp_path, suffix, argument):
    (tmp_path / "store.py").touch()
    name = f"{tmp_path}/store.py{suffix}"
    used = _named(f"{name} {argument}")
    assert (used.name, used.arguments) == (name, (argument,))


def test_hook_runs_whoever_else_calls_it() -> None:
    one = system(COMMAND + "def setup(self, cluster): ...\ndef ready(self, node, cluster): return self.setup(cluster)")
    assert has_hook(one, "setup")


def test_declared_undo_overrules_the_guess_of_its_reverse():
    class Learners(System):
        actions = ("add_learner", "remove_learner", "add_member", "remove_member")
        undoes = {"remove_learner": "add_learner"}  # noqa: RUF012

    assert undoing_actions(Learners()) == {"remove_learner": "add_learner", "add_member": "remove_member"}
