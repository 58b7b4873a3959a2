"""Diagnose why a program does not serve its clients.

The usual causes are a program that is not installed, exits at once, daemonizes, listens on localhost or ignores its
data folder. For each cause, the error message names the problem and the fix.
"""

import math
import os
import re
import sys
import time
from collections import defaultdict
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from itertools import chain
from pathlib import Path
from typing import Any

from harness.backends.contract import BlackBoxBackend, HasDisks
from harness.backends.open_files import written_elsewhere
from harness.backends.output import FIRST_BYTES
from harness.backends.stray_data import StrayData
from harness.errors import UserError
from harness.programs.checks.runtime_errors import reason
from harness.record import assertions
from harness.record.log_lines import last_lines
from harness.systems.launching.trusted import trust_in, trusted_programs
from harness.systems.loading.hooks import (
    CLIENT_IS_WRONG,
    SETUP,
    SETUP_IS_WRONG,
    default_nodes,
    images_of,
    log_files_of,
    other_sizes,
)
from harness.systems.system import System
from harness.systems.validation.member_checks import misspelt_hooks
from harness.text.abridging import abridged
from harness.text.plurals import count
from nemesis.backend_interface import Evidence
from nemesis.faults.clock_dates import CERTIFICATE_DATE, certificate_advice

UP_STATES = frozenset({"ready", "refuses"})
"""The states (``ClientStatus.nodes``) of a node that answers clients. A healthy follower may refuse them."""
ANYWHERE = ("0.0.0.0", "::")
NOT_FOUND = re.compile(r"not found|could not find", re.IGNORECASE)
"""Matches the message with which a shell or Java reports a missing program."""
MISSING_FILE = re.compile(r"no such file|cannot find module|unable to access jarfile", re.IGNORECASE)
# The severity of a log line: a word, a JSON field such as MongoDB's "s":"F", or a letter as in etcd's " I | ".
FATAL = re.compile(r'\b(fatal|panic|critical)\b|"s":"F"', re.IGNORECASE)
ERROR = re.compile(
    FATAL.pattern + r'|(error|exception)\b|\b(err|failed|cannot|denied|invalid|not found)\b|"s":"E"', re.IGNORECASE
)
INFO = re.compile(r'\b(INFO|DEBUG|NOTICE)\b| [DIN] \| |"s":"[ID]\d?"|"level":"(info|debug)"')
REFUSES_ROOT = re.compile(r'as (the )?(root|superuser)|"root" execution', re.IGNORECASE)
CHANGES_USER = re.compile(r"chown|setgroups|set(res|e)?[ug]id|switching to|su-exec|gosu|setpriv", re.IGNORECASE)
NO_CONNECTION = re.compile(r"connect|timed? ?out|unreachable|unavailable|blocked", re.IGNORECASE)
"""Matches a client's error that a wrong port can cause. Any other error is probably the server's answer."""
ERROR_LINES = 200
"""How much of the end of a log is searched for an error."""
REPORT_S = 5.0
SETUP_LINES = 5
FILES_SHOWN = 10
PERMANENT_FAILURES = (SETUP_IS_WRONG, CLIENT_IS_WRONG, NotImplementedError.__name__, ModuleNotFoundError.__name__)
"""A node whose state starts with one of these prefixes will never become ready, so there is no point in waiting."""
_has_started: set[str] = set()
"""The systems that have become ready in this process. Errors that they log while they start are routine."""


