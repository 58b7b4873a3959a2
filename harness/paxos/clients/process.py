"""A client process, which runs some of the plan's logical clients behind one address.

The harness sends commands as ``[name, serial number]``. The names are: ``start``; ``mark`` (count progress from here);
``read_back`` (the first process reads every key); ``stop`` (no further operation is due); ``finish`` (abandon operations in
flight, and exit). The first process also runs the operators (clients that request membership changes), whose commands
are ``["change_members", number, fault, [[add, remove], ...]]`` and ``["end_change", number, fault]``.

A process sends ``["progress", {...}]`` ten times a second,
and ``["operator", fault, outcome]`` after a command to an operator.
"""

import gc
import time
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec

from harness.paxos.backends.processes.agent_monitor import EXIT_RECORD
from harness.paxos.clients.open_loop import OpenLoop
from harness.paxos.clients.operator import Operators
from harness.paxos.system import make_client_config, make_parts
from harness.paxos.workload import MixedWorkload
from harness.record.rows import Operation, RowWriter
from nemesis.backend_interface import MemberChange
from nemesis.draws import stream
from nemesis.plan import Plan, Workload
from paxos_impl.ipc.frames import decode_control
from paxos_impl.ipc.seq_queue import SeqQueue
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, MembersReply
from paxos_impl.process.host import EXIT_STOPPED
from paxos_impl.process.mailbox import Mailbox, decode_frame, is_control
from paxos_impl.process.monitor import print_to_log

FRAMES_AT_ONCE = 64
REPORT_NS = 100_000_000


def share_of(workload: Workload, place: int, processes: int) -> Workload:
    """Return the part of the load for the client process with the index ``place``, out of ``processes``."""
    clients, left_over = divmod(workload.clients, processes)
    if place < left_over:
        clients += 1
    part = clients / workload.clients
    operations = max(1, round(workload.operations * part)) if workload.operations else 0  # 0: no limit
    return msgspec.structs.replace(workload, clients=clients, rate=workload.rate * part, operations=operations)


class ClientProcess:
    def __init__(self, plan: Plan, directory: Path, mailbox: Mailbox, processes: int) -> None:
        place = mailbox.address - FIRST_CLIENT_ADDRESS
        workload = share_of(plan.workload, place, processes)
        self.mailbox = mailbox
        self.writer = RowWriter(directory / "history" / f"client{place}.rows")
        self._notes_path = directory / "faults" / f"client{place}.rows"
        self.rows: list[Operation] = []
        self.counts = {"invoke": 0, "ok": 0, "fail": 0, "info": 0}
        draw = stream(f"{plan.seed}/client/{place}")
        intents = MixedWorkload(workload, stream(f"{plan.seed}/workload/{place}"), f"{place}-")
        self.loop = OpenLoop(
            mailbox.address, workload, intents, make_client_config(plan), draw, self._record, make_parts(plan).client
        )
        self.operators = Operators(plan)
        """Used only in the first process."""
        self.marked: list[int] = [0] * len(self.loop.clients)
        """Each client's number of successes at the last ``mark`` command."""
        self.last_command = 0
        self.finished = False
        self._report_ns = 0

    def run(self) -> int:
        try:
            while not self.finished:
                frames = self.mailbox.receive_all(FRAMES_AT_ONCE, self._timeout_ms())
                self._step(frames, time.monotonic_ns())
        except EOFError:
            pass
        self.loop.give_up(time.monotonic_ns())
        self.writer.write(self.rows)
        self._write_unstarted(time.monotonic_ns())
        return EXIT_STOPPED

    def _timeout_ms(self) -> float:
        now_ns = time.monotonic_ns()
        wait_ns = self._report_ns - now_ns
        for deadline_ns in (self.loop.deadline_ns(), self.operators.deadline_ns()):
            if deadline_ns is not None and deadline_ns - now_ns < wait_ns:
                wait_ns = deadline_ns - now_ns
        return max(0.0, wait_ns / 1e6)

    def _step(self, frames: list[bytes], now_ns: int) -> None:
        loop = self.loop
        for frame in frames:
            if is_control(frame):
                self._handle_command(decode_control(frame), now_ns)
                continue
            source, _, messages = decode_frame(frame)
            for message in messages:
                if isinstance(message, MembersReply):
                    self.operators.on_reply(source, message, now_ns)
                else:
                    loop.on_message(source, message, now_ns)
        deadline_ns = loop.deadline_ns()
        if deadline_ns is not None and deadline_ns <= now_ns:
            loop.on_time(now_ns)
        self._step_operators(now_ns)
        if self.rows:
            self.writer.write(self.rows)
            self.rows.clear()
        if loop.outbox:
            self.mailbox.send_all(loop.outbox)
            loop.outbox.clear()
        if now_ns >= self._report_ns:
            self._report_ns = now_ns + REPORT_NS
            self.mailbox.report("progress", self.progress())

    def _step_operators(self, now_ns: int) -> None:
        self.operators.on_time(now_ns)
        if self.operators.outbox:
            self.mailbox.send_all(self.operators.outbox)
            self.operators.outbox.clear()

    def progress(self) -> dict[str, Any]:
        """Return the clients' counters.

        They are the operation counts by type, ``shed``, ``in_flight``, ``clients``, ``progressed`` (clients with a
        success since the ``mark`` command), and ``order`` (the serial number of the last command).
        """
        return {
            "order": self.last_command,
            **self.counts,
            "shed": self.loop.shed,
            "in_flight": self.loop.in_flight,
            "clients": len(self.loop.clients),
            "progressed": sum(
                client.ok_count > before for client, before in zip(self.loop.clients, self.marked, strict=True)
            ),
        }

    def _handle_command(self, command: list[Any], now_ns: int) -> None:
        word, self.last_command, *rest = command
        if word == "change_members":
            fault, pairs = rest
            changes = [MemberChange(add, remove) for add, remove in pairs]
            self.mailbox.report("operator", fault, self.operators.begin(fault, changes, now_ns))
        elif word == "end_change":
            (fault,) = rest
            self.mailbox.report("operator", fault, self.operators.end(fault))
        elif word == "start":
            self.loop.start(now_ns)
        elif word == "mark":
            self.marked = [client.ok_count for client in self.loop.clients]
        elif word == "stop":
            self.loop.stop()
        elif word == "read_back" and self.mailbox.address == FIRST_CLIENT_ADDRESS:
            self.loop.read_back(now_ns)
        elif word == "finish":
            self.finished = True
        self._report_ns = now_ns

    def _write_unstarted(self, now_ns: int) -> None:
        if notes := self.loop.unstarted.notes(now_ns):
            with closing(RowWriter(self._notes_path)) as writer:
                writer.write(notes)

    def _record(self, operation: Operation) -> None:
        self.counts[operation.type] += 1
        self.rows.append(operation)


def run_client(plan: Plan, directory: Path, queue: SeqQueue, address: int, processes: int) -> int:
    gc.set_threshold(50_000, 20, 50)
    try:
        return ClientProcess(plan, directory, Mailbox(queue, address, 1), processes).run()
    except OSError as error:
        print_to_log(f"the history cannot be written: {error}; free some disk space in the store")
        return EXIT_RECORD
