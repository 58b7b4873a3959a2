"""No link in an image, and none that a node makes, leads a change to the host. The "host" is a directory of the test's."""

import os
import stat
from pathlib import Path

import psutil
import pytest

from harness.backends.contract import LimitReached
from harness.backends.isolation.leftovers import sanitize
from harness.errors import UserError
from tests.harness.programs.servers.containers.images.building import entry
from tests.harness.programs.servers.containers.images.exec_client import touch
from tests.harness.programs.servers.containers.images.shell import ShellNode, write_image

both_backends = pytest.mark.parametrize("backend", ["virtual", "boxes"])
LINKED = ("run", "dev", "proc", "sys", "etc", "data", "conf", "work")
IMAGE = 'image = Image("shell.tar", more_volumes=["/srv/more"], mounts={"/conf/sub/file": "host/file", "/ro": "host"})'
NO_IMAGE = ('image = ""', 'def command(self, node, cluster): return ["sleep", "10000"]')


class Host:
    def __init__(self, path):
        self.path = path
        for name in LINKED:
            (path / name / "shm").mkdir(parents=True)
        self._expected = self._state()
        self.add_files("file")

    def add_files(self, name):
        """A reboot removes only files that are new, so some must appear while the node runs."""
        self.assert_unchanged()
        for directory in list(self.path.glob("**/")):
            (directory / name).write_text("host")
        self._expected = self._state()

    def _state(self):
        return {path: (path.lstat().st_ctime_ns, path.lstat().st_size) for path in (self.path, *self.path.rglob("*"))}

    def assert_unchanged(self):
        assert self._state() == self._expected


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path / "host")


@pytest.mark.slow
@both_backends
@pytest.mark.parametrize("links", ["absolute", pytest.param("relative, dangling", marks=pytest.mark.slow)])
def test_links_in_an_image_stay_inside_it(tmp_path, host, backend, links):
    prefix = "" if links == "absolute" else "../" * 30
    entries = [entry(name, link=f"{prefix}{host.path}/{name}") for name in LINKED]
    if links == "absolute":
        entries += [entry(f"{host.path}/{name}/") for name in LINKED]
        entries.append(entry("run/torture", link=str(host.path)))
    entries += [entry("srv/more/out", link=f"{prefix}{host.path}"), entry("srv/more/one", link=f"{host.path}/file")]
    write_image(tmp_path, *entries, WorkingDir="/work/deep")
    files = 'def files(self, node, cluster): return {"srv/more/out/file": "system", "srv/more/one": "system"}'
    with ShellNode(tmp_path, backend, IMAGE, files) as node:
        node.sh("for place in /run /dev/shm /data /etc .; do echo node >$place/file; done; sync")
        assert node.exec("echo node >/conf/sub/file || echo node >/ro/file").returncode
        host.add_files("new")
        node.reboot()
        assert node.sh("cat /data/file file /conf/sub/file") == ["node", "node", "host"]
        node.sh("! [ -e /run/file -o -e /dev/shm/file ]")
        node.wipe()
        node.sh("! [ -e /data/file ]")
    host.assert_unchanged()


@pytest.mark.slow
@both_backends
@pytest.mark.parametrize("in_image", [True, pytest.param(False, marks=pytest.mark.slow)])
def test_links_that_a_node_makes_stay_inside_it(tmp_path, host, backend, in_image):
    write_image(tmp_path, WorkingDir="/work")
    with ShellNode(tmp_path, backend, *([IMAGE] if in_image else NO_IMAGE)) as node:
        folder = node.backend.cluster.nodes[0].folder
        assertions = "/run/torture/assertions" if in_image or backend == "virtual" else node.directory / "assertions"
        node.sh(f"""set -e
            for place in /run /dev/shm {folder}; do ln -s {host.path} $place/torture-link; done
            ln -s {host.path}/created {assertions}/n1.2.new
            ln -s {host.path}/file {assertions}/n1.9.jsonl
            mkfifo {assertions}/n1.8.jsonl
            touch {folder}/program; chmod 6755 {folder}/program; sync
        """)
        if in_image:
            node.sh(f"""set -e; cd /
                for place in /work /conf /srv {folder}/srv; do mv $place $place.old; ln -s {host.path} $place; done
                ln -sf {host.path}/file /etc/hostname; sync
            """)
        host.add_files("new")
        node.reboot()
        node.sh(f"echo node >file; echo node >{folder}/torture-link/file; ! [ -L /run/torture-link ]")
    host.assert_unchanged()
    assert not (node.directory / "data/n1/program").stat().st_mode & (stat.S_ISUID | stat.S_ISGID)
    assert not [path for path in node.directory.rglob("*") if path.is_symlink() or path.is_fifo()]


