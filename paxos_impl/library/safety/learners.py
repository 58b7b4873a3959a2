"""The library's learners, which record and check the history of their state (``history.py``).

Rules
* A node that answers clients records a slot's results **before the answers leave**, with a checksum of the state if the
  budget allows. Others record the results within a heartbeat.
* A slot that is executed again must give the recorded results, and the recorded state.
* Results and states on which the replicas disagreed are no history, so repaired code need not repeat them.
"""

from collections.abc import Callable
from contextlib import suppress

from paxos_impl.learning.tally import QuorumTest, Tally
from paxos_impl.library.attributes import attributes_of
from paxos_impl.library.comparing import ComparingLearner, ResultsDiffer, name_operations
from paxos_impl.library.safety.code import program_of
from paxos_impl.library.safety.fingerprints import Fingerprint
from paxos_impl.library.safety.history import ANY_VERSION, Forecast, History, Owner, Results, State, identify
from paxos_impl.library.safety.peer_states import PeerStates
from paxos_impl.library.safety.rollout import Rollout
from paxos_impl.library.safety.slices import SlicingApplier
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.library.safety.state_sums import StateSums
from paxos_impl.library.safety.versions import (
    COMPARE_STATES,
    EXAMINE,
    NEW_CHECKSUM,
    PLEASE_COMPARE_STATES,
    UPGRADE,
    VersionedState,
)
from paxos_impl.library.stores import HistoryDiffers, StateMachineError
from paxos_impl.messages import Reply, Value
from paxos_impl.runtime.context import Context
from paxos_impl.state.sessions import StateMachine
from paxos_impl.state_machine import has_typed_state
from paxos_impl.storage.log import AnyRecord, Checkpoint, StorageFault

OTHER_CODE_ADVICE = (
    "It runs other code: start it with the code of the others. To change behaviour, raise code_version, and keep the "
    "old behaviour while self.cluster_version is lower"
)
COMPARISON_TIMEOUTS = 10
"""How many election timeouts an outvoted node waits for a comparison of states."""


