"""A trial replay before a node starts, which refuses code that would change history. It writes nothing."""

import random
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, cast

import msgspec

from paxos_impl.errors import SetupError
from paxos_impl.library.attributes import restored_values
from paxos_impl.library.calls import CALL, has_calls
from paxos_impl.library.comparing import name_operations
from paxos_impl.library.identity import FILE_NAME
from paxos_impl.library.safety.code import Program
from paxos_impl.library.safety.conversion import lost_attributes, lost_fields
from paxos_impl.library.safety.faithful import Examiner
from paxos_impl.library.safety.fingerprints import Fingerprint, sum_attributes
from paxos_impl.library.safety.forked import Forked
from paxos_impl.library.safety.history import History, State, identify
from paxos_impl.library.safety.inputs import HASH_SEED
from paxos_impl.library.safety.learners import CheckingLearner, LibraryLearner
from paxos_impl.library.safety.rollout import describe_filling
from paxos_impl.library.safety.shapes import attributes_of
from paxos_impl.library.safety.unverified import Observation, execute_reordered, in_fork
from paxos_impl.library.safety.versions import UPGRADE
from paxos_impl.library.safety.watchdog import watching_commands
from paxos_impl.library.stores import HistoryDiffers, StateMachineError
from paxos_impl.messages import Value
from paxos_impl.parts import Parts
from paxos_impl.process.files import own_names
from paxos_impl.process.monitor import Monitor
from paxos_impl.runtime.config import Config
from paxos_impl.state.sessions import APPLIED, StateImage
from paxos_impl.state_machine import StateMachine, has_typed_state
from paxos_impl.storage.files import Files
from paxos_impl.storage.log import Checkpoint, Log, StorageFault

_STOP_CLEANLY = "Undo that, start the node once, and stop it cleanly"


class EffectUnknown(HistoryDiffers):
    """The directory cannot tell whether this code changes history. That is moot if a majority already runs it."""

    slot = 0
    """The last one with a call."""


class ReadOnlyFiles:
    """Implements ``Files`` for reading a log. The repairs that its recovery makes do not reach the directory."""

    def __init__(self, directory: Path) -> None:
        self._paths = {name: directory / name for name in own_names(directory)}

    def names(self) -> list[str]:
        return sorted(self._paths)

    def read(self, name: str) -> bytes:
        return self._paths[name].read_bytes()

    def remove(self, name: str) -> None:
        del self._paths[name]

    def _ignore(self, *arguments: object, **named: object) -> None:
        pass

    create = append = truncate = rename = sync = sync_directory = _ignore


def check_directory(
    parts: Parts,
    config: Config,
    directory: Path,
    others: Iterable[Path] = (),
    majority_runs_code: Callable[[], bool] = lambda: False,
) -> None:
    """Raises SetupError if the code must not continue this directory, or OSError.

    ``others`` are the directories that are checked along with it. A separate learner has no log, and reads theirs.
    """
    has_log = any(directory.glob("log-*")) or any(directory.glob("checkpoint-*"))
    if config.role not in ("replica", "learner") or not has_log:
        return
    files = ReadOnlyFiles(directory)
    siblings = [ReadOnlyFiles(other) for other in others if other.is_dir() and other != directory]
    identity = directory / FILE_NAME
    started_ns = identity.stat().st_mtime_ns if identity.exists() else 0

    def find_problem() -> bytes:
        try:
            try_replay(parts, config, files, siblings if config.role == "learner" else (), started_ns)
        except (HistoryDiffers, StateMachineError, OSError) as error:
            is_moot = isinstance(error, EffectUnknown) and (is_checked_elsewhere(error.slot) or majority_runs_code())
            return b"" if is_moot else str(error).encode(errors="backslashreplace")
        return b""

    def is_checked_elsewhere(slot: int) -> bool:
        return _last_slot_with_state(files) < slot <= max(map(_last_slot_with_state, siblings), default=0)

    def find_problem_watched() -> bytes:
        with watching_commands(Monitor(config.names[config.node]).trace):
            return find_problem()

    if cast("Program", parts.store).code.is_built_in:
        problem = find_problem()
    else:
        # The user's commands must not run in the caller's process.
        with closing(Forked(find_problem_watched)) as process:
            problem = process.wait()
    if problem:
        raise SetupError(f"cannot continue {directory}, which is unchanged: {problem.decode()}")


def _last_slot_with_state(files: Files) -> int:
    history = History(files)
    history.read()
    return history.last_slot_with_state()