@both_backends
@pytest.mark.parametrize(
    ("place", "command"),
    [
        pytest.param("/conf", "ln -s conf /conf", marks=pytest.mark.slow),
        pytest.param("/conf", "touch /conf", marks=pytest.mark.nightly),
        pytest.param("/srv", "ln -s srv /srv", marks=pytest.mark.nightly),
        pytest.param("/work", "ln -s work /work", marks=pytest.mark.nightly),
        pytest.param("{folder}/srv", "ln -s srv {folder}/srv", marks=pytest.mark.nightly),
    ],
)
def test_node_that_ruins_a_mount_point_gets_a_message(tmp_path, host, backend, place, command):
    write_image(tmp_path, WorkingDir="/work")
    with ShellNode(tmp_path, backend, IMAGE) as node:
        folder = node.backend.cluster.nodes[0].folder
        node.sh(f"set -e; cd /; mv {place} {place}.old; {command}; sync".format(folder=folder))
        with pytest.raises(LimitReached, match=f"n1 cannot start: /{Path(place).name}.* cannot be set up"):
            node.reboot()
    host.assert_unchanged()


@pytest.mark.slow
@both_backends
def test_only_the_clients_can_write_outside_the_run(tmp_path, host, backend):
    """Write through each process's view of the files, as a mistake in that process would."""
    write_image(tmp_path)
    with ShellNode(tmp_path, backend) as node:
        node.sh(f"for root in /proc/*/root; do echo node >$root{host.path}/file; done; true")
        if backend == "virtual":
            confined = [node.backend._tracer.pid]
        else:
            (supervisor,) = psutil.Process(node.backend._root_pid()).children()
            confined = [supervisor.pid, *node.backend._host.disk_pids.get(0, ())]
        for pid in confined:
            file = Path(f"/proc/{pid}/root{host.path}/file")
            for change in (Path.unlink, Path.touch, lambda path: path.chmod(0o600)):
                with pytest.raises(OSError, match="Read-only"):
                    change(file)
            assert os.statvfs(f"/proc/{pid}/root/dev").f_flag & os.ST_NODEV
            Path(f"/proc/{pid}/root{node.directory}/allowed").touch()
        node.backend.run_in_clients_box(touch, tmp_path / "from a client")
        node.wait((tmp_path / "from a client").exists)
    host.assert_unchanged()


@pytest.mark.slow
def test_node_without_an_image_writes_only_to_shared_directories(tmp_path, host):
    (tmp_path / "backups").mkdir()
    with ShellNode(tmp_path, "boxes", *NO_IMAGE, 'shared_directories = ("backups",)') as node:
        node.sh(f"echo node >{host.path}/file; echo node >{tmp_path}/backups/file")
        assert node.sh("grep ' / / ' /proc/self/mountinfo")[5].startswith("ro,")
    host.assert_unchanged()
    assert (tmp_path / "backups/file").exists()


@pytest.mark.parametrize("name", ["../../../host/file", "{host}/file"])
def test_files_hook_cannot_name_a_path_outside_the_folder(tmp_path, host, name):
    files = f"def files(self, node, cluster): return {{{name.format(host=host.path)!r}: 'system'}}"
    with pytest.raises(UserError, match=r"inside node\.folder"), ShellNode(tmp_path, "boxes", *NO_IMAGE, files):
        pass
    host.assert_unchanged()


def test_only_links_that_stay_in_the_folder_are_kept(tmp_path):
    below = tmp_path / "n1" / "below"
    below.mkdir(parents=True)
    for name, target in {"near": "file", "top": "..", "out": "../..", "via": "top/..", "absolute": below}.items():
        (below / name).symlink_to(target)
    below.chmod(0)
    sanitize(tmp_path / "n1")
    assert {path.name for path in below.iterdir()} == {"near", "top"}
