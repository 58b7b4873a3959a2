"""What a node's program sees of its machine, asked through a shell."""

from collections.abc import Callable
from pathlib import Path

import pytest

from harness.backends.probe.abilities import Abilities
from harness.errors import UserError
from harness.programs.boxes import backend as boxes_backend
from harness.systems.system import Node
from tests.harness.programs.boxes.conftest import BYSTANDER, Echo, Running

Start = Callable[..., Running]


class Isolated(Echo):
    isolated = True


@pytest.fixture(scope="module")
def shared_system() -> Echo:
    return Isolated()


@pytest.mark.slow
def test_power_cut_resets_boot_id_and_tmpfs_but_kill_does_not(run: Running, node: Node) -> None:
    look = "sh cat /proc/sys/kernel/random/boot_id /run/torture-mark /dev/shm/torture-mark /tmp/torture-mark"
    run.ask(node.name, "sh for place in /run /dev/shm /tmp; do echo $place > $place/torture-mark; done")
    before = run.ask(node.name, look)
    run.backend.kill([node.number])
    run.backend.restart([node.number])
    assert run.ask(node.name, look) == before
    run.backend.power_cut([node.number], "lost", 1)
    run.backend.restart([node.number])
    boot, *marks = run.ask(node.name, look).split()
    assert marks == ["/tmp"] and boot != before.split()[0]


@pytest.mark.slow
@pytest.mark.parametrize(("command", "kept"), [("sync", "data"), ("sync -f .", "data"), ("sync -f /dev/shm", "")])
def test_sync_and_syncfs_reach_the_disk(run: Running, node: Node, command: str, kept: str) -> None:
    run.ask(node.name, f"sh printf data > kept; {command}")
    run.backend.power_cut([node.number], "lost", 1)
    run.backend.restart([node.number])
    assert run.ask(node.name, "kept") == (kept or "nothing")


@pytest.mark.slow
def test_a_program_sees_no_error_before_a_power_cut(run: Running, node: Node) -> None:
    run.replace_program(node, "sh", "-c", "for n in 1 2 3; do (while echo x >> log; do :; done; echo EIO) & done; wait")
    run.backend.watch(["appended"])
    for _ in range(5):
        assert run.backend._wait(lambda: bool(run.backend.events), 30)
        run.backend.power_cut([node.number], "lost", 1)
        run.backend.events.clear()
        run.backend.restart([node.number])
    for incarnation in range(2, 7):
        assert "EIO" not in (run.backend.directory / f"logs/{node.name}.{incarnation}.log").read_text()


@pytest.mark.slow
def test_a_program_that_refuses_root_is_an_ordinary_user_who_owns_its_folder(start: Start) -> None:
    class NotRoot(Isolated):
        refuses_root = True

    user, owner = start(system=NotRoot()).ask("n1", "sh touch file; id -u; stat -c %u file").split()
    assert user == owner != "0"


@pytest.mark.slow
def test_an_isolated_node_sees_no_other_disk_and_cannot_mount(run: Running, node: Node) -> None:
    run.ask(BYSTANDER, "keep this")
    assert run.ask(node.name, f"sh ls ../{BYSTANDER}; mkdir own; mount -t tmpfs own own || echo refused") == "refused"


@pytest.mark.slow
@pytest.mark.parametrize("lacks", ["private", "isolation"])
def test_isolated_run_is_refused_if_the_host_lacks_isolation_features(
    start: Start, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, lacks: str
) -> None:
    monkeypatch.setattr("harness.backends.probe.abilities.abilities", lambda: Abilities(**{lacks: "the reason"}))
    with pytest.raises(UserError, match="the reason"):
        start(system=Isolated())
    assert not (tmp_path / "logs").exists()


@pytest.mark.slow
@pytest.mark.parametrize("disks", ["", "no FUSE"])
def test_data_folder_path_has_no_special_characters_wherever_the_run_is_stored(
    start: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, disks: str
) -> None:
    monkeypatch.setattr(boxes_backend, "abilities", lambda: Abilities(disks=disks))
    data = tmp_path / "my store, 'new'"
    run = start(system=Isolated(), data=data)
    folder = run.backend.cluster.nodes[0].folder
    run.ask("n1", f"sh printf unquoted > {folder}/kept")
    run.backend.close()
    assert (data / "n1" / "kept").read_text() == "unquoted"
    assert not folder.parent.exists()


@pytest.mark.slow
def test_a_program_that_is_missing_at_a_restart_is_the_users_mistake(run: Running, node: Node) -> None:
    with pytest.raises(UserError, match="absent-version"):
        run.replace_program(node, "absent-version")


@pytest.mark.slow
def test_a_program_inherits_no_descriptor_of_the_harness(run: Running, node: Node) -> None:
    run.replace_program(node, "sh", "-c", "ls -1 /proc/$$/fd; true")
    assert run.backend._wait(lambda: not run.backend.agents()[node.number].up, 30)
    assert run.backend.last_lines(node.name) == ["0", "1", "2"]
