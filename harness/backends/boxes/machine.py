"""Probe whether this machine lets an ordinary user create boxes, their network and their disks.

The probe runs in its own process (``python -m harness.backends.boxes.machine``) and prints JSON, because a process
cannot leave a user namespace.
"""

import errno
import os
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

import msgspec

from harness.backends.boxes.disk.mount import mount
from harness.backends.boxes.namespaces import Space, unmount, unshare, unshare_all
from harness.backends.boxes.network import make_box, make_hub, node_address
from harness.backends.boxes.node import mount_processes
from harness.backends.boxes.private_files import boot_id, make_private, mount_scratch
from harness.backends.boxes.sync_calls import intercept_syncs
from harness.backends.python_command import python

PROBE_S = 20.0
APPARMOR = Path("/proc/sys/kernel/apparmor_restrict_unprivileged_userns")
MAX_USER_NAMESPACES = Path("/proc/sys/user/max_user_namespaces")
TUN = "/dev/net/tun"
DEBIAN = Path("/proc/sys/kernel/unprivileged_userns_clone")


class Abilities(msgspec.Struct, frozen=True):
    """For each kernel feature, why it is missing and how to enable it; "" if it works. For yes or no, use ``has_…``."""

    boxes: str = ""
    """Namespaces: without them there are no boxes at all."""
    network: str = ""
    """TUN: without it links cannot be faulted."""
    disks: str = ""
    """FUSE: without it disks cannot be faulted, and power cannot be cut."""
    private: str = ""
    """Overlays: without them a node would write to the host's /tmp, /var, /run and /dev/shm, so no run starts."""
    isolation: str = ""
    """Read-only mounts: without them a node could change the rest of the host, so no run starts."""
    sync_calls: str = ""
    """Seccomp notifications: without them sync(2) and syncfs(2) do not reach a node's disk."""

    @property
    def has_network(self) -> bool:
        return not self.network

    @property
    def has_disks(self) -> bool:
        return not self.disks

    @property
    def has_sync_calls(self) -> bool:
        return not self.sync_calls


@cache
def abilities() -> Abilities:
    """Probe the machine once, which takes about 100 ms."""
    if sys.platform != "linux":
        return Abilities(boxes=f"{sys.platform} has no namespaces: boxes need Linux")
    try:
        done = subprocess.run(python(__spec__.name), capture_output=True, text=True, timeout=PROBE_S, check=True)
        return msgspec.json.decode(done.stdout, type=Abilities)
    except subprocess.CalledProcessError as error:
        output = (error.stderr.strip().splitlines() or ["no output"])[-1]
        return Abilities(boxes=f"the namespace probe failed: {output}")
    except (subprocess.TimeoutExpired, msgspec.DecodeError) as error:
        return Abilities(boxes=f"the namespace probe failed: {error}")


def why_no_boxes() -> str:
    """Return why programs cannot run in boxes here, or ""."""
    return abilities().boxes


def _probe() -> Abilities:
    """Try each feature. Each ``_try_…`` function returns why its feature does not work, or ""."""
    try:
        unshare_all()
    except OSError as error:
        return Abilities(boxes=f"{error.strerror}; {_user_namespace_advice(error)}")
    answer, far_end = os.pipe()
    if os.fork() == 0:  # the first process of the new process namespace, as in a run
        mount_processes()
        available = Abilities(
            boxes="",
            network=_try_network(),
            disks=_try_disks(),
            private=_try_files(isolated=False),
            isolation=_try_files(isolated=True),
            sync_calls=_try_sync_calls(),
        )
        os.write(far_end, msgspec.json.encode(available))
        os._exit(0)
    os.close(far_end)
    with os.fdopen(answer, "rb") as file:
        return msgspec.json.decode(file.read(), type=Abilities)


def _try_network() -> str:
    try:
        os.close(os.open(TUN, os.O_RDWR))
        os.close(make_hub())
        os.close(make_box(node_address(0)))
    except OSError as error:
        return f"TUN: {error}; {_network_advice(error)}"
    return ""


def _network_advice(error: OSError) -> str:
    if str(error.filename).startswith("/proc/sys"):
        return "start the container with --security-opt systempaths=unconfined"
    if "veth" in str(error):
        return "sudo modprobe veth"
    return _device_advice(TUN, "tun")


def _try_disks() -> str:
    try:
        with tempfile.TemporaryDirectory() as folder:
            device = mount(Path(folder))
            unmount(Path(folder))
            os.close(device)
    except OSError as error:
        return f"FUSE: {error}; {_device_advice('/dev/fuse', 'fuse')}"
    return ""


def _try_files(isolated: bool) -> str:
    """Build a node's file system as a run does, in a child."""
    with tempfile.TemporaryDirectory(prefix="torture-probe-") as name:
        scratch = Path(name).resolve()
        answer, far_end = os.pipe()
        child = os.fork()
        if child == 0:
            try:
                unshare(Space.MOUNTS)
                mount_scratch(scratch)
                make_private(scratch / "probe", [], boot_id(0, "probe", 0), isolated)
            except Exception as error:
                advice = "boxes need Linux 5.12 or newer with overlayfs (sudo modprobe overlay)"
                os.write(far_end, f"{getattr(error, 'strerror', None) or error}; {advice}".encode(errors="replace"))
            finally:
                os._exit(0)
        os.close(far_end)
        with os.fdopen(answer, "rb") as file:
            failure = file.read().decode()
        os.waitpid(child, 0)
    return failure


def _try_sync_calls() -> str:
    try:
        intercept_syncs()
    except OSError as error:
        return str(error.strerror)
    return ""


def _in_container() -> bool:
    return Path("/.dockerenv").exists() or Path("/run/.containerenv").exists()


def _user_namespace_advice(error: OSError) -> str:
    if _contains(APPARMOR, "1"):
        return f"AppArmor restricts user namespaces: sudo sysctl -w kernel.{APPARMOR.name}=0"
    if _contains(DEBIAN, "0"):
        return f"user namespaces are off: sudo sysctl -w kernel.{DEBIAN.name}=1"
    if error.errno == errno.ENOSPC:
        return f"user namespaces are off: sudo sysctl -w user.{MAX_USER_NAMESPACES.name}=10000"
    if _in_container():
        return (
            "this container forbids namespaces: start it with --security-opt seccomp=unconfined --security-opt "
            "apparmor=unconfined --security-opt systempaths=unconfined --device /dev/net/tun --device /dev/fuse"
        )
    return "the kernel does not let this user create namespaces"


def _device_advice(device: str, module: str) -> str:
    if Path(device).exists() and not os.access(device, os.R_OK | os.W_OK):
        return f"this user may not open {device}: sudo chmod 666 {device}"
    if _in_container():
        return f"start the container with --device {device}"
    if not Path(device).exists():
        return f"{device} does not exist: sudo modprobe {module}"
    return f"the kernel does not let this user use {device}"


def _contains(path: Path, text: str) -> bool:
    return os.access(path, os.R_OK) and path.read_text().strip() == text


if __name__ == "__main__":
    print(msgspec.json.encode(_probe()).decode())
