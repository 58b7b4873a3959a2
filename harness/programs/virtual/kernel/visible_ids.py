"""User and group ids as a program sees them.

The kernel reports each id in the user namespace of whoever asks. A program that does not run as root has another
namespace than the tracer (see ``become_user``), so every id that the tracer passes on must be translated.
"""

import os
import re
from functools import cache
from pathlib import Path
from typing import Literal

from harness.host import procfs
from harness.programs.virtual.kernel.identity import Identity
from harness.programs.virtual.kernel.tracee import Process, Thread

Kind = Literal["uid", "gid"]
_STATUS_IDS = re.compile(r"^(?P<label>Uid|Gid|Groups):\t.*", re.MULTILINE)


def shares_ids(viewer: Thread) -> bool:
    """Whether the viewer is known to be in the tracer's user namespace. That is quicker to find out than its maps."""
    try:
        return os.readlink(b"/proc/%d/ns/user" % viewer.tid) == _tracer_namespace()  # noqa: PTH115
    except OSError:
        return False


def visible_id(viewer: Thread, kind: Kind, tracer_id: int) -> int:
    """Translate an id from the tracer's user namespace into the viewer's; see user_namespaces(7)."""
    id_map = viewer.proc_file(f"{kind}_map")
    if id_map == _tracer_map(kind):
        return tracer_id
    for line in id_map.splitlines():
        inside, outside, count = map(int, line.split())
        if outside <= tracer_id < outside + count:
            return inside + tracer_id - outside
    return _unmapped_id(kind)


def visible_user(viewer: Thread, process: Process) -> int:
    """The real user id of a running process."""
    if process.identity is not None:
        return process.identity.users.real
    real, *_ = procfs.status_field(process.pid, "Uid", process.threads[0].tid)
    return visible_id(viewer, "uid", int(real))


def simulated_identity(viewer: Thread, pid: int) -> Identity | None:
    """The simulated ids of a process or thread on the viewer's node, if it has any."""
    return next((thread.process.identity for thread in viewer.machine.threads() if thread.tid == pid), None)


def with_visible_ids(viewer: Thread, pid: int, status: str) -> str:
    """Translate the text of /proc/PID/status, as the tracer has read it."""
    identity = simulated_identity(viewer, pid)

    def translated(line: re.Match[str]) -> str:
        label = line["label"]
        if identity is not None:
            return f"{label}:\t{_status_ids(identity, label)}"
        kind: Kind = "uid" if label == "Uid" else "gid"
        return re.sub(r"\d+", lambda number: str(visible_id(viewer, kind, int(number[0]))), line[0])

    return _STATUS_IDS.sub(translated, status)


def _status_ids(identity: Identity, label: str) -> str:
    if label == "Groups":
        return " ".join(map(str, identity.supplementary)) + " "
    ids = identity.users if label == "Uid" else identity.groups
    file_system_id = ids.effective
    return "\t".join(map(str, (*ids, file_system_id)))


@cache
def _tracer_namespace() -> bytes:
    return os.readlink(b"/proc/self/ns/user")  # noqa: PTH115


@cache
def _tracer_map(kind: Kind) -> bytes:
    return Path(f"/proc/self/{kind}_map").read_bytes()


@cache
def _unmapped_id(kind: Kind) -> int:
    return int(Path(f"/proc/sys/kernel/overflow{kind}").read_text())
