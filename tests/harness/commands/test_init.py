"""`torture init` writes a working system file."""

from pathlib import Path

from click.testing import CliRunner

from harness.commands.cli import torture
from harness.errors import UserError
from harness.systems.loading.find import load, named
from harness.systems.system import System
from harness.workloads.catalogue import find_workload


def test_generated_file_defines_a_system(tmp_path: Path) -> None:
    path = tmp_path / "our store.py"
    told = CliRunner().invoke(torture, ["init", str(path)], standalone_mode=False)
    assert told.exit_code == 0
    assert "--faults none" in told.output
    system = load(named(str(path)))
    assert isinstance(system, System)
    assert "our store.py" in path.read_text()


def test_paxos_template_suggests_the_summary(tmp_path: Path) -> None:
    path = tmp_path / "my_paxos.py"
    result = CliRunner().invoke(torture, ["init", "--paxos", str(path)], standalone_mode=False)
    assert f"torture run --summary --system {path}\n" in result.output


def test_queues_template_comes_with_its_program(tmp_path: Path) -> None:
    path = tmp_path / "mine.py"
    CliRunner().invoke(torture, ["init", "--queues", str(path)], standalone_mode=False)
    *_, program = load(named(str(path))).command(None, None)
    assert "Queue()" in program.read_text()
    assert program.parent == tmp_path


def test_existing_file_is_not_overwritten(tmp_path: Path) -> None:
    path = tmp_path / "mine.py"
    path.write_text("mine")
    told = CliRunner().invoke(torture, ["init", str(path)], standalone_mode=False)
    assert isinstance(told.exception, UserError)
    assert path.read_text() == "mine"


def test_specification_template_has_its_own_operations(tmp_path: Path) -> None:
    path = tmp_path / "inn.py"
    told = CliRunner().invoke(torture, ["init", str(path), "--specification"], standalone_mode=False)
    assert told.exception is None
    assert find_workload(str(path)).needs == ("book", "cancel", "guests")
    assert "hotel.py" not in path.read_text()
