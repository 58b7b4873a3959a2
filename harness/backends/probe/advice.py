"""What to do about a feature that this machine lacks. docs/guides/installing.md gives the same commands."""

import errno
import os
from pathlib import Path

APPARMOR = Path("/proc/sys/kernel/apparmor_restrict_unprivileged_userns")
DEBIAN = Path("/proc/sys/kernel/unprivileged_userns_clone")
MAX_USER_NAMESPACES = Path("/proc/sys/user/max_user_namespaces")
PTRACE_SCOPE = Path("/proc/sys/kernel/yama/ptrace_scope")
TUN = "/dev/net/tun"
FUSE = "/dev/fuse"
COMMAND_INDENT = "  "

DOCKER_RUN = f"""\
  docker run --rm -it --init \\
    --security-opt seccomp=unconfined \\
    --security-opt apparmor=unconfined \\
    --security-opt systempaths=unconfined \\
    --device {TUN} --device {FUSE} \\
    -v "$PWD":/src -w /src python:3.15 bash"""
RESTART_CONTAINER = f"Start the container with all of these options (any image will do):\n{DOCKER_RUN}"
USE_LINUX = f"Use a Linux virtual machine, or a container:\n{DOCKER_RUN}"
USE_X86_64 = "Use an x86-64 machine for virtual time; an emulator such as QEMU's user mode or Rosetta is not enough."
UPGRADE_KERNEL = "Upgrade the kernel. A container uses the kernel of its host."


def problem(cause: str, advice: str) -> str:
    return f"{cause}\n{advice}"


def on_one_line(text: str) -> str:
    """Join a problem's lines, for a table or a warning. Its commands stay valid."""
    cause, _, advice = text.partition("\n")
    if not advice:
        return cause
    words = advice.replace("\\\n", "").split()
    return f"{cause}. {' '.join(words)}"


def for_namespaces(error: OSError) -> str:
    """The host's settings apply inside a container too, so both may have to change."""
    steps = []
    if setting := _forbidding_setting(error):
        steps.append(_run_on_host("Allow user namespaces", f"sudo sysctl -w {setting}"))
    if in_container():
        steps.append(RESTART_CONTAINER)
    return "\n".join(steps) or for_forbidden_call()


def for_forbidden_call() -> str:
    if in_container():
        return RESTART_CONTAINER
    return "Run torture outside any sandbox that filters system calls, or ask the administrator to allow this."


def for_ptrace(error: OSError) -> str:
    if error.errno == errno.ENOSYS:
        return USE_X86_64
    if _contains(PTRACE_SCOPE, "3"):  # this value cannot be lowered while the kernel runs
        return "Set kernel.yama.ptrace_scope to 2 or less in the host's /etc/sysctl.d, and reboot."
    return for_forbidden_call()


def for_device(device: str, module: str) -> str:
    exists = Path(device).exists()
    if exists and not os.access(device, os.R_OK | os.W_OK):
        return _run_on_host(f"Let every user open {device}", f"sudo chmod 666 {device}")
    if in_container():
        return RESTART_CONTAINER
    if not exists:
        return for_module(module)
    return f"Ask the administrator to let this user use {device}."


def for_module(module: str) -> str:
    return _run_on_host("Load the kernel module", f"sudo modprobe {module}")


def for_mounts(error: Exception) -> str:
    number = getattr(error, "errno", None)
    if number == errno.ENOSYS:
        return f"Linux 5.12 or newer is needed. {UPGRADE_KERNEL}"
    if number in (errno.EPERM, errno.EACCES):
        return for_forbidden_call()
    return for_module("overlay")


def in_container() -> bool:
    has_marker = Path("/.dockerenv").exists() or Path("/run/.containerenv").exists()
    return has_marker or "KUBERNETES_SERVICE_HOST" in os.environ


def _forbidding_setting(error: OSError) -> str:
    """The sysctl that has to change, with its new value; "" if none forbids user namespaces."""
    if error.errno == errno.ENOSPC:
        return f"user.{MAX_USER_NAMESPACES.name}=10000"
    if _contains(APPARMOR, "1"):
        return f"kernel.{APPARMOR.name}=0"
    if _contains(DEBIAN, "0"):
        return f"kernel.{DEBIAN.name}=1"
    return ""


def _run_on_host(purpose: str, command: str) -> str:
    where = ", on the container's host" if in_container() else ""
    return f"{purpose}{where}:\n{COMMAND_INDENT}{command}"


def _contains(path: Path, text: str) -> bool:
    return os.access(path, os.R_OK) and path.read_text().strip() == text
