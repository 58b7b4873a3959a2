"""CheckedSnapshots: a snapshot replaces the log only if it is faithful (``faithful.py``).

Rules
* Every snapshot is examined whole. If it is not faithful, the node keeps its log and goes on serving.
* The state is also examined **between snapshots**, so that a mistake shows at once. These examinations have a budget.
* Replicas prefer the same **round slots** for them, so that they can compare their states (``peer_states.py``).
* An examination that may be **slow** runs in a forked process, so that the node keeps answering. It finds the same.
  That process needs memory for several copies of the state.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import msgspec

from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.library.safety.code import program_of
from paxos_impl.library.safety.faithful import Examiner, Findings
from paxos_impl.library.safety.fingerprints import Fingerprint
from paxos_impl.library.safety.forked import Forked
from paxos_impl.library.stores import StateMachineError
from paxos_impl.runtime.context import Context

NS_PER_BYTE = 40
"""What a byte that has arrived since the last examination may add to the next."""
QUICK_NS = 20_000_000
REST_FACTOR = 300
"""An examination uses up the budget of this many times its duration."""
UPGRADE_REST_FACTOR = 30
"""The same while members run different code, when states are most likely to differ."""
BURST_NS = 20_000_000 * REST_FACTOR
"""Unused budget is saved, for up to 20 ms of examinations."""
PATIENCE_NS = 3600 * 10**9
"""A forked examination that takes longer waits for a lock of a thread that was not forked."""


@dataclass
class _Running:
    process: Forked
    slot: int
    began_ns: int
    image: bytes | None
    """The snapshot that waits for the findings."""
    is_awaited: bool


class CheckedSnapshots(Snapshots):
    def __init__(self, context: Context, *parts: Any) -> None:
        super().__init__(context, *parts)
        store: Any = self.applier.machine.store
        self.examiner = Examiner(store, program_of(context))
        self.on_fingerprint: Callable[[int, Fingerprint], None] = lambda slot, fingerprint: None
        self.fault = ""
        """Why a snapshot would lose data, according to the latest examination."""
        self.filled: tuple[str, ...] = ()
        """The new fields that are to blame for it (``rollout.py``)."""
        self.may_replace_log: Callable[[int], bool] = lambda slot: True
        self._held: list[tuple[int, bytes]] = []
        """The oldest and the newest faithful snapshot that may not yet, with their slots."""
        self.examined_slot = 0
        self.rested_ns = -BURST_NS
        """When the budget allows the next examination."""
        self.is_quick = True
        """Whether the last examination was."""
        self.restored_bytes = 0
        """The size of a snapshot that was loaded since the last examination."""
        self.size_bytes = 0
        self._rest_factor = REST_FACTOR
        self._cost_ns = 0
        self._passed_ns: dict[int, int] = {}
        """A power of two -> when the last odd multiple of it was applied."""
        self._logged_when_examined = 0
        self._running: _Running | None = None
        self._reported_ns: int | None = None
        self.on_timer("examination", self._poll)

    def take_snapshot(self) -> None:
        self.logged_before = self.logged_bytes()
        if self.fault and not self.is_quick and self.context.now_ns < self.rested_ns:
            return
        self.take_snapshot_now()

    def take_snapshot_now(self) -> None:
        self.logged_before = self.logged_bytes()
        self.cancel()
        try:
            image = self.applier.snapshot_content()
        except StateMachineError:
            image = None  # the examination says why
        self.examine(image)

    def examine_now(self) -> None:
        """Unlike a snapshot, this does not block the node. No regular snapshot interrupts it."""
        self.cancel()
        self.examine()
        if self._running is not None:
            self._running.is_awaited = True

    def is_encoding(self) -> bool:
        return self._running is not None and self._running.is_awaited

    def digest_if_small(self) -> None:
        """Only the harness reads this digest, and computing it would call the user's ``snapshot``."""

    def is_due_after(self, slot: int) -> bool:
        """Call this once for each slot.

        A slot is due if equally round ones are rare enough for the budget. The roundest are thus due on every replica,
        however their speeds differ. What is left of the budget goes to any slot.
        """
        now_ns = self.context.now_ns
        roundness = slot & -slot
        previous_ns = self._passed_ns.get(roundness)
        self._passed_ns[roundness] = now_ns
        if now_ns >= self.rested_ns:
            return True
        rest_ns = self._cost_ns * self._rest_factor
        is_rare = previous_ns is None or now_ns - previous_ns >= 4 * rest_ns
        return is_rare and self.rested_ns - now_ns <= 3 * rest_ns

    def set_upgrading(self, is_upgrading: bool) -> None:
        factor = UPGRADE_REST_FACTOR if is_upgrading else REST_FACTOR
        if factor < self._rest_factor:
            self.rested_ns = min(self.rested_ns, self.context.now_ns)
            self.set_timer("examine", 0)
        self._rest_factor = factor

    def examine(self, image: bytes | None = None) -> None:
        """Examine the current state, and adopt ``image`` as its snapshot if it is faithful."""
        if self._running is not None:
            return
        slot = self.examined_slot = self.applier.applied
        logged_bytes = self.logged_bytes() - self._logged_when_examined
        new_bytes = len(image) - self.size_bytes if image else logged_bytes + self.restored_bytes
        self._logged_when_examined = self.logged_bytes()
        self.restored_bytes = 0
        if self.is_quick and new_bytes * NS_PER_BYTE <= QUICK_NS and not self.examiner.variables.changed():
            self._conclude(slot, image, *self._timed_examination())
            return
        try:
            process = Forked(lambda: msgspec.msgpack.encode(self._timed_examination()))
        except OSError as error:
            self._give_up(slot, str(error))
            return
        self._running = _Running(process, slot, self.context.now_ns, image, is_awaited=image is not None)
        self.set_timer("examination", self.config.heartbeat_ns)

    def cancel(self) -> None:
        running, self._running = self._running, None
        if running is not None:
            running.process.close()

    def _timed_examination(self) -> tuple[Findings, int]:
        began_ns = time.thread_time_ns()
        findings = self.examiner.examine()
        return findings, time.thread_time_ns() - began_ns

    def _poll(self) -> None:
        running = self._running
        if running is None:
            return
        try:
            answer = running.process.poll()
        except OSError as error:
            self._give_up(running.slot, str(error))
            return
        if answer is not None:
            self.cancel()
            findings, took_ns = msgspec.msgpack.decode(answer, type=tuple[Findings, int])
            self._conclude(running.slot, running.image, findings, took_ns)
            self._charge(QUICK_NS)  # for the fork
            self._cost_ns += QUICK_NS
        elif self.context.now_ns - running.began_ns > PATIENCE_NS:
            self._give_up(running.slot, "the checking process hangs")
        else:
            self.set_timer("examination", self.config.heartbeat_ns)

    def _give_up(self, slot: int, reason: str) -> None:
        self.cancel()
        self.rested_ns = self.context.now_ns + 10 * BURST_NS
        self.trace("checkpoint_failed", None, slot, None, f"it could not be checked: {reason}")

    def _charge(self, took_ns: int) -> None:
        self.rested_ns = max(self.rested_ns, self.context.now_ns - BURST_NS) + took_ns * self._rest_factor

    def _conclude(self, slot: int, image: bytes | None, findings: Findings, took_ns: int) -> None:
        self._cost_ns = took_ns
        if image is None or findings.fault:
            self._charge(took_ns)
        self.size_bytes = findings.size_bytes or self.size_bytes
        self.is_quick = took_ns <= QUICK_NS
        is_image_examined = findings.keeps_tuples == self.examiner.store.keeps_tuples
        self.note_findings(slot, findings)
        if image is not None and is_image_examined and not findings.fault:
            self._held[1:] = [(slot, image)]
        self.adopt_held()

    def adopt_held(self) -> None:
        held, self._held = self._held, []
        for slot, image in held:
            if slot < self.slot:
                continue
            if slot == self.extra_slot or self.may_replace_log(slot):
                self.adopt(slot, image, None)
            else:
                self._held.append((slot, image))

    def note_findings(self, slot: int, findings: Findings) -> None:
        self.fault = findings.fault
        self.filled = findings.filled
        self.examiner.store.keeps_tuples = findings.keeps_tuples
        is_repeat = self._reported_ns is not None and self.context.now_ns - self._reported_ns < PATIENCE_NS
        if findings.fault and not findings.filled and not is_repeat:
            self._reported_ns = self.context.now_ns
            self.trace("snapshot_unfaithful", None, slot, None, findings.fault)
        if findings.fingerprint is not None:
            self.on_fingerprint(slot, findings.fingerprint)