class SetUp:
    """The state of a run's start-up, and the diagnosis if it failed."""

    def __init__(
        self,
        system: System,
        backend: BlackBoxBackend,
        directory: Path,
        shared_localhost: bool = False,
        is_strict: bool = False,
    ) -> None:
        """``is_strict`` applies to the search for data outside the disk; see ``stray_data.py``."""
        self._shared_localhost = shared_localhost
        self.system = system
        self.backend = backend
        self.logs = directory / "logs"
        self.name = system.name or type(system).__name__
        self._next_report_s = time.monotonic() + REPORT_S
        self._load_began_ns = 0
        self._stray_data: dict[str, StrayData] = defaultdict(partial(StrayData, is_strict))
        self._listened: list[str] = []
        """The trusted programs whose nodes listened before the load."""
        self.ended: dict[str, Evidence] = {}
        """Node -> how its program ended before it was ready."""
        self.background: dict[str, Evidence] = {}
        """Node -> the processes that remained when its program's first process exited."""

    def record_exit(self, kind: str, node: str, evidence: Evidence) -> None:
        """Record an exit. If a node's first process fails, the start has failed, even if other processes remain."""
        if kind == "exit" or evidence.get("code"):
            self.ended.setdefault(node, evidence)
        else:
            self.background.setdefault(node, evidence)

    def not_started(self, error: Exception) -> UserError:
        """Return the error for a program that could not be executed, usually because it is not installed."""
        return UserError(f"{self.name}: {error}{self._install_advice(str(error))}")

    def _install_advice(self, output: str) -> str:
        if self.system.missing and NOT_FOUND.search(output):
            return f"; install it: {self.system.missing}"
        return ""

    def all_listen(self) -> bool:
        """Whether every node listens on a TCP port that others can reach, or some node has exited."""
        if self.ended:
            return True
        for node in self.backend.cluster.nodes:
            addresses = {address for address, _ in self.backend.listening(node.name)}
            if self._shared_localhost and addresses:
                continue
            if addresses.isdisjoint((node.address, *ANYWHERE)):
                return False
        return True

    def settled(self) -> bool:
        """Whether start-up is over.

        It is over when all nodes are up and one serves clients, or it is clear that this will not happen. The run polls
        this, so it also prints the note about a slow start, and remembers a successful one.
        """
        self._report_errors()
        if self._ready():
            _has_started.add(self.name)
            return True
        states = self.backend.clients.nodes.values()
        return bool(self.ended) or any(state.startswith(PERMANENT_FAILURES) for state in states)

    def _ready(self) -> bool:
        states = set(self.backend.clients.nodes.values())
        return "ready" in states and states <= UP_STATES and bool(self.backend.clients.offered)

    def unready_nodes(self) -> dict[str, str]:
        """Node -> why it keeps the cluster from being ready. Empty if it is ready, or if the system file is at fault."""
        states = self.backend.clients.nodes
        if self.ended:
            return {source: self._exit_in_one_line(source) for source in self.ended}
        if any(state.startswith(PERMANENT_FAILURES) for state in states.values()):
            return {}
        return {node: state for node, state in states.items() if state not in UP_STATES}

    def _exit_in_one_line(self, source: str) -> str:
        how = self.ended[source]
        why = _printable(reason(str(how.get("said") or "").splitlines()))
        return f"exited with code {how.get('code')}: {why or 'no output'}"

    def _report_errors(self) -> None:
        """A program may log an error and keep running. Show that now, not only when the start has timed out."""
        if time.monotonic() < self._next_report_s or self.name in _has_started:
            return
        self._next_report_s = time.monotonic() + REPORT_S
        waiting = [name for name, state in self.backend.clients.nodes.items() if state not in UP_STATES]
        note = self._note_about(waiting[0]) if waiting else ""
        if note:
            print(f"note: {note}", file=sys.stderr)
            self._next_report_s = math.inf  # one note is enough

    def _note_about(self, node: str) -> str:
        if self.backend.clients.nodes[node].startswith(SETUP) and (printed := self._output_of_setup()):
            return f"{SETUP} has not succeeded yet; its last output: {printed[-1]}"
        error = self._last_error(node)
        return f"{node} is not ready yet; its last error: {error}" if error else ""

    def _output_of_setup(self) -> list[str]:
        """The last different lines that ``setup()`` or its children have printed. No client has run before it."""
        lines = [
            line.strip() for log in sorted(self.logs.glob("clients-*.log")) for line in last_lines(log, ERROR_LINES)
        ]
        newest_first = list(dict.fromkeys(filter(None, reversed(lines))))
        return [_printable(line) for line in reversed(newest_first[:SETUP_LINES])]

    def _last_error(self, node: str, process: str = "") -> str:
        """Return the last line of the node's logs that looks like an error, or ""."""
        logs = sorted(self.logs.glob(f"{node}.{process}*.log"))
        recent = (line for log in logs for line in last_lines(log, ERROR_LINES))
        lines = [line for line in recent if ERROR.search(line) and not INFO.search(line)]
        if not lines:
            return ""
        most_severe = [line for line in lines if FATAL.search(line)] or lines
        return _printable(most_severe[-1].strip())

    def must_be_ready(self) -> None:
        """Raises UserError with what is wrong, and what to do about it."""
        if self.ended or not self._ready():
            lines = [f"{self.name}: {self._why_not_ready()}", *self._certificate_advice(), *misspelt_hooks(self.system)]
            raise UserError("\n  ".join([*lines, *self._size_advice()]))

    def _size_advice(self) -> list[str]:
        """A hint for a failed start if the seed chose an unusual cluster size, which the user may never have tried."""
        sizes = other_sizes(self.system)
        if not sizes or len(self.backend.cluster.nodes) not in sizes:
            return []
        size = len(self.backend.cluster.nodes)
        return [
            f"this run has {count(size, 'node')} instead of the usual {default_nodes(self.system)}; "
            f"if your system does not support that, remove {size} from cluster_sizes"
        ]

    def _certificate_advice(self) -> list[str]:
        """A certificate error may be in any node's log, or come from a client."""
        logged = (line for log in self.logs.glob("*.log") for line in last_lines(log, ERROR_LINES))
        rejected = any(map(CERTIFICATE_DATE.search, chain(self.backend.clients.nodes.values(), logged)))
        start_date = getattr(self.backend, "start_date", "")
        return [certificate_advice(start_date)] if rejected and start_date else []

    def _why_not_ready(self) -> str:
        if self.ended:
            first = next(iter(self.ended))
            return self._how_it_ended(first, self.ended[first])
        waited = f"not ready within {self.system.start_timeout_s:g} s (start_timeout_s)"
        for node, state in self.backend.clients.nodes.items():
            if state.startswith(ModuleNotFoundError.__name__):
                return f"its client failed with {state}\n  install that package with {sys.executable} -m pip install"
            if state.startswith(PERMANENT_FAILURES):
                return state
            if state not in UP_STATES:
                more = self._describe_unreachable(node) if self.backend.nodes_listen else f"\n  see {self.logs}"
                return f"{node} was {waited}: {state}{self._last_output(node, state)}{more}"
        if not self.backend.clients.nodes:
            return f"{waited}, and no client could connect; see {self.logs}"
        return f"{waited}: every node refuses its clients; see {self.logs}"

    def _last_output(self, node: str, state: str) -> str:
        """Lines that may say why the node is not ready. While ``setup()`` is at fault, its own come first."""
        if state.startswith(SETUP) and (printed := self._output_of_setup()):
            return "\n    ".join([f"\n  the last output of {SETUP}:", *printed])
        error = self._last_error(node)
        whose = f"the last error of {node}" if state.startswith(SETUP) else "its last error"
        return f"\n  {whose}: {error}{self._advice(error)}" if error else ""

    def _how_it_ended(self, source: str, how: Evidence) -> str:
        """``source`` is a node or one of its named processes: ``n1`` or ``n1.etcd``."""
        node = source.partition(".")[0]
        process = str(how.get("process", ""))
        lines = [_printable(line) for line in str(how.get("said") or "").strip().splitlines()]
        details = "\n  ".join(["; its last output:", *lines]) if lines else " and printed nothing"
        error = self._last_error(node, process)
        if error and error not in details:
            details += f"\n  its last error: {error}"
        who = f"process {process} of {node}" if process else node
        service = next((candidate.service for candidate in self.backend.cluster.nodes if candidate.name == node), "")
        if dependency := trusted_programs(self.system, self.backend.cluster).get(source):
            who = f"the dependency {dependency} did not start: {who}"
        elif service:
            who += f" ({service})"
        if service and how.get("code") == 0:
            details += "\n  if this service should run only once, give it once=True"
        return f"{who} exited with code {how.get('code')} before it was ready{details}{self._advice(details)}"

    def _advice(self, output: str) -> str:
        if REFUSES_ROOT.search(output) and not self.system.refuses_root:
            return "\n  if it refuses to run as root, add refuses_root = True to the class"
        if CHANGES_USER.search(output) and images_of(self.system):
            return (
                "\n  to switch users, the image must start as root, and boxes need newuidmap (package uidmap) and your "
                "line in /etc/subuid and /etc/subgid; or use --backend virtual, or start as the final user: "
                'Image(…, user="NAME")'
            )
        if "read-only file system" in output.lower():
            return (
                "\n  a node can write only to node.folder, /tmp, /var, /run, /dev/shm and its home; in boxes, "
                "shared_directories adds directories of this machine"
            )
        if not self.ended:
            return ""
        if advice := self._install_advice(output):
            return advice.replace("; ", "\n  ")
        if MISSING_FILE.search(output) and not images_of(self.system):
            return "\n  a node starts in its own folder, so give your files' full paths: Path(__file__).with_name(NAME)"
        return ""

    def _describe_unreachable(self, name: str) -> str:
        """Describe what an unreachable node's program is doing, such as where it listens."""
        node = next(node for node in self.backend.cluster.nodes if node.name == name)
        if name in self.background:
            return (
                f"\n  its program went into the background (its first process ended with code "
                f"{self.background[name].get('code')}): start it in the foreground; see {self.logs}"
            )
        endpoints = self.backend.listening(name)
        if not endpoints:
            advice = "" if self._shared_localhost else f"; with TCP or UDP, it must listen on {node.address}"
            return f"\n  its program runs but listens on no TCP port{advice}; see {self.logs}"
        if not any(address in (node.address, *ANYWHERE) for address, _ in endpoints):
            where = ", ".join(f"{address}:{port}" for address, port in sorted(set(endpoints)))
            if self._shared_localhost:
                return f"\n  its program listens on {where}; connect to that, and not to node.address; see {self.logs}"
            return (
                f"\n  its program listens on {where}, where no client can reach it; make it listen on "
                f"{node.address}, its node.address"
            )
        if not NO_CONNECTION.search(self.backend.clients.nodes[name]):
            return f"\n  see {self.logs}"
        ports = ", ".join(str(port) for port in sorted({port for _, port in endpoints}))
        return f"\n  its program listens on port {ports}; check that your client uses that port, and see {self.logs}"

    def silent_dependencies(self) -> list[str]:
        """The trusted programs whose nodes have stopped listening."""
        return [source for source in self._listened if not self._listens(source)]

    def _listens(self, source: str) -> bool:
        return bool(self.backend.listening(source.partition(".")[0]))

    def before_load(self) -> None:
        self._load_began_ns = time.time_ns()
        self._listened = list(filter(self._listens, trusted_programs(self.system, self.backend.cluster)))
        for node in self.backend.cluster.nodes:
            self._stray_data[node.name].before_load(self._files_outside_disk(node.name))

    def before_restart(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            self._stray_data[node].before_restart(self._files_outside_disk(node))

    def _files_outside_disk(self, name: str) -> dict[str, Path]:
        return self.backend.files_outside_disk(name) if isinstance(self.backend, HasDisks) else {}

    def disks(self) -> dict[str, Any]:
        """Node -> its write and sync counts, and the files that it changed elsewhere.

        ``writes_elsewhere`` lists data, and ``other_files`` the rest. If a node never wrote to its disk, all is data.
        """
        by_node: dict[str, Any] = {}
        trust = trust_in(self.system, self.backend.cluster)
        for node in self.backend.cluster.nodes:
            counts = self.backend.disk_counts(node.name)
            if counts is None:
                continue
            data, others = self._stray_data[node.name].at_end(self._files_outside_disk(node.name))
            is_read_again = bool(data)
            if not counts["writes"] and not trust:  # an application may keep all its data in its dependencies
                if node.role not in images_of(self.system):
                    others += written_elsewhere(self.backend.processes(node.name), node.folder)
                data += [file for file in others if not any(map(Path(file).match, log_files_of(self.system)))]
                others = []
            data = [file for file in dict.fromkeys(data) if Path(file).parent.name != assertions.FOLDER]
            if trust and trust[node.name].trusted:  # it gets no disk faults, so its files may be anywhere
                data, others = [], []
            by_node[node.name] = {
                "writes": counts["writes"],
                "syncs": counts["syncs"],
                "writes_elsewhere": data[:FILES_SHOWN],
            }
            if data and not is_read_again:
                by_node[node.name]["read_again"] = False
            if others:
                by_node[node.name]["other_files"] = others[:FILES_SHOWN]
            if expired := counts.get("holds_expired"):
                by_node[node.name]["holds_expired"] = expired
        return by_node

    def nodes_that_changed_files(self) -> list[str]:
        """The tested nodes without a simulated disk that have changed a file in their folders since they were ready."""
        trust = trust_in(self.system, self.backend.cluster)
        return [
            node.name
            for node in self.backend.cluster.nodes
            if self.backend.disk_counts(node.name) is None
            and not (trust and trust[node.name].trusted)
            and _has_changed(node.folder, self._load_began_ns)
        ]

    def nodes_with_truncated_logs(self) -> list[str]:
        """Return the nodes that printed more than a log can hold."""
        names = []
        for node in self.backend.cluster.nodes:
            logs = self.logs.glob(f"{node.name}.*.log")
            if any(log.stat().st_size > FIRST_BYTES for log in logs):
                names.append(node.name)
        return names


def _has_changed(folder: Path, since_ns: int) -> bool:
    for parent, _, names in os.walk(folder):
        for name in names:
            with suppress(OSError):  # the node is running
                if Path(parent, name).lstat().st_mtime_ns > since_ns:
                    return True
    return False


def _printable(line: str) -> str:
    return "".join(letter if letter.isprintable() else " " for letter in abridged(line, 500))
