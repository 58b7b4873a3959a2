"""What passes of CPython's own tests on the real kernel must pass in virtual time. Debian: libpython3.11-testsuite."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.nightly
RUNNER = str(Path(__file__).with_name("cpython_tests.py"))
MODULES = [
    *(
        f"test_{name}"
        for name in ("socket", "select", "selectors", "poll", "epoll", "os", "posix", "signal", "subprocess")
    ),
    *(
        f"test_asyncio.test_{name}"
        for name in (
            "events",
            "sock_lowlevel",
            "sendfile",
            "server",
            "sslproto",
            "streams",
            "subprocess",
            "unix_events",
        )
    ),
]
KNOWN_DIFFERENCES = {
    r"RFC3542.*\.test(Set|OddCmsg)": "control messages on a UDP send are ignored",
    r"UtimeTests": "the access time is the modification time",
    r"test_sched_[gs]etaffinity|test_get_and_set_scheduler": "the scheduling calls accept any process id",
    r"test_pidfd_send_signal": "a directory in /proc is no pidfd",
    r"EPoll.*test_sock_client_connect_racing": "a socket that connects again is a new one for epoll",
    r"test_sethostname": "a node cannot change its name",
}
OWN_NAMESPACES = (
    "unshare",
    "--map-root-user",
    "--uts",
    "--ipc",
    "--net",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
)
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


@pytest.fixture(scope="module")
def python():
    for candidate in ("/usr/bin/python3", sys.executable):
        look = "import importlib.util as u; assert u.find_spec('test.test_socket')"
        if Path(candidate).exists() and not subprocess.run([candidate, "-Ic", look], capture_output=True).returncode:
            return candidate
    pytest.skip("CPython's tests are not installed")


def passed(output):
    return set(re.findall(r"passed: (test\.\S+)", output))


@pytest.mark.parametrize("module", MODULES)
def test_cpython_tests_that_pass_on_linux_pass_in_virtual_time(module, python, cluster, tmp_path):
    command, home = (python, "-I", RUNNER, module), tmp_path / "native"
    home.mkdir()
    native = subprocess.run(
        [*OWN_NAMESPACES, "sh", "-c", '"$@"; exit $?', "sh", *command],  # the first process would ignore signals
        cwd=home,
        env={"PATH": PATH, "LANG": "C.UTF-8", "HOME": str(home), "TMPDIR": str(home)},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=1200,
    )
    expected = passed(native.stdout.decode(errors="replace"))
    assert expected, native.stderr
    cluster.start_command(0, command, PATH=PATH, LANG="C.UTF-8", HOME="/run/torture/n1", TMPDIR="/run/torture/n1")
    cluster.finish(0)
    missing = expected - passed((cluster.directory / "logs" / "n1.1.log").read_text(errors="replace"))
    assert sorted(name for name in missing if not re.search("|".join(KNOWN_DIFFERENCES), name)) == []
