"""Deterministic replacements for the files in /proc, /sys and /etc that vary.

The real ones would reveal the host, the time or memory use.
"""

import errno
import os
import re
import uuid
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path

from harness.backends.host_names import hosts_lines
from harness.backends.isolation.network import DEVICE, mac_address
from harness.backends.isolation.private_files import BOOT_ID, boot_id
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.kernel.visible_ids import with_visible_ids
from harness.programs.virtual.messages import BOOT_NS
from harness.programs.virtual.network.socket_tables import TABLES, table

PREFIXES = (b"/proc/", b"/etc/host", b"/etc/resolv.conf", b"/etc/machine-id", b"/sys/class/net/")
SYS = {
    "class/net/lo/address": "00:00:00:00:00:00\n",
    f"class/net/{DEVICE}/address": "",
    "kernel/mm/transparent_hugepage/enabled": "always [madvise] never\n",
    "kernel/mm/transparent_hugepage/hpage_pmd_size": "2097152\n",
}
"""The content of the simulated /sys, in addition to ``processor_files``."""
_MOUNTS = "/dev/sda1 / ext4 rw,relatime 0 0\nproc /proc proc rw 0 0\n"
_CONSTANT = {
    "/etc/resolv.conf": "nameserver 127.0.0.1\n",
    "/proc/loadavg": "0.00 0.00 0.00 1/1 1\n",
    "/proc/mounts": _MOUNTS,
    "/proc/sys/fs/file-nr": "1024\t0\t1048576\n",
    "/proc/sys/kernel/random/entropy_avail": "256\n",
}
_STABLE = re.compile(
    r"/proc/(version|filesystems|cmdline|sysvipc/.*|net/(dev|route|if_inet6|ipv6_route)|sys/(?!fs/.*(nr|state)$).*)"
)
"""Files in /proc that are shown unchanged.

Files that are neither listed here, replaced nor per-process appear empty.
"""
_PROCESS_DIRECTORY = re.compile(r"/proc/(self|thread-self|\d+)/")
_PROCESS_FILE = re.compile(_PROCESS_DIRECTORY.pattern + r"(?:task/(\d+)/)?(\w+)")
_OWN_NETWORK = re.compile(_PROCESS_DIRECTORY.pattern + "net/")
_CONSTANT_PROCESS_FILES = {
    "statm": "25600 6400 1600 256 0 12800 0\n",
    "io": "".join(f"{name}: 0\n" for name in ("rchar", "wchar", "syscr", "syscw", "read_bytes", "write_bytes")),
    "cgroup": "0::/\n",
    "mounts": _MOUNTS,
    "mountinfo": "1 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw\n2 1 0:2 / /proc rw - proc proc rw\n",
    "schedstat": "0 0 0\n",
    "oom_score": "0\n",
    **dict.fromkeys(("smaps", "smaps_rollup", "numa_maps", "sched", "mountstats"), ""),
}
# The fields of /proc/PID/stat, numbered as in proc_pid_stat(5).
_STATE_FIELD = 3
_START_TIME_FIELD = 22
_CONSTANT_STAT_FIELDS = {
    **dict.fromkeys(range(9, 18), "0"),  # flags, page faults and processor times
    18: "20",  # priority
    19: "0",  # nice
    23: str(100 << 20),  # virtual size
    24: "6400",  # resident pages
    35: "0",  # wait channel
    39: "0",  # processor
    42: "0",  # I/O delay
}
_TICK_NS = 10**7
_MEMORY_SIZES = re.compile(r"^((?:Vm|Rss)\w+:\t).*", re.MULTILINE)
_SWITCHES = re.compile(r"^(\w*ctxt_switches:\t|SigQ:\t).*", re.MULTILINE)


def content(thread: Thread, path: bytes) -> bytes | None:
    """The text that replaces a file, or None if the real file is deterministic. Raises OSError."""
    name = _OWN_NETWORK.sub("/proc/net/", os.path.normpath(path.decode(errors="replace")))
    _hide_other_nodes(thread, name)
    text = _replacement(thread, name)
    return None if text is None else text.encode(errors="surrogateescape")


def _hide_other_nodes(thread: Thread, name: str) -> None:
    match = re.match(r"/proc/(?P<pid>\d+)", name)
    if match:
        owner = thread.machine.supervisor.owners.get(int(match["pid"]), thread.machine)
        if owner is not thread.machine:
            raise OSError(errno.ENOENT, "a process of another node")


def _replacement(thread: Thread, name: str) -> str | None:
    if name in _COMPUTED:
        return _COMPUTED[name](thread)
    if match := _PROCESS_FILE.fullmatch(name):
        own = {"self": thread.process.pid, "thread-self": thread.tid}
        process_name, thread_id, file = match.groups()
        pid = int(thread_id or own.get(process_name) or process_name)
        stopped = any(process.stopped and process.pid == pid for process in thread.machine.processes)
        return _process_file(thread, pid, file, "T" if stopped else "S")
    if name in _CONSTANT:
        return _CONSTANT[name]
    if not name.startswith("/proc/") or _STABLE.fullmatch(name) or _PROCESS_DIRECTORY.match(name):
        return None
    return "" if os.path.isfile(name) else None  # noqa: PTH113


