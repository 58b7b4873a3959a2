"""The tracer's side of ``assembly/java_agent.s``, which gives a JVM classes with probes (``harness.programs.lines.java``).

Every probe calls the agent, which checks the probe's *flag*: a byte that the tracer sets and clears like a breakpoint.
The check is native code for two reasons. The JVM cannot see its outcome, so coverage and triggers change neither its
profiles nor the run. And a thread that is stalled in native code does not hold up the garbage collector.

The agent calls the tracer with a trap, and names one of ``REQUESTS`` in a register. A *library* is a jar or a directory
of classes. ``breakpoints.py`` treats its flags like the code of a binary (``code_mappings.py``).
"""

import os
import re
import struct
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count, takewhile
from pathlib import Path

from harness.programs.virtual.kernel.code_mappings import Image, Mapping, write_breakpoints
from harness.programs.virtual.kernel.tracee import Process, Thread
from harness.programs.virtual.kernel.x86_64 import ARGUMENTS, RESULT, STACK
from harness.programs.virtual.messages import CLOCK
from harness.programs.virtual.questions import ClassProbes, JavaClass
from harness.programs.virtual.runtimes.record import JVM, LINE_PROBES, Runtime, Runtimes, executable

CLASS_LOADS = 0x4A415601
"""The JVM is loading a class. The tracer answers with the size of a replacement, or 0."""
COPY_CLASS = 0x4A415602
"""The agent has allocated a buffer of that size, into which the tracer copies the replacement."""
PROBE_HIT = 0x4A415603
"""A thread has reached a probe whose flag is set."""
REQUESTS = (CLASS_LOADS, COPY_CLASS, PROBE_HIT)
PROBES_MAX = 1 << 24
ASSEMBLY_CONSTANTS = {
    "CLASS_LOADS": CLASS_LOADS,
    "COPY_CLASS": COPY_CLASS,
    "PROBE_HIT": PROBE_HIT,
    "PROBES_MAX": PROBES_MAX,
}
LIBRARY = Path(__file__).parents[1] / "assembly" / "java_agent.so"
_LIBRARY_BYTES = LIBRARY.read_bytes()
_INSTALLED = CLOCK.with_name("java_agent.so")
"""Every node sees this directory, also in an image."""
_OPTION = b"-agentpath:" + bytes(_INSTALLED)
_RELEASE_VERSION = re.compile(rb'^JAVA_VERSION="([ !#-~]{1,100})"', re.MULTILINE)
_RELEASE_BYTES_MAX = 1 << 16


@dataclass
class Jvm:
    """One process with the agent. Paths are as the tracer sees them."""

    runtime: Runtime
    jars: dict[str, None] = field(default_factory=dict)
    last_class_file: dict[Thread, str] = field(default_factory=dict)
    mappings: dict[str, Mapping] = field(default_factory=dict)
    """The flags of each library, by the key of its line table."""
    flags_used: int = 0
    replacements: dict[Thread, bytes] = field(default_factory=dict)
    """The class for which each thread is allocating a buffer."""