def try_replay(
    parts: Parts, config: Config, files: Files, other_logs: Sequence[Files] = (), started_ns: int = 0
) -> None:
    """Raises HistoryDiffers or StateMachineError. ``started_ns`` is the time of day at which the node last started."""
    context = parts.make_context(config, files, random.random, lambda *_: None, 0)
    learner = cast("LibraryLearner", parts.make_learner(context))
    learner.read_history()
    if learner.code.is_built_in and learner.history.owner is not None:
        return
    try:
        checkpoint, records = context.log.recover()
    except StorageFault:
        return  # the node reports it when it starts
    commit, values = learner.chosen.recover_chosen(checkpoint, records)
    logs = [values]
    for other in other_logs:
        with suppress(StorageFault):
            _, votes = learner.chosen.recover_chosen(*Log(other).recover())
            logs.append(votes)
    values = max(logs, key=len)
    decreed_version = _check_decrees(learner, checkpoint.slot, values)
    history = learner.history
    if not (isinstance(learner, CheckingLearner) and (history.owner or history.results or history.states)):
        _check_class(learner, checkpoint, values)
        _check_version(learner, decreed_version, values)
        return
    with Observation() as observation:
        recorded = _compare_with_history(learner, checkpoint, commit, logs)
        _check_unverified(learner, recorded, values, observation, started_ns)


def _compare_with_history(
    learner: CheckingLearner, checkpoint: Checkpoint, commit: int, logs: list[dict[int, Value]]
) -> list[Value]:
    """Execute the commands up to the last recorded state. Returns the later values that were executed too."""
    history = learner.history
    image = history.read_parting(checkpoint.slot, learner.code.version) or checkpoint.state
    given = _load(learner, image) if image else {}
    first_slot = learner.applier.applied
    _include_forecast(learner)
    values = _recorded_values(learner, commit, logs)
    state_slot = max(
        (slot for slot in history.states if first_slot <= slot <= first_slot + len(values)), default=first_slot
    )
    before, after = values[: state_slot - first_slot], values[state_slot - first_slot :]
    state = history.states.get(state_slot)
    new_attributes = _sum_new_attributes(learner, state) if state else {}
    _execute(learner, before)
    if state:
        is_restored = bool(image) and not has_calls(before)
        has_restore = type(learner.machine.store.machine).restore is not StateMachine.restore
        may_convert = has_restore and state.version < learner.code.version
        if not may_convert or has_calls(before):
            learner.check_state(state)
        elif is_restored:
            _check_conversion(learner, state, image, given)
        given.clear()  # it is as large as the state
        if has_calls(before):
            _check_new_paths(learner, state, new_attributes)
        if state.is_faithful or is_restored:
            _check_own_snapshot(learner)
    after = _compare_state_sum(learner, after)
    if has_calls(values[: len(values) - len(after)]):
        _check_new_fields(learner)
    return after


def _compare_state_sum(learner: CheckingLearner, values: list[Value]) -> list[Value]:
    """Execute the values up to the last one with a quick checksum, if that shows their effect. Returns the others."""
    store = learner.machine.store
    entries = [learner.history.results.get(learner.applier.applied + count) for count in range(1, len(values) + 1)]
    sums = {count: entry.state_sum for count, entry in enumerate(entries, 1) if entry and entry.state_sum is not None}
    count = max(sums, default=0)

    def has_recorded_state() -> bool:
        _execute(learner, values[:count])
        return learner.state_sums.sum(store.machine) == sums[count]

    # A hand-written snapshot may hold the time, and another schema has other fields. Then only a match is evidence.
    is_decisive = has_typed_state(type(store.machine)) and store.transition is None
    if not count or not (is_decisive or in_fork(has_recorded_state, bool)):
        return values
    if not has_recorded_state() and is_decisive:
        raise learner.refusal(f"has another state after {name_operations(values[:count])}")
    return values[count:]