def _process_file(thread: Thread, pid: int, name: str, state: str) -> str | None:
    if name not in ("stat", "status", "maps"):
        return _CONSTANT_PROCESS_FILES.get(name)
    text = Path(f"/proc/{pid}/{name}").read_text(errors="surrogateescape")
    if name == "maps":  # without devices and inodes
        return re.sub(r"^(\S+ \S+ \S+) \S+ (0 ?|\d+ )", r"\1 00:00 0 ", text, flags=re.MULTILINE)
    if name == "status":
        text = with_visible_ids(thread, pid, text)
        text = _MEMORY_SIZES.sub(r"\1   25600 kB", text)
        text = _SWITCHES.sub(r"\g<1>0", text)
        text = re.sub(r"State:\t[^Z].*", f"State:\t{state}", text)
        processors = thread.machine.virtual.processors
        allowed = f"Cpus_allowed:\t{2**processors - 1:x}\nCpus_allowed_list:\t{_processor_list(processors)}"
        return re.sub(r"Cpus_allowed:\t.*\n.*", allowed, text)
    return _masked_stat(text, pid, state)


def _masked_stat(text: str, pid: int, state: str) -> str:
    """Replace the varying fields of /proc/PID/stat, which reads ``42 (name) S 1 42 …``."""
    pid_and_name, _, rest = text.rpartition(") ")
    fields = dict(enumerate(rest.split(), start=_STATE_FIELD)) | _CONSTANT_STAT_FIELDS
    if fields[_STATE_FIELD] != "Z":  # a zombie stays one
        fields[_STATE_FIELD] = state
    fields[_START_TIME_FIELD] = str(BOOT_NS // _TICK_NS + pid)
    return f"{pid_and_name}) {' '.join(fields.values())}\n"


def processor_files(count: int) -> dict[str, str]:
    """The files below /sys that describe one CPU socket with ``count`` cores."""
    files = dict.fromkeys(("online", "possible", "present"), _processor_list(count)) | {"kernel_max": "63"}
    for number in range(count):
        topology = {"core_id": number, "physical_package_id": 0, "thread_siblings_list": number}
        files |= {f"cpu{number}/topology/{name}": str(value) for name, value in topology.items()}
    return {f"devices/system/cpu/{name}": f"{text}\n" for name, text in files.items()}


def _processor_list(count: int) -> str:
    return f"0-{count - 1}" if count > 1 else "0"


def _statistics(thread: Thread) -> str:
    count = thread.machine.virtual.processors
    boot_s = (thread.machine.clock.epoch_ns - BOOT_NS) // 10**9
    idle_ticks = 100_000
    lines = [f"cpu  0 0 0 {idle_ticks * count} 0 0 0 0 0 0"]
    lines += [f"cpu{number} 0 0 0 {idle_ticks} 0 0 0 0 0 0" for number in range(count)]
    lines += ["intr 0", "ctxt 0", f"btime {boot_s}", "processes 1", "procs_running 1", "procs_blocked 0"]
    return "\n".join(lines) + "\n"


@cache
def _processors(count: int) -> str:
    """/proc/cpuinfo: copies of the host's first processor, at a fixed speed and without hardware randomness."""
    first = Path("/proc/cpuinfo").read_text().partition("\n\n")[0]
    first = re.sub(r"^(cpu MHz|bogomips)(\s*): .*", r"\1\2: 2000.000", first, flags=re.MULTILINE)
    first = re.sub(r"^(siblings|cpu cores)(\s*): .*", rf"\1\2: {count}", first, flags=re.MULTILINE)
    first = re.sub(r" rd(rand|seed|pid)\b", "", first) + "\n\n"
    numbered = re.compile(r"^(processor|core id|apicid|initial apicid)(\s*): .*", re.MULTILINE)
    return "".join(numbered.sub(rf"\1\2: {number}", first) for number in range(count))


def _hosts(thread: Thread) -> str:
    machines = [
        (address, machine.name, machine.hostnames) for address, machine in thread.machine.network.machines.items()
    ]
    nodes = "".join(f"{line}\n" for line in hosts_lines(machines))
    if localhost := thread.machine.network.localhost:
        localhost.resolvers.add(thread.machine)
    return f"127.0.0.1 localhost\n::1 localhost ip6-localhost\n{nodes}"


def _memory(thread: Thread) -> str:
    size = thread.machine.virtual.memory_mb << 10
    sizes = {"MemTotal": size, "MemFree": size // 2, "MemAvailable": size // 2}
    sizes |= dict.fromkeys(("Buffers", "Cached", "Active", "Inactive", "SwapTotal", "SwapFree", "Shmem"), 0)
    return "".join(f"{name}: {kb} kB\n" for name, kb in sizes.items()) + "Hugepagesize: 2048 kB\n"


def _hostname(thread: Thread) -> str:
    image = thread.machine.image
    name = image.hostname if image else thread.machine.name
    return f"{name}\n"


def _boot_id(thread: Thread) -> str:
    machine = thread.machine
    return boot_id(machine.scheduler.seed, machine.name, machine.boots) + "\n"


def _random_uuid(thread: Thread) -> str:
    return f"{uuid.UUID(bytes=thread.machine.entropy.randbytes(16), version=4)}\n"


_COMPUTED: dict[str, Callable[[Thread], str]] = {
    **{f"/proc/net/{name}": partial(table, *kind) for name, kind in TABLES.items()},
    f"/sys/class/net/{DEVICE}/address": lambda thread: mac_address(thread.machine.address).hex(":") + "\n",
    "/etc/machine-id": lambda thread: boot_id(0, thread.machine.name, -1).replace("-", "") + "\n",
    "/etc/hosts": _hosts,
    "/etc/hostname": _hostname,
    "/proc/cpuinfo": lambda thread: _processors(thread.machine.virtual.processors),
    "/proc/meminfo": _memory,
    "/proc/stat": _statistics,
    str(BOOT_ID): _boot_id,
    "/proc/uptime": lambda thread: f"{thread.machine.monotonic() / 1e9:.2f} 0.00\n",
    "/proc/sys/kernel/random/uuid": _random_uuid,
}