class JavaAgent:
    """``images`` is shared with ``Breakpoints``; the agent adds one for each library."""

    def __init__(self, images: dict[str, Image], runtimes: Runtimes) -> None:
        self.request_probes: Callable[[JavaClass], ClassProbes | None] = lambda loaded: None
        """Asks the harness about a class that the run has not loaded before."""
        self._images = images
        self._runtimes = runtimes
        self._jvms: dict[Process, Jvm] = {}
        self._known: dict[tuple[str, int], ClassProbes | None] = {}

    def executed(self, process: Process) -> None:
        """If the process has just executed ``java``, make it load the agent."""
        # Forget the JVMs that have exited, and the one that this exec replaces.
        self._jvms = {other: jvm for other, jvm in self._jvms.items() if other.threads and other is not process}
        if not is_java_launcher(process):
            return
        machine = process.machine
        runtime = self._runtimes.add(process.pid, Runtime(JVM, _java_version(process)))
        if not machine.is_node or process.program in machine.trust.trusted:
            return
        if not _INSTALLED.exists():
            _INSTALLED.write_bytes(_LIBRARY_BYTES)
            _INSTALLED.chmod(0o755)
        self._jvms[process] = Jvm(runtime)
        _insert_first_argument(process.threads[0], _OPTION)

    def opens(self, thread: Thread, path: bytes) -> None:
        """The thread is about to open a jar or a class file, which the tracer sees at ``path`` below /proc/TID."""
        jvm = self._jvms.get(thread.process)
        if jvm is None:
            return
        # Unlike `java -version`, this JVM has classes to run. The agent works if it reports one of them.
        jvm.runtime.patches.setdefault(LINE_PROBES, False)
        lasting_path = os.fsdecode(path).replace(f"/proc/{thread.tid}/", f"/proc/{thread.process.pid}/", 1)
        if path.endswith(b".class"):
            jvm.last_class_file[thread] = lasting_path
        elif Path(lasting_path).is_file():
            jvm.jars[lasting_path] = None

    def mappings(self, process: Process) -> list[Mapping]:
        jvm = self._jvms.get(process)
        return [] if jvm is None else list(jvm.mappings.values())

    def request_of(self, thread: Thread) -> int | None:
        """One of ``REQUESTS`` if the agent has caused the thread's trap. Its registers must be loaded."""
        request: int = thread.registers[RESULT]
        return request if request in REQUESTS and thread.process in self._jvms else None

    def replace_class(self, thread: Thread) -> None:
        """Answer ``CLASS_LOADS`` or ``COPY_CLASS``."""
        jvm = self._jvms[thread.process]
        jvm.runtime.patches[LINE_PROBES] = True
        if self.request_of(thread) == COPY_CLASS:
            thread.write(thread.registers[ARGUMENTS[0]], jvm.replacements.pop(thread))
            return
        replacement = self._with_probes(thread, jvm)
        if replacement:
            jvm.replacements[thread] = replacement
        thread.set_result(len(replacement))

    def _with_probes(self, thread: Thread, jvm: Jvm) -> bytes:
        """The replacement for the class that the thread is loading; empty if it stays as it is."""
        data_address, size, name_address, flags_address = (thread.registers[register] for register in ARGUMENTS[:4])
        if not name_address:
            return b""
        name = os.fsdecode(thread.read_path(name_address))
        crc32 = zlib.crc32(thread.read(data_address, size))
        class_file = jvm.last_class_file.pop(thread, "")
        if (name, crc32) not in self._known:
            self._known[name, crc32] = self.request_probes(JavaClass(name, size, crc32, tuple(jvm.jars), class_file))
        probes = self._known[name, crc32]
        if probes is None:
            return b""
        flags = jvm.mappings.get(probes.table) or self._allocate_flags(thread, jvm, probes, flags_address)
        if flags is None:
            return b""
        return probes.probed.link(base=flags.start - flags_address)

    def _allocate_flags(self, thread: Thread, jvm: Jvm, probes: ClassProbes, flags_address: int) -> Mapping | None:
        """Give the class's library the next part of the agent's array of flags. Returns None if the array is full."""
        if probes.table not in self._images:
            assert probes.offsets is not None
            self._images[probes.table] = Image(probes.offsets)
        image = self._images[probes.table]
        count = len(image.original)
        if jvm.flags_used + count > PROBES_MAX:
            return None
        start = flags_address + jvm.flags_used
        flags = Mapping(start, start + count, bias=start, image=image)
        jvm.flags_used += count
        jvm.mappings[probes.table] = flags
        write_breakpoints(thread.process, flags, image.wanted(thread.machine.number))
        return flags


def is_java_launcher(process: Process) -> bool:
    try:
        return Path(f"/proc/{process.pid}/exe").readlink().name == "java"
    except OSError:
        return False


def _java_version(process: Process) -> str:
    """The version in the file ``release`` of the launcher's JDK or JRE; empty if there is none."""
    launcher = Path(executable(process.pid))
    for home in launcher.parents[1:3]:  # bin/java, or jre/bin/java in Java 8
        release = Path(f"/proc/{process.pid}/root{home}/release")
        with suppress(OSError):
            if release.is_file() and not release.is_symlink():  # an image's link could lead to the host
                with release.open("rb") as file:
                    version = _RELEASE_VERSION.search(file.read(_RELEASE_BYTES_MAX))
                return version[1].decode() if version else ""
    return ""


def _insert_first_argument(thread: Thread, argument: bytes) -> None:
    """Rewrite the initial stack: argc, argv, the environment and the auxiliary vector.

    ``JAVA_TOOL_OPTIONS`` would be simpler, but the JVM then prints a notice, which breaks scripts that parse its
    version.
    """
    thread.load_registers()
    stack = thread.registers[STACK]
    words = _words(thread, stack + 8)  # after argc come two lists of pointers, each ended by a null
    arguments = list(takewhile(bool, words))
    environment = list(takewhile(bool, words))
    if len(arguments) < 2 or argument in map(thread.read_path, arguments):  # the launcher may execute itself again
        return
    text_address = stack - len(argument) - 1
    thread.write(text_address, argument + b"\0")
    arguments.insert(1, text_address)
    vectors = [len(arguments), *arguments, 0, *environment, 0]
    block = struct.pack(f"{len(vectors)}Q", *vectors) + thread.proc_file("auxv")
    new_stack = (text_address - len(block)) // 16 * 16  # the ABI's alignment
    thread.write(new_stack, block)
    thread.registers[STACK] = new_stack
    thread.store_registers()


def _words(thread: Thread, start: int) -> Iterator[int]:
    return (int.from_bytes(thread.read(address, 8), "little") for address in count(start, 8))