def _check_unverified(
    learner: CheckingLearner, recorded: list[Value], log: dict[int, Value], observation: Observation, started_ns: int
) -> None:
    """Execute the other recorded values, and the votes after them, which the leader may have acknowledged."""
    first_slot = learner.applier.applied + 1
    by_slot = {slot: value for slot, value in log.items() if slot >= first_slot} | dict(enumerate(recorded, first_slot))
    votes = [by_slot[slot] for slot in sorted(by_slot)[len(recorded) :]]
    if learner.program.may_change_history or not has_calls(by_slot.values()):
        _execute(learner, recorded)
        return
    before = learner.history.owner.inputs if learner.history.owner else {}
    has_same_seed = before.get(HASH_SEED) == learner.inputs.sums[HASH_SEED]

    def keeps_order(members: set[Any]) -> bool:
        """A set from a snapshot has lost the order in which it was built."""
        return not learner.snapshots.restored_bytes and (has_same_seed or set(map(type, members)) == {int})

    def execute_twin() -> Fingerprint:
        for value in (*recorded, *votes):
            learner.execute_silently(value)
        return learner.snapshots.examiner.fingerprint()

    twin = execute_reordered(execute_twin, keeps_order)
    with observation.watching_functions():
        _execute(learner, recorded)
    if has_calls(recorded):
        _check_new_fields(learner)
    with observation.watching_functions():
        for value in votes:
            learner.execute_silently(value)
    learner.inputs.add_new_modules()
    changes = list(observation.changes(before or learner.inputs.of_class_files(), learner.inputs.sums, started_ns))
    has_gap = max(by_slot) - first_slot >= len(by_slot)
    if (has_gap or not before) and learner.is_new_code():
        changes.append(learner.code.name)
    if changes:
        raise _effect_unknown(learner, by_slot, f"{changes[0]} has changed since. {_STOP_CLEANLY}")
    if path := twin and twin.differing_path(learner.snapshots.examiner.fingerprint()):
        cause = f"each execution may give {path} another value. Use no time, random numbers or order of a set"
        raise _effect_unknown(learner, by_slot, cause)


def _effect_unknown(learner: LibraryLearner, values: dict[int, Value], cause: str) -> EffectUnknown:
    error = EffectUnknown(
        f"the state after the last commands ({name_operations(values.values())}) was not saved, and {cause}. "
        f"{learner.code.how_to_overrule()}"
    )
    error.slot = max(slot for slot, value in values.items() if has_calls([value]))
    return error


def _execute(learner: CheckingLearner, values: list[Value]) -> None:
    for value in values:
        learner.execute_silently(value)
        if recorded := learner.history.results.get(learner.applier.applied):
            if recorded.checksum != learner.applier.outcomes:
                _check_new_fields(learner)  # a field names the cause more exactly
            learner.check_results(recorded, value)


def _check_new_fields(learner: CheckingLearner) -> None:
    """A node that has served with this code starts again, because the others may need it (``rollout.py``)."""
    transition = learner.machine.store.transition
    if transition and transition.added and learner.is_new_code():
        _refuse_filled(learner, learner.snapshots.examiner.examine().filled)


def _sum_new_attributes(learner: CheckingLearner, recorded: State) -> dict[str, int]:
    machine = learner.machine.store.machine
    new = {name: value for name, value in attributes_of(machine).items() if name not in recorded.fingerprint.attributes}
    return sum_attributes(new, machine)


def _check_new_paths(learner: CheckingLearner, recorded: State, expected: dict[str, int]) -> None:
    """Without a schema of the state, only the recorded paths say what is new.

    A new path must hold what it would after restoring the parting snapshot. Without one, only the attributes in
    ``expected`` are checked, which the replay must not have changed.
    """
    store = learner.machine.store
    if not learner.is_new_code() or (store.schema and has_typed_state(type(store.machine))):
        return
    now = learner.snapshots.examiner.examine().fingerprint
    if now is None or now.snapshot == recorded.fingerprint.snapshot or recorded.fingerprint.snapshot is None:
        return
    parting = learner.history.read_parting(recorded.slot - 1, learner.code.version + 1)
    if parting and (image := msgspec.msgpack.decode(parting, type=StateImage)).slot == recorded.slot:
        with suppress(StateMachineError):
            copy = learner.program()
            copy.load(image.data)
            if Examiner(copy, learner.program).checksum() == learner.snapshots.examiner.checksum():
                return
            expected = dict.fromkeys(now.attributes, 0) | sum_attributes(attributes_of(copy.machine), copy.machine)
    new = (now.without_classes().keys() & expected.keys()) - recorded.fingerprint.attributes.keys() - now.unsaved
    _refuse_filled(learner, [f"{learner.code.name}.{path}" for path in new if now.attributes[path] != expected[path]])


def _refuse_filled(learner: CheckingLearner, fields: Collection[str]) -> None:
    if fields:
        code = learner.code
        raise HistoryDiffers(f"{code.name} {describe_filling(fields, code, learner.machine.version)}")


def _load(learner: CheckingLearner, image: bytes) -> dict[str, Any]:
    """Returns what the class's ``restore`` has passed to ``super().restore``."""
    given: dict[str, Any] = {}
    learner.snapshots.restored_bytes = len(image)
    token = restored_values.set(given)
    try:
        learner.applier.load(image)
    finally:
        restored_values.reset(token)
    return given