class LibraryLearner(ComparingLearner):
    """Checks only the class and its version, which is enough for the built-in store."""

    machine: VersionedState

    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.program = program_of(context)
        self.code = self.machine.code = self.program.code
        self.history = History(context.log.files)

    def read_history(self) -> None:
        """Raises HistoryDiffers."""
        history = self.history
        history.read()
        if history.owner is not None:
            self.code.check_continues(history.owner.name, history.owner.version)
        if self.program.may_change_history:
            history.forget_after(0)

    def recover(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        self.read_history()
        try:
            if self.program.may_change_history:
                self.history.discard_parting(self.code.version)
            self.history.rewrite(checkpoint.slot)
        except OSError as error:
            raise StorageFault(f"cannot write the history: {error}; free space or repair the disk") from error
        self.replay(checkpoint, records)

    def replay(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        super().recover(checkpoint, records)

    def on_comparison_due(self) -> None:
        self.record_owner()
        super().on_comparison_due()

    def record_owner(self) -> None:
        name = self.machine.name or self.code.name
        self.history.set_owner(Owner(name, self.machine.version, self.code.digest, self.input_sums()))

    def input_sums(self) -> dict[str, int]:
        return {}

    def snapshot_fault(self) -> str:
        return ""

    def problems(self) -> list[str]:
        """What an operator should know about this node."""
        return [f"got other results than {self.name_of(peer)} {where}" for peer, where in self.differences.items()]

    def is_confirmed(self, slot: int) -> bool:
        """Whether this node, which has copied the log up to this slot, has built the same state as the members."""
        return True

    def finish_slot(self) -> None:
        """Call this before reading the whole state, which is only valid between two slots."""


class CheckingLearner(LibraryLearner):
    """The learner for a user's class."""

    applier: SlicingApplier
    snapshots: CheckedSnapshots

    def __init__(self, context: Context, machine: StateMachine, make_tally: Callable[[QuorumTest], Tally]) -> None:
        super().__init__(context, machine, make_tally)
        self.snapshots.on_fingerprint = self.record_state
        self.peers = PeerStates(context, self.learners, self.on_other_state)
        self.rollout = Rollout(context, self.machine, self.snapshots, self.peers)
        self.snapshots.may_replace_log = self.rollout.may_replace_log
        self.inputs = self.snapshots.examiner.inputs
        self.state_sums = StateSums()
        self._has_recorded_owner = False
        self._upgrade_slot = 0
        self.handlers[Reply] = self.on_state_report
        self._reads: set[str] = set()
        self._expected_state: State | None = None
        self._recovered_slot: int | None = None
        self._newly_recorded: set[int] = set()
        """The replayed slots whose state no earlier incarnation had recorded."""
        self._may_compare_states = False
        self._outvoted_ns: int | None = None
        self.on_timer("other_state", self.stop_if_state_is_outvoted)
        self.on_timer("apply", self.on_pause_over)
        self.on_timer("examine", self.examine_when_rested)

    def snapshot_fault(self) -> str:
        return self.snapshots.fault

    def input_sums(self) -> dict[str, int]:
        return self.inputs.sums

    def problems(self) -> list[str]:
        found = super().problems()
        if self.snapshots.fault and not self.snapshots.filled:
            found.append(f"keeps its log, because a snapshot would lose data: {self.snapshots.fault}")
        found += map(self.describe_other_state, self.peers.differing_members())
        return found + self.rollout.problems()

    def is_confirmed(self, slot: int) -> bool:
        return self.peers.is_confirmed(slot)

    # -- applying -----------------------------------------------------------------------------------------------------

    def apply_ready(self) -> None:
        decided = self.chosen.decided
        while (slot := self.applier.applied + 1) in decided:
            if not self.apply_some(slot, may_pause=not self.chosen.recovering):
                self.set_timer("apply", 0)
                return

    def on_pause_over(self) -> None:
        self.applier.begin_slice()
        self.apply_ready()

    def finish_slot(self) -> None:
        if self.applier.unfinished:
            self.apply_some(self.applier.applied + 1, may_pause=False)

    def apply_some(self, slot: int, may_pause: bool) -> bool:
        """Returns whether the slot is finished."""
        value = self.chosen.decided[slot]
        answers_clients = self.context.local.answers_clients()
        is_finished = self.applier.execute_some(slot, value, answers_clients, may_pause)
        if (self.inputs.add_new_modules() or not self._has_recorded_owner) and not self.chosen.recovering:
            self._has_recorded_owner = True
            self.record_owner()
        if not is_finished:
            return False
        has_decrees = bool(self.machine.decrees)
        if has_decrees:
            needs_snapshot = self.machine.decrees != {EXAMINE}
            self.note_upgrade(slot)
            self.take_decrees()
        history = self.history
        if slot in history.results and self.is_replayed(slot, value):
            self.check_results(history.results[slot], value)
            if self._expected_state is not None and self._expected_state.slot == slot:
                self.check_state(self._expected_state)
        else:
            self.record_results(slot, value, answers_clients)
        self.on_applied(slot)
        if has_decrees:
            self.record_owner()
            if needs_snapshot:
                self.snapshots.take_snapshot_now()  # so that later code need not execute the commands before it
            else:
                self.snapshots.examine_now()
        if not self.chosen.recovering and self.snapshots.is_due_after(slot):
            self.examine()
        return True

    def is_replayed(self, slot: int, value: Value) -> bool:
        """Whether the slot's recorded results are those of this value. A backup's history may go further than its log."""
        if self.history.results[slot].commands == identify(value):
            return True
        self.forget_history_after(slot - 1)
        return False

    def execute_silently(self, value: Value) -> None:
        """Execute a value as the next slot, in a learner that will never serve again."""
        self.applier.execute_some(self.applier.applied + 1, value, answers_clients=False, may_pause=False)
        self.take_decrees()

    def note_upgrade(self, slot: int) -> None:
        if UPGRADE not in self.machine.decrees:
            return
        self._upgrade_slot = slot
        if self.machine.added_fields:
            self.trace("fields_added", None, slot, None, " and ".join(self.machine.added_fields))

    def take_decrees(self) -> None:
        if NEW_CHECKSUM in self.machine.decrees:
            self.applier.outcomes = 0
            self.forget_differences()
        if COMPARE_STATES in self.machine.decrees:
            self.applier.outcomes = self.snapshots.examiner.checksum() & 0xFFFF_FFFF
            self.forget_differences()
            self._may_compare_states = False
        self.machine.decrees.clear()

    def restore(self, data: bytes) -> None:
        super().restore(data)
        self.snapshots.restored_bytes = self.state_sums.size_bytes = len(data)
        self.rollout.checked_slot = self.applier.applied

    # -- recording ----------------------------------------------------------------------------------------------------

    def record_results(self, slot: int, value: Value, answers_clients: bool) -> None:
        state_sum = None
        store = self.machine.store
        if answers_clients and not self.snapshots.fault and store.transition is None:  # old code lacks the new fields
            state_sum = self.state_sums.sum_if_rested(store.machine, self.context.now_ns)
        entry = self.history.results[slot] = Results(slot, identify(value), self.applier.outcomes, state_sum)
        self.history.unwritten.append(entry)
        if answers_clients:
            self.history.flush()

    def examine(self) -> None:
        if self.snapshots.examined_slot < self.applier.applied:
            self.record_owner()
            self.snapshots.examine()

    def note_read(self, operation: str) -> None:
        """A read takes no slot, so the same one is examined again."""
        self._reads.add(operation)
        self.snapshots.examined_slot = 0
        if "examine" not in self.context.timers:
            self.set_timer("examine", self.config.heartbeat_ns)

    def examine_when_rested(self) -> None:
        """The last commands before a pause are examined too, as soon as the budget allows."""
        if not self.applier.unfinished and self.context.now_ns >= self.snapshots.rested_ns:
            self.examine()
        if self.snapshots.examined_slot < self.applier.applied:
            self.set_timer("examine", max(self.config.heartbeat_ns, self.snapshots.rested_ns - self.context.now_ns))

    def record_state(self, slot: int, fingerprint: Fingerprint) -> None:
        self.state_sums.size_bytes = self.snapshots.size_bytes
        if self._reads and (earlier := self.peers.own.get(slot)):
            path = earlier.differing_path(fingerprint)
            if path is None or earlier.snapshot is None:
                return
            raise ResultsDiffer(
                f"{self.name_of(self.node)} has another value in {self.code.name}.{path} after the read_only methods "
                f"{', '.join(sorted(self._reads))}. Remove the change or the mark, and start the node again"
            )
        if self._recovered_slot in (None, slot) and slot not in self.history.states:
            self._newly_recorded.add(slot)
        self.history.add_state(State(slot, self.code.version, fingerprint, not self.snapshots.fault))
        self.peers.add_own(slot, fingerprint)
        self.rollout.on_examined()

    def on_comparison_due(self) -> None:
        self.history.flush()
        self.examine_when_rested()
        super().on_comparison_due()

    def on_checkpoint_durable(self, slot: int) -> None:
        super().on_checkpoint_durable(slot)
        self.history.compact(slot)

    def on_exit(self, is_clean: bool) -> None:
        self.snapshots.cancel()
        if not is_clean or self._recovered_slot is None:
            return
        self._record_clean_stop()
        with suppress(OSError):
            self.history.sync()

    def _record_clean_stop(self) -> None:
        if self.is_outvoted() or self.is_state_outvoted():
            self.forget_disputed()
            return
        self.history.flush()
        if self.applier.is_changing or not self.applier.applied:
            return
        with suppress(OSError, StateMachineError, HistoryDiffers, ResultsDiffer):
            self.finish_slot()
            self.snapshots.cancel()
            self.record_owner()
            self.write_parting_snapshot()
            self.write_forecast()

    def write_parting_snapshot(self) -> None:
        slot = self.applier.applied
        self.snapshots.note_findings(slot, self.snapshots.examiner.examine())
        if self.snapshots.fault:
            return
        if self.snapshots.durable_slot < self._upgrade_slot:  # it stands in for the upgrade's snapshot
            self.history.write_parting(slot, ANY_VERSION, self.applier.snapshot_content())
        elif self.snapshots.durable_slot >= self.snapshots.installed_slot:  # otherwise the earlier one is needed
            self.history.write_parting(slot, self.code.version, self.applier.snapshot_content())

    def write_forecast(self) -> None:
        results = []
        values = {slot: value for slot, (_, value) in self.chosen.votes.items()} | self.chosen.decided
        while (slot := self.applier.applied + 1) in values:
            value = values[slot]
            self.execute_silently(value)
            results.append(Results(slot, identify(value), self.applier.outcomes))
        if results:
            state = None
            findings = self.snapshots.examiner.examine()
            if findings.fingerprint:
                state = State(self.applier.applied, self.code.version, findings.fingerprint, not findings.fault)
            self.history.unwritten.append(Forecast(results, state))
        self.history.flush()

    # -- replaying ----------------------------------------------------------------------------------------------------

    def replay(self, checkpoint: Checkpoint, records: list[AnyRecord]) -> None:
        history = self.history
        if history.states:
            latest = history.states[max(history.states)]
            self._expected_state = latest if latest.version == self.code.version else None
        self.rollout.is_new_code = self.is_new_code()
        parting = history.read_parting(checkpoint.slot, self.code.version)
        if parting is None:
            super().replay(checkpoint, records)
        else:
            self.install(parting)
            self.replay_log(checkpoint, records)
        self._recovered_slot = self.applier.applied
        if self.rollout.is_new_code and not self.program.may_change_history:
            self.rollout.checked_slot = self.applier.applied  # by the trial replay
        self._may_compare_states = self.applier.applied > 0
        self.set_timer("states", 0)

    def is_new_code(self) -> bool:
        owner = self.history.owner
        if owner is None:
            return False
        return owner.digest != self.code.digest if owner.inputs else not self.code.has_files(owner.digest)

    def check_results(self, recorded: Results, value: Value) -> None:
        if recorded.checksum != self.applier.outcomes:
            raise self.refusal(f"gives other results for {name_operations([value])} in slot {recorded.slot}")

    def check_state(self, recorded: State) -> None:
        examiner = self.snapshots.examiner
        path = self.changed_path(recorded.fingerprint, examiner.fingerprint())
        if path is not None and (examined := examiner.examine().fingerprint):  # this also knows what is not state
            path = self.changed_path(recorded.fingerprint, examined)
        if path is not None:
            raise self.refusal(f"has another value in {path} after slot {recorded.slot}")

    def changed_path(self, recorded: Fingerprint, now: Fingerprint) -> str | None:
        """Equal snapshots mean the same only if a schema says so."""
        store = self.machine.store
        is_vouched_for = store.schema and (store.transition is None or store.transition.keeps_layout)
        if is_vouched_for or not has_typed_state(type(store.machine)):
            return recorded.changed_path(now)
        return recorded.changed_path(now) or recorded.reinterpreted_path(
            now, attributes_of(type(store.machine)).annotations
        )

    def lacks_faithful_snapshot(self) -> bool:
        """Releases without a schema did not record that."""
        states = self.history.states
        return bool(states and self.machine.store.schema) and not states[max(states)].is_faithful

    def refusal(self, what: str) -> HistoryDiffers:
        if self.history.owner is not None and not self.is_new_code():
            advice = (
                "Its source is unchanged, so a command depends on a constant, package, file or environment variable "
                "that has changed: undo that, and stop the node cleanly before an upgrade. Otherwise it depends on "
                "the time, random numbers or the order of a set, or a read_only method changes the state"
            )
        elif self.lacks_faithful_snapshot():
            advice = (
                "The earlier code could not make a faithful snapshot, so this code must execute the old commands. "
                "First run a release that only corrects restore, until status reports no problem, and stop it cleanly"
            )
        else:
            advice = (
                "Its source has changed. To upgrade, start the earlier code, stop it cleanly while it is idle, "
                "and give the new code a higher code_version. If a type has changed, also convert the state in restore"
            )
        return HistoryDiffers(
            f"{self.code.name} {what} than when the commands were acknowledged. {advice}. {self.code.how_to_overrule()}"
        )

    # -- disagreeing --------------------------------------------------------------------------------------------------

    def on_outvoted(self) -> bool:
        """A difference from before this start may come from code that has been repaired. Then only the states matter."""
        if self._outvoted_ns is None:
            self._outvoted_ns = self.context.now_ns
        has_time = self.context.now_ns - self._outvoted_ns < COMPARISON_TIMEOUTS * self.config.election_timeout_ns
        is_inherited = self._may_compare_states and not self.agreed_slot.keys() & self.differences.keys()
        if is_inherited and has_time:
            for proposer in self.learners() if self.config.collapsed else self.config.proposers:
                self.send(proposer, PLEASE_COMPARE_STATES)
            return False
        self.forget_disputed()
        return True

    def describe_differences(self) -> str:
        if self.machine.store.transition:
            self.snapshots.filled = self.snapshots.examiner.examine().filled
        if filling := self.rollout.filling():
            return f"{self.name_of(self.node)} got other results than its peers, and {filling}"
        advice = f". {OTHER_CODE_ADVICE}" if self.peers.has_other_code() else ""
        return super().describe_differences() + advice

    def on_state_report(self, source: int, message: Reply) -> None:
        self.peers.on_report(source, message)
        self.snapshots.set_upgrading(self.peers.has_other_code())
        self.snapshots.adopt_held()
        if self.rollout.must_stop():
            self.forget_disputed()
            raise ResultsDiffer(f"{self.name_of(self.node)} {self.rollout.filling()}")
        if self.peers.differences:
            self.check_state_soon()

    def on_other_state(self, peer: int) -> None:
        self.trace("states_differ", None, 0, None, self.describe_other_state(peer))
        self.check_state_soon()

    def check_state_soon(self) -> None:
        """The delay lets this node's reports reach its peers before it stops."""
        if "other_state" not in self.context.timers:
            self.set_timer("other_state", 2 * self.config.heartbeat_ns)

    def describe_other_state(self, peer: int) -> str:
        slot, path = self.peers.differences[peer]
        first_slot = min(slot, self.peers.agreed_slot.get(peer, 0) + 1)
        slots = self.describe_slots(first_slot, slot)
        return f"has another value in {self.code.name}.{path} than {self.name_of(peer)}, which arose {slots}"

    def is_state_outvoted(self) -> bool:
        """An upgrade that can still be undone never stops a whole cluster."""
        if self.machine.store.transition is None:
            return self.peers.cannot_be_in_majority()
        return self.peers.has_majority_against()

    def stop_if_state_is_outvoted(self) -> None:
        if not self.is_state_outvoted() or self.is_outvoted():  # differing results name the cause more exactly
            return
        self.forget_disputed()
        if self.peers.has_other_code():
            advice = OTHER_CODE_ADVICE
        else:
            advice = (
                "Make sure that no command uses the time, random numbers or the order of a set, and that no "
                "read_only method changes the state, and start it again"
            )
        raise ResultsDiffer(
            f"{self.name_of(self.node)} {self.describe_other_state(self.peers.differing_members()[0])}. {advice}. "
            "If it stops again, empty its directory and let it rejoin; if all nodes do, restore a backup of one of them"
        )

    def forget_disputed(self) -> None:
        agreed_slots = [self.agreed_slot.get(peer, 0) for peer in self.differences]
        agreed_slots += [self.peers.agreed_slot.get(peer, 0) for peer in self.peers.differences]
        agreed_slot = min(agreed_slots, default=0)
        last_slot = max(agreed_slot, self._recovered_slot or 0)
        for slot in self._newly_recorded:
            if slot > agreed_slot:
                self.history.states.pop(slot, None)
        self.forget_history_after(last_slot)

    def forget_history_after(self, slot: int) -> None:
        self.history.forget_after(slot)
        with suppress(OSError):
            self.history.rewrite()
