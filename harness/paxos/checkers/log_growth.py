"""Finds Paxos logs that keep growing although snapshots allow their compaction. The ``liveness`` checker reports them.

A node's *floor* is the slot up to which it has compacted its log. A correct node's floor lags for several reasons, so
the limit is generous. Floors and applied slots are those just before the run's final power cut.
"""

from collections.abc import Iterator

from harness.checkers.case import Case
from harness.paxos.checkers.crashes import hit_by, without_memory
from harness.record.results import Violation
from nemesis.faults import Trait, kinds_with

SLOTS_IN_FLIGHT = 100
"""Slots that may be applied while a snapshot is written to disk."""
LARGE_STATE_BYTES = 1 << 18
"""A node whose state is larger than this postpones its next snapshot until its log is larger than the state."""


def uncompacted_logs(case: Case, left_broken: set[str]) -> Iterator[Violation]:
    """A violation for each node whose floor lags too far. The nodes that the heal ``left_broken`` are exempt."""
    limits = case.plan.limits
    if not limits.snapshot_every or not case.positions_before_cut:
        return
    disk_faults = kinds_with(Trait.FAILS_DISK_CALLS | Trait.DAMAGES_DATA, without=Trait.EMPTIES_DISK)
    had_disk_fault = hit_by(case, *disk_faults)  # that delays compaction by a snapshot
    exempt = had_disk_fault | left_broken | without_memory(case)
    # Allow for the slots that are kept for lagging learners, and for snapshots that are not durable yet.
    allowed_lag = 2 * (limits.keep_slots + 2 * limits.snapshot_every) + SLOTS_IN_FLIGHT
    for name, compactable in _compactable_slots(case, exempt).items():
        floor = case.compacted_before_cut.get(name, 0)
        if name in exempt or compactable - floor <= allowed_lag:
            continue
        if compactable - _snapshot_postponed_until(case, floor) > allowed_lag:
            sentence = (
                f"{name} still keeps all values above slot {floor}, though a snapshot every {limits.snapshot_every} "
                f"slots should have let it compact its log almost to slot {compactable}"
            )
            yield Violation("liveness/log-not-cut", sentence, case.ended_ns, floor, agents=(name,))


def _compactable_slots(case: Case, exempt: set[str]) -> dict[str, int]:
    """Node -> the slot up to which it could compact its log.

    A learner may compact what it has applied. An acceptor in a process of its own has no snapshots, and may compact
    what a majority of the learners has compacted.
    """
    roster = case.roster
    floors = [0 if name in exempt else case.compacted_before_cut.get(name, 0) for name in roster.learner_names]
    majority_floor = sorted(floors, reverse=True)[len(floors) // 2]
    compactable = dict(case.positions_before_cut)
    for voter in sorted(roster.voters):
        name = roster.names[voter]
        if name not in roster.learner_names:
            compactable[name] = majority_floor
    return compactable


def _snapshot_postponed_until(case: Case, floor: int) -> int:
    """The last slot until which a node with this floor may postpone its next snapshot; ``floor`` if it may not.

    With a large state, a node waits until its log is larger than its state, and then for its turn among the learners
    (``paxos_impl/learning/schedule.py``). Both sizes are estimated from the chosen commands.
    """
    limits = case.plan.limits
    snapshot_slot = floor + limits.keep_slots
    turns_slots = len(case.roster.learner_names) * limits.snapshot_every
    state_bytes = 0
    log_bytes = 0
    for slot, chosen in case.log.items():
        texts = (text for command in chosen.value for text in (command.key, command.value, command.expected))
        slot_bytes = sum(len(str(text)) for text in texts)
        if slot <= snapshot_slot:
            state_bytes += slot_bytes
            continue
        log_bytes += slot_bytes
        log_outgrew_state = log_bytes >= 2 * state_bytes  # doubled, because sessions hold copies of values
        if log_outgrew_state and state_bytes + log_bytes > LARGE_STATE_BYTES:
            return slot + turns_slots
    is_still_waiting = state_bytes + log_bytes > LARGE_STATE_BYTES
    return max(case.log) if is_still_waiting else floor
