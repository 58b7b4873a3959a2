"""Rollout: keeps the way back open while new code reaches the members one by one.

Each node begins to execute commands with the new code at another slot. So a field that commands *fill* before the
cluster has adopted that code gets another value on each node.

Rules
* Snapshots leave out new fields (``transition.py``). A node that has filled one therefore **keeps its log**.
* It **stops** only if all other members are running with the earlier code. Otherwise it reports the field, and serves.
* If a member has executed commands with the new code, the cluster adopts it only once **all states are equal**.
* While members may run different code, a snapshot replaces the log only once a **majority has had its state**.
"""

from collections.abc import Collection

from paxos_impl.library.attributes import attributes_of
from paxos_impl.library.calls import has_calls
from paxos_impl.library.safety.code import Code, program_of
from paxos_impl.library.safety.fingerprints import attribute_of
from paxos_impl.library.safety.peer_states import PeerStates
from paxos_impl.library.safety.snapshots import CheckedSnapshots
from paxos_impl.library.safety.versions import VersionedState
from paxos_impl.runtime.component import Component
from paxos_impl.runtime.context import Context
from paxos_impl.state_machine import has_typed_commands, has_typed_state


def describe_filling(fields: Collection[str], code: Code, cluster_version: int) -> str:
    version = max(code.version, cluster_version + 1)
    return (
        f"fills the new {' and '.join(sorted(fields))} from only a part of the history. Start the earlier code. Then "
        f"set code_version = {version}, and either fill it only if self.cluster_version >= {version}, or upgrade with "
        "a clean stop of the idle cluster. If restore derives it, commands must instead always keep it up to date"
    )


class Rollout(Component):
    def __init__(self, context: Context, state: VersionedState, snapshots: CheckedSnapshots, peers: PeerStates) -> None:
        super().__init__(context)
        self._state = state
        self._snapshots = snapshots
        self._peers = peers
        self._program = program_of(context)
        self.is_new_code = False
        """Other code ran last in this directory."""
        self.checked_slot = 0
        """No command up to this slot has filled a new field."""
        self._asked_ns: int | None = None

    def has_executed_calls(self) -> bool:
        """Whether code that the cluster has not adopted may have built another state here than on its peers."""
        store = self._state.store
        kind = type(store.machine)
        if store.transition is None or not (has_typed_state(kind) or has_typed_commands(kind)):
            return False
        decided = self._snapshots.chosen.decided
        slots = range(self.checked_slot + 1, self._snapshots.applier.applied + 1)
        return any(slot not in decided or has_calls([decided[slot]]) for slot in slots)

    def filling(self) -> str:
        """Names the fields that commands have filled too early, and the remedy. Empty if there are none."""
        if not self._snapshots.filled or not self.has_executed_calls():
            return ""
        return describe_filling(self._snapshots.filled, self._program.code, self._state.version)

    def problems(self) -> list[str]:
        if filling := self.filling():
            return [f"keeps its log until all members have this code and one state. In a rolling upgrade, it {filling}"]
        if self._state.store.transition and not self._peers.has_other_code() and (paths := self._differing_paths()):
            return [f"holds back the upgrade, because the members have different values in {min(paths)}"]
        return []

    def on_examined(self) -> None:
        if not self.filling():
            return
        if self._asked_ns is None:
            self.trace("fields_filled", None, 0, None, self.problems()[0])
        self._asked_ns = self.context.now_ns
        self._peers.ask_all()

    def must_stop(self) -> bool:
        if self._asked_ns is None or self._program.may_change_history:
            return False
        since_ns = max(self._asked_ns, self.context.now_ns - self.config.election_timeout_ns)
        return self._peers.all_run_other_code(since_ns) and bool(self.filling())

    def have_equal_states(self, since_slot: int) -> bool:
        """Whether every member has had this node's state, with the new fields, at this slot or a later one."""
        return self._peers.have_all_been_compared(since_slot) and not self._differing_paths()

    def may_replace_log(self, slot: int) -> bool:
        if self._program.runs_everywhere:
            return True
        may_differ = self._peers.has_other_code() or (self.is_new_code and not self._peers.has_reports())
        return not may_differ or self._peers.has_majority_for(slot)

    def _differing_paths(self) -> set[str]:
        kind = self._state.store.machine.__class__
        names = attributes_of(kind).annotations if has_typed_state(kind) else {}
        paths = set()
        for own, theirs in self._peers.last_compared():
            path = own.differing_path(theirs)
            if path is None and (own.is_filled or theirs.is_filled):
                lacking = {
                    one for one in own.attributes.keys() ^ theirs.attributes.keys() if attribute_of(one) in names
                }
                path = own.reinterpreted_path(theirs, names) or min(lacking, default=None)
            if path is not None:
                paths.add(path)
        return paths