def _check_conversion(learner: CheckingLearner, recorded: State, image: bytes, given: dict[str, Any]) -> None:
    machine = learner.machine.store.machine
    lost = lost_attributes(recorded.fingerprint, machine, learner.program().machine, given)
    lost |= lost_fields(msgspec.msgpack.decode(image, type=StateImage).data, machine, given)
    if lost:
        advice = "Pass old or new values to super().restore" if has_typed_state(type(machine)) else "Restore them too"
        raise HistoryDiffers(
            f"{learner.code.name}.restore has lost the stored values of {', '.join(sorted(lost))}. {advice}. "
            f"To discard them, start with --accept-replay {learner.code.digest}"
        )


def _check_own_snapshot(learner: CheckingLearner) -> None:
    """An upgrade cannot be undone, so the new code must save and restore what the old code could."""
    code, store = learner.code, learner.machine.store
    if code.version <= learner.machine.version and store.transition is None:
        return
    schema = store.schema
    store.use_schema(store.own_schema)
    store.machine.cluster_version = code.version
    if fault := learner.snapshots.examiner.examine().fault:
        raise HistoryDiffers(
            f"this code cannot restore its own snapshot: {fault}. Make restore read both the old state and the new "
            "one, and convert only the old. List an attribute that is not state in transient_attributes"
        )
    store.use_schema(schema)
    store.machine.cluster_version = learner.machine.version


def _check_version(learner: LibraryLearner, decreed_version: int, values: dict[int, Value]) -> None:
    """Without a history, only the version can show a change."""
    if learner.program.may_change_history or not (learner.machine.name or decreed_version):
        return
    unverified = {slot: value for slot, value in values.items() if slot > learner.applier.applied}
    if learner.code.version > max(learner.machine.version, decreed_version) and has_calls(unverified.values()):
        raise _effect_unknown(learner, unverified, f"{learner.code.name} has changed since. {_STOP_CLEANLY}")


def _check_decrees(learner: LibraryLearner, after_slot: int, values: dict[int, Value]) -> int:
    """Check the last upgrade that the node has voted for. Returns its version, or 0."""
    for slot in sorted(values, reverse=True):
        for command in values[slot]:
            if slot > after_slot and command.f != CALL and command.key == UPGRADE:
                name, version, _ = command.value
                _, schema = command.expected or (0, "")
                learner.code.check_continues(name, version)
                learner.machine.store.check_schema(schema)
                return int(version)
    return 0


def _include_forecast(learner: CheckingLearner) -> None:
    """A forecast counts unless one of its votes is known to have lost."""
    history = learner.history
    if history.forecast is None:
        return
    for entry in history.forecast.results:
        if history.results.setdefault(entry.slot, entry).commands != entry.commands:
            return
    if state := history.forecast.state:
        history.states.setdefault(state.slot, state)


def _recorded_values(learner: CheckingLearner, commit: int, logs: list[dict[int, Value]]) -> list[Value]:
    """The values after the snapshot, as far as the log or the history says which ones were executed."""
    values: list[Value] = []
    while True:
        slot = learner.applier.applied + len(values) + 1
        candidates = [log[slot] for log in logs if slot in log]
        if slot > commit:
            recorded = learner.history.results.get(slot)
            candidates = [value for value in candidates if recorded and identify(value) == recorded.commands]
        if not candidates:
            return values
        values.append(candidates[0])


def _check_class(learner: LibraryLearner, checkpoint: Checkpoint, values: dict[int, Value]) -> None:
    """Without a history, refuse a class that cannot restore the snapshot, or that fails at every command."""
    code = learner.code
    if checkpoint.state:
        entries = msgspec.msgpack.decode(checkpoint.state, type=StateImage).data
        is_of_built_in = not isinstance(entries.get("state"), bytes)
        if is_of_built_in != code.is_built_in:
            raise HistoryDiffers(f"its snapshot is not one of {code.name}. Start the node with the class that wrote it")
        learner.applier.load(checkpoint.state)
    elif not learner.program.may_change_history:
        failure = _failure_of_every_call(learner, values)
        if failure:
            raise HistoryDiffers(
                f"every stored command fails, so they seem to be for another class: {failure}. "
                f"Start the node with that class. If {code.name} is right, start with --accept-replay {code.digest}"
            )


def _failure_of_every_call(learner: LibraryLearner, values: dict[int, Value]) -> str:
    """The first call's error, or "" if a call succeeds or the log names its class."""
    failure = ""
    for slot, value in sorted(values.items()):
        for place, command in enumerate(value):
            outcome = learner.machine.execute(slot, place, command)
            if command.f == CALL and outcome.how == APPLIED:
                result, *error = outcome.result
                if result is not None or learner.machine.name:
                    return ""
                failure = failure or error[0]
    return failure
