"""The clients of a replay work in the directory of the original run."""

from pathlib import Path

from harness.programs.virtual.backend import VirtualBackend
from tests.harness.runs.habits import plan_with


def test_system_file_may_be_in_a_directory_with_py_in_its_name(virtual_time, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    folder = Path(".pyenv")
    folder.mkdir()
    plan = plan_with(folder)
    monkeypatch.chdir("/")
    backend = VirtualBackend(plan, tmp_path, tmp_path, note=print)
    assert backend._setup().working_directory == str(tmp_path)
